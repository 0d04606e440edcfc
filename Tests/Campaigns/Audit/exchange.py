#!/usr/bin/env python3
"""A cluster changes from Patroni to Matriarch and back, with permanent slots, two sites and quorum mode.

No acknowledged commit may be lost, no slot may be created anew, and no logical client may miss a change.
Exit status: 0 if all cases pass, 1 if one fails, 2 if the arguments are wrong.
"""

import argparse
import pathlib
import re
import signal
import sys

import judge
import machine
from clients import ledger_numbers, writer_on_leader
from etcd_cluster import EtcdCluster, parse, run_cases
from local_cluster import PASSWORD, Host
from machine import Failure, wait
from members import merge

CASES = ("rolling", "cold", "cold-standbys-first")
SITES = {"pg1": "east", "pg2": "east", "pg3": "west"}
# For each value of synchronous_cross_site, whether a quorum standby may be in the leader's site, in another, or both.
IS_LOCAL = {"any": {True, False}, "balanced": {True, False}, "local_only": {True}, "prefer_local": {True},
            "remote_only": {False}, "prefer_remote": {False}}
LOGICAL = {"type": "logical", "database": "postgres", "plugin": "test_decoding"}
# An agent creates a missing slot again, so that a slot exists proves nothing. Therefore `idle` has no client and must
# keep its position, and `batch` has unread changes whenever an agent is replaced. The client of `stream` never pauses.
SLOTS = {"idle": {"type": "physical"}, "batch": LOGICAL, "stream": LOGICAL}


def inserted(changes):
    return set(map(int, re.findall(r"table public\.ledger: INSERT: number\[bigint\]:(\d+)\n", changes)))


class Member(Host):
    agent_name, earlier_rewinds = "Patroni", 0

    def rewinds_by_patroni(self):
        return (self.cluster.logs / f"{self.name}-Patroni.log").read_text().count("INFO: running pg_rewind")

    def start(self):
        cluster = self.cluster
        commands = {"Patroni": [cluster.options.patroni], "Matriarch": [cluster.plan.programs / "matriarch", "run"]}
        cluster.note(f"{self.name} starts {self.agent_name}")
        log = cluster.logs / f"{self.name}-{self.agent_name}.log"
        self.agent = self.spawn(log, *commands[self.agent_name], self.file)


