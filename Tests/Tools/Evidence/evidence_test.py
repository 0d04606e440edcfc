"""Checks that the evidence page claims only what has run, with stand-ins for the steps in a repository of its own."""

import concurrent.futures
import contextlib
import fnmatch
import io
import json
import os
import pathlib
import re
import signal
import subprocess
import tempfile
import unittest

import results
from claims import CLAIMS
from evidence import ROOT, Evidence
from inputs import PAGE, PRODUCT, RESULTS, VERSION_FILES, git, head, without_version
from page import state
from steps import (
    AFTER_A_REPAIR_THAT_GUARDS_DATA,
    AFTER_ANY_REPAIR,
    ANSIBLE,
    ANSIBLE_UPGRADE,
    CORE_MINUTES,
    FAULT_PARTS,
    HOSTS,
    OWN_FILES,
    RECIPES,
    RULE_MODULES,
    RULES,
    SOAK,
    STEPS,
    TASKS,
    Step,
    figures,
)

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


class RepositoryTests(unittest.TestCase):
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

    def state(self, step):
        return state(self.evidence.gate(), step)

    def last_figures(self):
        return results.read(self.root / RESULTS)[-1].figures

    def recorded(self):
        return [attempt.step for attempt in results.read(self.root / RESULTS)]


class EvidenceTests(RepositoryTests):
    def test_only_what_has_run_is_claimed(self):
        self.evidence.run(GOOD)
        page = self.page()
        for text in ("| 1.2.3 | 0 | 1 |", "- Not run: `flaky`\n", "PostgreSQL: 17.6\n"):
            self.assertIn(text, page)
        self.assertNotIn(head(self.root)[:8], page)
        self.assertEqual([self.last_figures()[name] for name in ("commits", "seeds")], [2119, 100])

    def test_a_pass_counts_for_the_version_that_it_tested(self):
        self.evidence.run(GOOD)
        self.commit({VERSION_FILES[0]: '#define MATRIARCH_VERSION "2.0.0"\n'})
        self.evidence.run(FLAKY)
        self.assertNotIn("2.0.0", self.page())
        self.evidence.run(FLAKY)
        self.assertIn("| 2.0.0 | 0 | 1 |\n| 1.2.3 | 0 | 1 |", self.page())

    def test_the_releases_of_postgresql_are_named(self):
        step = Step("suite", "Suite", "echo 'PostgreSQL 15.20 (/usr/bin)'; cat Tests/output Tests/output", HOSTS)
        self.evidence = Evidence(self.root, [step], BUILD)
        self.evidence.run(step)
        self.assertIn("PostgreSQL: 15.20, 17.6\n", self.page())

    def test_a_failure_stays_on_the_page(self):
        self.assertEqual(self.evidence.run_all([FLAKY]), ["flaky"])
        self.assertIn("- `flaky`: **failed**\n", self.page())
        self.commit({})
        self.assertEqual(self.evidence.run_all([FLAKY]), [])
        self.assertIn("- `flaky`: passed **in attempt 2**\n", self.page())

    def test_changed_inputs_do_not_hide_a_failure(self):
        self.assertFalse(self.evidence.run(FLAKY))
        for text in ("2", "3"):
            self.commit({"Sources/a.swift": text})
            self.assertTrue(self.evidence.run(FLAKY))
            self.assertEqual(self.state(FLAKY), "passed; earlier failures: 1")
            self.assertIn("of the product or of a test: 1\n", self.page())

    def test_a_reverted_change_does_not_hide_a_failure(self):
        step = Step("strict", "", "grep Tested Tests/output")
        self.evidence.steps = [step]
        for text, passes in ((OUTPUT, True), ("", False)):
            self.commit({"Tests/output": text, PAGE: "old"})
            self.assertEqual(self.evidence.run(step), passes)
        self.commit({"Tests/output": OUTPUT})
        self.assertEqual(self.state(step), "passed; earlier failures: 1")

    def test_the_fault_report_of_a_failed_step_is_kept(self):
        command = "mkdir .build/fault-report && echo why >.build/fault-report/cut.log && false"
        self.assertFalse(self.evidence.run(FLAKY._replace(command=command)))
        kept = self.evidence.place.glob("logs/flaky-*.report/cut.log")
        self.assertEqual([file.read_text() for file in kept], ["why\n"])

    def test_an_interruption_keeps_the_earlier_results(self):
        with self.assertRaises(SystemExit):
            self.evidence.run_all([GOOD, Step("slow", "", f"kill -INT {os.getpid()}; sleep 600")])
        self.assertEqual(self.recorded(), [GOOD.name])

    def test_a_run_under_nohup_outlasts_its_terminal(self):
        self.addCleanup(signal.signal, signal.SIGHUP, signal.signal(signal.SIGHUP, signal.SIG_IGN))
        # The steps must still be able to use the signal.
        step = Step("hangup", "", f"kill -HUP {os.getpid()}; ! bash -c 'kill -HUP $$'")
        self.assertEqual(Evidence(self.root, [step, GOOD]).run_all([step, GOOD]), [])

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
            self.assertEqual(self.state(GOOD), "passed; **due again**")
            self.assertEqual(self.evidence.gate().is_present_product(tested), name == TUTORIAL)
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

    def test_each_machine_is_named(self):
        self.evidence.run(GOOD)
        first = results.read(self.root / RESULTS)[0]
        results.append(self.root / RESULTS, first._replace(step=FLAKY.name, machine="Zinc 1"))
        self.assertIn(f"Machines: {first.machine}; Zinc 1\n", self.page())

    def test_a_step_gets_the_package_of_its_inputs(self):
        step = Step("hosts", "", "cmp $MATRIARCH_PACKAGE Sources/a.swift", HOSTS, needs_packages=True)
        self.assertFalse(Evidence(self.root, [], "touch $PACKAGES/a.deb; false").run(step._replace(command="true")))
        for source in "112":
            self.commit({"Sources/a.swift": source})
            self.assertTrue(self.evidence.run(step))
        self.assertEqual((self.root / ".build/builds").read_text(), "\n\n")

    def test_a_step_gets_the_package_of_the_present_version(self):
        evidence = Evidence(self.root, [], f"cp {VERSION_FILES[0]} $PACKAGES/a.deb")
        step = Step("hosts", "", f"cmp $MATRIARCH_PACKAGE {VERSION_FILES[0]}", HOSTS, needs_packages=True)
        self.assertTrue(evidence.run(step))
        self.commit({VERSION_FILES[0]: '#define MATRIARCH_VERSION "2.0.0"\n'})
        self.assertTrue(evidence.run(step))


