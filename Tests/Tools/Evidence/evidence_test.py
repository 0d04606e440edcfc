"""Checks that the evidence page claims only what has run, with stand-ins for the steps in a repository of its own."""

import concurrent.futures
import contextlib
import io
import json
import os
import pathlib
import re
import subprocess
import tempfile
import unittest

import results
from evidence import ROOT, Evidence
from inputs import PAGE, RESULTS, VERSION_FILES, git, head, without_version
from steps import ANSIBLE, CORE, CORE_MODULES, FAULT_PARTS, HOSTS, RECIPES, SOAK, STEPS, TASKS, Step, figures

OUTPUT = """PostgreSQL 17.6 (/opt/17/bin)
Tested: few-faults
The audit has passed.
  PASSED kill-host, 4516 ms without writes, 0 double, 0 lost of 2119, pg3 → pg2, whole after 16700 ms
  1 passed, 0 failed, 0 measured only
Tested: seeds
100 runs in 9 s
57 passed, 0 failed, 0 skipped
"""
GOOD = Step("version-17", "Seventeen", "cat Tests/output | cat", HOSTS)
FLAKY = Step("flaky", "Flaky", "! mkdir .build/once")
TUTORIAL = "docs/tutorial/first-cluster.md"
BUILD = "echo >>.build/builds; cp Sources/a.swift $PACKAGES/a.deb"


