"""Checks that the evidence page claims only what has run, with stand-ins for the steps in a repository of its own."""

import contextlib
import io
import os
import pathlib
import subprocess
import tempfile
import unittest

from evidence import Evidence
from steps import Step

VERSION = """PostgreSQL 17.6 (/opt/17/bin)
◇ Test case passing 1 argument store → .etcd to "Three members bootstrap one cluster" started.
The audit has passed.
  PASSED kill-host, 4516 ms without writes, 0 double, 0 lost of 2119, pg3 → pg2, whole after 16700 ms
  1 passed, 0 failed, 0 measured only
57 passed, 0 failed, 0 skipped
"""


class EvidenceTests(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(contextlib.redirect_stdout(io.StringIO()))
        self.enterContext(contextlib.redirect_stderr(io.StringIO()))
        self.steps = [
            Step("version-17", "Seventeen", "cat Tests/output"), Step("flaky", "Flaky", "! mkdir once"),
            Step("slow", "Slow", f"kill -INT {os.getpid()}; sleep 600")]
        subprocess.run(["git", "init", "-q", self.root], check=True)
        self.commit("Sources/CVersion/version.h", '#define VERSION "1.2.3"\n')
        self.commit("Tests/output", VERSION)
        self.commit("docs/reference/limitations.md", "# Limits\n\n## Data, lost\n\n- **It may rain.** Take a coat.\n")

    def commit(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)
        for command in (["add", name], "-c user.name=t -c user.email=t@example.org commit -q -m t".split()):
            subprocess.run(["git", *command], cwd=self.root, check=True)

    def evidence(self):
        return Evidence(self.root, self.steps)

    def page(self):
        return (self.root / "docs/reference/evidence.md").read_text()

    def test_only_what_has_run_is_claimed(self):
        self.evidence().run(self.steps[0])
        for text in (
                "| 17.6 | not tested | passed | not tested | not tested | not tested |", "| 18" + " | not tested" * 5,
                "ran them | 57 |", "real clusters | 1 |", "afterwards | 2,119 |", "data that passed | 1 |",
                "simulator | not tested |", "| Flaky | `! mkdir once` | not tested |", "version 1.2.3", "1 of its 3",
                "(limitations.md#data-lost)\n\n- It may rain.\n"):
            self.assertIn(text, self.page())

    def test_a_failure_stays_on_the_page(self):
        self.evidence().run(self.steps[1])
        self.assertIn("| **failed** |", self.page())
        self.assertFalse(self.evidence().has_passed(self.steps[1]))
        self.evidence().run(self.steps[1])
        self.assertIn("| passed **in attempt 2** |", self.page())

    def test_an_interruption_keeps_the_earlier_results(self):
        self.evidence().run(self.steps[0])
        with self.assertRaises(SystemExit):
            self.evidence().run(self.steps[2])
        self.assertEqual(list(self.evidence().results), ["version-17"])

    def test_runs_side_by_side_keep_each_others_results(self):
        first, second = self.evidence(), self.evidence()
        first.run(self.steps[0])
        second.run(self.steps[1])
        self.assertEqual(list(self.evidence().results), ["version-17", "flaky"])

    def test_results_count_only_for_the_same_code(self):
        self.evidence().run(self.steps[0])
        self.commit("docs/other.md", "text")
        self.assertTrue(self.evidence().has_passed(self.steps[0]))
        (self.root / "Sources/new.swift").write_text("")
        with self.assertRaises(SystemExit):
            self.evidence()
        self.commit("Sources/new.swift", "")
        self.assertEqual(self.evidence().results, {})


if __name__ == "__main__":
    unittest.main()