class GateTests(RepositoryTests):
    def setUp(self):
        super().setUp()
        names = (*AFTER_ANY_REPAIR, *AFTER_A_REPAIR_THAT_GUARDS_DATA, "sites")
        self.core = {name: Step(name, name, "true", is_core=True, own_files=()) for name in names}
        self.other = Step("fuzz", "Fuzz", "true", own_files=("Plugins/*",))
        self.evidence = Evidence(self.root, [*self.core.values(), self.other])

    def passes(self, *names):
        for step in self.evidence.steps:
            if step.name in names:
                self.evidence.record(step, results.PASSED, head(self.root))

    def due(self):
        gate = self.evidence.gate()
        return [step.name for step in gate.steps if gate.is_due(step)]

    def summary(self):
        return self.evidence.gate().summary()

    def repair(self, text, *steps, guards_data=False):
        self.commit({"Sources/a.swift": text})
        self.assertTrue(self.evidence.name_repair("HEAD", steps, guards_data))
        return head(self.root)[:8]

    def test_the_core_passes_on_one_product_in_several_commits(self):
        product = head(self.root)[:8]
        for number, name in enumerate(self.core):
            self.assertIn(f"has not passed** on the product of commit `{product}`: {number} of 10", self.summary())
            self.assertIn(f"has not passed on the present product**: {number} of 10", self.page())
            self.passes(name)
            self.commit({"Tests/a.py": name, "README.md": name})
        self.assertIn(f"has passed on one product commit**, `{product}`.", self.summary())
        self.assertIn("has passed on the present product.**", self.page())
        self.assertEqual(self.due(), ["fuzz"])
        self.assertNotIn("passed†", self.page())

    def test_a_waiting_run_does_not_repeat_a_step_after_a_change_of_documents(self):
        first, second = self.core["short"], self.core["sites"]
        run = self.evidence.run

        def run_beside_another(step):
            run(second)
            self.commit({"README.md": step.name})
            return run(step)

        self.evidence.run = run_beside_another
        self.assertEqual(self.evidence.run_all([first, second]), [])
        self.assertEqual(self.recorded(), ["sites", "short"])

    def test_passes_on_two_products_do_not_add_up(self):
        self.passes("sites")
        self.commit({"examples/ansible/a.yml": ""})
        self.passes(*self.core.keys() - {"sites"})
        self.assertIn("has not passed on", self.page())
        self.assertEqual(self.due(), ["sites", "fuzz"])

    def test_a_failure_or_another_command_is_no_pass(self):
        self.passes(*self.core)
        self.evidence.record(self.core["sites"], results.FAILED, head(self.root))
        self.evidence.steps[0] = self.core["short"]._replace(command="false")
        self.assertEqual([step.name for step in self.evidence.gate().missing()], ["short", "sites"])

    def test_a_campaign_that_left_out_faults_is_no_pass(self):
        self.passes(*self.core)
        step = self.core["sites"]._replace(command="echo '0 passed, 0 failed, 0 measured only, 7 not run; 0 copies'")
        self.evidence.steps = [step]
        self.assertFalse(self.evidence.run(step))
        self.assertEqual(self.due(), ["sites"])
        self.assertIn("has not passed on", self.page())
        self.assertIn("- `sites`: **failed**: 7 faults could not run\n", self.page())

    def test_a_commit_that_the_clone_lacks_is_no_pass(self):
        self.passes("sites")
        attempt = results.read(self.root / RESULTS)[0]._replace(commit="0123456789ab")
        self.write({RESULTS: json.dumps(attempt._asdict()) + "\n"})
        self.assertIn("sites", self.due())
        self.assertIn("| unknown | 1 | 0 |", self.page())

    def test_only_its_own_files_make_another_step_due(self):
        self.passes("fuzz")
        self.commit({"Sources/a.swift": "2"})
        self.assertNotIn("fuzz", self.due())
        self.commit({"Plugins/a.swift": ""})
        self.assertIn("fuzz", self.due())

    def test_a_late_repair_is_named_with_its_steps(self):
        frozen = head(self.root)[:8]
        self.passes(*self.core, "fuzz")
        repair = self.repair("2", self.other)
        self.assertEqual(self.due(), [*AFTER_ANY_REPAIR, "fuzz"])
        self.passes(*AFTER_ANY_REPAIR)
        self.assertIn("has not passed on", self.page())
        self.assertEqual(self.due(), ["fuzz"])
        self.passes("fuzz")
        self.assertIn(f"has passed on the product of commit `{frozen}` and one late repair.**", self.summary())
        self.assertIn("has passed, but only 3 of its 10 steps ran on the present product.**", self.page())
        self.passes(*self.core)
        self.assertIn(f"has passed on one product commit**, `{repair}`", self.summary())

    def test_a_repair_that_guards_data_needs_the_faults_and_a_soak(self):
        self.passes(*self.core, "fuzz")
        self.repair("2", guards_data=True)
        self.repair("3")
        self.assertEqual(self.due(), [*AFTER_ANY_REPAIR, *AFTER_A_REPAIR_THAT_GUARDS_DATA])
        self.passes(*self.due())
        self.assertIn(" and 2 late repairs.**", self.summary())

    def test_a_repair_does_not_cover_a_change_without_a_name(self):
        self.passes(*self.core, "fuzz")
        self.commit({"Sources/b.swift": ""})
        self.repair("2")
        self.assertEqual(self.due(), list(self.core))
        self.passes(*self.core)
        self.commit({"Sources/b.swift": "2"})
        self.assertEqual(self.due(), list(self.core))
        self.assertEqual(self.evidence.gate().repairs, [])

    def test_a_claim_shows_the_state_of_its_steps(self):
        def shown():
            return re.search(r"(?m)^\| The primary keeps running .* \| (.*) \|$", self.page())[1]

        self.assertEqual(shown(), "**not run**: `faults-zookeeper-store`, `faults-zookeeper-hosts`, `soak`")
        self.passes("soak", "faults-zookeeper-hosts")
        self.evidence.record(self.core["faults-zookeeper-store"], results.FAILED, head(self.root))
        self.assertEqual(shown(), "**failed**: `faults-zookeeper-store`; passed: `faults-zookeeper-hosts`, `soak`")
        self.passes("faults-zookeeper-store")
        self.repair("2", self.core["soak"])
        self.assertEqual(
            shown(), "passed†: `faults-zookeeper-store`, `faults-zookeeper-hosts`; passed, but **due again**: `soak`")

    def test_a_change_of_a_test_is_no_repair(self):
        self.commit({"Tests/a.py": ""})
        self.assertFalse(self.evidence.name_repair("HEAD", [], False))

    def seeds(self, step, sources):
        """The seeds of an attempt with each source, or None if it does not compile."""
        step = step._replace(command='! grep typo Sources/a.swift && first=${MATRIARCH_FIRST_SEED:-$SRANDOM} && '
                                     'echo "Seeds $first to $((first + 9)). To repeat" && grep good Sources/a.swift')
        self.evidence.steps = [step]
        for source in sources:
            self.commit({"Sources/a.swift": source})
            self.evidence.run(step)
        return [attempt.figures.get("new seeds") for attempt in results.read(self.root / RESULTS)]

    def test_a_step_with_packages_repeats_its_failed_seed_too(self):
        self.evidence.build_packages = BUILD
        failed, repaired = self.seeds(self.other._replace(needs_packages=True), ["bad", "good"])
        self.assertIsNotNone(failed)
        self.assertEqual(repaired, failed)

    def test_failed_seeds_are_repeated_until_they_pass(self):
        failed, again, none, repaired, later = self.seeds(self.other, ["bad", "bad", "typo", "good", "good"])
        self.assertEqual([again, none, repaired], [failed, None, failed])
        self.assertNotEqual(later, failed)

    def test_the_first_seeds_are_new_after_each_repair(self):
        failed, again, repaired = self.seeds(self.core["seeds-first"], ["bad", "bad", "good"])
        self.assertEqual(again, failed)
        self.assertNotEqual(repaired, failed)

    def test_tests_and_faults_are_recorded(self):
        tests = ('✔ Test "a" passed after 1 s.\n✔ Test "b" with 3 test cases passed after 1 s.\n' * 2
                 + "✔ Test run with 2 tests passed after 1 s.\n✘ Test c() failed after 1 s.\n")
        faults = ("PASSED b-1.5, 1 ms\nFAILED c, 1 ms\nMEASURED d, 1 ms\nFAILED at the end: no, never\n"
                  "2 of 3 faults ran in a synchronous mode\n")
        self.evidence.record(self.other, results.PASSED, head(self.root), output=tests + faults)
        expected = {"distinct tests": 2, "passed faults": ["b-1.5"], "failed faults": ["c"], "measured faults": ["d"],
                    "injected faults": 3, "synchronous faults": 2, "faults with a known mode": 3}
        self.assertEqual({name: self.last_figures()[name] for name in expected}, expected)

    def test_a_failure_keeps_its_reason(self):
        summary = "noise\nWhat failed:\nFAILED kill-host\n    see /var/tmp/x/agent.log and http://cache/a, and/or b\n"
        self.commit({"Tests/summary": summary})
        for command, expected in (
                ("cat Tests/summary; false", ["FAILED kill-host", "see …/agent.log and …/ and/or b"]),
                ("seq 5; echo FAILED; seq 100; false", ["FAILED", *(str(number) for number in range(1, 12))]),
                ("seq 100; false", [str(number) for number in range(89, 101)]), ("seq 100", None)):
            self.evidence.run(Step("flaky", "Flaky", command))
            self.assertEqual(results.read(self.root / RESULTS)[-1].figures.get("what failed"), expected)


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
            first, last = map(int, figures(output)["new seeds"].split(" to "))
            self.assertEqual(last - first + 1, count)
            self.assertEqual(output.count(f" --from {first}\n"), 2)
            firsts.add(first)
        self.assertEqual(len(firsts), 3)

    def test_chosen_seeds_stay(self):
        for options in ("--seed 8 --count 1", "--from=8 --count 1", "--digest --count 1", "schedules --jobs 1"):
            self.assertEqual(self.simulate(*options.split()), f"{options}\n")
        self.assertEqual(figures(self.simulate("--count", "2", MATRIARCH_FIRST_SEED="8"))["new seeds"], "8 to 9")

    def test_the_seed_of_a_soak_is_recorded(self):
        line = re.search(r'print\(f"(Seed \{seed}.*)"', (ROOT / "Tests/Campaigns/Reference/soak.py").read_text())[1]
        self.assertEqual(figures(line.format(seed=8))["new seeds"], "8")


