"""Random acts on the reference cluster, one at a time, with the writers, the reports and the subscriber at work."""

import collections
import random
import time

import application
import bounds
import ensemble
import manual
import reference
import remedies
from acts import Scene
from bounds import CAUTION, RECOVERY
from cluster import others
from hosts import MEMBERS, Failure, on_each, save_logs
from ledger import describe

BY_HAND = "steps by hand"
FAILED_ACTS = "acts that ended with an error"
LONG_GAPS = "gaps beyond their bounds"
UNJUSTIFIED = "acts with a full copy or a kill that they do not justify"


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
        self.takeovers, self.stalls = [], []
        self.counts = collections.Counter()

    def perform(self, number, act, chance):
        keeper = ensemble.leader()
        host = {"leader": self.leader, "standby": chance.choice(others(self.leader)), "store": keeper,
                "any": chance.choice(MEMBERS)}[act.target]
        start, wall = time.monotonic(), time.time()
        if self.stalls and start - self.stalls[-1] > CAUTION:
            self.stalls.clear()
        takeovers = sum(start - at < CAUTION for at in self.takeovers)
        limits = bounds.limits(act.bound, host is keeper, takeovers, len(self.stalls))
        scene = Scene(host, self.cluster, self.ledger, chance.uniform(2, 10), max(limits.values()) + 2 * manual.TTL)
        findings = {}
        try:
            act.do(scene)
        except Failure as failure:
            findings[FAILED_ACTS] = str(failure)
        # The writes that count as steady must come after the act.
        ended, recovery = time.monotonic(), "never"
        try:
            successor = application.settle(self.cluster, self.ledger, RECOVERY, after=ended)
            recovery = f"after {time.monotonic() - ended:.0f} s"
            if not application.keeps_slot(successor):
                self.replace_slot(successor, findings)
            reference.make_ready(self.cluster, successor)
        except Failure as failure:
            successor, findings[BY_HAND] = None, str(failure)
        # Every moment belongs to some act.
        gaps, self.watched_until = self.ledger.gaps(self.watched_until), time.monotonic()
        limits = {path: seconds + scene.darkness for path, seconds in limits.items()}
        if beyond := {path: limits[path] for path in gaps if gaps[path] > limits[path]}:
            findings[LONG_GAPS] = f"the bound is {describe(beyond)} ('{act.bound.row}')"
        paid = list(remedies.judge(self.cluster.decisions(wall), act))
        if unjustified := [cost for cost, is_justified in paid if not is_justified]:
            findings[UNJUSTIFIED] = "not justified: " + "; ".join(unjustified)
        if (act.bound.is_silent and successor is not self.leader) or act.bound is bounds.ALL_HOSTS_LOST:
            self.takeovers.append(ended)
        if act.bound is bounds.DISK_HANGS:
            self.stalls.append(ended)

        place = host.name + ("*" if host is keeper else "")
        print(f"{start - self.began:5.0f} s  {number:3}  {'FAILED' if findings else 'ok':<6}  {act.name:<24} {place:<4}"
              f"  leader {successor.name if successor else 'none'}  {describe(gaps)}; whole {recovery}"
              + (f"; no store for {scene.darkness:.0f} s" if scene.darkness else ""))
        for finding in [*(cost for cost, is_justified in paid if is_justified), *findings.values()]:
            print(f"{'':14}{finding}")
        if self.traces:
            print(*self.cluster.decisions(wall), sep="\n")
        if findings:
            self.counts.update(findings.keys())
            directory = save_logs(f"{number}-{act.name}", since=wall - 5)
            (directory / "decisions.log").write_text("\n".join(self.cluster.decisions(wall)) + "\n")
        self.leader = successor or self.repair()

    def replace_slot(self, leader, findings):
        if application.is_subscriber_ahead(leader):
            print("note: the following act has left the subscriber ahead of the new leader, so it is resynchronized")
        else:
            findings[BY_HAND] = "the slot is gone, although the subscriber was not ahead"
        application.resubscribe(self.cluster, leader)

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
    for number, act in enumerate(shuffled(acts, chance), 1):
        if number > len(acts) and time.monotonic() > soak.began + options.soak:
            break
        soak.perform(number, act, chance)
    for row in bounds.rows_not_in_manual():
        print(f"note: docs/concepts/failures.md has no row '{row}'")
    verdicts = [reference.verdict(soak.counts[what], what) for what in (BY_HAND, FAILED_ACTS, LONG_GAPS, UNJUSTIFIED)]
    return reference.judge(soak.cluster, soak.ledger) and all(verdicts)
