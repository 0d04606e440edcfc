"""Measures each row for Matriarch, for Patroni and without an agent, one after another, and prints the table."""

import concurrent.futures
import dataclasses
import math
import statistics
import time

import application
import downtime
import ensemble
import measurement
import rows
from bare_cluster import BareCluster
from cluster import Cluster, erase, others
from hosts import APPLICATION, Failure, save_logs, wait
from ledger import PATHS, describe
from patroni_cluster import PatroniCluster

POWER_CUTS = (rows.lost_host, rows.lost_host_with_the_store_leader)


@dataclasses.dataclass
class Round:
    # For each path; infinite if there was no write within the limit.
    gaps: dict
    # What the act has answered, if it has failed.
    complaint: str = ""
    election: float | None = None


class Bench:
    """The cluster of one agent, which is made anew when a row needs another one, or has left it broken."""

    def __init__(self, kind, options):
        self.kind, self.limit, self.traces = kind, options.limit, options.trace
        # Without an agent, HAProxy finds no primary.
        self.paths = ["direct"] if kind is BareCluster else list(PATHS)
        self.cluster = self.variant = self.ledger = self.created = self.repairs = None
        self.led_until = {}
        self.has_taken_over = False

    def provide(self, row):
        if self.variant != row.variant:
            application.stop_writers()
            application.unsubscribe()
            erase(row.variant.store)
            self.cluster, self.variant = self.kind(row.variant), row.variant
            self.led_until, self.has_taken_over = {}, False
            self.cluster.create()
            self.cluster.recycle_wal()
            self.created = time.monotonic()
            self.ledger = application.start_writers()
        if row.prepare:
            row.prepare(self)

    def discard(self, occasion):
        save_logs(f"{self.kind.title}-{occasion}")
        self.variant = None

    def settle(self):
        return application.settle(self.cluster, self.ledger, paths=self.paths)

    def ready(self):
        leader = self.settle()
        if application.is_subscribed() and not application.is_slot_copied(self.cluster):
            application.wait_for_copies_of_slot(self.cluster)
            leader = self.settle()
        return leader

    def arrange(self, row):
        """Returns the leader. Its host has ZooKeeper's leader if the row is about that, and is not lost with it."""
        if self.has_taken_over and row.act in POWER_CUTS:
            self.settle()
            self.cluster.forget_takeovers()
            self.has_taken_over = False
        leader, keeper = self.ready(), ensemble.leader()
        if row.act in (rows.reboot, rows.lost_host_with_the_store_leader) and leader is not keeper:
            self.cluster.switch_over(leader, keeper)
        elif row.act is rows.lost_host and leader is keeper:
            self.cluster.switch_over(leader, others(leader)[0])
        else:
            return leader
        return self.ready()

    def measure(self, row):
        leader = self.arrange(row)
        with row.during(self, leader), concurrent.futures.ThreadPoolExecutor() as pool:
            start, wall = time.monotonic(), time.time()
            act = pool.submit(row.act, self, leader)
            result = Round(self.watch(act, start, [row.path] if row.is_stall else self.paths))
            try:
                result.election = act.result()
            except Failure as failure:
                result.complaint = str(failure)
            if self.traces:
                print(*self.cluster.decisions(wall), sep="\n")
        self.led_until[leader] = time.monotonic()
        self.has_taken_over |= row.act in (*POWER_CUTS, rows.reboot)
        if result.gaps[row.path] < math.inf:
            leader.switch_on()
        return result

    def watch(self, act, start, paths):
        """The gaps, when the act has ended and all writers write again, or when one has waited for the limit."""
        def is_late():
            return any(self.ledger.gap(path, start) > self.limit for path in paths)

        wait("the act ends", lambda: act.done() or is_late(), self.limit * 4, every=0.25)
        ended = time.monotonic()
        wait("steady writes", lambda: self.ledger.is_steady(1, ended, paths) or is_late(), self.limit * 2, every=0.25)
        lately = time.monotonic() - 1
        return {path: self.ledger.gap(path, start) if self.ledger.has_written(path, lately) else math.inf
                for path in paths}