class StepTests(unittest.TestCase):
    def test_the_core_takes_at_most_twelve_hours(self):
        self.assertCountEqual([step.name for step in STEPS if step.is_core], CORE_MINUTES)
        self.assertLessEqual(sum(CORE_MINUTES.values()), 12 * 60)
        self.assertLessEqual({*AFTER_ANY_REPAIR, *AFTER_A_REPAIR_THAT_GUARDS_DATA}, set(CORE_MINUTES))

    def test_the_plan_is_not_below_the_times_of_release_0_4(self):
        # Later results do not count: a slow night would fail the short suite, although its inputs are the same.
        minutes = {attempt.step: round(attempt.seconds / 60) for attempt in results.read(ROOT / RESULTS)
                   if attempt.outcome == results.PASSED and attempt.date < "2027-01-04"}
        planned = CORE_MINUTES | {"seeds": CORE_MINUTES["seeds"] + CORE_MINUTES["seeds-first"]}
        self.assertIn("seeds", minutes)
        for name in planned.keys() & minutes.keys():
            self.assertGreaterEqual(planned[name], minutes[name], name)

    def test_each_step_outside_the_core_has_own_files_that_exist(self):
        files = [str(file.relative_to(ROOT)) for folder in ("Sources", "Plugins", "Tests", "docs", "examples")
                 for file in (ROOT / folder).rglob("*")] + [".mkdocs.yml"]
        self.assertLessEqual(set(OWN_FILES), {step.name for step in STEPS})
        for step in STEPS:
            self.assertTrue(step.is_core or step.own_files, step.name)
            for pattern in step.own_files:
                found = fnmatch.filter(files, pattern)
                self.assertTrue(any(map(step.inputs.contain, found)), f"{step.name}: {pattern}")

    def test_the_claims_are_those_of_the_readme(self):
        readme = " ".join(re.sub(r"\[(.*?)]\(.*?\)", r"\1", (ROOT / "README.md").read_text(), flags=re.S).split())
        for claim in CLAIMS:
            self.assertIn(claim.quotation, readme.replace("**", ""))
            self.assertLessEqual(set(claim.steps), {step.name for step in STEPS})
        promises = re.findall(r"- (?:\*\*)?(.*?)(?:\*\*|\.)", re.search(r"## What you get(.*?)## ", readme)[1])
        self.assertTrue(promises)
        self.assertLessEqual(set(promises), {claim.quotation for claim in CLAIMS})

    def test_what_belongs_to_the_product(self):
        for path in ("Package.swift", "Sources/A/a.swift", "examples/ansible/a.yml", "examples/packages/postinst"):
            self.assertTrue(PRODUCT.contain(path), path)
        for path in ("Sources/A/A.docc/A.md", "Tests/run.sh", "docs/a.svg", ".github/workflows/ci.yml", RESULTS,
                     "examples/packages/check.sh", "examples/custom-plugins/check.sh"):
            self.assertFalse(PRODUCT.contain(path), path)

    def test_the_rules_are_the_core_of_the_package(self):
        core = re.search(r"(?ms)^let core.*?^]", (ROOT / "Package.swift").read_text())[0]
        modules = {name for name in re.findall(r'"([\w-]+)"', core) if (ROOT / "Sources" / name).exists()}
        self.assertEqual(modules, set(RULE_MODULES))
        for folder in [f"Sources/{name}" for name in modules] + re.findall(r'path: "(.*?)"', core):
            for file in (ROOT / folder).rglob("[!.]*"):
                if file.is_file() and ".docc/" not in str(file):
                    self.assertTrue(RULES.contain(str(file.relative_to(ROOT))), file)
        self.assertFalse(RULES.contain("Sources/AgentRuntime/Agent.swift"))

    def test_the_parts_are_those_of_the_fault_campaign(self):
        source = (ROOT / "Tests/Campaigns/FaultCampaign/Fault.swift").read_text()
        self.assertEqual(re.search(r"enum Part:.*\s+case (.*)\s+}", source)[1], ", ".join(FAULT_PARTS))

    def test_the_pages_that_the_hosts_read_are_inputs(self):
        special = {"ansible_release": ANSIBLE_UPGRADE, "ansible": ANSIBLE, "bounds": SOAK, "check_recipes": RECIPES}
        special |= {f"check_{name}": inputs for name, inputs in TASKS.items()}
        folders = ("Campaigns/Reference", "Campaigns/Extras", "Support/Python/Systemd")
        for script in (one for folder in folders for one in ROOT.glob(f"Tests/{folder}/*.py")):
            if script.stem in ("check_manual", "monitoring", "manual_site", "reference_test", "downtime"):
                continue
            inputs = next((one for prefix, one in special.items() if script.stem.startswith(prefix)), HOSTS)
            for name in re.findall(r"""["'](?:\w+/)*([\w-]+\.md)["']""", script.read_text()):
                self.assertTrue(inputs.contain(f"docs/any/{name}"), f"{script.name} reads {name}")

    def test_few_steps_depend_on_ansible_or_prose(self):
        for path, names in (("examples/ansible/a.yml",
                             ["short", "packages", "release", "plugins", "ansible", "ansible-13", "ansible-upgrade"]),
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
                ("Sanitizer: a\n1 passed, 3 failed\nSanitizer: b\n1 passed, 4 failed", "failed tests")):
            self.assertEqual(figures(output)[name], 7, output)


if __name__ == "__main__":
    unittest.main()
