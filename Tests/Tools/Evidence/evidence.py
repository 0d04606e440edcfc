"""Runs every suite and campaign, and writes the results to docs/reference/evidence.md.

The whole run takes many hours. You can interrupt it: the same command continues with the steps that have not passed.
The results are kept in .build/evidence, and count only as long as the code and the tests are unchanged.
Status: 0 the selected steps have passed, 1 one has failed, 2 the set-up failed.
"""

import argparse
import datetime
import fnmatch
import json
import os
import pathlib
import platform
import re
import signal
import subprocess
import sys
import time

from page import page, verdict
from steps import figures, steps

ROOT = pathlib.Path(__file__).resolve().parents[3]
# What the results depend on. The manual is not among it, so that the page can be committed.
CODE = ["Package.swift", "Sources", "Plugins", "Tests", "examples", ".ci"]


def fail(*lines):
    print("error: " + "\n       ".join(lines), file=sys.stderr)
    sys.exit(2)


def replace(path, text):
    """An interruption leaves the old file or the new one."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.with_suffix(".new").write_text(text)
    path.with_suffix(".new").replace(path)


class Evidence:
    """The results for the code that is checked out."""

    def __init__(self, root, steps):
        self.root, self.steps = root, steps
        self.code = self.current_code()
        self.place = root / ".build" / "evidence" / self.code
        self.file = self.place / "results.json"
        self.state = {"run": self.describe(), "results": {}}
        if self.file.exists():
            self.state = json.loads(self.file.read_text())
        self.is_interrupted = False
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, lambda *_: setattr(self, "is_interrupted", True))
        self.results = self.state["results"]

    def git(self, *arguments, text=None):
        done = subprocess.run(["git", *arguments], cwd=self.root, input=text, capture_output=True, text=True)
        if done.returncode:
            fail(f"git {arguments[0]} failed: {done.stderr.strip()}", "Run this in a clone of the repository.")
        return done.stdout.strip()

    def current_code(self):
        if changes := self.git("status", "--porcelain", "--", *CODE):
            fail("the evidence names a commit, but these changes are not committed:", *changes.splitlines()[:10])
        return self.git("hash-object", "--stdin", text=self.git("ls-tree", "HEAD", *CODE))[:12]

    def describe(self):
        release = platform.freedesktop_os_release()
        version = self.git("grep", "-h", "-E", r'"[0-9]+\.[0-9]+\.[0-9]+', "HEAD", "--", "Sources/CVersion")
        return {
            "commit": self.git("rev-parse", "--short=12", "HEAD"), "version": re.findall(r'"(\d.*?)"', version)[0],
            "date": datetime.date.today().isoformat(), "processor": platform.machine(), "processors": os.cpu_count(),
            "system": f"{release['NAME'].removesuffix(' GNU/Linux')} {release.get('VERSION_ID', '')}".strip()}

    def has_passed(self, step):
        result = self.results.get(step.name)
        return bool(result) and result["passed"] and result["command"] == step.command

    def run(self, step):
        """Runs a step and stores its result. An interrupted step has no result."""
        failures = self.results.get(step.name, {}).get("failures", 0)
        log = self.place / f"{step.name}-{failures + 1}.log"
        self.place.mkdir(parents=True, exist_ok=True)
        print(f"{step.name}: {step.command}\n    output: {log}", flush=True)
        # These variables could select other programs or fewer tests.
        allowed = ("MATRIARCH_ACCOUNT", "MATRIARCH_HOSTS", "MATRIARCH_LANES")
        variables = {name: value for name, value in os.environ.items() if name in allowed or "MATRIARCH_" not in name}
        began = time.monotonic()
        with log.open("wb") as output:
            process = subprocess.Popen(
                ["bash", "-c", step.command], cwd=self.root, env={**variables, "CI": "true"}, process_group=0,
                stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT)
        while (status := process.poll()) is None and not self.is_interrupted:
            time.sleep(0.1)
        if self.is_interrupted:
            print(f"\nStopping {step.name}. The same command continues with it.", flush=True)
            if status is None:
                os.killpg(process.pid, signal.SIGTERM)
                process.wait(120)
            sys.exit(130)
        if self.current_code() != self.code:
            fail(f"the code has changed during the step {step.name}", "Start again.")
        # Another run may have stored other steps in the meantime.
        if self.file.exists():
            self.results.update(json.loads(self.file.read_text())["results"])
        result = self.results[step.name] = {
            "command": step.command, "passed": status == 0, "failures": failures + (status != 0),
            "seconds": round(time.monotonic() - began), "figures": figures(log.read_text(errors="replace"))}
        replace(self.file, json.dumps(self.state, indent=1))
        self.write_page()
        print(f"    {verdict(result).replace('*', '')} after {result['seconds']} s", flush=True)

    def write_page(self):
        folder = self.root / "docs" / "reference"
        limitations = (folder / "limitations.md").read_text()
        replace(folder / "evidence.md", page(self.state["run"], self.steps, self.results, limitations))


def main():
    parser = argparse.ArgumentParser(
        prog="Tests/run.sh evidence", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--only", action="append", metavar="STEP", help="run this step; may be repeated, and end in *")
    add("--seeds", type=int, default=20000, metavar="N", help="for the simulator (20000, and a tenth for each mode)")
    add("--list", action="store_true", help="print the steps with their results, and run nothing")
    add("--page", action="store_true", help="write the page from the stored results, and run nothing")
    options = parser.parse_args()
    everything = steps(options.seeds)
    chosen = [] if options.only else everything
    for name in options.only or []:
        found = [step for step in everything if fnmatch.fnmatchcase(step.name, name)]
        chosen += found or fail(f"no such step: {name}", "See Tests/run.sh evidence --list.")
    evidence = Evidence(ROOT, everything)
    if options.list:
        for step in chosen:
            print(f"{step.name:17} {verdict(evidence.results.get(step.name)).replace('*', ''):20} {step.title}")
        return 0
    if options.page:
        if not evidence.results:
            fail("no step has run with this code", "Run Tests/run.sh evidence without --page.")
        evidence.write_page()
        return 0
    if os.geteuid():
        fail("the tests create namespaces and mount file systems", "Run this as root.")
    for step in chosen:
        if not evidence.has_passed(step):
            evidence.run(step)
    evidence.write_page()
    failed = [step.name for step in chosen if not evidence.has_passed(step)]
    print(f"Wrote docs/reference/evidence.md. {'Failed: ' + ', '.join(failed) if failed else 'No step has failed.'}")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
