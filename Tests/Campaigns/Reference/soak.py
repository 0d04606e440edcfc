"""Random acts on the reference cluster, one at a time, with the writers, the reports and the other clients at work."""

import collections
import os
import random
import re
import time

import application
import bounds
import ending
import ensemble
import manual
import production_site
import reference
import remedies
from acts import Scene
from bounds import CAUTION, RECOVERY
from cluster import others
from final_checks import normal
from hosts import MEMBERS, Failure, save_logs, wait
from ledger import describe

BY_HAND = "acts after which the cluster needs an operator"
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
        self.undisturbed = {}
        self.cluster, self.ledger = reference.build(
            has_profile=options.profile != "plain", is_like_playbook=True,
            before_reports=lambda cluster: self.undisturbed.update(normal.record(cluster)))
        self.leader = application.settle(self.cluster, self.ledger)
        reference.make_ready(self.cluster, self.leader)
        self.began = self.watched_until = time.monotonic()
        self.takeovers, self.stalls = [], []
        self.counts = collections.Counter()
        # For each outage of the store, its act and whether that has passed.
        self.outages = []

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
            if not self.cluster.variant.has_profile:
                require_slot(successor)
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
        if act.outage:
            self.outages.append((act, not findings))
        if findings:
            self.counts.update(findings.keys())
            directory = save_logs(f"{number}-{act.name}", since=wall - 5)
            (directory / "decisions.log").write_text("\n".join(self.cluster.decisions(wall)) + "\n")
        self.leader = successor

    def describe_outages(self):
        long = sum(act.outage > manual.TTL for act, _ in self.outages)
        passed = sum(has_passed for _, has_passed in self.outages)
        return (f"{len(self.outages)} outages of the store, {long} of them longer than the lease; "
                f"{passed} passed with the same primary, its sessions, and no error for a client")

    def has_no_findings(self):
        """Prints and returns whether `list` soon has nothing to say below its table."""
        lines = []

        def is_silent():
            text = self.cluster.settle().as_postgres("matriarch list")
            # Each finding begins with a blank, and its remedy with two.
            lines[:] = re.findall(r"^ \S.*(?:\n  .*)*", text, re.M)
            if not self.cluster.variant.has_profile:
                # Before PostgreSQL 17, every failover leaves this warning until an operator dismisses it.
                lines[:] = [line for line in lines if "may have received changes that were lost" not in line]
            return not lines

        try:
            wait("list has no finding", is_silent, RECOVERY, every=2)
        except Failure as failure:
            print(f"FAILED: {failure}", *lines, sep="\n")
            return False
        print("ok: list has no finding")
        return True


def require_slot(leader):
    if not application.keeps_slot(leader):
        raise Failure("the slot is gone, " + (
            "because the subscriber was ahead, which PostgreSQL 15 cannot prevent"
            if application.is_subscriber_ahead(leader) else "although the subscriber was not ahead"))


def run(acts, options):
    # The gate sets the variable to repeat a soak that has failed.
    seed = options.seed
    if seed is None:
        seed = int(os.environ.get("MATRIARCH_FIRST_SEED") or random.randrange(10 ** 6))
    soak, chance = Soak(options), random.Random(seed)
    print(f"Seed {seed}. Each line has the seconds without a write on each path; * marks ZooKeeper's leader.")
    for number, act in enumerate(shuffled(acts, chance), 1):
        if number > len(acts) and time.monotonic() > soak.began + options.soak:
            break
        soak.perform(number, act, chance)
        if not soak.leader:
            print("The soak ends here, because it repairs nothing.")
            break
    for row in bounds.rows_not_in_manual():
        print(f"note: docs/concepts/failures.md has no row '{row}'")
    print(soak.describe_outages())
    verdicts = [reference.verdict(soak.counts[what], what) for what in (BY_HAND, FAILED_ACTS, LONG_GAPS, UNJUSTIFIED)]
    # The reports hold up replay, which `list` rightly says.
    application.stop_reports()
    verdicts.append(soak.has_no_findings())
    if soak.cluster.variant.has_profile:
        verdicts.append(production_site.is_at_work())
    verdicts.append(reference.judge(soak.cluster, soak.ledger))
    return ending.judge(soak.cluster, soak.undisturbed) and all(verdicts)
