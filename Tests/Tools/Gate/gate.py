"""Runs the steps of the gate that have not passed on this product, or the steps that you name.

You can interrupt a run, and continue with the same command. It records each attempt in Tests/Tools/Gate/results.jsonl,
and the verdict in docs/reference/evidence.md. Commit both once, at the end.
Status: 0 the gate or the named steps have passed, 1 not, 2 the set-up failed.
"""

import argparse
import datetime
import fcntl
import fnmatch
import json
import os
import pathlib
import platform
import random
import re
import shutil
import signal
import subprocess
import sys
import time

from record import Attempt, Record, Refusal, git, is_product, product, uncommitted
from steps import BUILD_PACKAGES, EXTENDED, GATE

ROOT = pathlib.Path(__file__).resolve().parents[3]
# The other variables of Matriarch could select other programs or fewer tests.
ALLOWED_VARIABLES = ("MATRIARCH_ACCOUNT", "MATRIARCH_HOSTS", "MATRIARCH_LANES")
# Where the campaigns leave what a failure is studied with, below .build. The next campaign replaces it.
REPORTS = ("fault-report", "peer-logs", "audit-logs", "sites-logs", "hosts/logs")
FAILURE = re.compile(r"(?m)^ *FAILED|^✘|^seed \d+:| NOT FOUND ")
FAILURE_LINES = 12


def machine():
    release = platform.freedesktop_os_release()
    system = f"{release['NAME'].removesuffix(' GNU/Linux')} {release.get('VERSION_ID', '')}".strip()
    return f"{system} ({platform.machine()}) with {os.cpu_count()} processors"


def what_failed(output):
    """A few lines about a failure, for those who lack the log. They are committed, so paths and URLs are cut."""
    _, found, summary = output.rpartition("\nWhat failed:\n")
    lines = [line.strip() for line in summary.splitlines() if line.strip()]
    if not found:
        lines = [line for line in lines if FAILURE.match(line) or "error:" in line] or lines[-FAILURE_LINES:]
    return [re.sub(r"\w+://\S+|(?<![\w.])(?:/[^\s/]+)+/", "…/", line[:1000])[:300] for line in lines[:FAILURE_LINES]]


class Gate:
    """Runs steps in a clone, one at a time, because most of them judge durations."""

    def __init__(self, root, gate=GATE, extended=EXTENDED, build_packages=BUILD_PACKAGES):
        self.root, self.lists, self.build_packages = root, (gate, extended), build_packages
        self.place = root / ".build/gate"
        (self.place / "logs").mkdir(parents=True, exist_ok=True)
        # The attempt that is under way, which outlasts a crash of this program or of the machine.
        self.running = self.place / "running.json"
        self.is_interrupted = False
        is_under_nohup = signal.getsignal(signal.SIGHUP) == signal.SIG_IGN
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, lambda *_: setattr(self, "is_interrupted", True))
        if is_under_nohup:
            # The steps would inherit SIG_IGN, and their servers use this signal.
            signal.signal(signal.SIGHUP, lambda *_: None)

    def change_record(self, change):
        """An explanation may be added while a step runs."""
        with (self.place / "record.lock").open("a") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            record = Record(self.root)
            change(record)
            record.save(*self.lists)

    def execute(self, command, log, **variables):
        """Returns whether the command has succeeded. An interruption ends this program."""
        inherited = {name: value for name, value in os.environ.items()
                     if name in ALLOWED_VARIABLES or "MATRIARCH_" not in name}
        with log.open("ab") as output:
            process = subprocess.Popen(
                ["bash", "-c", command], cwd=self.root, env={**inherited, **variables, "CI": "true"}, process_group=0,
                stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT)
        while (status := process.poll()) is None and not self.is_interrupted:
            time.sleep(0.1)
        if self.is_interrupted:
            print("\nStopping. The same command continues with this step.", flush=True)
            if status is None:
                os.killpg(process.pid, signal.SIGTERM)
                process.wait(120)
            sys.exit(130)
        return status == 0

    def require_product(self, expected):
        if product(self.root) != expected or any(map(is_product, uncommitted(self.root))):
            raise Refusal("the product has changed meanwhile, so this result does not count")

    def packages(self, expected):
        """The variables that name this product's packages, which are built if necessary."""
        folder, unfinished = self.place / "packages" / expected, self.place / "packages/unfinished"
        if not folder.exists():
            shutil.rmtree(folder.parent, ignore_errors=True)
            unfinished.mkdir(parents=True)
            log = self.place / "logs/packages.log"
            print(f"Building the packages\n    output: {log}", flush=True)
            if not self.execute(self.build_packages, log, PACKAGES=unfinished):
                raise Refusal(f"the packages could not be built; see {log}")
            self.require_product(expected)
            unfinished.rename(folder)
        return {"PACKAGES": folder, "MATRIARCH_PACKAGE": next(folder.glob("*.deb"))}

    def run(self, step):
        """Records the attempt, and returns whether it has passed."""
        if changes := uncommitted(self.root):
            raise Refusal(f"commit these files first: {', '.join(changes[:10])}")
        record, commit = Record(self.root), git(self.root, "rev-parse", "--short=8", "HEAD").strip()
        variables = self.packages(record.product) if step.needs_packages else {}
        # A new seed would not show that a failure is repaired.
        seed = record.last(step).seed if record.has_failed(step) else random.randrange(10 ** 7, 10 ** 9)
        log = self.place / "logs" / f"{step.name}-{datetime.datetime.now(datetime.UTC):%Y%m%d-%H%M%S-%f}.log"
        print(f"{step.name}, with seed {seed}\n    output: {log}", flush=True)
        log.touch()
        attempt = Attempt(step.name, False, record.version, record.product, commit, step.command, seed, machine())
        self.running.write_text(json.dumps([attempt, str(log)]))
        began = time.monotonic()
        try:
            has_passed = self.execute(step.command, log, MATRIARCH_FIRST_SEED=str(seed), **variables)
        except SystemExit:
            self.settle_interrupted()
            raise
        # The fault campaign leaves out what the machine does not allow.
        if has_passed and not re.search(r" measured only, [1-9]\d* not run", log.read_text(errors="replace")):
            self.require_product(record.product)
            attempt = attempt._replace(has_passed=True)
        self.conclude(attempt._replace(seconds=round(time.monotonic() - began)), log)
        return attempt.has_passed

    def settle_interrupted(self):
        """A step that has shown a failure has failed, however its run has ended."""
        if not self.running.exists():
            return
        fields, name = json.loads(self.running.read_text())
        if (log := pathlib.Path(name)).exists() and FAILURE.search(log.read_text(errors="replace")):
            self.conclude(Attempt(*fields), log)
        self.running.unlink(missing_ok=True)

    def conclude(self, attempt, log):
        output, since = log.read_text(errors="replace"), self.running.stat().st_mtime
        attempt = attempt._replace(
            date=f"{datetime.datetime.now(datetime.UTC):%Y-%m-%dT%H:%M:%S}",
            postgresql=sorted(set(re.findall(r"(?m)^PostgreSQL (\d[\w.]*) \(/", output))),
            what_failed=[] if attempt.has_passed else what_failed(output))
        self.change_record(lambda latest: latest.attempts.append(attempt))
        self.running.unlink()
        print(f"    {attempt.step} {'passed' if attempt.has_passed else 'FAILED'} after {attempt.seconds} s",
              *attempt.what_failed, sep="\n    ", flush=True)
        if not attempt.has_passed:
            self.keep_reports(log, since)

    def keep_reports(self, log, since):
        reports = [self.root / ".build" / name for name in REPORTS]
        reports += [pathlib.Path(hosts, "logs") for hosts in [os.environ.get("MATRIARCH_HOSTS")] if hosts]
        for report in reports:
            if any(file.lstat().st_mtime >= since for file in report.rglob("*")):
                print(f"    report: {shutil.copytree(report, log.with_suffix(f'.{report.name}'), symlinks=True)}")

    def run_all(self, steps, again=False):
        """Goes on after a failure, so that one repair can answer all of them."""
        with (self.place / "run.lock").open("a") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                raise Refusal("another run of the gate uses this clone") from None
            self.settle_interrupted()
            return all([self.run(step) for step in steps if again or not Record(self.root).has_passed(step)])


