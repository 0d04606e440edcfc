#!/usr/bin/env python3
"""Reverts the members, the store and the archive, alone and in every combination, after a clean stop and a crash.

All members that serve reads must then have the same rows, or the cluster must wait and say why. It needs root, for
the hosts' namespaces. Exit status: 0 if it passes, 1 if it fails, 2 if the arguments are wrong.
"""

import argparse
import itertools
import sys

from etcd_cluster import EtcdCluster, parse, run_cases
from final_checks import in_time

# `leader` and `standbys` are the members that had these roles at the snapshot.
PARTS = ["+".join(filter(None, parts)) for parts in itertools.product(
    ("", "members", "leader", "standbys"), ("", "store"), ("", "archive")) if any(parts)]
# One standby is not reverted, and stays down until the others have written beyond its position.
PARTS += ["others+store", "others+store+archive"]
CASES = [f"{stop}-{parts}" for stop in ("clean", "crash") for parts in PARTS]


class Reverts(EtcdCluster):
    """Each kind of stop has an early and a late snapshot. A case takes what it reverts from the early one."""

    def __init__(self, options):
        super().__init__(options, is_plain=options.archive == "plain")
        self.places = [*(host.disk for host in self.hosts), self.etcd.data, self.archive]
        self.stop = self.first_leader = self.abandoned_end = None

    def create(self):
        super().create()
        if self.options.asynchronous:
            self.change("synchronous_mode", False)
        in_time.prepare(self)

    def halt(self, is_clean):
        if is_clean:
            leader = self.leader()
            for host in sorted(self.hosts, key=lambda host: host is leader):
                host.stop()
        # The store goes first, so that a crash leaves no trace in it.
        self.stop_store(is_clean)
        for host in self.hosts:
            host.cut_power()

    def resume(self, absent=None):
        self.start_store()
        for host in self.hosts:
            host.boot()
            if host is not absent:
                host.start()

    def save(self, snapshot):
        self.halt(is_clean=self.stop == "clean")
        for place in self.places:
            in_time.copy(place, self.work / snapshot / place.name)

    def restore(self, reverted, absent=None):
        self.halt(is_clean=False)
        for place in self.places:
            in_time.copy(self.work / ("early" if place in reverted else "late") / place.name, place)
        self.resume(absent)

    def take_snapshots(self, stop):
        if self.stop:
            self.restore(self.places)
            in_time.wait_for_agreement(self, [in_time.BEFORE], 180)
        self.stop, self.first_leader = stop, self.ready_leader()
        self.save("early")
        self.resume()
        self.abandoned_end = in_time.go_on(self)
        self.ready_leader()
        self.save("late")

    def ready_leader(self):
        return self.leader() if self.options.asynchronous else self.settle()

    def run(self, name):
        stop, parts = name.split("-")
        if stop != self.stop:
            self.take_snapshots(stop)
        standbys = [host.disk for host in self.hosts if host is not self.first_leader]
        places = {"leader": [self.first_leader.disk], "standbys": standbys, "store": [self.etcd.data],
                  "members": [self.first_leader.disk, *standbys], "archive": [self.archive],
                  "others": [self.first_leader.disk, standbys[0]]}
        absent = next((host for host in self.hosts if "others" in parts and host.disk == standbys[1]), None)
        self.note(f"Reverting {parts}")
        self.restore([place for part in parts.split("+") for place in places[part]], absent)
        return in_time.check(self, self.abandoned_end, 30 + 2 * self.plan.ttl, lambda: absent and absent.start())


def main():
    parser = argparse.ArgumentParser(prog="Tests/run.sh reverts", description=__doc__)
    parser.add_argument("--archive", choices=("plain", "wal_archive"), default="plain", help="default: plain, with cp")
    parser.add_argument("--asynchronous", action="store_true", help="instead of quorum mode")
    return run_cases(Reverts, parse(parser, CASES))


if __name__ == "__main__":
    sys.exit(main())
