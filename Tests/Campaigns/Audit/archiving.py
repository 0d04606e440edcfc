#!/usr/bin/env python3
"""Random switchovers, restarts, lost hosts and failbacks under load. Afterwards the WAL archive must be complete.

It needs root, for the hosts' namespaces. The seed fixes the choices, but not the timing. Each run has its own ports
and directories, so that several can run side by side.
Exit status: 0 if all archivers pass, 1 if one fails, 2 if the arguments are wrong.
"""

import argparse
import contextlib
import functools
import itertools
import random
import re
import sys
import textwrap
import threading
import time

import machine
import workload
from archivers import ARCHIVERS, SEGMENT, Copy
from command_line import parse_with_common_options
from local_cluster import Plan
from machine import Failure, wait

REMEDY = "Move it out of the archive"
FILE_NAME = r"[0-9A-F]{8}\.history|[0-9A-F]{24}(?:\.partial|\.[0-9A-F]{8}\.backup)?"
WRITE = "insert into events select n, 1 from generate_series(1, 50) n on conflict (id) do update set amount = random()"
SWITCH = "select pg_switch_wal()"
BACKLOG = "select count(*) from pg_ls_archive_statusdir() where name like '%.ready'"
# A recovery may wait for the archive, so an outage cannot always last until the event is over.
LONGEST_OUTAGE = 12


class Load(threading.Thread):
    """Writes on whichever member leads, switches segments at the archiver's pace, and forces checkpoints."""

    def __init__(self, cluster):
        super().__init__(daemon=True)
        self.cluster, self.stopping = cluster, threading.Event()
        self.began, self.first = time.monotonic(), self.segment(cluster.settle())
        self.written = 0
        self.start()

    @staticmethod
    def segment(leader, *statements):
        return int(leader.sql(*statements, "select pg_current_wal_lsn() - '0/0'").splitlines()[-1]) // SEGMENT

    def excess(self):
        """By how many segments the WAL is ahead of the pace."""
        return self.written - (time.monotonic() - self.began) / self.cluster.pace

    def run(self):
        for tick in itertools.count():
            if self.stopping.wait(0.4):
                return
            with contextlib.suppress(Failure):
                if leader := self.cluster.leader():
                    self.written = self.segment(leader, WRITE, *[SWITCH] * (self.excess() < 0)) - self.first
            with contextlib.suppress(Failure):
                if tick % 2:
                    self.cluster.hosts[tick % 3].sql("checkpoint")