class EvidenceTests(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(contextlib.redirect_stdout(io.StringIO()))
        git(self.root, "init", "-q", "-b", "main")
        git(self.root, "config", "user.name", "t")
        git(self.root, "config", "user.email", "t@example.org")
        self.commit({
            VERSION_FILES[0]: '#define MATRIARCH_VERSION "1.2.3"\n', "Tests/output": OUTPUT, "Sources/a.swift": "1",
            ".gitignore": ".build/", ".gitattributes": (ROOT / ".gitattributes").read_text(), RESULTS: "", PAGE: "",
            TUTORIAL: "Text\n```sh\nls\n```\n"})
        self.evidence = Evidence(self.root, [GOOD, FLAKY], BUILD)

    def write(self, files):
        for name, text in files.items():
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text(text)

    def commit(self, files):
        self.write(files)
        git(self.root, "add", ".")
        git(self.root, "commit", "-q", "-m", "t")

    def page(self):
        self.evidence.write_page()
        return (self.root / PAGE).read_text()

    def recorded(self):
        return [attempt.step for attempt in results.read(self.root / RESULTS)]

    def test_only_what_has_run_is_claimed(self):
        self.evidence.run(GOOD)
        page = self.page()
        for text in (rf"| Seventeen (17.6) | `cat Tests/output \| cat` | passed | `{head(self.root)[:8]}` |", "1 of 2",
                     "ran them: 57", "real clusters: 1", "checked: 2,119", "simulator: 100", "once` | not run |"):
            self.assertIn(text, page)
        self.assertEqual(page.count("\n| ---"), 1)

    def test_a_failure_stays_on_the_page(self):
        self.assertEqual(self.evidence.run_all([FLAKY]), ["flaky"])
        self.assertIn("| **failed** |", self.page())
        self.commit({})
        self.assertEqual(self.evidence.run_all([FLAKY]), [])
        self.assertIn("| passed **in attempt 2** |", self.page())

    def test_changed_inputs_do_not_hide_a_failure(self):
        self.assertFalse(self.evidence.run(FLAKY))
        for text in ("2", "3"):
            self.commit({"Sources/a.swift": text})
            self.assertTrue(self.evidence.run(FLAKY))
            self.assertIn("| passed; earlier failures: 1 |", self.page())
            self.assertIn("passed after earlier failures: 1", self.page())

    def test_the_fault_report_of_a_failed_step_is_kept(self):
        command = "mkdir .build/fault-report && echo why >.build/fault-report/cut.log && false"
        self.assertFalse(self.evidence.run(FLAKY._replace(command=command)))
        kept = self.evidence.place.glob("logs/flaky-*.report/cut.log")
        self.assertEqual([file.read_text() for file in kept], ["why\n"])

    def test_an_interruption_keeps_the_earlier_results(self):
        with self.assertRaises(SystemExit):
            self.evidence.run_all([GOOD, Step("slow", "", f"kill -INT {os.getpid()}; sleep 600")])
        self.assertEqual(self.recorded(), [GOOD.name])

    def test_runs_side_by_side_share_the_steps(self):
        steps = [Step(name, "", "sleep 0.2") for name in "abcd"]
        with concurrent.futures.ThreadPoolExecutor() as pool:
            self.assertEqual(list(pool.map(self.evidence.run_all, [steps, steps])), [[], []])
        self.assertCountEqual(self.recorded(), "abcd")

    def test_what_may_run_side_by_side(self):
        timed, hosts = Step("timed", "", "", measures_time=True), Step("hosts", "", "", needs_hosts=True)
        for first, second in ((timed, GOOD), (GOOD, timed), (GOOD, GOOD), (hosts, hosts._replace(name="other"))):
            with self.evidence.reserve(first):
                self.assertIsNone(self.evidence.reserve(second))
        with self.evidence.reserve(hosts), self.evidence.reserve(GOOD):
            pass

    def test_prose_and_the_version_change_nothing(self):
        self.write({VERSION_FILES[0]: '#define MATRIARCH_VERSION "2.0.0"\n', "Tests/README.md": "",
                    TUTORIAL: "Other text\n```sh\nls\n```\n", "examples/ansible/a.yml": ""})
        self.assertTrue(self.evidence.run(GOOD))
        self.commit({})
        self.assertTrue(self.evidence.has_passed(GOOD))

    def test_changed_inputs_are_shown(self):
        for name in ("Sources/a.swift", "unforeseen/file", TUTORIAL, VERSION_FILES[0]):
            self.assertTrue(self.evidence.run(GOOD))
            tested = head(self.root)
            self.write({name: "changed"})
            self.assertFalse(self.evidence.run(GOOD))
            self.commit({})
            self.assertIn(f"| passed | `{tested[:8]}`† |", self.page())
            self.assertFalse(self.evidence.has_passed(GOOD))
            self.assertTrue(self.evidence.has_passed(GOOD, since=tested))
            self.assertFalse(self.evidence.has_passed(GOOD, since="HEAD"))
            self.assertFalse(self.evidence.has_passed(GOOD._replace(command="true"), since=tested))

    def test_a_change_during_a_step_voids_it(self):
        for command in ("echo 2 >Sources/a.swift; git commit -qam t", "echo 3 >Sources/a.swift"):
            self.assertFalse(self.evidence.run(GOOD._replace(command=command)))
        self.assertEqual(self.recorded(), [])

    def test_the_results_of_two_branches_merge(self):
        for branch, step in (("one", GOOD), ("two", FLAKY)):
            git(self.root, "checkout", "-q", "-b", branch, "main")
            self.evidence.run(step)
            self.commit({PAGE: ""})
        git(self.root, "merge", "-m", "t", "one")
        self.assertEqual(self.recorded(), [GOOD.name, FLAKY.name])

    def test_a_damaged_line_is_not_dropped(self):
        self.write({RESULTS: "{\n"})
        self.assertRaises(results.DamagedResults, self.page)

    def test_a_machine_that_cannot_run_a_step_hides_nothing(self):
        for step in (GOOD, FLAKY):
            self.evidence.run(step)
            self.evidence.record(step, results.CANNOT_RUN, head(self.root), reason="no containers")
        self.assertTrue(self.evidence.has_passed(GOOD))
        self.assertTrue(self.evidence.cannot_run(FLAKY))
        self.assertIn("**cannot run** on its machine: no containers; failed attempts: 1", self.page())

    def test_machines_are_numbered_only_if_they_differ(self):
        self.evidence.run(GOOD)
        self.assertIn("| Minutes |\n", self.page())
        self.assertIn("All machines had ", self.page())
        other = results.read(self.root / RESULTS)[0]._replace(step=FLAKY.name, machine="Zinc 1")
        results.append(self.root / RESULTS, other)
        for text in ("| Minutes | Machine |\n", "| 1 |\n", "| 2 |\n", "Machine 2 has Zinc 1."):
            self.assertIn(text, self.page())

    def test_a_step_gets_the_package_of_its_inputs(self):
        step = Step("hosts", "", "cmp $MATRIARCH_PACKAGE Sources/a.swift", HOSTS, needs_packages=True)
        self.assertFalse(Evidence(self.root, [], "touch $PACKAGES/a.deb; false").run(step._replace(command="true")))
        for source in "112":
            self.commit({"Sources/a.swift": source})
            self.assertTrue(self.evidence.run(step))
        self.assertEqual((self.root / ".build/builds").read_text(), "\n\n")


class StepTests(unittest.TestCase):
    def test_the_core_is_that_of_the_package(self):
        core = re.search(r"(?ms)^let core.*?^]", (ROOT / "Package.swift").read_text())[0]
        modules = {name for name in re.findall(r'"([\w-]+)"', core) if (ROOT / "Sources" / name).exists()}
        self.assertEqual(modules, set(CORE_MODULES))
        for folder in [f"Sources/{name}" for name in modules] + re.findall(r'path: "(.*?)"', core):
            for file in (ROOT / folder).rglob("[!.]*"):
                if file.is_file() and ".docc/" not in str(file):
                    self.assertTrue(CORE.contain(str(file.relative_to(ROOT))), file)
        self.assertFalse(CORE.contain("Sources/AgentRuntime/Agent.swift"))

    def test_the_parts_are_those_of_the_fault_campaign(self):
        source = (ROOT / "Tests/Campaigns/FaultCampaign/Fault.swift").read_text()
        self.assertEqual(re.search(r"enum Part:.*\s+case (.*)\s+}", source)[1], ", ".join(FAULT_PARTS))

    def test_the_pages_that_the_hosts_read_are_inputs(self):
        special = {"ansible": ANSIBLE, "bounds": SOAK, "check_recipes": RECIPES}
        special |= {f"check_{name}": inputs for name, inputs in TASKS.items()}
        for script in (*ROOT.glob("Tests/Campaigns/Reference/*.py"), *ROOT.glob("Tests/Campaigns/Extras/*.py")):
            if script.stem in ("check_manual", "manual_site"):
                continue
            inputs = next((one for prefix, one in special.items() if script.stem.startswith(prefix)), HOSTS)
            for name in re.findall(r"""["'](?:\w+/)*([\w-]+\.md)["']""", script.read_text()):
                self.assertTrue(inputs.contain(f"docs/any/{name}"), f"{script.name} reads {name}")

    def test_few_steps_depend_on_ansible_or_prose(self):
        for path, names in (("examples/ansible/a.yml",
                             ["short", "packages", "release", "plugins", "ansible", "ansible-13"]),
                            ("README.md", ["short"]),
                            ("docs/reference/performance.md", ["short", "manual", "site", "packages", "release"]),
                            (PAGE, [])):
            self.assertEqual([step.name for step in STEPS if step.inputs.contain(path)], names)

    def test_the_version_is_found(self):
        for name in VERSION_FILES:
            text = (ROOT / name).read_text()
            self.assertNotEqual(without_version(text), text)

    def test_the_workflow_runs_every_step(self):
        workflow = (ROOT / ".github/workflows/ci.yml").read_text()
        for text in ("evidence --names)", "fromJSON(needs.list.outputs.names)", 'evidence --again --only "$STEP"'):
            self.assertIn(text, workflow)
        names = json.loads(subprocess.check_output([ROOT / "Tests/run.sh", "evidence", "--names"]))
        self.assertCountEqual(names, {step.name for step in STEPS})

    def test_the_figures_of_each_campaign(self):
        for output, name in (
                ("7 commits, 0 lost, 0 double acknowledgements", "commits"), ("7 commits, none lost;", "commits"),
                ("7 commits acknowledged and kept", "commits"), ("7 commits were acknowledged", "commits"),
                ("7 of 8 planted faults found", "planted faults found"),
                ("Sanitizer: a\n3 passed, 0 failed\nSanitizer: b\n4 passed, 0 failed", "tests")):
            self.assertEqual(figures(output)[name], 7, output)


if __name__ == "__main__":
    unittest.main()
