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
from database import Session, connect
from local_cluster import PASSWORD
from machine import Failure, wait
from writer import Habits, Writer

from .clusters import BARE, OURS, PATRONI, Member, Stand, parameters
from .table import Row

WRITERS = 16


class Probe(Writer):
    """Inserts a row every 10 ms while its member is the primary."""

    def __init__(self, host: Member) -> None:
        super().__init__(lambda: Session(host, "ledger", connect_timeout=5),
                         Habits(interval=0.01, reconnects_after=0.02, waits_for_promotion=True))


@contextlib.contextmanager
def load(cluster: Stand, leader: Member, sessions: int) -> Iterator[None]:
    def transactions() -> int:
        return int(leader.sql("select txid_current()"))

    with contextlib.ExitStack() as stack:
        for _ in range(sessions - WRITERS):
            idle = connect(leader, host=str(leader.disk))
            stack.callback(idle.close)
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
        cluster.create()
        cluster.recycle_wal(1 if options.quick else 14)
        os.sync()
        probes = [Probe(host) for host in cluster.hosts]
        for probe in probes:
            stack.callback(probe.stop, 10)
        gaps = [one_round(cluster, probes, sessions) for _ in range(options.rounds)]
        print(f"switchover, {program}: {' '.join(f'{gap:.3f}' for gap in gaps)} s")
        if program != BARE:
            writes = [write for probe in probes for write in probe.writes]
            judge.require_intact(writes, map(int, cluster.settle().sql("select number from ledger").split()))
        return statistics.median(gaps)


def switchover(options: argparse.Namespace) -> Iterator[Row]:
    sessions = 30 if options.quick else 300
    ours = median_gap(options, OURS, sessions)
    if not options.alone:
        yield Row("Switchover: longest gap between writes", f"{sessions} sessions, {WRITERS} of them writing", "s",
                  ours, PATRONI, median_gap(options, PATRONI, sessions), ratio=1 / 3,
                  floor=median_gap(options, BARE, sessions), floor_is="fast shutdown and promotion")