class Campaign:
    def __init__(self, name, cluster):
        self.name, self.cluster = name, cluster
        self.former = self.load = None
        # For each torn file: what happened before it was seen, and whether that was the loss of a host.
        self.torn = {}
        self.events, self.moved, self.failures = 0, set(), []

    def say(self, text):
        self.cluster.note(text)
        print(f"{self.name:<16} {text}")

    def run(self, options):
        with self.check():
            workload.create_tables(self.cluster.create())
            self.cluster.back_up()
            self.load = Load(self.cluster)
            try:
                for number in range(1, options.events + 1):
                    self.event(number, random.Random(f"{options.seed}/{number}"))
            finally:
                self.load.stopping.set()
            self.load.join()
            audits = [functools.partial(self.audit, repository) for repository in self.cluster.repositories]
            checks = (self.check_copies, self.check_archiver, self.check_torn_files, self.check_warnings)
            for step in (*checks, *audits):
                with self.check():
                    step()
        # An overlap may be the reason why an event has failed.
        with self.check():
            self.check_overlaps()

    @contextlib.contextmanager
    def check(self):
        try:
            yield
        except Failure as failure:
            self.failures.append(str(failure))

    # The events

    def event(self, number, chance):
        cluster, began, known = self.cluster, time.monotonic(), set(self.torn)
        kind, has_outage = chance.choice(cluster.events), chance.random() < cluster.outage_rate
        burst = chance.choice((0, 0, 0, 0, 3, 6, 24))
        pause, absence = chance.uniform(0.3, 2), chance.uniform(0, 3)
        leader = cluster.settle()
        other = chance.choice([host for host in cluster.hosts if host is not leader])
        unreachable = chance.choice(cluster.outages()) if has_outage else []
        if kind == "failback" and not self.former:
            kind = "switchover"
        # A slow archiver first gets the time for the previous burst.
        if self.load.excess() * cluster.pace > 45:
            burst = 0
        title = f"{kind} of {leader.name}" + f", burst of {burst}" * bool(burst)
        if has_outage:
            title += f", outage of {' and '.join(repository.name for repository in unreachable)}"
        cluster.note(f"Event {number}: {title}")
        try:
            with self.outage(unreachable) if has_outage else contextlib.nullcontext():
                # This varies the moment at which the event meets the archiver.
                time.sleep(pause)
                leader.sql(*[WRITE, SWITCH] * burst, WRITE)
                self.note_torn(f"event {number - 1}")
                title += f", {leader.sql(BACKLOG)} waiting"
                if kind == "lost host":
                    title += cluster.lose(leader)
                    self.note_torn(f"event {number}", is_excused=True)
                else:
                    self.perform(kind, leader, self.former if kind == "failback" else other, has_outage)
                wait("a member leads", cluster.leader, cluster.plan.ttl + 90)
                if has_outage or kind == "lost host":
                    time.sleep(absence)
            if kind == "lost host":
                leader.power_on()
            successor = cluster.settle()
        except Failure as failure:
            raise Failure(f"event {number}, {title}: {failure}") from None
        if successor is not leader:
            self.former = leader
        self.note_torn(f"event {number}")
        self.events = number
        torn = "".join(f", torn: {name}" for name in sorted(self.torn.keys() - known))
        self.say(f"{number:3} {time.monotonic() - began:3.0f} s  {title}: {successor.name} leads{torn}")

    @staticmethod
    def perform(kind, leader, candidate, may_fail):
        if kind == "agent restart":
            leader.stop()
            leader.start()
        else:
            words = ["restart", leader.name] if kind == "restart" else ["switchover", "--candidate", candidate.name]
            # A command may stop waiting for a member that waits for the archive.
            with contextlib.suppress(*[Failure] * may_fail):
                leader.operate(*words, "--force")

    @staticmethod
    @contextlib.contextmanager
    def outage(repositories):
        def set_mode(mode):
            for repository in repositories:
                repository.chmod(mode)

        timer = threading.Timer(LONGEST_OUTAGE, set_mode, [0o700])
        set_mode(0)
        timer.start()
        try:
            yield
        finally:
            timer.cancel()
            set_mode(0o700)

    def note_torn(self, when, is_excused=False):
        for name in self.cluster.torn():
            self.torn.setdefault(name, (when, is_excused))

    # The checks at the end

    def reports(self):
        """The members' warnings about the archive, and the files that they call unconfirmed."""
        warnings, unconfirmed = [], set()
        for host in self.cluster.hosts:
            if not (document := host.get("/patroni?details=true")):
                raise Failure(f"{host.name} does not answer")
            own = document["x_matriarch"]
            warnings += [f"{host.name}: {text}" for text in own.get("storage_warnings", []) if "archiv" in text.lower()]
            for part in (own, document["details"]):
                unconfirmed.update(part.get("archive", {}).get("unconfirmed", []))
        return warnings, unconfirmed

    def apply_remedy(self):
        """Moves the reported files out of the archive, each only once. Returns what was reported."""
        cluster = self.cluster
        warnings, unconfirmed = self.reports()
        named = {name for text in warnings if REMEDY in text for name in re.findall(FILE_NAME, text)}
        # A member that can read the archive has no reason to report a complete file.
        doubtful = cluster.torn() | (set() if cluster.reads_back else unconfirmed)
        for name in sorted(named & doubtful - self.moved):
            if (cluster.archive / name).exists():
                (cluster.archive / name).rename(cluster.account.directory(cluster.work / "moved") / name)
                cluster.note(f"Moved {name} out of the archive")
                self.moved.add(name)
        return warnings, unconfirmed

    def check_copies(self):
        for host in self.cluster.hosts:
            log = (self.cluster.logs / f"{host.name}-agent.log").read_text(errors="replace")
            if found := re.search(r".*\[(rejoin\.clone|follow\.forked)\].*", log):
                raise Failure(f"{host.name} was given up, although no event has harmed its data: {found[0]}")

    def check_archiver(self):
        name = self.cluster.settle().sql(WRITE, "select pg_walfile_name(pg_switch_wal())")
        wait(f"the new segment {name} is archived", lambda: self.cluster.has(name), self.cluster.patience, every=0.5)

    def check_torn_files(self):
        self.note_torn(f"event {self.events}")
        torn = self.cluster.torn() & self.torn.keys()
        for name in sorted(torn):
            when, is_excused = self.torn[name]
            if not is_excused:
                self.failures.append(f"{name} is torn since {when}, and not because a host was lost")

        def all_reported():
            self.apply_remedy()
            if left := torn - self.moved:
                raise Failure(", ".join(sorted(left)))
            return True

        # A file that has failed before is read back only after all WAL that the leader has inherited.
        wait("each torn file is reported with its remedy", all_reported, self.cluster.patience, every=1)

    def check_warnings(self):
        def none_left():
            warnings, unconfirmed = self.apply_remedy()
            if warnings or unconfirmed:
                raise Failure("; ".join(warnings + [f"{name} is unconfirmed" for name in sorted(unconfirmed)]))
            return True

        # A file that has failed before comes after all WAL that the leader has inherited.
        limit = self.cluster.patience + self.cluster.pace * len(self.moved)
        wait("no warning about the archive is left", none_left, limit, every=1)

    def audit(self, repository):
        try:
            self.cluster.audit(*self.cluster.recovery_options(repository))
        except Failure as failure:
            raise Failure(f"the audit of {repository.name}: {failure}") from None

    def check_overlaps(self):
        if overlaps := self.cluster.overlaps():
            raise Failure("\n  ".join([f"{len(overlaps)} calls of archive_command overlapped another:", *overlaps[:5]]))


