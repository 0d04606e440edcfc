"""Checks with planted outcomes that the comparison can fail, and that its committed inputs fit. It needs no server."""

import contextlib
import dataclasses
import functools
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
from harms import COPY, HARMS, LOSS, PRIMARY_SESSIONS, SLOT_LOSS, STANDBY_SESSIONS, STOP
from planned import OPERATIONS
from records import PATRONI, RELEASE
from waiting import Failure

FAULT = FAULTS["hang-store-short-consul"]
OPERATION = OPERATIONS["planned-stop-last-start-first-async"]
complaints = functools.partial(harms.complaints, PATRONI)


def section(whose, *rows):
    table = "".join(f"| {' | '.join(row)} |\n" for row in [harms.columns(whose), ["---"] * 4, *rows])
    return f"\n{harms.HEADING}\n\n{table}\n### Next\n\n| Another | table |\n"


def excuses(*rows):
    return harms.read_excuses(dataclasses.replace(PATRONI, page=section(PATRONI, *rows)))


class Judging(unittest.TestCase):
    def test_each_harm_fails_unless_patroni_does_it_too(self):
        for harm in HARMS:
            self.assertIn(harm, complaints(FAULT, {harm: 1}, {}, [])[0])
            self.assertEqual(complaints(FAULT, {harm: 1}, {harm: 1}, []), [])
            self.assertEqual(complaints(FAULT, {}, {harm: 1}, []), [])

    def test_a_second_standby_counts(self):
        self.assertTrue(complaints(FAULT, {STANDBY_SESSIONS: 2}, {STANDBY_SESSIONS: 1}, []))

    def test_only_losses_by_chance_are_not_compared(self):
        fault = dataclasses.replace(FAULT, compares_losses=False)
        self.assertEqual(complaints(fault, {LOSS: 1}, {}, []), [])
        self.assertTrue(complaints(fault, {COPY: 1}, {}, []))

    def test_a_row_excuses_only_its_harms_in_its_faults(self):
        table = excuses(["Pause", f"{STOP}, {PRIMARY_SESSIONS}", "Fencing", "`nothing`, `hang-store-short-*`"])
        stopped = {STOP: 1, PRIMARY_SESSIONS: 1}
        self.assertEqual(complaints(FAULT, stopped, {}, table), [])
        self.assertEqual(len(complaints(FAULT, stopped | {COPY: 1}, {}, table)), 1)
        self.assertEqual(len(complaints(FAULTS["reload"], stopped, {}, table)), 2)

    def test_an_unused_row_fails(self):
        table = excuses(["Pause", STOP, "Fencing", f"`{FAULT.name}`"])
        for outcome in ({}, {STOP: 1}):
            self.assertIn("'Pause'", complaints(FAULT, outcome, outcome, table)[0])

    def test_a_wrong_table_is_refused(self):
        for row in (["Pause", STOP, "", "`reload`"], ["Pause", "sulks", "Fencing", "`reload`"],
                    ["Pause", STOP, "Fencing", "`no-such-*`"], ["Pause", STOP, "`reload`"]):
            self.assertRaisesRegex(Failure, "'Pause'", excuses, row)
        self.assertRaisesRegex(Failure, "no table", harms.read_excuses,
                               dataclasses.replace(PATRONI, page=section(RELEASE)))

    def test_a_loss_in_a_planned_operation_fails_whatever_the_release_did(self):
        for harm in HARMS:
            self.assertTrue(harms.complaints(RELEASE, OPERATION, {harm: 1}, {}, []))
            self.assertEqual(bool(harms.complaints(RELEASE, OPERATION, {harm: 1}, {harm: 1}, [])),
                             harm in (LOSS, SLOT_LOSS), harm)

    def test_only_the_newest_section_of_the_change_log_excuses(self):
        table = section(RELEASE, ["Window", COPY, "Safety", f"`{OPERATION.name}`"])
        for newest, previous, count in ((table, "", 0), ("", table, 1), ("", "", 1)):
            release = records.last_release(f"# Changes\n\n## Next\n{newest}\n## {RELEASE.version} (day)\n{previous}")
            self.assertEqual(release.version, RELEASE.version)
            found = harms.complaints(release, OPERATION, {COPY: 1}, {}, harms.read_excuses(release))
            self.assertEqual(len(found), count)


class Campaign(unittest.TestCase):
    """The real manual and Patroni's real results, with planted outcomes of Matriarch and of the last release."""

    def status(self, name, outcome, releases=None):
        """By default, the last release has the same outcome."""
        options, fault = types.SimpleNamespace(faults=[]), RELEASE.faults[name]
        known = {"patroni": records.load(PATRONI),
                 "release": {name: {"harms": outcome if releases is None else releases}}}
        with mock.patch.object(peer, "outcomes", return_value=[(fault, outcome)]), \
                mock.patch.dict(records.PEERS, release=dataclasses.replace(RELEASE, page="")), \
                contextlib.redirect_stdout(io.StringIO()):
            return peer.report(peer.compare(options, known), pathlib.Path())

    def test_a_harm_that_the_last_release_does_not_do_fails_the_step(self):
        for name in ("restart-primary", OPERATION.name):
            self.assertEqual(self.status(name, {STOP: 1}), 0)
            self.assertEqual(self.status(name, {STOP: 1}, releases={}), 1)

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
    def test_the_results_are_current(self):
        for one in (PATRONI, RELEASE):
            known, remedy = records.load(one), f"Run Tests/run.sh peer --record {one.key}"
            self.assertCountEqual(known, one.faults, remedy)
            self.assertEqual([name for name, fault in one.faults.items() if records.is_stale(one, fault, known)], [],
                             remedy)

    def test_the_change_logs_table_can_be_read(self):
        harms.read_excuses(RELEASE)

    def test_only_the_operations_depend_on_their_file(self):
        known = {fault.name: records.conditions(RELEASE, fault) for fault in (FAULT, OPERATION)}
        code = records.code
        with mock.patch.object(records, "code", lambda source: code(source.replace("class SlotTrial", "class Other"))):
            self.assertFalse(records.is_stale(RELEASE, FAULT, known))
            self.assertTrue(records.is_stale(RELEASE, OPERATION, known))

    def test_what_makes_a_result_stale(self):
        fault = FAULTS["paused-store-down"]
        known = {fault.name: records.conditions(PATRONI, fault) | {"postgresql": "15"}}
        self.assertFalse(records.is_stale(PATRONI, fault, known, postgresql="15"))
        self.assertTrue(records.is_stale(PATRONI, fault, known, postgresql="16"))
        self.assertTrue(records.is_stale(PATRONI, fault, {}))
        for change in ({"arguments": (1,)}, {"act": catalogue.nothing}, {"setup": catalogue.Setup("etcd")}):
            self.assertTrue(records.is_stale(PATRONI, dataclasses.replace(fault, **change), known), change)
        self.assertTrue(records.is_stale(dataclasses.replace(PATRONI, version="5"), fault, known))
        # Only a function that the fault calls uses LONG.
        for module, name, value in ((records, "HARNESS", ("hosts.py",)), (catalogue, "LONG", 51)):
            with mock.patch.object(module, name, value):
                self.assertTrue(records.is_stale(PATRONI, fault, known), name)

    def test_comments_and_layout_do_not_count(self):
        self.assertEqual(records.code('def f():\n    """Text."""\n    g(1,\n      2)  # Why.\n'),
                         records.code("def f():\n    g(1, 2)\n"))


if __name__ == "__main__":
    unittest.main()
