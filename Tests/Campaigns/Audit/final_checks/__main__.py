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

from . import bounded, in_time, normal
from .access import Member, Site, processes_where


def output_of(*command):
    status, output = machine.run(command)
    if status:
        raise Failure(output.strip())
    return output.rstrip()


def member(entry, psql):
    home = pathlib.Path(entry["directory"]).resolve()
    conninfo = f"host={entry['address']} port={entry['port']} user=postgres dbname=postgres connect_timeout=10"
    return Member(
        entry["name"], entry["address"], entry["port"], entry["rest_port"], pathlib.Path(entry["data"]),
        pathlib.Path(entry["state"]),
        lambda *statements: output_of(psql, "-XqAtw", "-vON_ERROR_STOP=1", conninfo, *(f"-c{s}" for s in statements)),
        lambda: processes_where(lambda process: (process / "cwd").readlink().is_relative_to(home)))


def perform(step, plan):
    site = Site([member(entry, plan["psql"]) for entry in plan["members"]],
                lambda *words: output_of(*plan["matriarch"], *words, "-c", plan["members"][0]["file"]))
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