def run_archiver(name, options):
    """Returns whether it passes."""
    plan = Plan(options.bin, options.pg_bin, False, name not in ("wal_archive", "pushed-ahead"), options.ttl)
    cluster, began = ARCHIVERS[name](plan, machine.Account(options.account), options.dir), time.monotonic()
    cluster.reads_back = not (options.no_restore_command and isinstance(cluster, Copy))
    campaign = Campaign(name, cluster)
    try:
        campaign.run(options)
        campaign.say(
            f"{'FAILED' if campaign.failures else 'ok'}: {campaign.events} events, "
            f"{campaign.load.written if campaign.load else 0} segments, {len(campaign.torn)} torn, "
            f"{len(campaign.moved)} reported and moved, {time.monotonic() - began:.0f} s")
        if campaign.failures:
            cluster.note("\n".join(campaign.failures))
            cluster.note(machine.run(["ls", "-lR", cluster.archive])[1])
            lines = [*campaign.failures, cluster.keep_failure(options, f"seed{options.seed}-{name}")]
            print(textwrap.indent("\n".join(lines), " " * 5))
    finally:
        cluster.end(keeps=bool(campaign.failures) and options.keep)
    return not campaign.failures


def main():
    parser = argparse.ArgumentParser(prog="Tests/run.sh archive", description=__doc__)
    add = parser.add_argument
    add("--archiver", choices=(*ARCHIVERS, "all"), default="all", help="default: all, one after another")
    add("--events", type=int, default=30, metavar="N", help="for each archiver (30)")
    add("--no-restore-command", action="store_true",
        help="with cp, slow-cp and temporary-name: the members cannot read the archive")
    add("--ttl", type=int, default=6, metavar="SECONDS", help="default: 6")
    options = parse_with_common_options(parser)
    print(f"Seed {options.seed}")
    results = [run_archiver(name, options) for name in ARCHIVERS if options.archiver in (name, "all")]
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
