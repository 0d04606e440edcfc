"""One step of the checks, for a harness that is not written in Python. Exit status: 0 if it passes, otherwise 1.

Standard input describes the cluster in JSON: `psql`; `matriarch`, a command that gets further words; `notes`, a
directory for what later steps need; `places`, the directories of a snapshot; and `members`.
"""

import argparse
import json
import pathlib
import sys

import machine
from machine import Failure
from members import Cluster, Member

from . import bounded, in_time, normal


class Described(Member):
    """Its processes are those that work below its directory. PGPASSWORD has the password."""

    def __init__(self, entry, plan):
        super().__init__(entry["name"], entry["address"], entry["port"], entry["rest_port"],
                         pathlib.Path(entry["data"]))
        self.entry, self.plan, self.state = entry, plan, pathlib.Path(entry["state"])

    def program(self, name):
        return pathlib.Path(self.plan["psql"]).with_name(name)

    def pids(self, title="", owner=None):
        home = pathlib.Path(self.entry["directory"]).resolve()
        return machine.pids_where(lambda process: (process / "cwd").readlink().is_relative_to(home))

    def operate(self, *words):
        return machine.output([*self.plan["matriarch"], *words, "-c", self.entry["file"]])


def perform(step, plan):
    site = Cluster([Described(entry, plan) for entry in plan["members"]])
    notes = pathlib.Path(plan["notes"])
    notes.mkdir(exist_ok=True)
    match step:
        case "record":
            (notes / "normal").write_text(json.dumps(normal.record(site)))
        case "normal":
            print("ok: back to normal:", normal.check(site, json.loads((notes / "normal").read_text())))
        case "bounded":
            print("ok: bounded:", bounded.check_after_checkpoints(site))
        case "prepare":
            in_time.prepare(site)
        case "snapshot" | "revert":
            for number, place in enumerate(map(pathlib.Path, plan["places"])):
                saved = notes / str(number)
                in_time.copy(*((place, saved) if step == "snapshot" else (saved, place)))
        case "continue":
            (notes / "end").write_text(str(in_time.go_on(site)))
        case "reverted":
            print("ok: back in time:", in_time.check(site, int((notes / "end").read_text())))


parser = argparse.ArgumentParser(prog="final_checks", description=__doc__)
parser.add_argument("step", choices=(
    "record", "normal", "bounded", "prepare", "snapshot", "continue", "revert", "reverted"))
try:
    perform(parser.parse_args().step, json.load(sys.stdin))
except Failure as failure:
    sys.exit(str(failure))
