"""Measures Matriarch beside Patroni and pgBackRest, and prints the tables of docs/reference/performance.md.

Exit status: 0 if all parts were measured, whether or not their goals are met, 1 if one failed, 2 for wrong arguments.
"""

import argparse
import datetime
import hashlib
import os
import pathlib
import platform
import re
import subprocess
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterator

from command_line import begin, path
from machine import Failure

from . import archive, growth, switchover, table, wide

ROOT = table.PAGE.parents[2]
Part = Callable[[argparse.Namespace], Iterator[table.Row | table.Timing | Failure]]
# The parts of a stage run at the same time. Only those that count, or that measure processor time, share one.
STAGES: list[list[Part]] = [
    [switchover.switchover], [archive.wal], [archive.backups],
    [growth.idle, growth.past], [archive.retention, growth.slots],
    [growth.databases, growth.callback, growth.configuration],
    [wide.usual], [wide.tenfold], [wide.members]]
NAMES = [part.__name__ for stage in STAGES for part in stage]


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="Tests/run.sh benchmark", description=__doc__)
    add = parser.add_argument
    add("--only", action="append", choices=NAMES, metavar="PART", help=f"may be repeated: {', '.join(NAMES)}")
    add("--bin", type=path, metavar="DIR", help="has matriarch and matriarch-guard (default: a new release build)")
    add("--record", action="store_true", help="replace the results of these parts in the manual")
    add("--commit", default="HEAD", help="with --record: the commit from which --bin was built (default: HEAD)")
    add("--page", action="store_true", help="measure nothing, and write the manual's tables again")
    add("--quick", action="store_true", help="tiny sizes, to try the benchmark itself")
    add("--rounds", type=int, metavar="N", help="of switchovers and of each command (default: 5)")
    add("--alone", action="store_true", help="leave out the peer and the floor of the switchover")
    add("--keep-logs", action="store_true", help="also keep the logs of the parts that do not fail")
    add("--logs", type=path, default=ROOT / ".build/benchmark-logs", metavar="DIR",
        help="default: .build/benchmark-logs")
    add("--dir", type=path, help="where the clusters are created (default: TMPDIR)")
    for name, kind in (("--patroni", path), ("--pg-bin", path), ("--account", str)):
        add(name, type=kind, help=argparse.SUPPRESS)
    parser.set_defaults(ttl=30)
    options = parser.parse_args()
    if options.record and (options.quick or options.alone):
        parser.error("--record takes neither --quick nor --alone")
    options.rounds = options.rounds or (1 if options.quick else 5)
    return options


def circumstances(options: argparse.Namespace) -> table.Result:
    def output(*command: object) -> str:
        return subprocess.check_output(list(map(str, command)), cwd=ROOT, text=True, timeout=60).strip()

    def version(program: object, word: str = "--version") -> str:
        return str(re.findall(r"\d+\.[\d.]+", output(program, word))[0])

    model = re.search(r"^model name\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text(), re.M)
    return {"commit": output("git", "rev-parse", "--short=8", options.commit),
            "program": hashlib.sha256((options.bin / "matriarch").read_bytes()).hexdigest(),
            "peers": f"PostgreSQL {version(options.pg_bin / 'postgres')}, etcd {version('etcd')}, Patroni "
                     f"{version(options.patroni / 'patroni')} and pgBackRest {version('pgbackrest', 'version')}",
            "machine": f"{os.cpu_count()} processors ({model[1] if model else platform.machine()})"}


def replaced(results: list[table.Result], result: table.Result) -> list[table.Result]:
    found = {one["part"]: one for one in [*results, result]}
    return [found[name] for name in NAMES if name in found]


class Run:
    def __init__(self, options: argparse.Namespace) -> None:
        self.options, self.circumstances, self.lock = options, circumstances(options), threading.Lock()
        self.results: list[table.Result] = []
        self.failed: set[str] = set()

    def measure(self, part: Part) -> None:
        """A part that fails keeps the rows that it has."""
        def fail(reason: object) -> None:
            self.failed.add(name)
            print(f"FAILED: {name}: {reason}")

        name, began, rows = part.__name__, time.monotonic(), []
        try:
            for row in part(self.options):
                if isinstance(row, Failure):
                    fail(row)
                else:
                    rows.append(row._asdict())
        except Exception as error:
            fail(error if isinstance(error, Failure) else traceback.format_exc())
        result = {"part": name, "date": datetime.datetime.now(datetime.UTC).isoformat(timespec="seconds"),
                  **self.circumstances, "load": round(os.getloadavg()[0], 1), "has_failed": name in self.failed,
                  "rows": rows}
        with self.lock:
            print(f"{name} has ended after {time.monotonic() - began:.0f} s")
            self.results = replaced(self.results, result)
            if self.options.record:
                table.save(replaced(table.load(), result))


def main() -> int:
    options = parse()
    if options.page:
        table.save(table.load())
        return 0
    begin()
    run = Run(options)
    try:
        for stage in STAGES:
            threads = [threading.Thread(target=run.measure, args=[part], daemon=True)
                       for part in stage if part.__name__ in (options.only or NAMES)]
            for thread in threads:
                thread.start()
            for thread in threads:
                thread.join()
    finally:
        print("", *table.tables(run.results), sep="\n\n")
    if run.failed:
        print(f"\nFAILED: {', '.join(sorted(run.failed))}")
    return int(bool(run.failed))


sys.exit(main())
