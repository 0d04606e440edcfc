"""The table of downtimes in docs/reference/performance.md, and the file of results from which it is generated.

As a program, it writes the table again. It needs only the standard library.
"""

import json
import math
import pathlib
import re
import statistics
import textwrap
from typing import NamedTuple

PAGE = pathlib.Path(__file__).resolve().parents[3] / "docs/reference/performance.md"
RESULTS = PAGE.with_name("downtime.jsonl")
BEGIN = "<!-- Tests/Campaigns/Reference/downtime.py replaces the text from here to the next comment. -->"
END = "<!-- End of the generated text. -->"
# The agents, by the titles of their clusters.
OURS, PATRONI, FLOOR = "Matriarch", "Patroni", "floor"
ROUNDS = 3


class Line(NamedTuple):
    """A line of the table. `row` is the name in rows.py, or playbook-STORE-ACT."""

    row: str
    event: str
    condition: str
    agents: tuple = (OURS, PATRONI)


ALONE, WITH_FLOOR = (OURS,), (OURS, PATRONI, FLOOR)
BESIDE_STORE = "ZooKeeper's leader on the primary's host"
REPORTS = "queries that block replay on the standbys"
SUBSCRIBER = "a subscriber that does not confirm WAL"
RECEIVER = "a `pg_receivewal` that does not read"
LARGE = "3 GB in 60,000 files"
PLAYBOOK = [
    Line("playbook-zookeeper-power-cut", "power cut", "ZooKeeper", ALONE),
    Line("playbook-zookeeper-store-leader", "power cut", "ZooKeeper, with its leader on the primary's host", ALONE),
    Line("playbook-etcd-power-cut", "power cut", "etcd", ALONE),
    Line("playbook-etcd-store-leader", "power cut", "etcd, with its leader on the primary's host", ALONE),
    Line("playbook-zookeeper-switchover", "switchover", "ZooKeeper", ALONE),
    Line("playbook-etcd-switchover", "switchover", "etcd", ALONE),
]
BY_HAND = [
    Line("clients", "power cut", "standard setup"),
    Line("callback", "power cut", "[the callback `haproxy.py`](../tasks/load-balancers.md#telling-haproxy-at-once)",
         ALONE),
    Line("store-leader", "power cut", BESIDE_STORE),
    Line("report-lost", "power cut", REPORTS),
    Line("slot", "power cut", "a logical slot, on PostgreSQL 18.3"),
    Line("moved", "power cut", "after a migration from etcd", ALONE),
    Line("large-lost", "power cut", f"{LARGE}, after 40 s of pgbench"),
    Line("large-postmaster", "the postmaster is killed", LARGE),
    Line("large-process", "the WAL writer is killed", f"{LARGE}, after 40 s of pgbench"),
    Line("reboot", "reboot of the primary's host", BESIDE_STORE),
    Line("archive", "switchover", "standard setup", WITH_FLOOR),
    Line("empty", "switchover", "no WAL archive", WITH_FLOOR),
    Line("slow-link", "switchover", "100 Mbit/s between the members", WITH_FLOOR),
    Line("load", "switchover", "300 sessions, 16 writers, 1 GB of shared buffers", WITH_FLOOR),
    Line("report-switchover", "switchover", REPORTS),
    Line("subscriber-switchover", "switchover", SUBSCRIBER),
    Line("receiver-switchover", "switchover", RECEIVER),
    Line("follower", "switchover", "agents connected to ZooKeeper's followers"),
    Line("large-switchover", "switchover", LARGE),
    Line("subscriber-restart", "restart of the primary", SUBSCRIBER),
    Line("receiver-restart", "restart of the primary", RECEIVER),
]
PARTS = [
    ("**[Installed by the playbook](#the-playbooks-cluster)** | **`takeover_after: 2s`**", PLAYBOOK),
    ("**[Installed by hand](#the-reference-cluster)** | **`takeover_after: 1s`, half of the tutorial's**", BY_HAND),
]


def load():
    """One result for each row and agent. In its rounds, a gap is None if there was no write within its limit."""
    return [json.loads(line) for line in RESULTS.read_text().splitlines()] if RESULTS.exists() else []


def missing(results, lines):
    """The row and the agent of each result that these lines still need."""
    present = {(result["row"], result["agent"]) for result in results}
    return [(line.row, agent) for line in lines for agent in line.agents if (line.row, agent) not in present]


