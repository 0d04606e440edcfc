#!/usr/bin/env python3
"""Random restores and undos, or major upgrades, on three members under a workload. The audit ends every round.

It needs root, for the hosts' namespaces. The seed fixes the choices, but not the timing.
Exit status: 0 if all rounds pass, 1 if one fails, 2 if the arguments are wrong.
"""

import argparse
import collections
import random
import sys
import textwrap
import time

import machine
from command_line import parse_with_common_options, path
from local_cluster import Cluster, Plan
from machine import Failure
from production_cluster import ProductionCluster
from restores import Restores
from upgrades import Upgrade


def parse():
    parser = argparse.ArgumentParser(prog="Tests/run.sh audit", description=__doc__)
    add = parser.add_argument
    add("--upgrade-to", type=path, metavar="DIR", help="upgrade to these programs in each round, instead of restoring")
    add("--rounds", type=int, help="default: 10, or one upgrade")
    add("--first-round", type=int, default=1, metavar="N", help="begin with this round of the seed")
    add("--rounds-per-cluster", type=int, default=5, metavar="N", help="default: 5")
    add("--variant", choices=("default", "unusual", "both"), default="default",
        help="unusual: 64 MB segments, no data checksums, a linked pg_wal and a delayed standby; both: in turns")
    add("--archive", choices=("wal_archive", "plain"), default="wal_archive",
        help="plain: archive_command and restore_command with cp; no host is lost")
    add("--profile", choices=("plain", "production"), default="plain",
        help="production: the settings, the archiver and the clients of Tests/Support/Profile")
    add("--new-archive", action="store_true", help="with a plain archive: change its directory in an upgrade")
    add("--losses", type=float, default=0.25, metavar="SHARE", help="of the rounds in which a host is lost (0.25)")
    add("--ttl", type=int, default=12, metavar="SECONDS", help="default: 12")
    options = parse_with_common_options(parser)
    if options.profile == "production" and (
            options.upgrade_to or options.variant != "default" or options.archive != "wal_archive"):
        parser.error("--profile production cannot be combined with --upgrade-to, --variant or --archive")
    if options.upgrade_to:
        options.rounds_per_cluster = 1
    options.rounds = options.rounds or (1 if options.upgrade_to else 10)
    return options


def run_cluster(options, numbers, counts):
    """Runs rounds on a new cluster until one fails. Returns the numbers of those that are left."""
    turn = (numbers[0] - 1) // options.rounds_per_cluster
    variant = ("default", "unusual")[turn % 2] if options.variant == "both" else options.variant
    plan = Plan(options.bin, options.pg_bin, variant == "unusual", options.archive == "plain", options.ttl)
    kind = ProductionCluster if options.profile == "production" else Cluster
    cluster = kind(plan, machine.Account(options.account), options.dir)
    rounds, failure = (Upgrade if options.upgrade_to else Restores)(cluster, options), None
    try:
        while numbers and not failure:
            number, numbers, began = numbers[0], numbers[1:], time.monotonic()
            cluster.note(f"Round {number}")
            try:
                if not rounds.state:
                    rounds.begin()
                result = "ok" if rounds.round(random.Random(f"{options.seed}/{number}")) else "refused"
            except Failure as error:
                result, failure = "FAILED", error
            counts[result] += 1
            print(f"{number:3}  {result:<7} {time.monotonic() - began:3.0f} s  {variant:<7}  {rounds.title}")
        if failure:
            kept = cluster.keep_failure(options, f"seed{options.seed}-round{number}")
            print(textwrap.indent(f"{failure}\n{kept}", " " * 5))
    finally:
        cluster.end(keeps=bool(failure) and options.keep)
    return numbers


def main():
    options, counts = parse(), collections.Counter()
    version = machine.run([options.pg_bin / "pg_ctl", "--version"])[1].split()[2]
    setting = "the production profile" if options.profile == "production" else f"archive: {options.archive}"
    print(f"Seed {options.seed}, PostgreSQL {version}, {setting}")
    turns = collections.defaultdict(list)
    for number in range(options.first_round, options.first_round + options.rounds):
        turns[(number - 1) // options.rounds_per_cluster].append(number)
    for numbers in turns.values():
        while numbers:
            numbers = run_cluster(options, numbers, counts)
    if counts["refused"]:
        print(f"{counts['refused']} rounds are not counted: their target was inside a DROP, and was rightly refused")
    print(f"{counts['ok']} passed, {counts['FAILED']} failed")
    return 1 if counts["FAILED"] else 0


if __name__ == "__main__":
    sys.exit(main())
