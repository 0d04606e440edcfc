#!/usr/bin/env python3
"""Random crashes and lost hosts under load, with the default wal_keep_size and no archive. None may cost a full copy.

Only the rule on hint bits justifies one. No acknowledged commit may be lost, and the audit must pass. It needs root,
for the hosts' namespaces. The seed fixes the choices, but not the timing.
Exit status: 0 if it passes, 1 if it fails, 2 if the arguments are wrong.
"""

import argparse
import contextlib
import random
import sys
import time

import judge
import machine
import workload
from command_line import parse_with_common_options
from clients import ledger_numbers, writer_on_leader
from local_cluster import Cluster, Plan
from machine import Failure, wait

EVENTS = ("crashed backend", "crashed backend, three times", "killed postmaster", "lost host", "lost host")
# More than the default wal_keep_size, which would otherwise retain what pg_rewind needs.
WAL_BEFORE_EVENT = 160 << 20
# Rows that pg_rewind has to repair, and a commit that the standbys must have.
WRITE = """with changed as (
        insert into events select n, 1 from generate_series({number} % 50 * 200, {number} % 50 * 200 + 199) n
        on conflict (id) do update set amount = {number})
    insert into ledger select {number} from pg_logical_emit_message(true, 'load', repeat('x', 4000000))"""


class Unarchived(Cluster):
    UNAUDITED = ("omitted",)
    start_timeout = 0

    def adjust(self, _host, file):
        del file["wal_archive"]
        file["bootstrap"]["dcs"]["primary_start_timeout"] = self.start_timeout

    def audit_options(self):
        return []


class Campaign:
    def __init__(self, cluster):
        self.cluster, self.writer = cluster, None
        self.seen, self.copies, self.rewinds = set(), 0, 0

    def run(self, options):
        workload.create_tables(self.cluster.create())
        self.writer = writer_on_leader(self.cluster, pause=0.05, statement=WRITE)
        try:
            for number in range(1, options.events + 1):
                self.event(number, random.Random(f"{options.seed}/{number}"))
        finally:
            self.writer.stopping.set()
        self.writer.join()
        judge.require_intact(self.writer.writes, ledger_numbers(self.cluster.settle()))
        self.cluster.audit()

    def wait_for_commit(self):
        """Returns the seconds until a transaction that began after now was acknowledged."""
        began = time.monotonic()
        writes = self.writer.writes
        # The next write may have begun already.
        index = len(writes) + 1
        wait("a commit is acknowledged", lambda: len(writes) > index, 120)
        return writes[index].acknowledged - began

    def event(self, number, chance):
        kind, leader = chance.choice(EVENTS), self.cluster.settle()
        if chance.random() < 0.7:
            leader.sql("checkpoint")
        wait("much WAL has been written since the checkpoint", lambda: WAL_BEFORE_EVENT < int(leader.sql(
            "select pg_current_wal_lsn() - redo_lsn from pg_control_checkpoint()")), 120, every=0.3)
        self.cluster.note(f"Event {number}: {kind} on {leader.name}")
        if kind == "lost host":
            leader.cut_power()
            gap = self.wait_for_commit()
            # The new leader's checkpoints must not remove what the former one needs.
            if chance.random() < 0.5:
                for _ in range(40):
                    self.wait_for_commit()
                self.cluster.leader().sql("checkpoint", "checkpoint")
            leader.power_on()
        else:
            gap = max(self.crash(kind) for _ in range(3 if "three" in kind else 1))
        successor = self.cluster.settle()
        print(f"{number:3}  {kind} on {leader.name}: {gap:.1f} s without a commit; {successor.name} leads")
        self.count_costs()

    def crash(self, kind):
        leader = wait("a member leads", self.cluster.leader)
        if kind == "killed postmaster":
            leader.require("sh", "-c", f"kill -KILL $(head -n 1 {leader.data}/postmaster.pid)")
        else:
            with contextlib.suppress(Failure):
                leader.sql("do $$ begin execute format('copy (select) to program %L', "
                           "'kill -KILL ' || pg_backend_pid()); end $$")
                raise AssertionError("the backend has survived")
        return self.wait_for_commit()

    def count_costs(self):
        for host in self.cluster.hosts:
            for one in wait(f"{host.name} answers", lambda host=host: host.get("/decisions?kept=true"))["decisions"]:
                if (host.name, one["at"], one["rule"]) in self.seen:
                    continue
                self.seen.add((host.name, one["at"], one["rule"]))
                self.rewinds += one["rule"] == "rejoin.rewind"
                if one["rule"] == "rejoin.clone":
                    self.copies += 1
                    print(f"     full copy of {host.name}: {one['text']}")
                    if "could leave wrong hint bits" not in one["text"]:
                        raise Failure("nothing justifies this copy")


def main():
    parser = argparse.ArgumentParser(prog="Tests/run.sh crashes", description=__doc__)
    add = parser.add_argument
    add("--events", type=int, default=20, metavar="N", help="default: 20")
    add("--primary-start-timeout", type=int, default=0, metavar="SECONDS", help="default: 0, for the most failovers")
    options = parse_with_common_options(parser)
    print(f"Seed {options.seed}")
    cluster = Unarchived(Plan(options.bin, options.pg_bin, False, False, 6), machine.Account(options.account),
                         options.dir)
    cluster.start_timeout, campaign, has_failed = options.primary_start_timeout, Campaign(cluster), False
    try:
        campaign.run(options)
        print(f"ok: {options.events} events, {campaign.rewinds} rewinds, {campaign.copies} full copies, "
              f"{len(campaign.writer.writes)} commits acknowledged and kept, and the audit passes")
    except Failure as failure:
        has_failed = True
        print(f"FAILED: {failure}", cluster.keep_failure(options, f"seed{options.seed}-crashes"), sep="\n")
    finally:
        cluster.end(keeps=has_failed and options.keep)
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
