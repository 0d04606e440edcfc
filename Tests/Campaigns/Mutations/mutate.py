"""Builds the state machine with switchable faults, and tests that the simulator finds each of them.

A fault counts as found if the expected check reports it in a run that passes without the fault.
Status: 0 every fault was found; 1 one was not; 2 the set-up failed, or an entry is incomplete or does not fit the source.
"""

import argparse
import ast
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple, NoReturn

from mutations import MUTATIONS, Found

ROOT = pathlib.Path(__file__).resolve().parents[3]
COPY = ROOT / ".build" / "mutations"
# The sources of the simulator, in which faults can be planted.
FOLDERS = [
    *(f"Sources/{name}" for name in ("CLeaseGuard", "CVersion", "ClusterModel", "HighAvailability", "Simulation")),
    "Tests/Campaigns/Simulator"]

SWITCH = """import Glibc

/// The number of the fault that is switched on in this copy; 0: none.
package let plantedMutation: Int = getenv("MATRIARCH_PLANTED").flatMap { Int(String(cString: $0)) } ?? 0

package func planted(_ number: Int) -> Bool { plantedMutation == number }
"""

# The same for the guard's rules, which are C.
GUARD_SWITCH = """#include <stdlib.h>

int planted(int number) {
    static int chosen = -1;
    if (chosen < 0) chosen = atoi(getenv("MATRIARCH_PLANTED") ? getenv("MATRIARCH_PLANTED") : "0");
    return chosen == number;
}
"""


class Mutation(NamedTuple):
    """An entry of mutations.py."""

    name: str
    path: "str | list[str]"
    find: "str | list[str]"
    replace: "str | list[str]"
    meaning: str
    found: Found = Found()


class Failure(NamedTuple):
    """A run in which the simulator reported violations."""

    # The seed, the placing of a schedule, or the first seed of a campaign.
    at: int
    text: str


FAULTS = [Mutation(*entry) for entry in MUTATIONS]


def fail(text: str, *more: str) -> NoReturn:
    print(f"error: {text}", *more, sep="\n       ", file=sys.stderr)
    sys.exit(2)


def write(path: pathlib.Path, text: str) -> None:
    """Only when it differs: an unchanged file is not compiled again."""
    path.parent.mkdir(parents=True, exist_ok=True)
    if not path.exists() or path.read_text() != text:
        path.write_text(text)


def plant(records: bool) -> dict[pathlib.Path, str]:
    """Returns the sources with every fault in them. Fails if an entry is incomplete, or does not fit the source."""
    sources = {}
    for folder in FOLDERS:
        for file in sorted((ROOT / folder).rglob("*.[sch]*")):
            text = file.read_text()
            sources[file.relative_to(ROOT)] = "int planted(int number);\n" + text if file.suffix == ".c" else text
    problems = []
    for number, fault in enumerate(FAULTS, 1):
        if any(other.name == fault.name for other in FAULTS[:number - 1]):
            problems.append(f"{fault.name}: the name is used twice")
        if 0 < len(fault.found.by) < 10:
            problems.append(f"{fault.name}: `by` must name the check that finds it, in ten characters or more")
        if not records and (not fault.found.by or fault.found.at is None):
            problems.append(f"{fault.name}: it lacks `by` or `at`; run this with --record --only {fault.name}")
        edit = (fault.path, fault.find, fault.replace)
        for path, old, new in [edit] if isinstance(fault.find, str) else zip(*edit, strict=True):
            key = pathlib.Path(path if path.startswith("Tests/") else f"Sources/{path}")
            text = sources.get(key, "")
            if text.count(old) == 1:
                sources[key] = text.replace(old, new.replace("@", f"planted({number})"))
            else:
                problems.append(f"{fault.name}: its text occurs {text.count(old)} times in {key}")
    if problems:
        fail("Tests/Campaigns/Mutations/mutations.py has entries that cannot be used", *problems)
    sources[pathlib.Path("Sources/ClusterModel/Planted.swift")] = SWITCH
    sources[pathlib.Path("Sources/CLeaseGuard/planted.c")] = GUARD_SWITCH
    return sources


