#!/usr/bin/env python3
"""Makes the table in docs/concepts/failures.md: the fault campaign causes each failure in a cluster in quorum mode.

  sudo MATRIARCH_BIN=DIR Tests/Campaigns/Benchmarks/failures.py   needs a release build in DIR, and an idle machine
  Tests/Campaigns/Benchmarks/failures.py --report DIR             only reads DIR/report.json
"""

import argparse
import json
import os
import pathlib
import subprocess

ROOT = pathlib.Path(__file__).resolve().parents[3]
LAST = "recent commits"
WAITS = "**The standbys wait for the lease to expire.**"

# The fault, its name for operators, what an asynchronous cluster can lose, what happens.
FAILURES = [
    ("terminate-agent", "you stop the leader's agent", "none", "The agent performs a switchover before it exits."),
    ("kill-postmaster", "PostgreSQL crashes on the leader", "none",
     "The agent restarts PostgreSQL. If that exceeds `primary_start_timeout` or fails repeatedly, a standby is promoted."),
    ("kill-agent", "the leader's agent crashes and is restarted at once", "none",
     "PostgreSQL keeps running, and the new agent renews the lease."),
    ("stop-agent-3.0", "the leader's agent hangs", LAST,
     "PostgreSQL accepts writes until shortly before the lease expires. A standby is then promoted."),
    ("kill-host", "the leader's host is down", LAST, WAITS + " They then elect a leader."),
    ("isolate-primary-3.0", "the leader's host is running but unreachable (a network partition)",
     "commits during the partition", WAITS + " By then, the old primary has been stopped."),
    ("isolate-replica", "a standby's host is down or unreachable", "none",
     "The primary stops waiting for that standby, and retains WAL for it for `member_slots_ttl`."),
    ("kill-store-leader", "the store's own leader is down", "none", "The store's other servers elect a new leader."),
    ("store-lost", "the whole store is down for 12 s, without `failsafe_mode`", "none",
     "The primary is stopped until the [store is back](../tasks/outages.md)."),
    ("store-lost-5-failsafe", "the whole store is down for 20 s, with `failsafe_mode`", "none",
     "The primary keeps running while the leader can reach all other members."),
    ("disk-full-primary", "the leader's disk is full", LAST + ", if PostgreSQL crashes",
     "The leader [switches over](../tasks/full-disk.md). If PostgreSQL crashes first, a standby is promoted."),
]


def table(report):
    runs = {}
    for run in json.loads((report / "report.json").read_text())["runs"]:
        assert run["outcome"] == "passed", f"{run['fault']}: {run['failures']}"
        runs[run["fault"]] = run["longest_without_writes_ms"] / 1000
    lines = ["| Failure | Seconds without writes | Data loss if asynchronous | What happens |", "| --- " * 4 + "|"]
    for fault, title, loss, effect in FAILURES:
        seconds = "0" if runs[fault] < 0.1 else f"{runs[fault]:.1f}"
        lines.append(f"| {title} | {seconds} | {loss} | {effect} |")
    return "\n".join(lines)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--report", type=pathlib.Path, metavar="DIR")
    report = parser.parse_args().report
    if not report:
        if "MATRIARCH_BIN" not in os.environ:
            parser.error("set MATRIARCH_BIN to a directory with a release build, such as .build/packages/release")
        report = ROOT / ".build/failures"
        options = [f"--fault={row[0]}" for row in FAILURES]
        subprocess.run([ROOT / "Tests/run.sh", "faults", f"--report={report}", "--synchronous=quorum", *options], check=True)
    page = ROOT / "docs/concepts/failures.md"
    before, mark, rest = page.read_text().partition("failures.py -->\n")
    page.write_text(before + mark + table(report) + "\n\n" + rest.partition("\n\n")[2])


if __name__ == "__main__":
    main()
