#!/usr/bin/env python3
"""Applies faults to clusters of Matriarch, and fails where they do a harm that Patroni does not.

MATRIARCH_PACKAGE names a .deb with the programs, or MATRIARCH_BIN their directory. Otherwise they are built.
Exit status: 0 if all faults pass, 1 if one fails, 2 if the arguments are wrong or Patroni's results are stale.
"""

import argparse
import concurrent.futures
import dataclasses
import json
import os
import pathlib
import signal
import subprocess
import sys
import time

import harms
import machine
import records
from catalogue import FAULTS
from command_line import select
from hosts import PeerCluster
from machine import Failure
from trial import Trial

# Starting a cluster takes the processors for some seconds. The rest of a trial is mostly waiting.
SECONDS_BETWEEN_STARTS = 6


def parse():
    parser = argparse.ArgumentParser(prog="Tests/run.sh peer", description=__doc__)
    add = parser.add_argument
    add("--only", action="append", metavar="NAME", help="may be repeated, and have *")
    add("--list", action="store_true", help="print the faults with Patroni's outcomes")
    add("--record", action="store_true", help="run Patroni instead, where its results are missing or stale")
    add("--again", action="store_true", help="with --record: also where they are not")
    add("--clusters", type=int, default=12, metavar="N", help="how many run side by side (default: 12)")
    add("--logs", type=pathlib.Path, default=records.HERE.parents[2] / ".build/peer-logs", metavar="DIR",
        help="default: .build/peer-logs")
    # peer.sh sets these, except for --trial, with which this program calls itself.
    for name in ("--bin", "--pg-bin", "--patroni"):
        add(name, type=pathlib.Path, help=argparse.SUPPRESS)
    for name in ("--account", "--trial"):
        add(name, help=argparse.SUPPRESS)
    options = parser.parse_args()
    options.faults = select(FAULTS.values(), options.only)
    options.logs = options.logs.resolve() / ("patroni" if options.record else "matriarch")
    return options


class OpenCluster(PeerCluster):
    def environment(self, _host):
        """The requests come from the router, and by default only Patroni would accept them."""
        return ["PATRONI_RESTAPI_ALLOWLIST=10.0.0.0/16"]


def run_trial(options):
    """Runs as process 1 of new namespaces, with which all hosts, networks and mounts end. Prints the outcome."""
    fault = FAULTS[options.trial]
    command = [options.patroni] if options.record else [options.bin / "matriarch", "run"]
    # Both agents get the mode that Patroni has by default.
    setup = dataclasses.replace(fault.setup, dynamic={"synchronous_mode": False} | fault.setup.dynamic)
    cluster = OpenCluster(options, command, setup)
    try:
        print(json.dumps(Trial(cluster).run(lambda trial: fault.act(trial, *fault.arguments))))
    finally:
        machine.remove(options.logs / fault.name)
        cluster.keep_logs(options.logs / fault.name)


def outcomes(options, faults):
    """Yields each fault as it ends, with its harms or with the `Failure` that has prevented its trial."""
    def run(fault, position):
        if position < options.clusters:
            time.sleep(position * SECONDS_BETWEEN_STARTS)
        result = subprocess.run(
            ["setpriv", "--pdeathsig", "KILL", "unshare", "--net", "--ipc", "--pid", "--mount-proc",
             "--kill-child=TERM", sys.executable, "-B", *sys.argv, "--trial", fault.name],
            stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        if result.returncode:
            return fault, Failure(f"the trial could not be made: {result.stderr.strip()[-1000:]}")
        return fault, json.loads(result.stdout)

    pool = concurrent.futures.ThreadPoolExecutor(options.clusters)
    trials = [pool.submit(run, fault, position) for position, fault in enumerate(faults)]
    for trial in concurrent.futures.as_completed(trials):
        yield trial.result()


def record(options, faults, postgresql):
    """Yields the name, a summary and the complaints of each fault, as `compare` does."""
    version = machine.run([options.patroni, "--version"])[1].split()[-1]
    if version != records.PATRONI_VERSION:
        raise Failure(f"{options.patroni} is {version}. Install {records.PATRONI_VERSION}, or change PATRONI_VERSION")
    conditions = {fault.name: records.conditions(fault) for fault in faults}
    records.save(records.load(), FAULTS)
    for fault, outcome in outcomes(options, faults):
        if isinstance(outcome, Failure):
            yield fault.name, "no outcome", [outcome]
            continue
        line = {"fault": fault.name, **conditions[fault.name], "postgresql": postgresql, "harms": outcome}
        records.save(records.load() | {fault.name: line}, FAULTS)
        yield fault.name, f"Patroni: {harms.describe(outcome)}", []


def compare(options, known):
    excuses = harms.read_excuses(harms.MANUAL.read_text(), FAULTS)
    for fault, ours in outcomes(options, options.faults):
        if isinstance(ours, Failure):
            yield fault.name, "no outcome", [ours]
            continue
        patronis = known[fault.name]["harms"]
        summary = f"Matriarch: {harms.describe(ours)}. Patroni: {harms.describe(patronis)}"
        yield fault.name, summary, harms.complaints(fault, ours, patronis, excuses)


def report(verdicts, logs):
    passed = failed = 0
    for name, summary, complaints in verdicts:
        print(f"{'FAILED' if complaints else 'ok'}: {name}: {summary}")
        if complaints:
            print(*(f"    {line}" for line in [*complaints, f"Logs: {logs / name}"]), sep="\n")
        passed, failed = passed + (not complaints), failed + bool(complaints)
    print(f"{passed} passed, {failed} failed")
    return int(failed > 0)


def main():
    options, known = parse(), records.load()
    sys.stdout.reconfigure(line_buffering=True)
    if options.list:
        for fault in options.faults:
            is_stale = records.is_stale(fault, known)
            print(f"{fault.name}: {'stale' if is_stale else harms.describe(known[fault.name]['harms'])}")
        return 0
    if options.trial:
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(130))
        return run_trial(options)
    # The kernel tells the trials when this process has ended.
    signal.signal(signal.SIGINT, lambda *_: os._exit(130))
    postgresql = machine.run([options.pg_bin / "pg_ctl", "--version"])[1].split()[2][:2]
    stale = [fault for fault in options.faults if records.is_stale(fault, known, postgresql=postgresql)]
    if options.record:
        return report(record(options, options.faults if options.again else stale, postgresql), options.logs)
    if stale:
        raise Failure(f"Patroni's results are missing or stale for {len(stale)} faults, such as {stale[0].name}. "
                      f"Run Tests/run.sh peer --record, and commit {records.FILE.name}")
    return report(compare(options, known), options.logs)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Failure as failure:
        print(f"error: {failure}", file=sys.stderr)
        sys.exit(2)
