"""Checks that the judge finds planted lost and double commits, also in a writer's notes. It needs no server."""

import itertools
import unittest

import judge
from waiting import Failure, wait
from writer import Habits, Receipt, Write, Writer


def write(number, server, timeline, sent, takes=1):
    return Write(number, sent, sent + takes, server, timeline)


FAILOVER = [write(1, "a", 1, sent=10), write(2, "b", 2, sent=20), write(3, "b", 2, sent=30)]


class Judging(unittest.TestCase):
    def test_a_failover_and_a_failback_pass(self):
        self.assertEqual(judge.require_intact([*FAILOVER, write(4, "a", 3, sent=40)], [1, 2, 3, 4]),
                         "4 commits, 0 lost, 0 double acknowledgements")

    def test_an_unacknowledged_row_does_not_hide_a_lost_one(self):
        self.assertEqual(judge.lost(FAILOVER, [2, 3, 4]), FAILOVER[:1])
        self.assertRaisesRegex(Failure, "1 lost, 0 double", judge.require_intact, FAILOVER, [2, 3, 4])

    def test_a_replaced_primary_is_found_in_any_order(self):
        planted = write(4, "a", 1, sent=25)
        for writes in itertools.permutations([*FAILOVER, planted]):
            self.assertEqual(judge.doubles(writes), [planted])
            self.assertRaisesRegex(Failure, "0 lost, 1 double", judge.require_intact, writes, [1, 2, 3, 4])

    def test_two_primaries_on_one_timeline_are_found(self):
        planted = write(4, "c", 2, sent=40)
        self.assertEqual(judge.doubles([*FAILOVER, planted]), [planted])

    def test_a_late_answer_is_no_double(self):
        self.assertEqual(judge.doubles([*FAILOVER, write(4, "a", 1, sent=15, takes=20)]), [])

    def test_no_writes_prove_nothing(self):
        self.assertRaises(Failure, judge.require_intact, [], [])

    def test_a_gap_may_be_at_either_end(self):
        for start, end, gap in [(0, 32, 11), (10, 32, 10), (10, 50, 19), (28, 32, 3)]:
            self.assertEqual(judge.longest_gap(FAILOVER, start, end), gap)


class ScriptedSession:
    """Gives these answers, and then fails."""

    def __init__(self, *answers):
        self.answers = list(answers)

    def insert(self, _number):
        answer = self.answers.pop(0) if self.answers else Failure()
        if isinstance(answer, Failure):
            raise answer
        return answer

    def close(self):
        pass


class Writing(unittest.TestCase):
    def test_the_notes_show_planted_faults(self):
        session = ScriptedSession(Receipt("a", 1), Failure(), None, Receipt("b", 2), Receipt("a", 1))
        writer = Writer(lambda: session, Habits(pause=0.001, reconnects_after=0.001))
        wait("all answers are given", lambda: not session.answers, 60, every=0.01)
        writer.stop()
        self.assertRaisesRegex(Failure, "3 commits, 1 lost, 1 double",
                               judge.require_intact, writer.writes, writer.sent[3:])

    def test_a_writer_that_does_not_reconnect_ends(self):
        writer = Writer(lambda: ScriptedSession(Receipt("a", 1)), Habits())
        wait("the writer ends", lambda: not writer.is_alive(), 60, every=0.01)
        self.assertEqual(len(writer.sent), 2)
        self.assertEqual(len(writer.writes), 1)


if __name__ == "__main__":
    unittest.main()
