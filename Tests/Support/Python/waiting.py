"""How a test waits, and how it fails."""

import time


class Failure(Exception):
    """A command has failed, or a condition has not come true in time."""


def require(condition, complaint):
    if not condition:
        raise Failure(complaint)


def wait(what, condition, seconds, every=0.2, tolerates=()):
    """Returns the condition's first true value. The exceptions in `tolerates` count as false."""
    deadline = time.monotonic() + seconds
    reason = ""
    while True:
        try:
            if value := condition():
                return value
        except tolerates as error:
            reason = f" (last error: {error})"
        if time.monotonic() > deadline:
            raise Failure(f"not within {seconds:g} s: {what}{reason}")
        time.sleep(every)
