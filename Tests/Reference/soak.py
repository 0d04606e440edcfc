"""Random acts on the reference cluster, one at a time, with the writers, the reports and the subscriber at work."""

import collections
import itertools
import random
import time

import application
import bounds
import ensemble
import reference
from acts import Scene
from cluster import others
from hosts import MEMBERS, Failure, on_each, save_logs
from ledger import describe

# After so many seconds, a cluster that is not whole again counts as one that needs an operator.
RECOVERY = 120
# For so many seconds a takeover makes the standbys more patient.
CAUTION = 600

BY_HAND = "steps by hand"
FAILED_ACTS = "acts that ended with an error"
LONG_GAPS = "gaps beyond their bounds"


def shuffled(acts, chance):
    """Each act comes once before any comes again."""
    while True:
        yield from chance.sample(acts, len(acts))


class Soak:
    def __init__(self, options):
        self.traces = options.trace
        self.cluster, self.ledger = reference.build()
        self.leader = application.settle(self.cluster, self.ledger)
        reference.make_ready(self.cluster, self.leader)
        self.began = self.watched_until = time.monotonic()
        self.takeovers = []
        self.counts = collections.Counter()

    def perform(self, number, act, chance):
        keeper = ensemble.leader()
        host = {"leader": self.leader, "standby": chance.choice(others(self.leader)), "store": keeper,
                "any": chance.choice(MEMBERS)}[act.target]
        start, wall = time.monotonic(), time.time()
        limits = bounds.limits(act.bound, host is keeper, sum(start - at < CAUTION for at in self.takeovers))
        findings = {}
        try:
            act.do(Scene(host, self.ledger, chance.uniform(2, 10)))
        except Failure as failure:
            findings[FAILED_ACTS] = str(failure)
        # The writes that count as steady must come after the act.
        ended = time.monotonic()
        try:
            successor = application.settle(self.cluster, self.ledger, RECOVERY, after=ended)
            reference.make_ready(self.cluster, successor)
        except Failure as failure:
            successor, findings[BY_HAND] = None, str(failure)
        # Every moment belongs to some act.
        gaps, self.watched_until = self.ledger.gaps(self.watched_until), time.monotonic()
        if beyond := {path: limits[path] for path in gaps if gaps[path] > limits[path]}:
            findings[LONG_GAPS] = f"the bound is {describe(beyond)} ('{act.bound.row}')"
        if act.bound.is_silent and successor is not self.leader:
            self.takeovers.append(ended)

        place = host.name + ("*" if host is keeper else "")
        print(f"{start - self.began:5.0f} s  {number:3}  {'FAILED' if findings else 'ok':<6}  {act.name:<24} {place:<4}"
              f"  leader {successor.name if successor else 'none'}  {describe(gaps)}")
        for finding in findings.values():
            print(f"{'':14}{finding}")
        if self.traces:
            print(*self.cluster.decisions(wall), sep="\n")
        if findings:
            self.counts.update(findings.keys())
            directory = save_logs(f"{number}-{act.name}", since=wall - 5)
            (directory / "decisions.log").write_text("\n".join(self.cluster.decisions(wall)) + "\n")
        self.leader = successor or self.repair()

    def repair(self):
        """What an operator would try first. If that does not help, the soak ends."""
        on_each(MEMBERS, lambda host: host.reboot())
        leader = application.settle(self.cluster, self.ledger, RECOVERY)
        self.watched_until = time.monotonic()
        return leader


def run(acts, options):
    seed = random.randrange(10 ** 6) if options.seed is None else options.seed
    soak, chance = Soak(options), random.Random(seed)
    print(f"Seed {seed}. Each line has the seconds without a write on each path; * marks ZooKeeper's leader.")
    in_time = itertools.takewhile(lambda _: time.monotonic() < soak.began + options.soak, shuffled(acts, chance))
    for number, act in enumerate(in_time, 1):
        soak.perform(number, act, chance)
    for row in bounds.rows_not_in_manual():
        print(f"note: docs/failures.md has no row '{row}'")
    verdicts = [reference.verdict(soak.counts[what], what) for what in (BY_HAND, FAILED_ACTS, LONG_GAPS)]
    return reference.judge(soak.cluster, soak.ledger) and all(verdicts)
