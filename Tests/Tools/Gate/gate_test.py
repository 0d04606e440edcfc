"""Checks that the gate passes only what has run, with stand-ins for the steps in a repository of its own."""

import contextlib
import io
import json
import os
import pathlib
import re
import signal
import subprocess
import tempfile
import unittest
import unittest.mock

from gate import ROOT, Gate, what_failed
from record import MARK, PAGE, RESULTS, VERSION, Record, Refusal, git, is_product
from steps import EXTENDED, FAULT_PARTS, GATE, Step

GOOD = Step("good", "echo 'PostgreSQL 17.6 (/opt/17/bin)'; echo >>.build/runs")
FLAKY = Step("flaky", "echo $MATRIARCH_FIRST_SEED >>.build/seeds; ! mkdir .build/once")
OTHER = Step("other", "test -e .build/works")
BUILD = "echo >>.build/builds; cp Sources/a.swift $PACKAGES/a.deb"


class GateTests(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(contextlib.redirect_stdout(io.StringIO()))
        git(self.root, "init", "-q", "-b", "main")
        git(self.root, "config", "user.name", "t")
        git(self.root, "config", "user.email", "t@example.org")
        self.commit({VERSION: '#define MATRIARCH_VERSION "1.2.3"\n', "Sources/a.swift": "1", ".gitignore": ".build/",
                     RESULTS: "", PAGE: f"The table\n{MARK}"})
        self.use(GOOD)

    def use(self, *steps):
        self.steps, self.gate = steps, Gate(self.root, steps, [OTHER], BUILD)

    def write(self, files):
        for name, text in files.items():
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text(text)

    def commit(self, files):
        self.write(files)
        git(self.root, "add", ".")
        git(self.root, "commit", "-q", "-m", "t")

    def lines(self, name):
        return (self.root / name).read_text().splitlines()

    def page(self):
        return " ".join((self.root / PAGE).read_text().split())

    def obstacles(self):
        return " ".join(Record(self.root).obstacles(self.steps, [OTHER]))

    def test_the_page_names_the_run_and_what_did_not_run(self):
        self.assertTrue(self.gate.run_all(self.steps))
        self.assertRegex(self.page(), r"^The table .*Version 1.2.3 passed the gate.*PostgreSQL 17\.6\. ")
        self.assertIn("passed on the same product: none. These did not run on it: `other`.", self.page())

    def test_a_change_of_the_product_repeats_every_step_with_new_packages(self):
        self.use(GOOD, Step("package", "cmp Sources/a.swift $MATRIARCH_PACKAGE"))
        self.gate.run_all(self.steps)
        self.commit({"Sources/a.swift": "2"})
        self.assertIn("`good`, `package`", self.obstacles())
        self.assertTrue(self.gate.run_all(self.steps))
        self.assertEqual([len(self.lines(f".build/{name}")) for name in ("runs", "builds")], [2, 2])

    def test_passes_on_two_products_do_not_add_up(self):
        self.use(GOOD, Step("second", "true"))
        self.gate.run(GOOD)
        self.commit({"examples/a.yml": ""})
        self.gate.run(self.steps[1])
        self.assertIn("has not passed the gate.** These steps have not passed on it: `good`.", self.page())

    def test_documents_and_tests_keep_a_pass_but_another_command_does_not(self):
        self.gate.run_all(self.steps)
        self.commit({"README.md": "", "Tests/a.py": ""})
        self.assertEqual(self.obstacles(), "")
        self.use(GOOD._replace(command="true"))
        self.assertIn("`good`", self.obstacles())

    def test_an_interrupted_run_continues(self):
        self.use(GOOD, Step("cut", "! mkdir .build/once || { kill -TERM $PPID; sleep 60; }"))
        with self.assertRaises(SystemExit):
            self.gate.run_all(self.steps)
        self.use(*self.steps)
        self.assertTrue(self.gate.run_all(self.steps))
        self.assertEqual((len(self.lines(".build/runs")), self.obstacles()), (1, ""))

    def test_a_failure_survives_an_interruption_a_crash_and_an_early_repair(self):
        self.use(Step("cut", "echo 'seed 7: lost'; kill -TERM $PPID; sleep 60"))
        with self.assertRaises(SystemExit):
            self.gate.run_all(self.steps)
        self.use(Step("crash", "echo 'FAILED: lost'"))
        with unittest.mock.patch.object(Gate, "conclude", side_effect=OSError), self.assertRaises(OSError):
            self.gate.run_all(self.steps)
        self.gate.run_all([Step("early", "echo 2 >Sources/a.swift; false")])
        self.assertIn("not explained: `cut`, `crash`, `early`.", self.obstacles())

    def test_a_run_under_nohup_outlasts_its_terminal(self):
        signal.signal(signal.SIGHUP, signal.SIG_IGN)
        self.use(Step("hangup", "kill -HUP $PPID; sleep 0.3"))
        self.assertTrue(self.gate.run_all(self.steps))

    def test_a_failure_is_repeated_with_its_seed_and_blocks_until_it_is_explained(self):
        self.use(FLAKY)
        self.assertFalse(self.gate.run(FLAKY))
        self.commit({"Sources/a.swift": "2"})
        self.assertTrue(self.gate.run(FLAKY))
        self.assertEqual(self.obstacles(), "These steps have a failure that is not explained: `flaky`.")
        self.gate.change_record(lambda record: record.explain("flaky", "A cause."))
        self.assertRegex(self.page(), "passed the gate.*explains: 1.")
        self.gate.run(FLAKY)
        failed, repeated, new = self.lines(".build/seeds")
        self.assertEqual(failed, repeated)
        self.assertNotEqual(failed, new)

    def test_an_explanation_is_no_pass(self):
        self.gate.run_all([GOOD, OTHER])
        self.gate.change_record(lambda record: record.explain("other", "A cause."))
        self.assertEqual(self.obstacles(), "These steps of the extended suite have failed: `other`.")

    def test_a_failure_keeps_its_log_and_its_report(self):
        self.gate.run(Step("bad", "mkdir .build/fault-report; echo 7 | tee .build/fault-report/a.log; false"))
        for pattern in ("bad-*.log", "bad-*.fault-report/a.log"):
            self.assertEqual(next(self.gate.place.glob(f"logs/{pattern}")).read_text(), "7\n")

    def test_a_campaign_that_left_out_faults_is_no_pass(self):
        self.assertFalse(self.gate.run(Step("some", "echo '3 passed, 0 failed, 0 measured only, 2 not run'")))

    def test_only_committed_files_are_tested(self):
        self.write({"Tests/a.py": ""})
        with self.assertRaisesRegex(Refusal, "Tests/a.py"):
            self.gate.run(GOOD)
        self.commit({})
        with self.assertRaisesRegex(Refusal, "has changed meanwhile"):
            self.gate.run(Step("edit", "echo 2 >Sources/a.swift"))
        self.assertEqual(self.lines(RESULTS), [])

    def test_the_callers_variables_select_no_other_programs(self):
        with unittest.mock.patch.dict(os.environ, MATRIARCH_BIN="/other"):
            self.assertTrue(self.gate.run(Step("clean", "test -z $MATRIARCH_BIN")))

    def test_the_next_version_begins_a_new_record(self):
        self.gate.run(OTHER)
        self.commit({VERSION: '#define MATRIARCH_VERSION "1.3.0"\n'})
        self.gate.run(GOOD)
        self.assertEqual((len(self.lines(RESULTS)), self.obstacles()), (1, ""))

    def test_a_damaged_line_is_not_dropped(self):
        self.write({RESULTS: "<<<<<<<\n"})
        with self.assertRaisesRegex(Refusal, "line 1"):
            self.gate.run(GOOD)

    def test_a_recorded_failure_has_no_path_or_host(self):
        output = "ok: a\nFAILED: b at http://10.0.0.1/x, see /var/tmp/c/d.log\nok: e\n"
        self.assertEqual(what_failed(output), ["FAILED: b at …/ see …/d.log"])


class SeedTests(unittest.TestCase):
    def simulate(self, *options, **variables):
        """What `run_simulation` of Tests/run.sh prints, with a simulator that prints its arguments."""
        function = re.search(r"(?ms)^run_simulation\(\) .*?^}", (ROOT / "Tests/run.sh").read_text())[0]
        script = f'say() {{ echo "$@"; }}; quiet_heartbeat() {{ :; }}; heartbeat() {{ echo "${{@:3}}"; }}\n{function}'
        return subprocess.check_output(
            ["bash", "-c", f'{script}\nrun_simulation "$@"', "bash", *options], text=True, env=variables)

    def test_each_run_takes_new_seeds(self):
        firsts = set()
        for options, count in (((), 20000), (("--lasting", "--count", "7"), 7), (("seeds", "--count=5"), 5)):
            output = self.simulate(*options)
            first, last = map(int, re.match(r"Seeds (\d+) to (\d+)", output).groups())
            self.assertEqual(last - first + 1, count)
            self.assertEqual(output.count(f" --from {first}\n"), 2)
            firsts.add(first)
        self.assertEqual(len(firsts), 3)

    def test_chosen_seeds_stay(self):
        for options in ("--seed 8 --count 1", "--from=8 --count 1", "--digest --count 1", "schedules --jobs 1"):
            self.assertEqual(self.simulate(*options.split()), f"{options}\n")
        self.assertIn("Seeds 8 to 9.", self.simulate("--count", "2", MATRIARCH_FIRST_SEED="8"))


class StepTests(unittest.TestCase):
    def test_the_gate_is_planned_for_at_most_four_hours(self):
        self.assertTrue(all(step.minutes for step in GATE))
        self.assertLessEqual(sum(step.minutes for step in GATE), 4 * 60)

    def test_the_claims_are_those_of_the_readme(self):
        readme = " ".join(re.sub(r"\[(.*?)]\(.*?\)", r"\1", (ROOT / "README.md").read_text(), flags=re.S).split())
        rows = re.findall(r"(?m)^\| (.*?) \| .* \| ([^(\n]*)(.*) \|$", (ROOT / PAGE).read_text())[2:]
        for claim, gate, extended in rows:
            self.assertIn(claim, readme.replace("**", ""))
            for cell, steps in ((gate, GATE), (extended, EXTENDED)):
                self.assertLessEqual(set(re.findall("`(.*?)`", cell)), {step.name for step in steps})
        promises = re.findall(r" - (?:\*\*)?(.*?)\.?(?:\*\*|\. )", re.search(r"## What you get(.*?)## ", readme)[1])
        self.assertTrue(promises)
        self.assertLessEqual(set(promises), {claim for claim, _, _ in rows})

    def test_what_belongs_to_the_product(self):
        for path in ("Package.swift", "Sources/A/a.swift", "examples/ansible/a.yml", "Tests/setup.sh"):
            self.assertTrue(is_product(path), path)
        for path in ("Sources/A/A.docc/A.md", "Tests/run.sh", "docs/a.svg", ".github/workflows/ci.yml", RESULTS,
                     "examples/packages/check.sh", "examples/custom-plugins/check.sh"):
            self.assertFalse(is_product(path), path)

    def test_the_parts_are_those_of_the_fault_campaign(self):
        source = (ROOT / "Tests/Campaigns/FaultCampaign/Fault.swift").read_text()
        self.assertEqual(re.search(r"enum Part:.*\s+case (.*)\s+}", source)[1], ", ".join(FAULT_PARTS))

    def test_the_workflow_runs_every_step(self):
        workflow = (ROOT / ".github/workflows/ci.yml").read_text()
        for text in ("gate --names)", "fromJSON(needs.list.outputs.names)", 'gate --again "$STEP"'):
            self.assertIn(text, workflow)
        names = json.loads(subprocess.check_output([ROOT / "Tests/run.sh", "gate", "--names"]))
        self.assertCountEqual(names, {step.name for step in GATE + EXTENDED})


if __name__ == "__main__":
    unittest.main()
