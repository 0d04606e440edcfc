"""The product of a commit, the recorded attempts, and what they say about it."""

import fnmatch
import hashlib
import json
import re
import subprocess
import textwrap
from typing import NamedTuple

RESULTS = "Tests/Tools/Gate/results.jsonl"
PAGE = "docs/reference/evidence.md"
VERSION = "Sources/CVersion/include/CVersion.h"
MARK = "<!-- Tests/run.sh gate replaces the rest of this page. -->\n"
# All other files are the product, so one that nobody has thought of voids the passes.
NOT_PRODUCT = (
    "*.md", "docs/*", "Tests/*", ".ci/*", ".git*", ".mkdocs.yml", ".swift-format", "examples/packages/manual/*",
    "examples/packages/manual.sh", "examples/packages/check.sh", "examples/custom-plugins/check.sh")


class Refusal(Exception):
    pass


def git(root, *arguments):
    # Without the option, `git status` could make a simultaneous commit fail.
    done = subprocess.run(["git", "--no-optional-locks", *arguments], cwd=root, capture_output=True, text=True)
    if done.returncode:
        raise Refusal(f"git {arguments[0]} failed: {done.stderr.strip()}")
    return done.stdout


def is_product(path):
    # That script has the compiler's options.
    return path == "Tests/setup.sh" or not any(fnmatch.fnmatchcase(path, pattern) for pattern in NOT_PRODUCT)


def product(root):
    """A digest of the last commit's product."""
    entries = git(root, "ls-tree", "-r", "-z", "HEAD").split("\0")[:-1]
    own = [entry for entry in entries if is_product(entry.partition("\t")[2])]
    return hashlib.sha256("\0".join(own).encode()).hexdigest()[:16]


def uncommitted(root):
    entries = git(root, "status", "--porcelain", "-z", "--no-renames", "--untracked-files=all").split("\0")[:-1]
    return [entry[3:] for entry in entries if entry[3:] not in (RESULTS, PAGE)]


class Attempt(NamedTuple):
    step: str
    has_passed: bool
    version: str
    product: str
    commit: str
    command: str
    seed: int
    machine: str
    # When it ended, in UTC.
    date: str = ""
    seconds: int = 0
    postgresql: tuple = ()
    what_failed: tuple = ()
    explanation: str = ""


class Record:
    """The attempts for the present version, oldest first. Those of a former release stay in git's history."""

    def __init__(self, root):
        self.root, self.product, self.attempts = root, product(root), []
        self.version = re.search(r'MATRIARCH_VERSION "(.*)"', (root / VERSION).read_text())[1]
        for number, line in enumerate((root / RESULTS).read_text().splitlines(), 1):
            try:
                attempt = Attempt(**json.loads(line))
            except (ValueError, TypeError):
                raise Refusal(f"line {number} of {RESULTS} is damaged") from None
            if attempt.version == self.version:
                self.attempts.append(attempt)

    def last(self, step):
        return next((attempt for attempt in reversed(self.attempts) if attempt.step == step.name), None)

    def has_passed(self, step):
        last = self.last(step)
        return bool(last) and last.has_passed and (last.product, last.command) == (self.product, step.command)

    def has_failed(self, step):
        return bool(last := self.last(step)) and not last.has_passed

    def unexplained(self):
        return [attempt for attempt in self.attempts if not attempt.has_passed and not attempt.explanation]

    def explain(self, name, explanation):
        """Applies to the step's oldest failure that has none."""
        failure = next((attempt for attempt in self.unexplained() if attempt.step == name), None)
        if not failure:
            raise Refusal(f"{name} has no failure without an explanation")
        self.attempts[self.attempts.index(failure)] = failure._replace(explanation=explanation)

    def obstacles(self, gate, extended):
        """Why this product may not be released."""
        groups = {
            "have not passed on it": [step.name for step in gate if not self.has_passed(step)],
            "of the extended suite have failed": [step.name for step in extended if self.has_failed(step)],
            "have a failure that is not explained": list(dict.fromkeys(one.step for one in self.unexplained()))}
        return [f"These steps {why}: {listed(names)}." for why, names in groups.items() if names]

    def summary(self, gate, extended):
        """In Markdown."""
        if obstacles := self.obstacles(gate, extended):
            return " ".join([f"**Version {self.version} has not passed the gate.**", *obstacles])
        passes = sorted((self.last(step) for step in gate), key=lambda attempt: attempt.date)
        machines = " and on ".join(sorted({attempt.machine for attempt in passes}))
        releases = ", ".join(sorted({release for attempt in passes for release in attempt.postgresql}))
        failures = sum(not attempt.has_passed for attempt in self.attempts)
        return (f"**Version {self.version} passed the gate** on {passes[-1].date[:10]}, with the product of commit "
                f"`{passes[-1].commit}`, in {round(sum(attempt.seconds for attempt in passes) / 60)} minutes on "
                f"{machines}, with PostgreSQL {releases}. Failed attempts before that, each of which "
                f"[the record](../../{RESULTS}) explains: {failures}.")

    def save(self, gate, extended):
        lines = "".join(json.dumps(attempt._asdict()) + "\n" for attempt in self.attempts)
        passed = [step.name for step in extended if self.has_passed(step)]
        others = [step.name for step in extended if step.name not in passed and not self.has_failed(step)]
        paragraphs = [self.summary(gate, extended),
                      f"Of the extended suite, these steps passed on the same product: {listed(passed)}. "
                      f"These did not run on it: {listed(others)}."]
        page = (self.root / PAGE).read_text().partition(MARK)[0] + MARK + "".join(
            f"\n{textwrap.fill(paragraph, 140, break_on_hyphens=False)}\n" for paragraph in paragraphs)
        for name, text in ((RESULTS, lines), (PAGE, page)):
            draft = self.root / ".build/gate/draft"
            draft.write_text(text)
            draft.replace(self.root / name)


def listed(names):
    return ", ".join(f"`{name}`" for name in names) or "none"