def measure_cell(bench, row, count):
    """The rounds of a cell. After one without a write, the cluster is made anew."""
    rounds, label = [], f"{bench.kind.title}, {row.name}"
    try:
        while len(rounds) < count:
            if not (rounds and bench.variant):
                bench.provide(row)
            result = bench.measure(row)
            rounds.append(result)
            print(f"{label}: {describe(result.gaps)}  {result.complaint}".rstrip())
            if result.gaps[row.path] == math.inf:
                bench.discard(row.name)
    except Failure as failure:
        print(f"{label}: FAILED: {failure}")
        bench.discard(row.name)
        rounds.append(None)
    return rounds


def spread(figures, limit):
    def text(seconds):
        return f"none in {limit} s" if seconds == math.inf else f"{seconds:.2f}" if seconds < 10 else f"{seconds:.0f}"

    median = text(statistics.median(figures))
    return median if len(figures) == 1 else f"{median} ({text(min(figures))} to {text(max(figures))})"


def cell(rounds, path, limit):
    if isinstance(rounds, str):
        return rounds
    measured = [one for one in rounds if one]
    figures = [one.gaps[path] for one in measured if path in one.gaps]
    parts = [spread(figures, limit)] if figures else []
    if failed := sum(bool(one.complaint) for one in measured):
        parts.append(f"{failed} of {len(measured)} answered with an error")
    if len(measured) < len(rounds):
        parts.append("a round could not be measured")
    return "; ".join(parts)


def print_table(selection, results, limit):
    lines = [["The cluster has", "Act", "Goal", "Matriarch", "through HAProxy", "Patroni", "Floor"], ["---"] * 7]
    for row in selection:
        ours, theirs, floor = (results.get((kind, row.name), "") for kind in (Cluster, PatroniCluster, BareCluster))
        least = cell(floor, "direct", limit)
        if elections := [one.election for one in ours if isinstance(one, Round) and one.election]:
            least = f"the election: {spread(elections, limit)}"
        through = "" if isinstance(ours, str) else cell(ours, "haproxy", limit).split(";")[0]
        lines.append([row.has, row.act_name, row.goal, cell(ours, row.path if row.is_stall else "direct", limit),
                      through, cell(theirs, row.path, limit), least])
    print("\nSeconds without an acknowledged write, median and range:\n")
    for line in lines:
        print(f"| {' | '.join(line)} |")


def record(due, options):
    """Measures these cells of the manual's table. One with a round that could not be measured stays due."""
    is_complete = True
    for kind in (Cluster, BareCluster, PatroniCluster):
        bench = Bench(kind, options)
        for row in (row for row in rows.ROWS if (row.name, kind.title) in due):
            if row.lacks:
                print(f"{kind.title}, {row.name}: FAILED: {row.lacks}")
            if row.lacks or None in (rounds := measure_cell(bench, row, downtime.ROUNDS)):
                is_complete = False
                continue
            measurement.record(row.name, kind.title, [measurement.one_round(one.gaps, one.complaint) for one in rounds],
                               APPLICATION, options.limit, row.variant.bin_dir)
    return is_complete


def run(selection, options):
    began, results = time.monotonic(), {}
    columns = [(Cluster, options.no_matriarch, options.rounds), (BareCluster, options.no_floor, options.rounds),
               (PatroniCluster, options.no_patroni, options.patroni_rounds)]
    for kind, is_left_out, count in columns:
        bench = Bench(kind, options)
        for row in [] if is_left_out else selection:
            if kind is not BareCluster or row.has_floor:
                lacks = row.lacks or (row.patroni_lacks if kind is PatroniCluster else "")
                results[kind, row.name] = lacks or measure_cell(bench, row, count)
    print_table(selection, results, options.limit)
    print(f"\nTook {(time.monotonic() - began) / 60:.0f} min")
    return not any(isinstance(rounds, list) and None in rounds for rounds in results.values())
