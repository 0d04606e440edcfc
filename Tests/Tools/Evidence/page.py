"""Writes the README's claims and the results of their steps as a page of the manual."""

import re

from claims import CLAIMS
from inputs import VERSION_FILES, GitError, git
from results import CANNOT_RUN, FAILED, PASSED


def table(*rows):
    def line(cells):
        return "| " + " | ".join(" ".join(cell.split()).replace("|", r"\|") for cell in cells) + " |"

    return "\n".join(map(line, (rows[0], ["---"] * len(rows[0]), *rows[1:])))


def verdict(result):
    """A step that passes only when it is repeated has found a fault, so every failure is shown."""
    if result is None:
        return "not run"
    attempt, failures = result.attempt, result.failures
    if attempt.outcome == CANNOT_RUN:
        text = f"**cannot run** on its machine: {attempt.reason}"
        if failures:
            text += f"; failed attempts: {failures}"
    elif attempt.outcome == FAILED:
        text = f"**failed** {failures} times" if failures > 1 else "**failed**"
        if omitted := attempt.figures.get("faults not run"):
            text += f": {omitted} faults could not run"
    else:
        text = f"passed **in attempt {failures + 1}**" if failures else "passed"
    return f"{text}; earlier failures: {result.earlier_failures}" if result.earlier_failures else text


def state(gate, step):
    """The verdict, and whether a step that has passed must run again."""
    result = gate.result(step)
    is_outdated = result and result.attempt.outcome == PASSED and gate.is_due(step)
    return verdict(result) + ("; **due again**" if is_outdated else "")


def listed(names):
    return ", ".join(f"`{name}`" for name in names)


def support(gate, steps):
    """The names of the steps, in one group for each state."""
    groups = {}
    for step in steps:
        result = gate.result(step)
        if not result or result.attempt.outcome != PASSED:
            title = f"**{result.attempt.outcome if result else 'not run'}**"
        elif gate.is_due(step):
            title = "passed, but **due again**"
        else:
            title = "passed" if gate.is_present_product(result.attempt.commit) else "passed†"
        groups.setdefault(title, []).append(step.name)
    return "; ".join(f"{title}: {listed(names)}" for title, names in groups.items())


def claims(gate):
    steps = {step.name: step for step in gate.steps}
    rows = [[claim.quotation, claim.test, support(gate, [steps[name] for name in claim.steps])]
            for claim in CLAIMS if steps.keys() >= set(claim.steps)]
    return table(["Claim", "Test", "Steps"], *rows)


def core(gate):
    if missing := gate.missing():
        required = len(gate.required)
        passed = required - len(missing)
        return f"**The core has not passed on the present product**: {passed} of {required} steps have."
    present = sum(gate.has_passed_on(step, [gate.head]) for step in gate.core)
    if present == len(gate.core):
        return "**The core has passed on the present product.**"
    return f"**The core has passed, but only {present} of its {len(gate.core)} steps ran on the present product.**"


def version(gate, commit):
    try:
        found = re.search(r'MATRIARCH_VERSION "(.*)"', git(gate.root, "show", f"{commit}:{VERSION_FILES[0]}"))
    except GitError:
        found = None
    return found[1] if found else "unknown"


def passes(gate, results):
    """How many steps have last passed with each version, the latest first."""
    groups = {}
    for step, result in sorted(results.items(), key=lambda item: item[1].attempt.date, reverse=True):
        if result.attempt.outcome == PASSED:
            groups.setdefault(version(gate, result.attempt.commit), []).append(step)
    return table(
        ["Builds with the version", f"Steps of the core, of {len(gate.core)}",
         f"Other steps, of {len(gate.steps) - len(gate.core)}"],
        *([name, str(sum(step.is_core for step in steps)), str(sum(not step.is_core for step in steps))]
          for name, steps in groups.items()))


def remarks(gate, results):
    """Names every step that has not passed at once, also if no claim rests on it."""
    lines = [f"`{step.name}`: {verdict(result)}" for step, result in results.items()
             if result.attempt.outcome != PASSED or result.failures]
    attempts = [result.attempt for result in results.values() if result.attempt.outcome == PASSED]
    releases = {name for attempt in attempts for name in attempt.figures.get("releases", [])}
    releases |= {attempt.figures["release"] for attempt in attempts if "release" in attempt.figures}
    facts = {
        "Not run": listed(step.name for step in gate.steps if step not in results),
        "Steps that had failed before a change of the product or of a test":
            sum(result.earlier_failures > 0 for result in results.values()),
        "Releases of PostgreSQL": ", ".join(sorted(releases)),
        "Machines": "; ".join(sorted({attempt.machine for attempt in attempts})),
    }
    return "\n".join(f"- {line}" for line in lines + [f"{title}: {fact}" for title, fact in facts.items() if fact])


def page(gate):
    results = {step: result for step in gate.steps if (result := gate.result(step))}
    return f"""# Test evidence

<!-- Generated by Tests/run.sh evidence. -->

## The README's claims

This table shows how each claim of [the README](../../README.md) is tested, and the last result of those test steps.
† means that the *product*, which is the programs, the packages and the Ansible collection, has changed since. A step is
*due again* if such a change, or one of its test, requires a new run.

{claims(gate)}

## What has run

The *core* is the set of steps that every release must pass.
{core(gate)}

The table counts each step that has passed under the version of its last run. The builds of one version can differ from
that release.

{passes(gate, results)}

{remarks(gate, results)}

`Tests/run.sh evidence --list` prints every step with its result, and `sudo Tests/run.sh evidence --core --again`
repeats the core.
"""
