#!/usr/bin/env python3
"""The judges of final_checks find planted faults, and accept what is intended. It needs no server."""

import json
import pathlib
import tempfile
import types
import unittest
from unittest import mock

from final_checks import bounded, in_time, normal
from final_checks.access import MB
from final_checks.in_time import Outcome
from members import Cluster, Member

MEMBERS = [Member(f"pg{n}", f"10.0.0.{n}", 5430 + n) for n in (1, 2, 3)]


def server(position, is_standby=True, unarchived=None, **slots):
    """Positions are in MB. With a checkpoint at the position, a rewind may retain 64 MB."""
    return {"is_standby": is_standby, "position": position * MB, "redo": position * MB, "segment": 16 * MB,
            "max_wal_size": 32 * MB, "pg_wal": 0, "unarchived": unarchived,
            "slots": {name: start * MB for name, start in slots.items()}}


class Judged(unittest.TestCase):
    def passes(self, complaints):
        self.assertEqual(list(complaints), [])

    def fails(self, complaints, text):
        self.assertIn(text, "\n".join(complaints))


class Bounded(Judged):
    @staticmethod
    def wal(standby=1024, uses_rewind=True, **primary):
        servers = {"pg1": server(1024, is_standby=False, **primary), "pg2": server(standby)}
        return bounded.wal_complaints(servers, bounded.demands(servers, uses_rewind), uses_rewind)

    def test_wal_for_a_rewind(self):
        self.passes(self.wal(matriarch_rewind=944, pg2=944))
        self.fails(self.wal(matriarch_rewind=943), "matriarch_rewind on pg1 retains 81 MB")
        self.fails(self.wal(pg2=943), "pg2 on pg1")

    def test_none_without_pg_rewind(self):
        self.passes(self.wal(uses_rewind=False, pg2=992))
        self.fails(self.wal(uses_rewind=False, pg2=991), "pg2 on pg1")
        self.fails(self.wal(uses_rewind=False, matriarch_rewind=1024), "use_pg_rewind is false")

    def test_only_what_a_member_needs_is_exempt(self):
        self.passes(self.wal(standby=500, pg2=468, pg3=1))
        self.fails(self.wal(standby=500, pg2=400), "68 MB beyond")

    def test_only_unarchived_wal_is_exempt(self):
        self.passes(self.wal(unarchived="0000000000000010", matriarch_archive=256))
        self.fails(self.wal(matriarch_archive=256), "matriarch_archive on pg1")

    def test_a_slot_has_time_to_move(self):
        watch = bounded.Watch(None, grace=20)

        def look(second, position, slot):
            member = types.SimpleNamespace(name="pg1", rows=lambda _: [server(position, matriarch_rewind=slot)])
            with mock.patch("time.monotonic", return_value=second):
                return watch.look_at_wal([member], uses_rewind=True)

        self.passes(look(0, 500, 100) + look(20, 900, 500))
        self.fails(look(40, 1300, 500), "retains 800 MB")

    def test_state_dir(self):
        self.passes(bounded.state_complaints("pg1", {"grants": 300, "unarchived/a": 900 * MB, "diverged/b/c": 90 * MB}))
        self.fails(bounded.state_complaints("pg1", {"grants": 300, "rewind_wal/a": MB}), "most in rewind_wal/a")
        self.fails(bounded.state_complaints("pg1", {"decisions": 2 * MB}), "in decisions*")
        self.fails(bounded.state_complaints("pg1", {f"history.probe.{n}": 0 for n in range(99)}), "99 files")

    def test_keys(self):
        history = [[n, n * MB, "no recovery target specified"] for n in range(999)]
        self.passes(bounded.key_complaints({"leader": None, "history": json.dumps(history)}, 3))
        self.fails(bounded.key_complaints({"history": json.dumps(history[:1] * 999)}, 3), "the key history")
        self.fails(bounded.key_complaints({"status": "x" * 9000}, 3), "the key status")
        self.fails(bounded.key_complaints({f"members/{n}": None for n in range(30)}, 3), "30 keys")


