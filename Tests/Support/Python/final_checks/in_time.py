"""Back in time: after a revert, all members that serve reads have the same rows, or the cluster waits and says why.

A harness calls `prepare`, stops the cluster, takes a snapshot, starts it, and calls `go_on`. It then stops the cluster
again, reverts some of its parts, starts it, and calls `check`.
"""

import contextlib
import dataclasses
import re
import shutil

import machine
from machine import Failure, wait

from .access import document, require_none, write_segment

MESSAGES = machine.ROOT / "docs/reference/messages.md"
BEFORE, BETWEEN, AFTER, LAST = "before", "between", "after", "last"


@dataclasses.dataclass
class Outcome:
    leaders: list[str]
    # By member; None for one whose health checks keep clients away.
    rows: dict[str, list[str] | None]
    findings: list[str] = dataclasses.field(default_factory=list)
    # The rule codes of the members' latest decisions for which the manual has a remedy.
    reasons: list[str] = dataclasses.field(default_factory=list)


def complaints(outcome, written):
    """`written` has the rows that no revert has taken back."""
    serving = {name: rows for name, rows in outcome.rows.items() if rows is not None}
    if len(outcome.leaders) > 1:
        yield f"{' and '.join(outcome.leaders)} lead"
    most = max(serving.values(), key=len, default=[])
    # While the cluster waits, a member has no leader from which to catch up. It must still have the same history.
    if any(rows != (most if outcome.leaders else most[:len(rows)]) for rows in serving.values()):
        yield "the members serve different rows: " + ", ".join(f"{name} {rows}" for name, rows in serving.items())
    else:
        yield from (f"{name} lacks the row '{row}'" for name in serving for row in written if row not in serving[name])
    if outcome.leaders:
        for name in sorted(outcome.rows.keys() - serving.keys()):
            if not any(re.search(rf"\b{name}\b", finding) for finding in outcome.findings):
                yield f"{name} serves no reads, and `list` does not say why"
    elif not (outcome.findings and outcome.reasons):
        yield "nobody leads, and the cluster does not say why"


def observe(site):
    leaders = [member.name for member in site.hosts if document(member, "/primary")]
    return Outcome(leaders, {
        member.name: [row["what"] for row in member.rows("select what from public.in_time order by number")]
        if member.name in leaders or document(member, "/replica") else None for member in site.hosts})


def reasons(site):
    rows = (line.split("|") for line in MESSAGES.read_text().splitlines() if line.startswith("| `"))
    with_remedy = {code for row in rows if row[-2].strip() for code in re.findall(r"`(.+?)`", row[1])}
    latest = (one for host in site.hosts for one in (document(host, "/decisions") or {}).get("decisions", [])[-5:])
    return sorted({one["rule"] for one in latest} & with_remedy)


def on_leader(site, work):
    """The leader may still change after a start."""
    return wait("the leader takes writes", lambda: (leader := site.leader()) and (work(leader) or True), 120, every=0.5)


def insert(site, row):
    on_leader(site, lambda leader: leader.sql(f"insert into public.in_time values ('{row}') on conflict do nothing"))


def position(leader):
    return int(leader.sql("select (pg_current_wal_lsn() - '0/0')::text"))


def wait_for_agreement(site, written, seconds):
    def agreed():
        outcome = observe(site)
        return require_none(list(complaints(outcome, written))) and outcome

    return wait("all members serve the same rows", agreed, seconds, every=1)


def prepare(site):
    """With an unlogged table, a primary that was stopped cleanly has a reason to continue its timeline."""
    site.wait_for_leader().sql("create table public.in_time (what text primary key, number serial)",
                               "create unlogged table public.in_time_unlogged as select 1 as number")
    insert(site, BEFORE)
    wait_for_agreement(site, [BEFORE], 120)
    site.wait_for_archive()


def go_on(site):
    """Writes and archives the history that a revert abandons. Returns the position of its end."""
    wait_for_agreement(site, [BEFORE], 180)
    insert(site, BETWEEN)
    for _ in range(3):
        on_leader(site, write_segment)
    wait_for_agreement(site, [BEFORE, BETWEEN], 120)
    site.wait_for_archive()
    return position(site.wait_for_leader())


def pass_position(leader, end):
    """A standby that is ahead of its leader is easy to notice, so the new history overtakes the abandoned one."""
    while position(leader) <= end:
        write_segment(leader)
    for _ in range(2):
        write_segment(leader)


def check(site, end, seconds=90, start_others=lambda: None):
    """Returns what has become of the cluster. A member counts as waiting only when `seconds` have passed.

    `start_others` starts the members that were to miss the beginning of the new history.
    """
    written = [BEFORE]
    with contextlib.suppress(Failure):
        site.wait_for_leader(seconds)
        written += [AFTER, LAST]
    if AFTER in written:
        insert(site, AFTER)
        on_leader(site, lambda leader: pass_position(leader, end))
        insert(site, LAST)
        start_others()
        with contextlib.suppress(Failure):
            outcome = wait_for_agreement(site, written, seconds)
            return f"all members serve {outcome.rows[outcome.leaders[0]]}"
    outcome = wait("the members that serve reads answer", lambda: observe(site), 30)
    outcome.findings, outcome.reasons = site.findings(), reasons(site)
    if found := list(complaints(outcome, written)):
        require_none(found + [f"(list: {finding})" for finding in outcome.findings])
    waiting = [name for name, rows in outcome.rows.items() if rows is None] if outcome.leaders else ["the cluster"]
    return f"waiting: {', '.join(waiting)} {outcome.reasons}: {' '.join(outcome.findings)}"


def copy(source, target):
    """Gives a directory the content of another. It stays in place, because it may be mounted somewhere."""
    target.mkdir(parents=True, exist_ok=True)
    for path in target.iterdir():
        if path.is_dir() and not path.is_symlink():
            shutil.rmtree(path)
        else:
            path.unlink()
    machine.output(["cp", "-aT", "--sparse=always", source, target], seconds=900)
