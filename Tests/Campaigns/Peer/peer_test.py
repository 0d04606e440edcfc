"""Checks with planted outcomes that the comparison can fail, and that its committed inputs fit. It needs no server."""

import contextlib
import dataclasses
import io
import pathlib
import types
import unittest
from unittest import mock

import catalogue
import harms
import peer
import records
from catalogue import FAULTS
from harms import COPY, HARMS, LOSS, PRIMARY_SESSIONS, STANDBY_SESSIONS, STOP
from waiting import Failure

FAULT = FAULTS["hang-store-short-consul"]


def excuses(*rows):
    table = "".join(f"| {' | '.join(row)} |\n" for row in [harms.COLUMNS, ["---"] * 4, *rows])
    return harms.read_excuses(f"# Page\n\n{harms.HEADING}\n\n{table}\n## Next\n\n| Another | table |\n", FAULTS)


class Judging(unittest.TestCase):
    def test_each_harm_fails_unless_patroni_does_it_too(self):
        for harm in HARMS:
            self.assertIn(harm, harms.complaints(FAULT, {harm: 1}, {}, [])[0])
            self.assertEqual(harms.complaints(FAULT, {harm: 1}, {harm: 1}, []), [])
            self.assertEqual(harms.complaints(FAULT, {}, {harm: 1}, []), [])

    def test_a_second_standby_counts(self):
        self.assertTrue(harms.complaints(FAULT, {STANDBY_SESSIONS: 2}, {STANDBY_SESSIONS: 1}, []))

    def test_only_losses_by_chance_are_not_compared(self):
        fault = dataclasses.replace(FAULT, compares_losses=False)
        self.assertEqual(harms.complaints(fault, {LOSS: 1}, {}, []), [])
        self.assertTrue(harms.complaints(fault, {COPY: 1}, {}, []))

    def test_a_row_excuses_only_its_harms_in_its_faults(self):
        table = excuses(["Pause", f"{STOP}, {PRIMARY_SESSIONS}", "Fencing", "`nothing`, `hang-store-short-*`"])
        stopped = {STOP: 1, PRIMARY_SESSIONS: 1}
        self.assertEqual(harms.complaints(FAULT, stopped, {}, table), [])
        self.assertEqual(len(harms.complaints(FAULT, stopped | {COPY: 1}, {}, table)), 1)
        self.assertEqual(len(harms.complaints(FAULTS["reload"], stopped, {}, table)), 2)

    def test_an_unused_row_fails(self):
        table = excuses(["Pause", STOP, "Fencing", f"`{FAULT.name}`"])
        for outcome in ({}, {STOP: 1}):
            self.assertIn("'Pause'", harms.complaints(FAULT, outcome, outcome, table)[0])

    def test_a_wrong_table_is_refused(self):
        for row in (["Pause", STOP, "", "`reload`"], ["Pause", "sulks", "Fencing", "`reload`"],
                    ["Pause", STOP, "Fencing", "`no-such-*`"], ["Pause", STOP, "`reload`"]):
            self.assertRaisesRegex(Failure, "'Pause'", excuses, row)
        self.assertRaisesRegex(Failure, "no table", harms.read_excuses, "# Page\n", FAULTS)


class Campaign(unittest.TestCase):
    """The real table and Patroni's real results, with planted outcomes of Matriarch."""

    def status(self, name, outcome):
        options, fault = types.SimpleNamespace(faults=[]), FAULTS[name]
        with mock.patch.object(peer, "outcomes", return_value=[(fault, outcome)]), \
                contextlib.redirect_stdout(io.StringIO()):
            return peer.report(peer.compare(options, records.load()), pathlib.Path())

    def test_a_planted_stop_fails_the_step(self):
        self.assertEqual(self.status(FAULT.name, {}), 0)
        self.assertEqual(self.status(FAULT.name, {STOP: 1}), 1)

    def test_a_trial_without_an_outcome_fails_the_step(self):
        self.assertEqual(self.status(FAULT.name, Failure("no cluster")), 1)

    def test_the_manual_decides(self):
        stopped = {STOP: 1, PRIMARY_SESSIONS: 1}
        self.assertEqual(self.status("failsafe-hang-shared-disk", stopped), 0)
        self.assertEqual(self.status("failsafe-hang-shared-disk", {}), 1)


class Records(unittest.TestCase):
    def test_patronis_results_are_current(self):
        known = records.load()
        self.assertCountEqual(known, FAULTS)
        self.assertEqual([name for name, fault in FAULTS.items() if records.is_stale(fault, known)], [],
                         "Run Tests/run.sh peer --record")

    def test_what_makes_a_result_stale(self):
        fault = FAULTS["paused-store-down"]
        known = {fault.name: records.conditions(fault) | {"postgresql": "15"}}
        self.assertFalse(records.is_stale(fault, known, postgresql="15"))
        self.assertTrue(records.is_stale(fault, known, postgresql="16"))
        self.assertTrue(records.is_stale(fault, {}))
        for change in ({"arguments": (1,)}, {"act": catalogue.nothing}, {"setup": catalogue.Setup("etcd")}):
            self.assertTrue(records.is_stale(dataclasses.replace(fault, **change), known), change)
        # Only a function that the fault calls uses LONG.
        for module, name, value in ((records, "PATRONI_VERSION", "5"), (records, "HARNESS", ("hosts.py",)),
                                    (catalogue, "LONG", 51)):
            with mock.patch.object(module, name, value):
                self.assertTrue(records.is_stale(fault, known), name)

    def test_comments_and_layout_do_not_count(self):
        self.assertEqual(records.code('def f():\n    """Text."""\n    g(1,\n      2)  # Why.\n'),
                         records.code("def f():\n    g(1, 2)\n"))


if __name__ == "__main__":
    unittest.main()
