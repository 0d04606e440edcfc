"""The harms, the manual's excuses for them, and the verdict on a fault."""

import fnmatch
import pathlib
import re
from typing import NamedTuple

from waiting import Failure

MANUAL = pathlib.Path(__file__).resolve().parents[3] / "docs/reference/features.md"
HEADING = "### Where Matriarch interrupts more"
COLUMNS = ["Situation", "Unlike Patroni, Matriarch", "Reason", "Tested as"]

# The manual's table uses these words.
HARMS = STOP, PRIMARY_SESSIONS, STANDBY_SESSIONS, COPY, LOSS, NO_FAILOVER, NO_RECOVERY = (
    "stops the primary", "ends its sessions", "ends a standby's sessions", "copies a member", "loses commits",
    "does not fail over", "does not recover")


class Excuse(NamedTuple):
    situation: str
    harms: tuple
    faults: tuple


def read_excuses(page, names):
    """The rows of the manual's table. `names` are those of all faults."""
    section = page.partition(f"\n{HEADING}\n")[2].partition("\n#")[0]
    rows = [[cell.strip() for cell in line.strip("|").split("|")] for line in re.findall(r"(?m)^\|.*\|$", section)]
    if rows[:1] != [COLUMNS]:
        raise Failure(f"the manual has no table with the columns {COLUMNS} under '{HEADING}'")
    excuses = []
    for row in rows[2:]:
        if len(row) != len(COLUMNS) or not all(row):
            raise Failure(f"the manual's row '{row[0]}' needs all of {COLUMNS}")
        harms, patterns = tuple(row[1].split(", ")), [pattern.strip("`") for pattern in row[3].split(", ")]
        unknown = [harm for harm in harms if harm not in HARMS]
        unknown += [pattern for pattern in patterns if not fnmatch.filter(names, pattern)]
        if unknown:
            raise Failure(f"the manual's row '{row[0]}' names '{unknown[0]}', which is neither a harm nor a fault")
        faults = tuple(name for pattern in patterns for name in fnmatch.filter(names, pattern))
        excuses.append(Excuse(row[0], harms, faults))
    return excuses


def complaints(fault, ours, patronis, excuses):
    """Why the fault fails. `ours` and `patronis` say how often each harm was done."""
    worse = [harm for harm in HARMS
             if ours.get(harm, 0) > patronis.get(harm, 0) and (harm != LOSS or fault.compares_losses)]
    excused = {harm: excuse for excuse in excuses if fault.name in excuse.faults for harm in excuse.harms}
    return [
        *(f"unlike Patroni, Matriarch {harm}, and the manual gives no reason" for harm in worse if harm not in excused),
        *(f"the manual's row '{excuse.situation}' says that only Matriarch {harm}, which is not so"
          for harm, excuse in excused.items() if harm not in worse)]


def describe(outcome):
    words = [harm + f" ({outcome[harm]})" * (outcome[harm] > 1) for harm in HARMS if harm in outcome]
    return ", ".join(words) or "no harm"
