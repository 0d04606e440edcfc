"""Which files the result of a step depends on, and whether they have changed."""

import fnmatch
import functools
import hashlib
import re
import subprocess
from typing import NamedTuple

RESULTS = "Tests/Tools/Evidence/results.jsonl"
REPAIRS = "Tests/Tools/Evidence/repairs.jsonl"
PAGE = "docs/reference/evidence.md"
VERSION_FILES = ("Sources/CVersion/include/CVersion.h", "examples/ansible/galaxy.yml")


class GitError(Exception):
    pass


def matches(path, patterns):
    return any(fnmatch.fnmatchcase(path, pattern) for pattern in patterns)


class Inputs(NamedTuple):
    """Every file that is not ruled out. In a pattern, `*` also matches slashes."""

    ignored: tuple = ()
    # These count although `ignored` matches them.
    kept: tuple = ()
    # Pages of which only the blocks of code and their headings count.
    code_of: tuple = ()
    has_version: bool = True
    # No file outside of these counts.
    within: tuple = ("*",)

    def without(self, *patterns):
        return self._replace(ignored=self.ignored + patterns)

    def including(self, *patterns, code_of=()):
        return self._replace(kept=self.kept + patterns, code_of=self.code_of + code_of)

    def contain(self, path):
        if path in (RESULTS, REPAIRS, PAGE) or not matches(path, self.within):
            return False
        return not matches(path, self.ignored) or matches(path, self.kept + self.code_of)

    def extractor(self, path):
        """The function that returns the part of a file's text that counts; None if all of it does."""
        if path in VERSION_FILES and not self.has_version:
            return without_version
        if matches(path, self.code_of) and not matches(path, self.kept):
            return code_and_headings
        return None


# What users install: the programs, the packages, the Ansible collection and the examples.
PRODUCT = Inputs().without(
    "*.md", "docs/*", "Tests/*", ".ci/*", ".git*", ".mkdocs.yml", ".swift-format", "examples/packages/manual/*",
    "examples/packages/manual.sh", "examples/packages/check.sh", "examples/custom-plugins/check.sh")


def without_version(text):
    return re.sub(r'(?m)^(#define MATRIARCH_VERSION|version:) "?[\w.-]+"?$', r"\1", text)


def code_and_headings(text):
    return "\n".join(re.findall(r"(?ms)^```.*?^```|^## [^\n]*", text))


def git(root, *arguments):
    # Without the option, `git status` could make a simultaneous commit fail.
    done = subprocess.run(["git", "--no-optional-locks", *arguments], cwd=root, capture_output=True, text=True)
    if done.returncode:
        raise GitError(f"git {arguments[0]} failed: {done.stderr.strip()}")
    return done.stdout


def head(root):
    return git(root, "rev-parse", "--short=12", "HEAD").strip()


@functools.cache
def digest(root, commit, inputs):
    parts = []
    for entry in git(root, "ls-tree", "-r", "-z", commit).split("\0")[:-1]:
        mode, _, blob, path = entry.split(maxsplit=3)
        if inputs.contain(path):
            extract = inputs.extractor(path)
            parts += [mode, path, extract(git(root, "cat-file", "blob", blob)) if extract else blob]
    return hashlib.sha256("\0".join(parts).encode()).hexdigest()[:16]


def uncommitted(root, inputs):
    """The inputs that differ from the last commit."""

    def differs(status, path):
        extract = inputs.extractor(path)
        if not extract or status.strip("M "):
            return True
        return extract((root / path).read_text()) != extract(git(root, "show", f"HEAD:{path}"))

    entries = git(root, "status", "--porcelain", "-z", "--no-renames", "--untracked-files=all").split("\0")[:-1]
    changes = [(entry[:2], entry[3:]) for entry in entries]
    return [path for status, path in changes if inputs.contain(path) and differs(status, path)]
