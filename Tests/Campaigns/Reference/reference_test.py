"""What the tests on hosts must have in common with the manual and the Ansible collection. Needs no hosts."""

import json
import pathlib
import re
import sys
import tempfile
import unittest
from unittest import mock

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "Support/Python/Systemd"))

import downtime
import playbook
from downtime import FLOOR, OURS, PATRONI

HERE = pathlib.Path(__file__).resolve().parent
LINES = downtime.PLAYBOOK + downtime.BY_HAND


def result(row, agent, gaps, date="2027-02-01", **added):
    """Each round has its gap on the direct path, and so much more on the others."""
    rounds = [{"gaps": {path: gap and gap + added.get(path, 0) for path in ("direct", "haproxy", "pgbouncer", "libpq")}}
              for gap in gaps]
    return {"row": row, "agent": agent, "rounds": rounds, "limit": 40, "date": f"{date}T10:00:00+00:00",
            "commit": "0123456789abcdef", "versions": {OURS: "1.2.3", PATRONI: "4.5.6"}, "machine": "8 processors"}


def generated(*results):
    return downtime.with_results(f"{downtime.BEGIN}{downtime.END}", results)


def labels(page):
    text = page.split(downtime.BEGIN)[1].split(downtime.END)[0]
    return re.findall(r"^\| (.*?) \| (.*?) \|", text, re.M)


class ThePage(unittest.TestCase):
    page = downtime.PAGE.read_text()

    def test_it_has_the_table_of_the_committed_results(self):
        if results := downtime.load():
            self.assertEqual(self.page, downtime.with_results(self.page, results),
                             "run python3 Tests/Campaigns/Reference/downtime.py")
        else:
            self.assertNotIn(downtime.RESULTS.name, self.page)

    def test_it_has_the_rows_that_are_measured(self):
        self.assertEqual(labels(self.page), labels(generated(result("empty", OURS, [1, 2, 3]))))
        rows = re.findall(r'^    Row\("([\w-]+)"', (HERE / "rows.py").read_text(), re.M)
        self.assertCountEqual(rows, [line.row for line in downtime.BY_HAND])


class TheTable(unittest.TestCase):
    def test_a_cell_has_the_median_and_the_range_of_its_path(self):
        text = generated(result("empty", OURS, [0.5, 0.25, 2], haproxy=1), result("empty", PATRONI, [33.4, 9, 31]),
                         result("empty", FLOOR, [0.1, 0.1, 0.2]))
        self.assertIn("| switchover | no WAL archive | 0.50 (0.25 to 2.00) | 1.50 (1.25 to 3.00) | 31 (9.00 to 33) | "
                      "0.10 (0.10 to 0.20) |", text)
        self.assertIn("| Patroni 4.5.6 |", text)

    def test_rounds_without_a_write_and_errors_are_shown(self):
        self.assertEqual(downtime.cell(result("empty", PATRONI, [None] * 3), "direct"), "over 40")
        self.assertEqual(downtime.cell(result("empty", PATRONI, [3, None, 2]), "direct"), "3.00 (2.00 to over 40)")
        failed = result("empty", OURS, [1, 2, 3])
        failed["rounds"][0]["error"] = "refused"
        self.assertEqual(downtime.cell(failed, "direct"), "2.00 (1.00 to 3.00); an error in 1 of 3 rounds")
        hung = result("empty", PATRONI, [3, None, 2])
        hung["rounds"][1]["error"] = "timed out"
        self.assertEqual(downtime.cell(hung, "direct"), "3.00 (2.00 to over 40)")

    def test_a_part_says_what_it_lacks(self):
        one = result("empty", OURS, [1, 2, 3])
        self.assertIn("| after a migration from etcd | not measured | not measured | | |", generated(one))
        self.assertNotIn("pgbouncer", generated(one))
        self.assertEqual([agent for row, agent in downtime.missing([one], LINES) if row == "empty"], [PATRONI, FLOOR])

    def test_the_text_has_the_origin_and_the_other_paths(self):
        results = [result(row, agent, [1, 2, 3], haproxy=1, pgbouncer=1.5, libpq=0.2)
                   for row, agent in downtime.missing([], LINES) if row != "moved"]
        text = " ".join(generated(*results, result("moved", OURS, [1, 2, 3], "2027-02-02", libpq=4)).split())
        for part in ("Matriarch 1.2.3 at commit `01234567`, measured from 2027-02-01 to 2027-02-02 with 8 processors.",
                     "HAProxy adds up to 0.5 s", "up to 0.2 s to a switchover", "cannot write for 2.2 to 6.0 s"):
            self.assertIn(part, text)
        self.assertNotIn("not measured", text)

    def test_a_cell_that_is_measured_again_does_not_change_the_programs_commit(self):
        first, again = result("empty", OURS, [1, 2, 3]), result("slot", OURS, [1, 2, 3]) | {"commit": "fedcba9876"}
        self.assertIn("at commit `01234567`, measured", downtime.origin([first, again]))

    def test_saving_replaces_only_the_generated_text(self):
        results = [result("empty", OURS, [1, None, 3])]
        with tempfile.TemporaryDirectory() as directory, mock.patch.multiple(
                downtime, PAGE=pathlib.Path(directory, "page.md"), RESULTS=pathlib.Path(directory, "results.jsonl")):
            downtime.PAGE.write_text(f"before\n{downtime.BEGIN}\nan old table\n{downtime.END}\nafter\n")
            downtime.save(results)
            self.assertEqual(downtime.load(), results)
            self.assertEqual(downtime.PAGE.read_text(), f"before\n{generated(*results)}\nafter\n")


class TheSoak(unittest.TestCase):
    def test_it_has_the_playbooks_settings(self):
        text = (HERE.parents[2] / "examples/ansible/roles/matriarch/vars/main.yml").read_text()

        def variable(name):
            """A flat mapping of YAML, whose values are words or numbers."""
            entries = re.findall(r"(\w+): (\w+)", re.search(rf"^{name}: {{(.*)}}$", text, re.M)[1])
            return {key: int(value) if value.isdigit() else value for key, value in entries}

        common = re.search(r"^matriarch_common_settings: >-\n +{{ (.*)", text, re.M)[1].replace("'", '"')
        common = common.replace("matriarch_all_parameters", json.dumps(variable("matriarch_fast_parameters")))
        self.assertEqual(playbook.SETTINGS, json.loads(common) | variable("matriarch_fast_settings"))


if __name__ == "__main__":
    unittest.main()
