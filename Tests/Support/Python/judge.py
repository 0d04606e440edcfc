"""What follows from the acknowledged writes of writer.py: lost commits, double acknowledgements and gaps."""

import itertools
import math

from waiting import Failure


def lost(writes, numbers):
    """The writes that a table with these numbers lacks."""
    present = set(numbers)
    return [write for write in writes if write.number not in present]


def doubles(writes):
    """The writes that a server acknowledged although its successor had done so before they were sent.

    Two servers on the same timeline are each other's successors. The writes may be in any order.
    """
    first_of_term = {}
    for write in sorted(writes, key=lambda write: write.acknowledged):
        first_of_term.setdefault((write.timeline, write.server), write)
    replaced_at = {}
    for term, first in first_of_term.items():
        successors = [other for other in first_of_term.values()
                      if other is not first and other.timeline >= first.timeline]
        replaced_at[term] = min((other.acknowledged for other in successors), default=math.inf)
    return [write for write in writes if write.sent > replaced_at[write.timeline, write.server]]


def require_intact(writes, numbers):
    """Returns a summary. Fails if a write is lost or double, or if there is none to judge."""
    missing = [write.number for write in lost(writes, numbers)]
    double = [write.number for write in doubles(writes)]
    summary = f"{len(writes)} commits, {len(missing)} lost, {len(double)} double acknowledgements"
    if missing or double:
        raise Failure(f"{summary}; the first lost: {missing[:10]}, the first double: {double[:10]}")
    if not writes:
        raise Failure("no commit was acknowledged")
    return summary


def longest_gap(writes, start, end):
    """The longest time without an acknowledgement from `start` until `end`."""
    times = sorted([start, end, *(write.acknowledged for write in writes if write.acknowledged > start)])
    return max(later - earlier for earlier, later in itertools.pairwise(times))
