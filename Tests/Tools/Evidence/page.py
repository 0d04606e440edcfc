"""Writes the results of the steps as a page of the manual."""

from claims import CLAIMS
from gate import steps_after
from results import CANNOT_RUN, FAILED, PASSED
from steps import AFTER_ANY_REPAIR

# Between them, these steps run each Swift test that needs nothing special. The others repeat some of them.
SUITES = ("short", "long")
SUMS = {
    "failed tests": "Tests and faults that failed in the last attempt of their step",
    "seeds": "Seeds of the simulator",
    "planted faults": "Planted faults",
    "planted faults found": "Planted faults that the simulator found",
    "commits": "Acknowledged commits that the campaigns reported as checked, in any mode",
    "audits": "Audits of the data that the campaigns reported as passed",
}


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


def tests_and_faults(attempts):
    """Each test and each fault counts once. A result that lacks a figure is named, and adds nothing to it."""

    def total(name, among=attempts):
        return sum(attempt.figures.get(name, 0) for attempt in among)

    def names(outcome):
        return {name for attempt in attempts for name in attempt.figures.get(f"{outcome} faults", [])}

    suites = [attempt for attempt in attempts if attempt.step in SUITES]
    unnamed = [attempt for attempt in attempts if "injected faults" in attempt.figures and not any(
        f"{outcome} faults" in attempt.figures for outcome in ("passed", "failed", "measured"))]
    known, synchronous = total("faults with a known mode"), total("synchronous faults")
    return {
        "Distinct Swift tests that passed in the short and the long suite": total("distinct tests", suites),
        "Suites whose result does not give its distinct tests":
            sum("distinct tests" not in attempt.figures for attempt in suites),
        "Distinct faults that passed on real clusters": len(names("passed") - names("failed")),
        "Distinct faults that failed": len(names("failed")),
        "Distinct faults that promise nothing, and were only measured":
            len(names("measured") - names("passed") - names("failed")),
        "Runs of faults, on all stores": total("injected faults"),
        "Runs of faults in a synchronous mode": known and f"{synchronous:,} of {known:,} ({synchronous / known:.0%})",
        "Runs of faults whose result does not give the mode": max(0, total("injected faults") - known),
        "Runs of faults whose result does not name the fault": total("injected faults", unnamed),
    }


def totals(gate):
    results = [result for step in gate.steps if (result := gate.result(step))]
    attempts = [result.attempt for result in results]
    outcomes = [attempt.outcome for attempt in attempts]
    passed = [result for result in results if result.attempt.outcome == PASSED]
    counts = {
        "Steps": len(gate.steps),
        "Steps that have passed on the present product":
            sum(gate.has_passed_on(step, [gate.head]) for step in gate.steps),
        "Steps that are due": sum(map(gate.is_due, gate.steps)),
        "Steps that passed only when repeated": sum(result.failures > 0 for result in passed),
        "Steps that passed after earlier failures": sum(result.earlier_failures > 0 for result in passed),
        "Steps that failed": outcomes.count(FAILED),
        "Steps that their machine cannot run": outcomes.count(CANNOT_RUN),
        "Steps that have not run": len(gate.steps) - len(results),
        **tests_and_faults(attempts),
    }
    for name, title in SUMS.items():
        counts[title] = sum(attempt.figures.get(name, 0) for attempt in attempts)
    return "\n".join(f"- {title}: {count if isinstance(count, str) else f'{count:,}'}"
                     for title, count in counts.items() if count)


def state(gate, step):
    """The verdict, and whether a step that has passed must run again."""
    result = gate.result(step)
    is_outdated = result and result.attempt.outcome == PASSED and gate.is_due(step)
    return verdict(result) + ("; **due again**" if is_outdated else "")


def row(gate, step, machines):
    result = gate.result(step)
    if result is None:
        return [step.title, f"`{step.command}`", verdict(None), "", "", "", ""]
    attempt, title = result.attempt, step.title
    if step.name.startswith("version-") and "release" in attempt.figures:
        title += f" ({attempt.figures['release']})"
    elif releases := attempt.figures.get("releases"):
        title += f" (PostgreSQL {' and '.join(releases)})"
    if (seeds := attempt.figures.get("new seeds")) and "--seed" not in attempt.command:
        title += f" ({'seeds' if ' to ' in seeds else 'seed'} {seeds})"
    commit = f"`{attempt.commit[:8]}`" + ("" if gate.is_present_product(attempt.commit) else "†")
    return [title, f"`{attempt.command}`", state(gate, step), commit, attempt.date[:10], f"{attempt.seconds / 60:.0f}",
            str(machines.index(attempt.machine) + 1)]


