"""Planned operations on a cluster whose logical slot has unread changes. Only the last release is their peer."""

import dataclasses
import re
import shutil
import signal
from time import sleep

from catalogue import SHORT, Fault, Setup, change_leader, order, pause
from clients import ledger_numbers
from harms import LOSS, SLOT_LOSS
from machine import wait
from trial import PATIENCE, Trial, answer

SLOT = {"slots": {"feed": {"type": "logical", "database": "postgres", "plugin": "test_decoding"}},
        "postgresql": {"parameters": {"wal_level": "logical"}}}
MODES = {"async": False, "quorum": "quorum"}
# Seconds: between two steps of a stop, between two of a start, and by which the leader's PostgreSQL starts late.
STOP_GAP, START_GAP, SLOW_START = 5, 25, 3
OPERATIONS = {}


@dataclasses.dataclass(frozen=True)
class Operation(Fault):
    # The harms that fail it even if the last release does them too.
    forbidden: tuple


class SlotTrial(Trial):
    """The slot's client reads until the standbys have usable copies, and then not before the end of the trial."""

    def prepare(self):
        super().prepare()
        wait("the standbys have usable copies of the slot", self.read_slot, every=2)
        self.earlier_rows = ledger_numbers(self.primary)
        wait("the cluster is whole", self.is_whole, every=2)

    def read_slot(self):
        """Returns whether the copies are usable. The checkpoint lets the slot's catalog_xmin move on."""
        self.primary.sql("checkpoint", "select from pg_logical_slot_get_changes('feed', null, null)")
        logs = [self.cluster.logs / f"{host.name}-agent.log" for host in self.standbys]
        return all("[slots.ready]" in log.read_text() for log in logs)

    def run(self, act):
        harms = super().run(act)
        if leader := self.cluster.leader():
            unread = ledger_numbers(leader) - self.earlier_rows
            changes = answer(lambda: leader.sql("select data from pg_logical_slot_peek_changes('feed', null, null)"))
            delivered = set(map(int, re.findall(r"ledger: INSERT: number\[bigint\]:(\d+)", changes or "")))
            self.cluster.note(f"The slot on {leader.name} delivers {len(unread & delivered)} of {len(unread)} rows")
            if unread - delivered:
                harms[SLOT_LOSS] = 1
        return harms


def operation(name, *arguments, modes=tuple(MODES), store="zookeeper", forbidden=(LOSS, SLOT_LOSS)):
    def register(act):
        for mode in modes:
            full_name, setup = f"planned-{name}-{mode}", Setup(store, dynamic=SLOT | {"synchronous_mode": MODES[mode]})
            OPERATIONS[full_name] = Operation(full_name, act, arguments, setup, True, forbidden)
        return act

    return register


def steps(trial, turn):
    """The hosts of each step, if the original leader's turn is this one."""
    return {"first": [[trial.primary], trial.standbys], "last": [trial.standbys, [trial.primary]],
            "together": [trial.members], "with-store": [[*trial.servers, *trial.members]]}[turn]


def stop(trial, turn):
    for hosts in steps(trial, turn):
        trial.cluster.note(f"Stopping {[host.name for host in hosts]}")
        for host in hosts:
            host.signal_agent(signal.SIGTERM)
        for host in hosts:
            host.await_end(PATIENCE)
        sleep(STOP_GAP)


def start(trial, turn):
    for number, hosts in enumerate(steps(trial, turn)):
        sleep(number * START_GAP)
        trial.cluster.note(f"Starting {[host.name for host in hosts]}")
        for host in hosts:
            host.start()
        if len(hosts) >= len(trial.members):
            delay_server(trial, trial.primary)


def delay_server(trial, host):
    """Otherwise chance decides whose PostgreSQL is up first."""
    wait(f"{host.name} starts PostgreSQL", (host.data / "postmaster.pid").exists, every=0.005)
    with trial.suspended(host, host.running(str(host.program("postgres")))):
        sleep(SLOW_START)


@operation("stop-last-start-first", "last", "first")
@operation("stop-last-start-together", "last", "together", modes=["async"])
# With asynchronous replication, the standbys wait only briefly for the member that led last.
@operation("stop-last-start-last", "last", "last", modes=["async"], forbidden=(SLOT_LOSS,))
@operation("stop-last-start-last", "last", "last", modes=["quorum"])
@operation("stop-together-start-together", "together", "together")
@operation("stop-first-start-first", "first", "first", modes=["async"], forbidden=(SLOT_LOSS,))
@operation("stop-first-start-first", "first", "first", modes=["quorum"])
@operation("stop-first-start-last", "first", "last", modes=["async"])
@operation("stop-with-zookeeper", "with-store", "with-store", modes=["async"])
@operation("stop-with-etcd", "with-store", "with-store", modes=["quorum"], store="etcd")
def stop_and_start(trial, stop_turn, start_turn):
    stop(trial, stop_turn)
    start(trial, start_turn)


@operation("state-dir-lost", modes=["async"])
def start_without_state(trial):
    stop(trial, "last")
    shutil.rmtree(trial.primary.state)
    start(trial, "first")


@operation("switchover", modes=["async"])
def switch_over(trial):
    change_leader(trial, "/switchover")


@operation("restart-primary", modes=["quorum"])
def restart_primary(trial):
    order(trial, "primary", "/restart")


@operation("restart-agent", modes=["async"])
def restart_agent(trial):
    trial.end_agent(trial.primary, signal.SIGTERM)
    trial.primary.start()


@operation("restart-paused-agent", modes=["quorum"])
def restart_paused_agent(trial):
    pause(trial)
    restart_agent(trial)
    sleep(SHORT)
    trial.configure(pause=False)