def select(patterns):
    chosen = []
    for pattern in patterns:
        if not (found := [step for step in GATE + EXTENDED if fnmatch.fnmatchcase(step.name, pattern)]):
            raise Refusal(f"no such step: {pattern}. See Tests/run.sh gate --list")
        chosen += found
    return list(dict.fromkeys(chosen))


def print_list(record, steps):
    for step in steps:
        state = "passed" if record.has_passed(step) else "FAILED" if record.has_failed(step) else "due"
        print(f"{step.name:18} {'gate' if step in GATE else 'extended':8} {state:6}", step.command[:100])
    for failure in record.unexplained():
        print(f"Not explained: {failure.step} at {failure.commit}, with seed {failure.seed}", *failure.what_failed,
              sep="\n    ")


def main():
    parser = argparse.ArgumentParser(
        prog="Tests/run.sh gate", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("steps", nargs="*", metavar="STEP", help="of the gate or the extended suite; may have *")
    add = parser.add_mutually_exclusive_group().add_argument
    add("--again", action="store_true", help="also run the steps that have passed")
    add("--list", action="store_true", help="print the steps with their results")
    add("--check", action="store_true", help="print the verdict, and run nothing")
    add("--names", action="store_true", help="print the names of all steps as JSON")
    add("--explain", nargs=2, metavar=("STEP", "CAUSE"), help="record the cause and the repair of a failure")
    options = parser.parse_args()
    if options.names:
        print(json.dumps([step.name for step in GATE + EXTENDED]))
    elif options.list:
        print_list(Record(ROOT), select(options.steps or ["*"]))
    elif options.explain:
        Gate(ROOT).change_record(lambda record: record.explain(*options.explain))
    else:
        if os.geteuid() and not options.check:
            raise Refusal("the tests create namespaces and mount file systems, so run this as root")
        have_passed = not options.check and Gate(ROOT).run_all(select(options.steps) or GATE, options.again)
        record = Record(ROOT)
        print(re.sub(r"[*`]", "", record.summary(GATE, EXTENDED)))
        return int(not have_passed if options.steps else bool(record.obstacles(GATE, EXTENDED)))
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Refusal as refusal:
        print(f"error: {refusal}", file=sys.stderr)
        sys.exit(2)