def tables_of_steps(gate):
    """The tables name each step's machine only if the machines differ."""
    machines = sorted({result.attempt.machine for step in gate.steps if (result := gate.result(step))})
    heading = ["Step", "Command", "Result", "Commit", "Date", "Minutes", "Machine"]
    width = len(heading) - (len(machines) == 1)
    parts = []
    for title, steps in (("The core", gate.core), ("The other steps", [one for one in gate.steps if not one.is_core])):
        if steps:
            rows = [heading, *(row(gate, step, machines) for step in steps)]
            minutes = sum(result.attempt.seconds for step in steps if (result := gate.result(step))) / 60
            parts += [f"### {title}", table(*(cells[:width] for cells in rows)),
                      f"These runs took {minutes / 60:.1f} hours together."]
    if len(machines) == 1:
        parts.append(f"All machines had {machines[0]}.")
    else:
        parts += [f"Machine {number} has {machine}." for number, machine in enumerate(machines, 1)]
    return "\n\n".join(parts)


def listed(names):
    return ", ".join(f"`{name}`" for name in names) or "none"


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
    if not rows:
        return ""
    return f"""
## The README's claims

This table shows how each claim of [the README](../../README.md) is tested, and the last result of those steps. † means
that the product has changed since. `Tests/run.sh evidence --list` explains the names of the steps.

{table(["Claim", "Test", "Steps"], *rows)}
"""


def late_repairs(gate):
    if not gate.repairs:
        return ""
    rows = [["Commit", "Repair", "Changes a rule that guards data", "Other steps that it can affect"]]
    for repair in gate.repairs:
        usual = steps_after(repair._replace(steps=[]))
        rows.append([f"`{repair.commit[:8]}`", gate.subject(repair.commit), "yes" if repair.guards_data else "no",
                     listed(name for name in repair.steps if name not in usual)])
    waiting = [step.name for step in gate.steps if any(
        step.name in steps_after(repair) and not gate.has_passed_after(step, repair) for repair in gate.repairs)]
    return f"""
## Late repairs

These commits changed the product after the core had begun to run. After each, these steps must pass again:
{listed(AFTER_ANY_REPAIR)}, and those of the last column. A change of a rule that guards data also requires
the faults on ZooKeeper and the soak. `Tests/run.sh evidence --list` explains the names of the steps.

{table(*rows)}

Steps that are still due after a repair: {listed(waiting)}.
"""


def page(gate):
    return f"""# Test evidence

<!-- Generated by Tests/run.sh evidence. -->

{gate.summary()}

The *core* is the set of test steps that every release must pass on one *product*: the same sources of the programs,
the packages and the Ansible collection. To repeat it, run `sudo Tests/run.sh evidence --core --again`. See also
[Known limitations](limitations.md).
{claims(gate)}
## Totals

The totals cover the last result of each step, also if it is from an earlier product.

{totals(gate)}

The *simulator* runs the agent's rules against models of PostgreSQL, the store and the network. A *seed* determines one
run with its random faults. A *planted fault* is a deliberate bug in the rules, which the simulator must report. An
*audit* compares the rows of all members, and of a recovery from the WAL archive if there is one. A test or a fault is
counted as *distinct* once, whatever the number of stores, versions of PostgreSQL and sanitizers with which it ran.
With asynchronous replication a failover may lose commits, so only the runs in a synchronous mode test the promise
that it loses none.

## Steps

The tables show the last result of each step, and the commit that it tested. † means that the product has changed after
that commit. A step of the core is *due again* after such a change. The other steps are due again only if their command
or their own files have changed: their test, or the part of the product that they are about.

"Earlier failures" counts the attempts that failed before a change of the product or of a test. To repeat a run that
took new seeds, add `--from` with its first seed to the simulator's command, or `--seed` to the soak's.

{tables_of_steps(gate)}
{late_repairs(gate)}"""
