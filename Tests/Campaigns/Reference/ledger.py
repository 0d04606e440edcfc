"""What the writers were told, and what follows from it: gaps, lost commits and double acknowledgements."""

import bisect
import collections
import itertools
import math
import time

from hosts import SHARE

DIRECTORY = SHARE / "ledger"
# The path "direct" has a writer for each member, so it shows when any member takes writes.
PATHS = {"direct": ("pg1", "pg2", "pg3"), "haproxy": ("haproxy",), "pgbouncer": ("pgbouncer",), "libpq": ("libpq",)}
# The path "new" is the same with a new session for each write. Its writers run only where a test starts them.
NEW_SESSIONS = ("new-pg1", "new-pg2", "new-pg3")

Write = collections.namedtuple("Write", "number sent acknowledged server timeline")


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
                    Write(int(number), float(sent), float(acknowledged), server, int(timeline, 16)))
        return self._writes[writer]

    def _since(self, path, start):
        for writer in NEW_SESSIONS if path == "new" else PATHS[path]:
            writes = self.writes(writer)
            yield from writes[bisect.bisect(writes, start, key=lambda write: write.acknowledged):]

    def gap(self, path, start):
        """The longest time without an acknowledgement from `start` until now."""
        now = time.monotonic()
        times = sorted([start, now, *(write.acknowledged for write in self._since(path, start))])
        return max(later - earlier for earlier, later in itertools.pairwise(times))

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
        return {(writer, write.number) for writer in self.writers() for write in self.writes(writer)}

    def doubles(self):
        """The number of writes that a server acknowledged although its successor had done so before they were sent.

        Two servers on the same timeline are each other's successors.
        """
        writes = [write for writer in self.writers() for write in self.writes(writer)]
        first = {}
        for write in writes:
            term = (write.timeline, write.server)
            first[term] = min(first.get(term, math.inf), write.acknowledged)
        replaced = {
            term: min((at for other, at in first.items() if other != term and other[0] >= term[0]), default=math.inf)
            for term in first}
        return sum(write.sent > replaced[write.timeline, write.server] for write in writes)


def describe(gaps):
    return ", ".join(f"{path} {seconds:.2f}" for path, seconds in gaps.items())
