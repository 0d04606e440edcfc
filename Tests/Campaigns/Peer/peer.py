#!/usr/bin/env python3
"""Applies faults to clusters of Matriarch, and fails where they do a harm that Patroni or the last release does not.

MATRIARCH_PACKAGE names a .deb with the programs, or MATRIARCH_BIN their directory. Otherwise they are built.
For --record release, MATRIARCH_PREVIOUS_BIN names the last release's directory. Otherwise it is built from git.
Exit status: 0 if all faults pass, 1 if one fails, 2 if the arguments are wrong or a peer's results are stale.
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
from command_line import select
from hosts import PeerCluster
from machine import Failure
from planned import OPERATIONS, SlotTrial
from records import PATRONI, PEERS, RELEASE
from trial import Trial

# Starting a cluster takes the processors for some seconds. The rest of a trial is mostly waiting.
SECONDS_BETWEEN_STARTS = 6


def parse():
    parser = argparse.ArgumentParser(prog="Tests/run.sh peer", description=__doc__)
    add = parser.add_argument
    add("--only", action="append", metavar="NAME", help="may be repeated, and have *")
    add("--list", action="store_true", help="print the faults with the peers' outcomes")
    add("--record", nargs="?", const=PATRONI.key, choices=PEERS,
        help="run this peer instead (default: patroni), where its results are missing or stale")
    add("--again", action="store_true", help="with --record: also where they are not")
    add("--clusters", type=int, default=12, metavar="N", help="how many run side by side (default: 12)")
    add("--logs", type=pathlib.Path, default=records.ROOT / ".build/peer-logs", metavar="DIR",
        help="default: .build/peer-logs")
    # peer.sh sets these, except for --trial, with which this program calls itself.
    for name in ("--bin", "--pg-bin", "--patroni"):
        add(name, type=pathlib.Path, help=argparse.SUPPRESS)
    for name in ("--account", "--trial"):
        add(name, help=argparse.SUPPRESS)
    options = parser.parse_args()
    options.faults = select(PEERS.get(options.record, RELEASE).faults.values(), options.only)
    options.logs = options.logs.resolve() / (options.record or "matriarch")
    return options


class OpenCluster(PeerCluster):
    def environment(self, _host):
        """The requests come from the router, and by default only Patroni would accept them."""
        return ["PATRONI_RESTAPI_ALLOWLIST=10.0.0.0/16"]


def run_trial(options):
    """Runs as process 1 of new namespaces, with which all hosts, networks and mounts end. Prints the outcome."""
    fault = RELEASE.faults[options.trial]
    command = [options.patroni] if options.patroni else [options.bin / "matriarch", "run"]
    # Unless the fault has a mode, all agents get the one that Patroni has by default.
    setup = dataclasses.replace(fault.setup, dynamic={"synchronous_mode": False} | fault.setup.dynamic)
    cluster = OpenCluster(options, command, setup)
    kind = SlotTrial if fault.name in OPERATIONS else Trial
    try:
        print(json.dumps(kind(cluster).run(lambda trial: fault.act(trial, *fault.arguments))))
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


def record(options, peer, faults, postgresql):
    """Yields the name, a summary and the complaints of each fault, as `compare` does."""
    command = [options.patroni, "--version"] if options.patroni else [options.bin / "matriarch", "version"]
    if peer.version not in (version := machine.run(command)[1]).split():
        raise Failure(f"the records are for {peer.version}, but {command[0]} is {version.strip()}")
    conditions = {fault.name: records.conditions(peer, fault) for fault in faults}
    records.save(peer, records.load(peer))
    for fault, outcome in outcomes(options, faults):
        if isinstance(outcome, Failure):
            yield fault.name, "no outcome", [outcome]
            continue
        line = {"fault": fault.name, **conditions[fault.name], "postgresql": postgresql, "harms": outcome}
        records.save(peer, records.load(peer) | {fault.name: line})
        yield fault.name, f"{peer.name}: {harms.describe(outcome)}", []


def peers_of(fault):
    return [peer for peer in PEERS.values() if fault.name in peer.faults]


def recorded(fault, known):
    """What each peer does, in words."""
    return ". ".join(f"{peer.name}: " + ("stale" if records.is_stale(peer, fault, known[peer.key])
                                         else harms.describe(known[peer.key][fault.name]["harms"]))
                     for peer in peers_of(fault))


def compare(options, known):
    excuses = {key: harms.read_excuses(peer) for key, peer in PEERS.items()}
    for fault, ours in outcomes(options, options.faults):
        if isinstance(ours, Failure):
            yield fault.name, "no outcome", [ours]
            continue
        yield fault.name, f"Matriarch: {harms.describe(ours)}. {recorded(fault, known)}", [
            complaint for peer in peers_of(fault) for complaint in
            harms.complaints(peer, fault, ours, known[peer.key][fault.name]["harms"], excuses[peer.key])]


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
    options, known = parse(), {key: records.load(peer) for key, peer in PEERS.items()}
    sys.stdout.reconfigure(line_buffering=True)
    if options.list:
        for fault in options.faults:
            print(f"{fault.name}: {recorded(fault, known)}")
        return 0
    if options.trial:
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(130))
        return run_trial(options)
    # The kernel tells the trials when this process has ended.
    signal.signal(signal.SIGINT, lambda *_: os._exit(130))
    postgresql = machine.run([options.pg_bin / "pg_ctl", "--version"])[1].split()[2][:2]
    stale = {key: [fault for fault in options.faults if fault.name in peer.faults
                   and records.is_stale(peer, fault, known[key], postgresql=postgresql)] for key, peer in PEERS.items()}
    if options.record:
        faults = options.faults if options.again else stale[options.record]
        return report(record(options, PEERS[options.record], faults, postgresql), options.logs)
    for key, faults in stale.items():
        if faults:
            raise Failure(f"the results of {PEERS[key].name} are missing or stale for {len(faults)} faults, such as "
                          f"{faults[0].name}. Run Tests/run.sh peer --record {key}, and commit {PEERS[key].file.name}")
    return report(compare(options, known), options.logs)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Failure as failure:
        print(f"error: {failure}", file=sys.stderr)
        sys.exit(2)