def build(sources: dict[pathlib.Path, str], optimizes: bool) -> pathlib.Path:
    """Builds the copy, and returns its simulator."""
    kept = {COPY / path for path in sources}
    for old in [file for folder in FOLDERS for file in (COPY / folder).rglob("*.[sch]*")]:
        if old not in kept:
            old.unlink()
    for path, text in sources.items():
        write(COPY / path, text)
    write(COPY / "Package.swift", (ROOT / "Package.swift").read_text())
    # The manifest names the tests too. They are not built.
    for tests in ROOT.glob("Tests/*Tests"):
        (COPY / "Tests" / tests.name).unlink(missing_ok=True)
        (COPY / "Tests" / tests.name).symlink_to(tests)
    # A release build compiles each module in one process. Without optimization that is the cheapest build there is.
    scratch = COPY / ".build" / ("optimized" if optimizes else "unoptimized")
    command = [
        "bash", "-c", 'ROOT=$0; source "$ROOT/Tests/setup.sh"; "${SWIFT_CORE_BUILD[@]}" -c release "$@"', ROOT,
        "--product", "matriarch-simulate", "--scratch-path", scratch, *([] if optimizes else ["-Xswiftc", "-Onone"])]
    done = subprocess.run(command, cwd=COPY, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if done.returncode != 0:
        fail("the copy does not build", *[line for line in done.stdout.splitlines() if "error" in line][:8])
    return scratch / "release" / "matriarch-simulate"


def check_of(text: str) -> str:
    """The longest part of a violation that has no names or numbers in it, and so is the same in other runs."""
    first = text.split("; ")[0].split(" ms: ", 1)[-1].removeprefix("a guard with a mad agent: ")
    return max((part.strip(" :,") for part in re.split(r"\S*[\d\"]\S*", first)), key=len)


def record(name: str, found: Found) -> None:
    """Writes into mutations.py how a fault is found."""
    path = pathlib.Path(__file__).with_name("mutations.py")
    source = path.read_text()
    words = [json.dumps(found.options)] if found.options else []
    words += [f"by={json.dumps(found.by)}", f"at={found.at}"]
    for entry in ast.walk(ast.parse(source)):
        if isinstance(entry, ast.Tuple) and entry.elts and getattr(entry.elts[0], "value", None) == name:
            old = ast.get_source_segment(source, entry) or ""
            start = old.rpartition("Found(")[0] or old.removesuffix(")") + ",\n     "
            path.write_text(source.replace(old, f"{start}Found({', '.join(words)}))"))


class Search:
    """Looks for a run in which the simulator reports one planted fault."""

    def __init__(self, program: pathlib.Path, number: int, found: Found, seeds: int, jobs: int) -> None:
        self.program, self.number, self.found, self.seeds, self.jobs = program, number, found, seeds, jobs
        self.options = shlex.split(found.options)
        self.is_schedule = self.options[:1] == ["schedules"]
        # A fault that only the ceiling of an excuse finds needs a whole campaign.
        self.is_campaign = "--count" in self.options
        # The last failure that does not count: another check reported it, or it also happens without the fault.
        self.other: Failure | None = None

    def run(self) -> Failure | None:
        """Tries the recorded run first. Any change of the simulator or the rules may move the failure elsewhere."""
        if self.is_campaign:
            return self.accept(self.replay(self.found.at or 1, self.number))
        if self.found.at is not None and (failure := self.accept(self.replay(self.found.at, self.number))):
            return failure
        if self.is_schedule:
            return self.accept(self.simulate(self.number, "--jobs", self.jobs))
        first = 1
        while first <= self.seeds:
            failures = self.simulate(
                self.number, "--from", first, "--count", self.seeds - first + 1, "--failures", 1, "--jobs", self.jobs)
            if not failures:
                break
            if failure := self.accept(failures):
                return failure
            first = max(first, *(failure.at for failure in failures)) + 1
        return None

    def accept(self, failures: list[Failure]) -> Failure | None:
        for failure in failures:
            if self.found.by in failure.text and not self.replay(failure.at, 0):
                return failure
            self.other = failure
        return None

    def replay(self, at: int, number: int) -> list[Failure]:
        if self.is_campaign:
            output = self.output(number, "--from", at, "--jobs", self.jobs, "--quiet", "--no-minimize")
            return [Failure(at, text) for text in re.findall(r"^(?:too lenient|seed \d+): (.*)$", output, re.M)]
        if not self.is_schedule:
            return self.simulate(number, "--seed", at)
        return [Failure(at, text) for text in re.findall(r"^broken: (.*)$", self.output(number, "--placing", at), re.M)]

    def simulate(self, number: int, *options: object) -> list[Failure]:
        if self.is_schedule:
            lines = re.findall(r", --placing (\d+): (.*)$", self.output(number, *options), re.M)
        else:
            lines = re.findall(r"^seed (\d+): (.*)$", self.output(number, *options, "--quiet", "--no-minimize"), re.M)
        return [Failure(int(at), text) for at, text in lines]

    def output(self, number: int, *options: object) -> str:
        command = [str(word) for word in (self.program, *self.options, *options)]
        done = subprocess.run(
            command, env={**os.environ, "MATRIARCH_PLANTED": str(number)}, capture_output=True, text=True)
        if done.returncode not in (0, 1):
            fail(
                f"the simulator ended with status {done.returncode}",
                f"MATRIARCH_PLANTED={number} {shlex.join(command)}", *done.stderr.splitlines()[:5])
        return done.stdout


def main() -> int:
    parser = argparse.ArgumentParser(prog="Tests/run.sh planted", description=__doc__)
    parser.add_argument("--only", nargs="+", metavar="NAME", help="these faults alone")
    parser.add_argument("--unoptimized", action="store_true", help="a build that takes less time, and runs more slowly")
    parser.add_argument("--seeds", type=int, default=12000, help="seeds for each fault at most (12000)")
    parser.add_argument("--record", action="store_true", help="write each new `at` and missing `by` into mutations.py")
    parser.add_argument("--check", action="store_true", help="test that every entry is usable; builds nothing")
    parser.add_argument("--list", action="store_true", help="list the faults and end")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1)
    options = parser.parse_args()
    if unknown := set(options.only or []) - {fault.name for fault in FAULTS}:
        fail(f"no such fault: {', '.join(sorted(unknown))}", "See --list.")
    chosen = [(number, fault) for number, fault in enumerate(FAULTS, 1) if fault.name in (options.only or [fault.name])]
    if options.list:
        for number, fault in chosen:
            print(f"{number:3} {fault.name:32} {fault.meaning}")
        return 0
    sources = plant(options.record)
    if options.check:
        print(f"all {len(FAULTS)} planted faults fit the source")
        return 0
    print(f"building a copy with {len(FAULTS)} faults that can be switched on", flush=True)
    program = build(sources, optimizes=not options.unoptimized)

    def look(number: int, fault: Mutation) -> tuple[Failure | None, str]:
        began = time.monotonic()
        search = Search(program, number, fault.found, options.seeds, max(1, options.jobs // len(chosen)))
        if failure := search.run():
            verdict, text = f"found at {failure.at}" + ("" if failure.at == fault.found.at else " (new)"), failure.text
        else:
            verdict, text = "NOT FOUND", f"only, at {search.other.at}: {search.other.text}" if search.other else ""
        return failure, f"{number:3} {fault.name:32} {verdict:22} {time.monotonic() - began:5.1f} s  {text[:160]}"

    caught = 0
    with ThreadPoolExecutor(options.jobs) as pool:
        for (_, fault), (failure, line) in zip(chosen, pool.map(lambda entry: look(*entry), chosen), strict=True):
            print(line, flush=True)
            caught += failure is not None
            if options.record and failure:
                record(fault.name, fault.found._replace(by=fault.found.by or check_of(failure.text), at=failure.at))
    print(f"{caught} of {len(chosen)} planted faults found")
    return 0 if caught == len(chosen) else 1


if __name__ == "__main__":
    sys.exit(main())