class Exchange(EtcdCluster):
    SETTLE_SECONDS = 180

    def __init__(self, options):
        super().__init__(options)
        self.hosts = [Member(self, host.name, host.port, host.rest_port) for host in self.hosts]
        self.client, self.stream = Host(self, "client", 0, 0), self.logs / "stream.txt"
        self.writer, self.batch, self.idle_position = None, set(), None

    def adjust(self, host, file):
        super().adjust(host, file)
        dynamic = {"retry_timeout": (self.plan.ttl - 1) // 2, "postgresql": {"parameters": {"wal_level": "logical"}}}
        if self.options.cross_site:
            dynamic["synchronous_cross_site"] = self.options.cross_site
        merge(file, {"site": SITES[host.name], "watchdog": {"mode": "off"}, "bootstrap": {"dcs": dynamic}})

    def whole(self):
        """Two members stream, and the quorum has the right sites."""
        rows = (leader := self.require_leader()).listed()
        sites = {row["name"]: row.get("site") for row in rows}
        if sites != SITES or sum(row.get("state") == "streaming" for row in rows) != 2:
            raise Failure(f"the members are {rows}")
        listed = {row["name"] for row in rows if row.get("role") == "quorum_standby"}
        quorum = {host.name for host in self.quorum(leader)}
        places = {SITES[name] == SITES[leader.name] for name in quorum}
        if not quorum or quorum != listed or places - IS_LOCAL[self.options.cross_site or "any"]:
            raise Failure(f"{leader.agent_name} on {leader.name} has the quorum {quorum}, and the store has {listed}")
        return leader

    def quorum(self, leader):
        names = leader.sql("select application_name from pg_stat_replication where sync_state = 'quorum'").split()
        return [host for host in self.hosts if host.name in names]

    def standbys(self):
        leader = self.settle()
        return [host for host in self.hosts if host is not leader]

    def slot(self, host, name, column):
        """A position of a slot that exists and is valid, as a number."""
        return int(wait(f"{host.name} has the slot {name}", lambda: host.sql(
            f"select {column} - '0/0' from pg_replication_slots "
            f"where slot_name = '{name}' and wal_status in ('reserved', 'extended')")))

    def create(self):
        super().create()
        # A standby that is made later may lack the WAL from which its copy of a logical slot must read.
        self.change("slots", SLOTS)
        for host in self.hosts:
            for name in SLOTS:
                self.slot(host, name, "restart_lsn")
        self.settle().sql("create table ledger (number bigint primary key)")
        self.client.boot()
        self.client.agent = self.client.spawn(
            self.logs / "pg_recvlogical.log", self.postgres / "pg_recvlogical", "--start", "--slot=stream",
            "--fsync-interval=1", "--status-interval=1", f"--file={self.stream}",
            f"--dbname=host={','.join(host.address for host in self.hosts)} dbname=postgres user=postgres "
            f"port={','.join(str(host.port) for host in self.hosts)} password={PASSWORD} connect_timeout=10 "
            "target_session_attrs=read-write")
        self.writer = writer_on_leader(self, pause=0.1)

    def await_commits(self):
        count = len(self.writer.writes)
        wait("more commits are acknowledged", lambda: len(self.writer.writes) > count + 3, 120)

    def read_batch(self):
        """A change is confirmed only when it has arrived here."""
        leader = self.settle()
        end = leader.sql("select pg_current_wal_flush_lsn()")
        changes = leader.sql(f"select data from pg_logical_slot_peek_changes('batch', '{end}', null)")
        self.batch |= inserted(changes + "\n")
        leader.sql(f"select pg_replication_slot_advance('batch', '{end}')")

    def await_copies(self):
        """A standby's copy of a logical slot is usable once it has followed the client."""
        leader = self.settle()
        horizon = leader.sql("select txid_current()")
        query = ("select count(*) from pg_replication_slots "
                 f"where slot_type = 'logical' and age(catalog_xmin) < age('{horizon}'::xid)")

        def have_followed():
            self.settle().sql("checkpoint")
            self.read_batch()
            return all(host.sql(query) == "2" for host in self.hosts)

        wait("the copies of the logical slots follow", have_followed, 180, every=1)

    def mark_idle(self):
        """Notes the slot's position. After the checkpoints, a new slot would have a later one."""
        self.idle_position = max(self.slot(host, "idle", "restart_lsn") for host in self.hosts)
        for host in self.hosts:
            host.earlier_rewinds = host.rewinds_by_patroni()
        self.settle().sql("checkpoint")
        for host in self.hosts:
            wait(f"{host.name} has a later checkpoint", lambda host=host: int(host.sql(
                "checkpoint", "select redo_lsn - '0/0' from pg_control_checkpoint()")) > self.idle_position, every=1)

    def replace(self, hosts, program, stops_in_turn=False):
        """Stops all these agents with their servers, and then starts `program` on each."""
        self.await_commits()
        for host in hosts:
            host.signal_agent(signal.SIGTERM)
            if stops_in_turn:
                host.await_end(120)
                if host is not hosts[-1]:
                    self.await_commits()
        for host in hosts:
            host.await_end(120)
        for host in hosts:
            host.agent_name = program
            host.start()
        if program == "Patroni":
            wait("the slots are no failover slots", lambda: self.release_slots(hosts[0]), 180, every=1)
        self.settle()
        self.await_commits()

    def release_slots(self, patroni):
        """The manual's step for PostgreSQL 17 and later, once a member runs Patroni. True when it is done."""
        leader = self.leader()
        rows = leader.listed() if leader else []
        if not any(row["name"] == patroni.name and "x_matriarch" not in row for row in rows):
            return False
        names = leader.sql("select slot_name from pg_replication_slots s "
                           "where to_jsonb(s)->>'failover' = 'true'").split()
        for name in names:
            leader.sql(f"select pg_terminate_backend(active_pid) from pg_replication_slots "
                       f"where slot_name = '{name}'")
            leader.sql(f"ALTER_REPLICATION_SLOT {name} (FAILOVER false)", database="postgres replication=database")
        return not names

    def roll(self, program):
        """As the manual has it: the standbys, a switchover, and the former leader."""
        leader = self.settle()
        for host in self.standbys():
            self.replace([host], program)
        if self.settle() is not leader:
            raise Failure(f"{leader.name} has lost the lead while its standbys were replaced")
        leader.operate("switchover", "--force", "--candidate", (candidate := self.quorum(leader)[-1]).name)
        if self.settle() is not candidate:
            raise Failure(f"{candidate.name} does not lead after the switchover")
        self.replace([leader], program)

    def check(self):
        """Judges everything that was acknowledged until now."""
        writes = list(self.writer.writes)
        for host in self.hosts:
            wait(f"{host.name} has the last commit", lambda host=host: writes[-1].number in ledger_numbers(host))
            summary = judge.require_intact(writes, ledger_numbers(host))
            position = self.slot(host, "idle", "restart_lsn")
            # After a cold start, Patroni may promote a standby that lacks the former leader's shutdown checkpoint.
            if host.rewinds_by_patroni() > host.earlier_rewinds and host is not self.settle():
                print(f"    Patroni has rewound {host.name}, and pg_rewind removes a member's copies of slots")
            elif position > self.idle_position:
                raise Failure(f"the slot idle of {host.name} has moved from {self.idle_position} to {position}")
        self.read_batch()
        wait("the client of stream has the last commit", lambda: writes[-1].number in inserted(self.stream.read_text()))
        for name, numbers in (("batch", self.batch), ("stream", inserted(self.stream.read_text()))):
            if missed := [write.number for write in judge.lost(writes, numbers)]:
                raise Failure(f"the client of {name} has missed {len(missed)} changes, the first: {missed[:10]}")
            if extra := sorted(numbers - ledger_numbers(self.settle())):
                raise Failure(f"the client of {name} has rows that the cluster lacks, the first: {extra[:10]}")
        return summary

    def run(self, name):
        for program in ("Matriarch", "Patroni"):
            self.await_copies()
            self.mark_idle()
            if name == "rolling":
                self.roll(program)
            else:
                self.replace([*self.standbys(), self.settle()], program, stops_in_turn=name == "cold-standbys-first")
            summary = self.check()
            print(f"    {name}: all members run {program}, and {self.settle().name} leads")
        # The copies still work.
        self.await_copies()
        return f"{summary}; the slots are kept, and their clients have missed nothing"

    def end(self, keeps=False):
        if self.writer:
            self.writer.stopping.set()
        self.client.cut_power()
        super().end(keeps)


def main():
    parser = argparse.ArgumentParser(prog="Tests/run.sh exchange", description=__doc__)
    parser.add_argument("--cross-site", choices=IS_LOCAL, help="the value of synchronous_cross_site (default: not set)")
    # campaigns.sh sets it.
    parser.add_argument("--patroni", type=pathlib.Path, required=True, help=argparse.SUPPRESS)
    options = parse(parser, CASES)
    print(machine.run([options.patroni, "--version"])[1].strip().capitalize())
    return run_cases(Exchange, options)


if __name__ == "__main__":
    sys.exit(main())
