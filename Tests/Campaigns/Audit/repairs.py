#!/usr/bin/env python3
"""Faults for which the agent has a remedy. After each repair, the cluster must become what it was before.

The third member has only the archive. It needs root, for the hosts' namespaces.
Exit status: 0 if it passes, 1 if it fails, 2 if the arguments are wrong.
"""

import argparse
import contextlib
import sys

from etcd_cluster import EtcdCluster, parse, run_cases
from final_checks import normal
from final_checks.access import write_segment
from machine import Failure, wait

CASES = ("restore-hangs", "start-hangs", "restore-crashes", "promotion-hangs", "archive-fails", "lost-writes",
         "no-store", "pause", "reinit")
FETCH = """#!/bin/sh
while [ -e {work}/restore-hangs ]; do sleep 1; done
[ ! -e {work}/restore-crashes ] || exit 127
exec cp {archive}/"$1" "$2"
"""


class Repairs(EtcdCluster):
    SETTLE_SECONDS = 180

    def __init__(self, options):
        super().__init__(options)
        *self.candidates, self.reader = self.hosts
        self.undisturbed = None

    def adjust(self, host, file):
        super().adjust(host, file)
        file["bootstrap"]["dcs"]["primary_start_timeout"] = 15
        file["postgresql"]["recovery_conf"]["restore_command"] = f"{self.work}/fetch %f %p"
        parameters = file["postgresql"]["parameters"]
        parameters["archive_command"] = f"test ! -e {self.work}/archive-fails && {parameters['archive_command']}"
        if host is self.reader:
            file["tags"] = {"nostream": True, "nofailover": True}

    def create(self):
        self.account.write(self.work / "fetch", FETCH.format(work=self.work, archive=self.archive), 0o700)
        super().create().sql("create table marks (name text)")
        self.require_replication("start")
        self.undisturbed = normal.record(self)

    def whole(self):
        """One member leads, and one is synchronous."""
        leader = self.require_leader()
        return any(host.get("/quorum") for host in self.candidates if host is not leader) and leader

    def require_replication(self, name):
        leader = self.settle()
        leader.sql(f"insert into marks values ('{name}')")
        write_segment(leader)
        wait("a new row reaches all members", lambda: all(
            host.sql(f"select 1 from marks where name = '{name}'") for host in self.hosts), 180, every=1)

    def run(self, name):
        leader = self.settle()
        getattr(self, name.replace("-", "_"))(leader, next(host for host in self.candidates if host is not leader))
        # As archive_timeout would, for the member that has only the archive.
        write_segment(self.settle())
        result = normal.check(self, self.undisturbed)
        self.require_replication(name)
        return result

    @contextlib.contextmanager
    def fault(self, name):
        (self.work / name).touch()
        yield
        (self.work / name).unlink()

    def restore_hangs(self, _leader, _standby):
        """An agent may wait for its only source of WAL, or leave the command out. The fault outlasts its patience."""
        before = self.decisions(self.reader)
        with self.fault("restore-hangs"):
            self.wait_for_decision(self.reader, "recovery.waits", before)
            with contextlib.suppress(Failure):
                self.wait_for_decision(self.reader, "recovery.leaveOut", before, seconds=60)

    def start_hangs(self, _leader, standby):
        standby.stop()
        with self.fault("restore-hangs"):
            standby.start()
            wait(f"{standby.name} streams without the command",
                 lambda: standby.sql("select status from pg_stat_wal_receiver") == "streaming", 180, every=1)

    def restore_crashes(self, _leader, _standby):
        before = self.decisions(self.reader)
        with self.fault("restore-crashes"):
            self.wait_for_decision(self.reader, "recovery.commandFailed", before)

    def promotion_hangs(self, leader, standby):
        with self.fault("restore-hangs"):
            self.lose(leader, standby)
        leader.start()

    def archive_fails(self, leader, standby):
        with self.fault("archive-fails"):
            for _ in range(5):
                write_segment(leader)
            leader.operate("switchover", "--force", "--candidate", standby.name)
            write_segment(self.settle())

    def lost_writes(self, leader, standby):
        sender = leader.sql(f"select pid from pg_stat_replication where application_name = '{standby.name}'")
        leader.require("sh", "-c", f"kill -STOP {sender}")
        leader.sql("set synchronous_commit = local", "insert into marks values ('lost')")
        self.lose(leader, standby)
        leader.start()

    def no_store(self, leader, _standby):
        before = self.decisions(leader)
        self.stop_store()
        self.wait_for_decision(leader, "failsafe.active", before)
        for host in self.hosts:
            self.replace_agent(host)
        self.start_store()

    def pause(self, leader, standby):
        leader.operate("pause", "--wait")
        standby.require(self.postgres / "pg_ctl", "stop", "-D", standby.data)
        self.replace_agent(leader)
        leader.operate("resume", "--wait")

    def reinit(self, leader, standby):
        leader.operate("reinit", "--force", "--wait", "audit", standby.name)

    @staticmethod
    def lose(leader, standby):
        leader.cut_power()
        wait(f"{standby.name} leads", lambda: standby.get("/primary"), 180, every=0.5)
        leader.boot()


if __name__ == "__main__":
    sys.exit(run_cases(Repairs, parse(argparse.ArgumentParser(prog="Tests/run.sh normal", description=__doc__), CASES)))
