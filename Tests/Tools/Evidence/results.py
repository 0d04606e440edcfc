"""The recorded attempts, one on each line of a file that only grows, and what they say about a step."""

import json
from typing import NamedTuple

PASSED, FAILED, CANNOT_RUN = "passed", "failed", "cannot run"


class DamagedResults(Exception):
    pass


class Attempt(NamedTuple):
    step: str
    outcome: str
    commit: str
    # When it ended, in UTC.
    date: str
    machine: str
    # The digest of the step's inputs.
    inputs: str
    command: str
    seconds: int
    figures: dict
    # Why the machine cannot run the step.
    reason: str = ""


class Result(NamedTuple):
    attempt: Attempt
    # How many attempts with the same inputs and command have failed.
    failures: int
    # Whether the step still has these inputs and this command.
    is_current: bool
    # How many attempts with other inputs or another command had failed before this one.
    earlier_failures: int


def read(file):
    """Oldest first. A merge can leave the lines in any order, and repeat some."""
    attempts = []
    for number, line in enumerate(file.read_text().splitlines() if file.exists() else [], 1):
        try:
            attempt = Attempt(**json.loads(line))
        except (ValueError, TypeError):
            raise DamagedResults(f"line {number} of {file} is not a result") from None
        if attempt not in attempts:
            attempts.append(attempt)
    return sorted(attempts, key=lambda attempt: attempt.date)


def append(file, attempt):
    with file.open("a") as output:
        output.write(json.dumps(attempt._asdict()) + "\n")


def count_failures(attempts):
    return sum(attempt.outcome == FAILED for attempt in attempts)


def result_of(step, inputs, attempts):
    """The last attempt with these inputs, or else with the last ones that were tried. None if there is no attempt."""
    own = [one for one in attempts if one.step == step.name]
    if not own:
        return None
    current = [one for one in own if (one.inputs, one.command) == (inputs, step.command)]
    alike = current or [one for one in own if (one.inputs, one.command) == (own[-1].inputs, own[-1].command)]
    # That one machine cannot run a step does not replace what another has found.
    ran = [one for one in alike if one.outcome != CANNOT_RUN]
    last = ran[-1] if ran and ran[-1].outcome == PASSED else alike[-1]
    earlier = [one for one in own if one not in alike and one.date < last.date]
    return Result(last, count_failures(alike), bool(current), count_failures(earlier))
