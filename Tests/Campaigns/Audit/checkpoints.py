#!/usr/bin/env python3
"""Thousands of quick checkpoints while members lag, are delayed or are dead, and while agents restart.

The retained WAL, state_dir and the keys must stay within their bounds. It needs root, for the hosts' namespaces.
Exit status: 0 if it passes, 1 if it fails, 2 if the arguments are wrong.
"""

import argparse
import contextlib
import signal
import sys
import time

from clients import Session
from etcd_cluster import EtcdCluster, parse, run_cases
from final_checks import bounded
from final_checks.access import require_none
from machine import Failure, wait
from members import merge

CASES = ("delay", "lagging", "dead", "restarts", "no-store", "no-store-restarts", "no-rewind")
# The least seconds for a checkpoint. Every second one ends a segment.
PACE = 0.2
CHECKPOINTS_FOR_A_LOOK = 25
# The seconds that an agent has to move a slot.
GRACE = 20
# An agent sees one checkpoint in each loop_wait, so the delayed standby is so many of those behind.
DELAY = 45
SLOTS_TTL = 30


class Checkpoints(EtcdCluster):
    watch, count = None, 0

    def adjust(self, host, file):
        super().adjust(host, file)
        merge(file["bootstrap"]["dcs"], {"member_slots_ttl": SLOTS_TTL, "postgresql": {"parameters": {
            "max_wal_size": "8MB", "min_wal_size": "2MB", "wal_keep_size": "16MB"}}})

    def run(self, name):
        self.watch, self.count = bounded.Watch(self, GRACE), 0
        leader = self.settle()
        getattr(self, name.replace("-", "_"))(leader, [host for host in self.hosts if host is not leader][-1])
        if not self.watch.due:
            raise Failure("no slot was judged")
        self.settle()
        bounded.check(self)
        return f"{self.count} checkpoints; {self.watch.summary()}"

    def load(self, leader, share=1.0, **circumstances):
        with contextlib.closing(Session(leader)) as session:
            for _ in range(int(self.options.checkpoints * share)):
                next_at = time.monotonic() + PACE
                self.count += 1
                session("select pg_logical_emit_message(true, 'load', ''), txid_current();"
                        + "select pg_switch_wal();" * (self.count % 2) + "checkpoint")
                if self.count % CHECKPOINTS_FOR_A_LOOK == 0:
                    require_none(self.watch.look(**circumstances))
                time.sleep(max(0, next_at - time.monotonic()))

    def delay(self, leader, standby):
        """After a restart, a delayed standby finds each next segment in the archive, and does not stream."""
        self.delayed = standby
        self.set_delay(f"{DELAY}s")
        self.load(leader, 0.05)
        standby.stop()
        self.load(leader, 0.05, absent=[standby.name])
        standby.start()
        self.load(leader, 0.4, absent=[standby.name])
        self.load(leader, 1.5)
        if standby.sql("select count(*) from pg_stat_wal_receiver") != "0":
            raise Failure("the delayed standby streams, so no agent had to move its slot")
        self.delayed = None
        self.configure(standby)
        standby.signal_agent(signal.SIGHUP)

    def lagging(self, leader, standby):
        """First its replay stands still, and then its WAL receiver."""
        standby.sql("select pg_wal_replay_pause()")
        self.load(leader, 0.4)
        standby.sql("select pg_wal_replay_resume()")
        receiver = standby.sql("select pid from pg_stat_wal_receiver")
        standby.require("sh", "-c", f"kill -STOP {receiver}")
        self.load(leader, 0.6)
        standby.call("sh", "-c", f"kill -CONT {receiver}")

    def dead(self, leader, standby):
        standby.cut_power()
        self.load(leader, absent=[standby.name])
        query = f"select 1 from pg_replication_slots where slot_name = '{standby.name}'"
        wait("the dead member's slots end with member_slots_ttl",
             lambda: not any(host.sql(query) for host in self.hosts if host.init), self.plan.ttl + 2 * SLOTS_TTL)
        standby.power_on()

    def restarts(self, leader, _standby):
        for host in self.hosts * 2:
            self.replace_agent(host)
            self.load(leader, 1 / 6)

    def no_store(self, leader, _standby, restarted=()):
        wait("failsafe mode lists all members", lambda: len(leader.get("/failsafe") or ()) == len(self.hosts))
        self.change("postgresql.parameters.max_slot_wal_keep_size", "160MB")
        self.load(leader, 0.05)
        before = self.decisions(leader)
        self.stop_store()
        self.wait_for_decision(leader, "failsafe.active", before)
        for host in restarted:
            self.replace_agent(host)
        self.load(leader, has_store=False)
        require_none([f"PostgreSQL has had to invalidate a slot on {member.name}" for member in self.hosts
                      if "invalidating" in (member.state / "postgres.log").read_text()])
        self.start_store()
        self.settle()
        self.change("postgresql.parameters.max_slot_wal_keep_size", None)

    def no_store_restarts(self, leader, standby):
        self.no_store(leader, standby, restarted=[leader, standby])

    def no_rewind(self, leader, _standby):
        self.change("postgresql.use_pg_rewind", False)
        self.load(leader, uses_rewind=False)
        self.change("postgresql.use_pg_rewind", True)


def main():
    parser = argparse.ArgumentParser(prog="Tests/run.sh bounded", description=__doc__)
    parser.add_argument("--checkpoints", type=int, default=400, metavar="N",
                        help="for each case, and twice as many with a delay (400, which is also the least)")
    options = parse(parser, CASES)
    if options.checkpoints < 400:
        parser.error("fewer than 400 checkpoints do not write enough WAL to exceed the bounds")
    return run_cases(Checkpoints, options)


if __name__ == "__main__":
    sys.exit(main())