class BackToNormal(Judged):
    @staticmethod
    def description(leader, planted):
        facts = {}
        for own in MEMBERS:
            found = {"parameter port": str(own.port)}
            found |= {f"slot {other.name}": "physical" for other in MEMBERS if other is not own}
            if own is not leader:
                found |= {"parameter restore_command": "cp", "parameter primary_conninfo": f"host={leader.address}"}
            found |= planted.get(own.name, {})
            facts[own.name] = normal.with_roles([fact for fact in found.items() if fact[1]], MEMBERS, leader, own)
        return {"leader": leader.name, "facts": facts}

    def after_failover(self, **planted):
        return normal.differences(self.description(MEMBERS[0], {}), self.description(MEMBERS[1], planted))

    def test_another_leader_and_saved_writes_are_normal(self):
        self.passes(self.after_failover(pg1={"file state_dir/diverged": "present"}))

    def test_what_a_remedy_leaves(self):
        for fact, value in {
            "parameter restore_command": None, "parameter max_standby_archive_delay": "0",
            "parameter primary_conninfo": "host=10.0.0.1", "slot matriarch_rewind": "physical",
            "file state_dir/rewind_wal": "present", "file data_dir.clone": "present", "process pg_rewind": "running",
            "key migration": "present", "key config.pause": "true", "finding no standby streams": "reported",
        }.items():
            with self.subTest(fact):
                self.fails(self.after_failover(pg3={fact: value}), f"pg3: {fact}:")

    def test_one_of_two_slots_is_missing(self):
        self.fails(self.after_failover(pg2={"slot pg3": None}), "pg2: slot <standby>")

    def test_findings_are_read_with_their_remedies(self):
        site = Cluster([mock.Mock(operate=lambda _: "| pg1 |\n+-----+\n pg2 is down\n   Start it.\n Paused\n")])
        self.assertEqual(site.findings(), ["pg2 is down Start it.", "Paused"])


class BackInTime(Judged):
    @staticmethod
    def judge(leaders, first, second, *said):
        return in_time.complaints(Outcome(leaders, {"pg1": first, "pg2": second}, *said), ["a"])

    def test_abandoned_rows_fail_even_if_they_are_reported(self):
        self.passes(self.judge(["pg1"], ["a", "c"], ["a", "c"]))
        self.fails(self.judge(["pg1"], ["a", "c"], ["a", "b"], ["pg2 does not stream"]), "different rows")
        self.fails(self.judge([], ["a", "c"], ["a", "b"], ["no leader"], ["race.lag"]), "different rows")

    def test_a_member_stays_behind_only_while_the_cluster_waits(self):
        self.passes(self.judge([], ["a"], ["a", "b"], ["no leader"], ["race.lag"]))
        self.fails(self.judge(["pg2"], ["a"], ["a", "b"]), "different rows")

    def test_a_row_is_lost_everywhere(self):
        self.fails(self.judge(["pg1"], [], []), "lacks the row 'a'")

    def test_two_leaders(self):
        self.fails(self.judge(["pg1", "pg2"], ["a"], ["a"]), "pg1 and pg2 lead")

    def test_a_member_waits(self):
        self.passes(self.judge(["pg1"], ["a"], None, ["pg2 has other WAL"]))
        self.fails(self.judge(["pg1"], ["a"], None, ["the archive fails"]), "pg2 serves no reads")

    def test_the_cluster_waits(self):
        def after(rule):
            member = types.SimpleNamespace(get=lambda _, seconds: {"decisions": [{"rule": rule}]})
            return self.judge([], None, None, ["no leader"], in_time.reasons(Cluster([member])))

        self.passes(after("race.lacksCommits"))
        self.fails(after("race.asking"), "does not say why")

    def test_a_revert_removes_newer_files(self):
        with tempfile.TemporaryDirectory() as work:
            place, saved = pathlib.Path(work, "place"), pathlib.Path(work, "saved")
            (place / "old").mkdir(parents=True)
            in_time.copy(place, saved)
            (place / "old/new").touch()
            in_time.copy(saved, place)
            self.assertEqual(list(place.rglob("*")), [place / "old"])


if __name__ == "__main__":
    unittest.main()
