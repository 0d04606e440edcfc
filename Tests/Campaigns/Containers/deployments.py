"""Replaces one container after another while clients write."""

import contextlib
import dataclasses
import os
import signal
import statistics
import threading
import time

import judge
from database import Session
from engine import is_shut_down
from project import NAMES, PROXY, container
from waiting import require, wait
from writer import Habits, Writer

# The title, whether the leader is replaced, and which process is slow on how many standbys.
CONDITIONS = [
    ("the leader's; the standbys have caught up", True, None, 0),
    ("the leader's; one standby replays slowly", True, "startup", 1),
    ("the leader's; one standby receives slowly", True, "walreceiver", 1),
    ("the leader's; both standbys replay slowly", True, "startup", 2),
    ("a standby's", False, None, 0),
]
# About 40 MB of WAL.
BULK = "truncate bulk; insert into bulk select generate_series(1, 600000)"
LEAST_LAG = 10 << 20
GRACE = 10
KILLED = 128 + signal.SIGKILL


@contextlib.contextmanager
def slowed(processes):
    """Lets these processes run for a millisecond in each second."""
    over = threading.Event()

    def send(number):
        for process in processes:
            with contextlib.suppress(ProcessLookupError):
                os.kill(process, number)

    def throttle():
        while not over.is_set():
            send(signal.SIGSTOP)
            over.wait(1)
            send(signal.SIGCONT)
            time.sleep(0.001)

    thread = threading.Thread(target=throttle, daemon=True)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()


@dataclasses.dataclass
class Outcome:
    condition: str
    stop: float
    gap: float
    is_killed: bool
    is_clean: bool
    has_moved: bool


class Campaign:
    def __init__(self, project):
        self.project = project
        project.query(None, "create table writes (number bigint primary key); create table bulk (number int)")
        habits = Habits(interval=0.02, reconnects_after=0.05)
        self.clients = [Writer(lambda: Session(PROXY, "writes"), habits) for _ in range(4)]
        # A base backup replaces this directory, and pg_rewind does not. While it is open, no other gets its inode.
        self.originals = {name: os.open(self.witness(name), os.O_RDONLY) for name in NAMES}

    def witness(self, name):
        return self.project.data_directory(name) / "base"

    def copied(self):
        return [name for name, original in self.originals.items()
                if not os.path.samestat(os.fstat(original), self.witness(name).stat())]

    def writes(self, since=0):
        return [write for client in self.clients for write in client.writes[:] if write.acknowledged > since]

    def fall_behind(self, leader, standbys):
        self.project.query(leader, BULK)
        for name in standbys:
            [lag] = self.project.query(leader, "select pg_current_wal_lsn() - replay_lsn from pg_stat_replication "
                                               f"where application_name = '{name}'")
            require(lag > LEAST_LAG, f"{name} lags by only {lag} bytes")

    def deploy(self, number):
        project = self.project
        condition, is_leader, process, count = CONDITIONS[number % len(CONDITIONS)]
        leader = project.settle().name
        standbys = sorted((name for name in NAMES if name != leader), reverse=number % 2 == 1)
        name = leader if is_leader else standbys[0]
        slow = standbys[:count]
        processes = [pid for standby in slow for pid in container(standby).processes(f": {process}")]
        require(len(processes) == count, f"{slow} have these processes {process}: {processes}")
        with slowed(processes):
            if slow:
                self.fall_behind(leader, slow)
            began = time.monotonic()
            project.compose("stop", name)
            stop = time.monotonic() - began
            # Otherwise an agent that exits early would get faster standbys.
            wait("clients write, or the grace period is over",
                 lambda: self.writes(since=began + stop) or time.monotonic() > began + GRACE, 60)
        is_killed = container(name).facts()["State"]["ExitCode"] == KILLED
        is_clean = is_shut_down(project.data_directory(name))
        address = project.member(name).address
        project.renew(name)
        project.settle()
        ended = time.monotonic()
        wait("the clients write", lambda: self.writes(since=ended), 60)
        gap = judge.longest_gap(self.writes(since=began), began, ended)
        print(f"{number + 1}: {name}, {condition}: stopped in {stop:.1f} s, {gap:.2f} s without writes"
              f"{', killed' * is_killed}{', no clean shutdown' * (not is_clean)}")
        return Outcome(condition, stop, gap, is_killed, is_clean, project.member(name).address != address)

    def finish(self):
        """Fails unless each member has every acknowledged commit."""
        for client in self.clients:
            client.stop()
        [end] = self.project.query(None, "select pg_current_wal_lsn()")
        for name in NAMES:
            is_current = f"select not pg_is_in_recovery() or pg_last_wal_replay_lsn() >= '{end}'"
            wait(f"{name} has replayed all", lambda name=name, sql=is_current: self.project.query(name, sql)[0], 60)
            summary = judge.require_intact(self.writes(), self.project.query(name, "select number from writes"))
        return summary


def report(outcomes):
    def spread(values):
        return f"{statistics.median(values):.1f} ({max(values):.1f})"

    print("| Container | Deployments | Seconds without writes | Seconds to stop | Killed | No clean shutdown |")
    for condition, *_ in CONDITIONS:
        if some := [outcome for outcome in outcomes if outcome.condition == condition]:
            print(f"| {condition} | {len(some)} | {spread([one.gap for one in some])} "
                  f"| {spread([one.stop for one in some])} | {sum(one.is_killed for one in some)} "
                  f"| {sum(not one.is_clean for one in some)} |")


def deploy(project, rounds, is_judged):
    """Patroni is only measured, unless it loses a commit."""
    campaign = Campaign(project)
    outcomes = [campaign.deploy(number) for number in range(rounds)]
    report(outcomes)
    copied = campaign.copied()
    moves = sum(outcome.has_moved for outcome in outcomes)
    summary = f"{rounds} deployments, {moves} to another address; {campaign.finish()}; {len(copied)} members copied"
    require(moves > rounds / 2, f"too few addresses have changed: {summary}")
    if is_judged:
        require(not copied, summary)
        require(all(one.is_clean and not one.is_killed for one in outcomes), f"a container was killed: {summary}")
    return summary
