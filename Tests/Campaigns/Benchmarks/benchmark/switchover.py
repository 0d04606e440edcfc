"""How long a switchover stops writes, with 300 sessions in quorum mode."""

import argparse
import contextlib
import datetime
import os
import select
import signal
import statistics
import time
from collections.abc import Iterator

import judge
import psycopg2
from local_cluster import PASSWORD
from machine import Failure, wait
from writer import TIMELINE, Habits, Receipt, Writer

from .clusters import BARE, OURS, PATRONI, Member, Stand, parameters
from .table import Row

WRITERS = 16


class Session:
    def __init__(self, host: Member) -> None:
        self.host = host
        self.connection = psycopg2.connect(host.conninfo, password=PASSWORD, connect_timeout=5)
        self.connection.autocommit = True
        self.cursor = self.connection.cursor()

    def is_standby(self) -> bool:
        self.cursor.execute("select pg_is_in_recovery()")
        return bool(self.cursor.fetchone()[0])

    def insert(self, number: int) -> Receipt | None:
        self.cursor.execute(f"insert into ledger values ({number}) returning {TIMELINE}")
        # PostgreSQL warns if it has stopped waiting for a synchronous standby.
        return None if self.connection.notices else Receipt(self.host.name, int(self.cursor.fetchone()[0], 16))

    def close(self) -> None:
        self.connection.close()


class Probe(Writer):
    """Inserts a row every 10 ms while its member is the primary."""

    ERRORS = (psycopg2.Error,)

    def __init__(self, host: Member) -> None:
        super().__init__(lambda: Session(host), Habits(interval=0.01, reconnects_after=0.02, waits_for_promotion=True))


@contextlib.contextmanager
def load(cluster: Stand, leader: Member, sessions: int) -> Iterator[None]:
    def transactions() -> int:
        return int(leader.sql("select txid_current()"))

    with contextlib.ExitStack() as stack:
        for _ in range(sessions - WRITERS):
            idle = psycopg2.connect(host=str(leader.disk), port=leader.port, user="postgres")
            stack.callback(idle.close)
            idle.autocommit = True
            idle.cursor().execute("select from pgbench_branches")
        before = transactions()
        # It ends when the server has ended its sessions.
        pgbench = leader.spawn(cluster.logs / "pgbench.log", cluster.postgres / "pgbench", "-n", "-c", WRITERS, "-T600",
                               f"{leader.conninfo} password={PASSWORD}")
        wait("pgbench has written for a while", lambda: transactions() > before + 10 * sessions, every=0.5)
        yield
        pgbench.wait(60)


def switch_over(cluster: Stand, leader: Member, candidate: Member) -> None:
    if cluster.program != BARE:
        leader.request("POST", "/switchover", {"leader": leader.name, "candidate": candidate.name})
        return
    # A checkpoint, a fast shutdown, and the signal to promote as soon as the postmaster has ended.
    leader.sql("checkpoint")
    with open(os.pidfd_open(leader.agent.pid)) as process:
        leader.signal_agent(signal.SIGINT)
        if not select.select([process], [], [], 60)[0]:
            raise Failure(f"{leader.name} does not stop")
    (candidate.data / "promote").touch()
    candidate.signal_agent(signal.SIGUSR1)
    leader.agent.wait()
    wait("the promotion", lambda: candidate.sql("select pg_is_in_recovery()") == "f", every=0.5)
    cluster.account.write(leader.data / "standby.signal", "")
    leader.start()


def one_round(cluster: Stand, probes: list[Probe], sessions: int) -> float:
    leader = cluster.settle()
    number = (cluster.hosts.index(leader) + 1) % len(cluster.hosts)
    with load(cluster, leader, sessions):
        start, count = time.monotonic(), len(probes[number].writes)
        cluster.note(f"Switchover from {leader.name} to {cluster.hosts[number].name}")
        switch_over(cluster, leader, cluster.hosts[number])
        # The gap may come after the first writes, if the first synchronous standby is lost again.
        wait("writes go on", lambda: len(probes[number].writes) > count + 100)
        end = time.monotonic()
    ago = datetime.timedelta(seconds=time.monotonic() - probes[number].writes[count].acknowledged)
    first = datetime.datetime.now() - ago
    gap: float = judge.longest_gap([write for probe in probes for write in probe.writes], start, end)
    cluster.note(f"The longest gap was {gap:.3f} s. The first write on the new primary was at {first.time()}")
    return gap


def median_gap(options: argparse.Namespace, program: str, sessions: int) -> float:
    dynamic = parameters(max_connections=400, shared_buffers="1GB", wal_level="logical")
    if program == PATRONI:
        dynamic["loop_wait"] = 1
    with Stand(options, "switchover", program, 3, dynamic, archives=True) as cluster, contextlib.ExitStack() as stack:
        with cluster.first.alone(min_wal_size="256MB"):
            cluster.first.sql("create table ledger (number bigint)")
            cluster.first.require(cluster.postgres / "pgbench", "-iqs", 1 if options.quick else 10,
                                  f"{cluster.first.conninfo} password={PASSWORD}")
        recycle_wal(cluster, cluster.create())
        probes = [Probe(host) for host in cluster.hosts]
        for probe in probes:
            stack.callback(probe.stop, 10)
        gaps = [one_round(cluster, probes, sessions) for _ in range(options.rounds)]
        print(f"switchover, {program}: {' '.join(f'{gap:.3f}' for gap in gaps)} s")
        if program != BARE:
            writes = [write for probe in probes for write in probe.writes]
            judge.require_intact(writes, map(int, cluster.settle().sql("select number from ledger").split()))
        return statistics.median(gaps)


def recycle_wal(cluster: Stand, leader: Member) -> None:
    """A server in use has old segments to reuse. A new one has to create each, even during a shutdown."""
    for _ in range(1 if cluster.options.quick else 14):
        leader.sql("select pg_logical_emit_message(true, 'ballast', '')", "select pg_switch_wal()")
    for _ in range(2):
        wait("the segments are archived", lambda: not any((leader.data / "pg_wal/archive_status").glob("*.ready")))
        end = leader.sql("checkpoint", "select pg_current_wal_lsn()")
        for host in cluster.hosts:
            if host is not leader:
                wait("the standby has the checkpoint",
                     lambda host=host, end=end: host.sql(f"select pg_last_wal_replay_lsn() >= '{end}'") == "t")
                host.sql("checkpoint")
    os.sync()


def switchover(options: argparse.Namespace) -> Iterator[Row]:
    sessions = 30 if options.quick else 300
    ours = median_gap(options, OURS, sessions)
    if not options.alone:
        yield Row("Switchover: longest gap between writes", f"{sessions} sessions, {WRITERS} of them writing", "s",
                  ours, PATRONI, median_gap(options, PATRONI, sessions), ratio=1 / 3,
                  floor=median_gap(options, BARE, sessions), floor_is="fast shutdown and promotion")
