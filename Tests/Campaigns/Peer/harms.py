"""The harms, the excuses for them, and the verdict on a fault."""

import fnmatch
import re
from typing import NamedTuple

from waiting import Failure

# The tables of excuses use these words.
HARMS = STOP, PRIMARY_SESSIONS, STANDBY_SESSIONS, COPY, LOSS, SLOT_LOSS, NO_FAILOVER, NO_RECOVERY = (
    "stops the primary", "ends its sessions", "ends a standby's sessions", "copies a member", "loses commits",
    "loses a slot", "does not fail over", "does not recover")
HEADING = "### Where Matriarch interrupts more"


class Excuse(NamedTuple):
    situation: str
    harms: tuple
    faults: tuple


def columns(peer):
    return ["Situation", f"Unlike {peer.name}, Matriarch", "Reason", "Tested as"]


def read_excuses(peer):
    """The rows of the table in the peer's page. Without the heading, there are none."""
    _, heading, rest = peer.page.partition(f"\n{HEADING}\n")
    lines = re.findall(r"(?m)^\|.*\|$", rest.partition("\n#")[0])
    rows = [[cell.strip() for cell in line.strip("|").split("|")] for line in lines]
    if heading and rows[:1] != [columns(peer)]:
        raise Failure(f"{peer.page_name} has no table with the columns {columns(peer)} under '{HEADING}'")
    excuses = []
    for row in rows[2:]:
        if len(row) != len(rows[0]) or not all(row):
            raise Failure(f"{peer.page_name}'s row '{row[0]}' needs all of {rows[0]}")
        harms, patterns = tuple(row[1].split(", ")), [pattern.strip("`") for pattern in row[3].split(", ")]
        unknown = [harm for harm in harms if harm not in HARMS]
        unknown += [pattern for pattern in patterns if not fnmatch.filter(peer.faults, pattern)]
        if unknown:
            raise Failure(f"{peer.page_name}'s row '{row[0]}' names '{unknown[0]}', which is no harm and no fault")
        faults = tuple(name for pattern in patterns for name in fnmatch.filter(peer.faults, pattern))
        excuses.append(Excuse(row[0], harms, faults))
    return excuses


def complaints(peer, fault, ours, theirs, excuses):
    """Why the fault fails. `ours` and `theirs` say how often each harm was done."""
    forbidden = [harm for harm in getattr(fault, "forbidden", ()) if harm in ours]
    worse = [harm for harm in HARMS if harm in forbidden
             or ours.get(harm, 0) > theirs.get(harm, 0) and (harm != LOSS or fault.compares_losses)]
    excused = {harm: excuse for excuse in excuses if fault.name in excuse.faults for harm in excuse.harms}
    return [
        *(f"{'in a planned operation' if harm in forbidden else f'unlike {peer.name}'}, Matriarch {harm}, "
          f"and {peer.page_name} gives no reason" for harm in worse if harm not in excused),
        *(f"{peer.page_name}'s row '{excuse.situation}' says that only Matriarch {harm}, which is not so"
          for harm, excuse in excused.items() if harm not in worse)]


def describe(outcome):
    words = [harm + f" ({outcome[harm]})" * (outcome[harm] > 1) for harm in HARMS if harm in outcome]
    return ", ".join(words) or "no harm"