def gaps(result, path):
    return [math.inf if one["gaps"][path] is None else one["gaps"][path]
            for one in result["rounds"] if path in one["gaps"]]


def figure(seconds, result):
    if seconds == math.inf:
        return f"over {result['limit']}"
    return f"{seconds:.2f}" if seconds < 10 else f"{seconds:.0f}"


def cell(result, path):
    if not result:
        return "not measured"
    if not (some := gaps(result, path)):
        return ""
    median, least, most = (figure(pick(some), result) for pick in (statistics.median, min, max))
    text = median if min(some) == math.inf else f"{median} ({least} to {most})"
    # If no write followed, it goes without saying that the request failed.
    errors = sum(bool(one.get("error")) and one["gaps"].get(path) is not None for one in result["rounds"])
    return f"{text}; an error in {errors} of {len(some)} rounds" if errors else text


def table(results):
    found = {(result["row"], result["agent"]): result for result in results}
    patroni = " ".join([PATRONI, *versions(results, PATRONI)])
    rows = [f"| Event | Condition | Matriarch, direct connection | Matriarch, through HAProxy | {patroni} | "
            "PostgreSQL alone |", "| --- " * 6 + "|"]
    for heading, lines in PARTS:
        rows.append(f"| {heading} | | | | |")
        for line in lines:
            columns = [(OURS, "direct"), (OURS, "haproxy"), (PATRONI, "direct"), (FLOOR, "direct")]
            cells = [cell(found.get((line.row, agent)), path) if agent in line.agents else ""
                     for agent, path in columns]
            rows.append(re.sub(" +", " ", f"| {' | '.join([line.event, line.condition, *cells])} |"))
    return "\n".join(rows)


def distinct(values):
    return " and ".join(dict.fromkeys(values))


def versions(results, program):
    return sorted({result["versions"][program] for result in results if program in result["versions"]})


def origin(results):
    first, last = (pick(result["date"][:10] for result in results) for pick in (min, max))
    # All results are of one program, so a later commit has changed only the benchmark or the manual.
    commit = results[0]["commit"][:8]
    return (f"The figures are those of Matriarch {distinct(versions(results, OURS))} at commit `{commit}`, measured "
            f"{f'on {first}' if first == last else f'from {first} to {last}'} with "
            f"{distinct(result['machine'] for result in results)}. Each is the median of three rounds, with the range "
            "in parentheses. Patroni's clients and those of PostgreSQL alone connect directly. "
            f"The file [{RESULTS.name}]({RESULTS.name}) has each round, and the versions of all programs.")


def other_paths(results):
    """What the table has no column for. It is said only if all of Matriarch's rows have figures."""
    ours = {result["row"]: result for result in results if result["agent"] == OURS}
    medians = [(line.event, {path: statistics.median(gaps(ours[line.row], path))
                             for path in ("direct", "haproxy", "pgbouncer", "libpq")})
               for line in BY_HAND if line.row in ours]
    if len(medians) < len(BY_HAND) or any(math.inf in paths.values() for _, paths in medians):
        return ""
    pooler = max(0, *(paths["pgbouncer"] - paths["haproxy"] for _, paths in medians))
    libpq = max(0, *(paths["libpq"] - paths["direct"] for event, paths in medians if event == "switchover"))
    lost = [paths["libpq"] for event, paths in medians if event == "power cut"]
    return (f"pgbouncer in front of HAProxy adds up to {pooler:.1f} s. libpq with several hosts and "
            f"[`tcp_user_timeout=4000`](../tasks/load-balancers.md#libpq) adds up to {libpq:.1f} s to a switchover. "
            f"After a power cut, such a client cannot write for {min(lost):.1f} to {max(lost):.1f} s.")


def with_results(page, results):
    """The page's text with these results between its two comments."""
    def paragraph(text):
        return textwrap.fill(text, 140, break_long_words=False, break_on_hyphens=False)

    before, rest = page.split(BEGIN)
    _, after = rest.split(END)
    blocks = [BEGIN, paragraph(origin(results)), table(results), paragraph(other_paths(results)), END]
    return before + "\n\n".join(filter(None, blocks)) + after


def save(results):
    page = with_results(PAGE.read_text(), results)
    RESULTS.write_text("".join(json.dumps(result, allow_nan=False) + "\n" for result in results))
    PAGE.write_text(page)


if __name__ == "__main__":
    if not load():
        raise SystemExit(f"error: there is no {RESULTS.name}: run `Tests/run.sh extras hosts --measure`")
    save(load())
