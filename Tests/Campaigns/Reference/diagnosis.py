"""Twelve ordinary faults, and what one `matriarch list` says about each."""

import contextlib
import json
import time

import application
import ensemble
import manual
import reference
from acts import afterwards
from cluster import others
from database import sql
from hosts import LOGS, MEMBERS, Failure, on_each, wait


def configure(cluster, change):
    leader = cluster.settle()
    wait("the change is stored", lambda: leader.ask("/config", change, "PATCH")[0] == 200)


@contextlib.contextmanager
def leader_loses_power(cluster, leader, standby):
    # Otherwise the standbys take over before anybody can look.
    configure(cluster, {"takeover_after": 0})
    victim = next(host for host in MEMBERS if host is not ensemble.leader())
    if victim is not leader:
        cluster.switch_over(leader, victim)
        cluster.settle()
    victim.cut_power()
    with afterwards(victim.switch_on):
        yield others(victim)[0], f"{victim.name} has not responded for", "takes over"


@contextlib.contextmanager
def agent_is_stopped(cluster, leader, standby):
    standby.run("systemctl stop matriarch")
    with afterwards(lambda: standby.run("systemctl start matriarch")):
        yield leader, f"{standby.name} is missing", "its agent"


@contextlib.contextmanager
def store_has_no_majority(cluster, leader, standby):
    on_each(others(leader), lambda host: host.run("systemctl stop zookeeper"))
    with afterwards(lambda: on_each(others(leader), lambda host: host.run("systemctl start zookeeper"))):
        yield standby, "The store has been unreachable", "majority"


@contextlib.contextmanager
def disk_is_full(cluster, leader, standby):
    with standby.full_disk():
        yield leader, f"{standby.name}: the disk of", "is full", "free some space"


@contextlib.contextmanager
def disk_hangs(cluster, leader, standby):
    with standby.frozen_disk():
        yield leader, f"{standby.name} has been stalled", "disks"


@contextlib.contextmanager
def start_fails(cluster, leader, standby):
    program = f"{manual.BIN}/postgres"
    standby.run(f"chmod -x {program}; kill -KILL $(head -n 1 {manual.DATA}/postmaster.pid)")
    with afterwards(lambda: standby.run(f"chmod +x {program}")):
        yield leader, f"PostgreSQL on {standby.name} is not up", "ermission denied"


@contextlib.contextmanager
def replication_password_is_wrong(cluster, leader, standby):
    login = dict(word.split("=") for word in manual.REPLICATOR.split())

    def set_password(password):
        sql(leader, "set synchronous_commit = local", f"alter role {login['user']} password '{password}'")

    set_password("changed")
    sql(leader, f"select pg_terminate_backend(pid) from pg_stat_replication where application_name = '{standby.name}'")
    with afterwards(lambda: set_password(login["password"])):
        yield leader, f"{standby.name} does not stream WAL", "password authentication failed"


@contextlib.contextmanager
def replay_is_paused(cluster, leader, standby):
    sql(standby, "select pg_wal_replay_pause()")
    with afterwards(lambda: sql(standby, "select pg_wal_replay_resume()")):
        yield leader, f"WAL replay is paused on {standby.name}", "pg_wal_replay_resume"


@contextlib.contextmanager
def archive_is_unwritable(cluster, leader, standby):
    leader.run(f"chmod -R a-w {manual.ARCHIVE}")
    with afterwards(lambda: leader.run(f"chmod -R u+w {manual.ARCHIVE}")):
        sql(leader, "select pg_switch_wal()")
        yield standby, "for archive_command", "writable"


@contextlib.contextmanager
def pause_is_forgotten(cluster, leader, standby):
    leader.as_postgres("matriarch pause --wait --reason 'a test of the log'")
    with afterwards(lambda: leader.as_postgres("matriarch resume --wait")):
        line = leader.output("journalctl -q --unit matriarch --grep 'a test of the log'")
        if not all(word in line for word in ("PATCH /config", "user=", "client=", "status=200")):
            raise Failure(f"the log does not say who has paused the cluster: {line}")
        yield standby, "Maintenance mode: on", "matriarch resume"


@contextlib.contextmanager
def restart_is_pending(cluster, leader, standby):
    def set_buffers(value):
        configure(cluster, {"postgresql": {"parameters": {"shared_buffers": value}}})

    set_buffers("96MB")
    with afterwards(lambda: set_buffers(None)):
        yield standby, "need a restart", "matriarch restart", "--pending"


@contextlib.contextmanager
def slot_has_no_client(cluster, leader, standby):
    configure(cluster, {"slots": {"old_backup": {"type": "physical"}}})
    with afterwards(lambda: configure(cluster, {"slots": {"old_backup": None}})):
        yield standby, "No client uses the slot old_backup", "drop the slot"


FAULTS = [
    pause_is_forgotten, restart_is_pending, slot_has_no_client, replay_is_paused, replication_password_is_wrong,
    agent_is_stopped, start_fails, disk_hangs, disk_is_full, archive_is_unwritable, store_has_no_majority,
    leader_loses_power,
]


def look(host, words):
    """Returns the first output that has all words, and how long that command took."""
    deadline = time.monotonic() + 120
    while True:
        began = time.monotonic()
        text = host.as_postgres("matriarch list 2>&1 || true")
        if all(word in text for word in words):
            return text, time.monotonic() - began
        if began > deadline:
            raise Failure(f"list does not say {words}:\n{text}")
        time.sleep(1)


def run(options):
    cluster, ledger = reference.build()
    application.stop_reports()
    directory = LOGS / "diagnosis"
    directory.mkdir(parents=True, exist_ok=True)
    for number, fault in enumerate(FAULTS, start=1):
        leader = cluster.settle(180)
        with fault(cluster, leader, others(leader)[0]) as (host, *words):
            text, took = look(host, words)
        # The files do not name their faults, so that a reader can be asked what is wrong.
        (directory / f"{number}.txt").write_text(text)
        print(f"ok: {fault.__name__.replace('_', ' ')}; list took {took:.1f} s", flush=True)
    leader = cluster.settle(180)
    print(leader.as_postgres("matriarch history"), end="")
    if not all("Cause" in row for row in json.loads(leader.as_postgres("matriarch history --format json"))):
        raise Failure("history does not give a cause for each row")
    return reference.judge(cluster, ledger)
