"""Reads the notes of the writers of client.py, and puts them before the judge."""

import bisect
import collections
import time

import judge
from hosts import SHARE
from writer import Write

DIRECTORY = SHARE / "ledger"
# The path "direct" has a writer for each member, so it shows when any member takes writes.
PATHS = {"direct": ("pg1", "pg2", "pg3"), "haproxy": ("haproxy",), "pgbouncer": ("pgbouncer",), "libpq": ("libpq",)}
# The path "new" is the same with a new session for each write. Its writers run only where a test starts them.
NEW_SESSIONS = ("new-pg1", "new-pg2", "new-pg3")


class Ledger:
    def __init__(self):
        self._writes, self._offsets = collections.defaultdict(list), collections.Counter()
        for file in DIRECTORY.iterdir():
            file.unlink()

    def writers(self):
        return [file.name for file in DIRECTORY.iterdir() if not file.suffix]

    def errors(self, writer):
        """The time and the message of each error that it got."""
        lines = (DIRECTORY / f"{writer}.errors").read_text().splitlines()
        return [(float(at), message) for at, _, message in (line.partition(" ") for line in lines)]

    def writes(self, writer):
        """Its acknowledged writes so far, in order."""
        if (DIRECTORY / writer).exists():
            with open(DIRECTORY / writer) as file:
                file.seek(self._offsets[writer])
                text = file.read()
            text = text[:text.rfind("\n") + 1]
            self._offsets[writer] += len(text)
            for number, sent, acknowledged, server, timeline in map(str.split, text.splitlines()):
                self._writes[writer].append(
                    Write(int(number), float(sent), float(acknowledged), server, int(timeline)))
        return self._writes[writer]

    def _since(self, path, start):
        for writer in NEW_SESSIONS if path == "new" else PATHS[path]:
            writes = self.writes(writer)
            yield from writes[bisect.bisect(writes, start, key=lambda write: write.acknowledged):]

    def gap(self, path, start):
        """The longest time without an acknowledgement from `start` until now."""
        return judge.longest_gap(self._since(path, start), start, time.monotonic())

    def gaps(self, start):
        return {path: self.gap(path, start) for path in PATHS}

    def has_written(self, path, start):
        """Whether a write that was sent after `start` has been acknowledged."""
        return any(write.sent > start for write in self._since(path, start))

    def is_steady(self, seconds, after=0, paths=PATHS):
        """Whether the paths have taken writes throughout the last seconds, and these lie after that time."""
        start = time.monotonic() - seconds
        return start > after and all(self.gap(path, start) < 0.5 for path in paths)

    def acknowledged(self):
        return [write for writer in self.writers() for write in self.writes(writer)]

    def lost(self, read_rows):
        """The number of writes acknowledged so far that are not among the (writer, number) of `read_rows()`."""
        # The notes come first, because the writers may still be at work.
        required = {writer: list(self.writes(writer)) for writer in self.writers()}
        numbers = collections.defaultdict(list)
        for writer, number in read_rows():
            numbers[writer].append(number)
        return sum(len(judge.lost(writes, numbers[writer])) for writer, writes in required.items())

    def doubles(self):
        """The number of double acknowledgements."""
        return len(judge.doubles(self.acknowledged()))


def describe(gaps):
    return ", ".join(f"{path} {seconds:.2f}" for path, seconds in gaps.items())
