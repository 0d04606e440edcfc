"""The rows of the benchmark: what the cluster has, and what is done to it."""

import contextlib
import dataclasses
import os
import time
from collections.abc import Callable

import application
import ensemble
import manual
import pooler
import yaml
from cluster import Variant, others
from database import connect, sql, value
from hosts import APPLICATION, MEMBERS, Failure, wait

# -------------------------------------------------------------------------------------------- before a row's rounds


def fill_for_pgbench(bench):
    APPLICATION.as_postgres(f"pgbench -i -q -s 10 -h {bench.settle().address} app")


def make_large(bench):
    """3 GB in 60,000 files."""
    def has_tables(host):
        return sql(host, "select to_regclass('t20000')")[0][0]

    leader = bench.settle()
    if has_tables(leader):
        return
    APPLICATION.as_postgres(f"pgbench -i -q -I dtGp -s 200 -h {leader.address} app", seconds=900)
    APPLICATION.as_postgres(f"psql -q -h {leader.address} app", seconds=900, text="""set synchronous_commit = off;
        do $$ begin for i in 1..20000 loop
            execute format('create table t%s (a text)', i);
            if i % 500 = 0 then commit; end if;
        end loop; end $$;""")
    bench.cluster.settle(600)
    for host in [leader, *others(leader)]:
        wait("it has replayed all", lambda host=host: has_tables(host), 600, every=1)
        APPLICATION.as_postgres(f"psql -c checkpoint -h {host.address} app", seconds=600)
    os.sync()


def move_to_ensemble(bench):
    cluster, leader = bench.cluster, bench.settle()
    cluster.variant = dataclasses.replace(cluster.variant, store="ensemble")
    leader.write("/tmp/new.yml", yaml.safe_dump({"zookeeper": cluster.file(leader)["zookeeper"]}))
    leader.as_postgres("matriarch store migrate --to /tmp/new.yml --force --allow-plain-http")
    moved = time.monotonic()
    cluster.write_files()
    leader.as_postgres("matriarch reload --force")
    APPLICATION.run("systemctl stop etcd")
    wait("every lease of the old store has ended", lambda: time.monotonic() - moved > manual.TTL)


def subscribe(bench):
    if not application.is_subscribed():
        application.subscribe(bench.cluster)


# ------------------------------------------------------------------------------------------------- around each round


@contextlib.contextmanager
def nothing(bench, leader):
    yield


@contextlib.contextmanager
def slow_link(bench, leader):
    try:
        for host in MEMBERS:
            host.run("tc qdisc add dev eth0 root tbf rate 100mbit burst 128kb latency 10ms")
        yield
    finally:
        for host in MEMBERS:
            host.output("tc qdisc delete dev eth0 root")


@contextlib.contextmanager
def load(bench, leader):
    def transactions():
        return value(leader, "select xact_commit from pg_stat_database where datname = 'app'") or 0

    with contextlib.ExitStack() as stack:
        for _ in range(300 - 16):
            session = stack.enter_context(contextlib.closing(connect(leader)))
            session.cursor().execute("select from pgbench_branches")
        before = transactions()
        APPLICATION.start_job("load", "pgbench", "-n", "-c", 16, "-T", 600, "-h", leader.address, "app")
        stack.callback(APPLICATION.stop_job, "load")
        wait("pgbench has written for a while", lambda: transactions() > before + 3000, every=0.5)
        yield


@contextlib.contextmanager
def long_load(bench, leader):
    """After 40 s of it, a crash recovery has much to replay."""
    APPLICATION.start_job("load", "pgbench", "-n", "-N", "-c", 4, "-T", 600, "-h", leader.address, "app")
    try:
        began = time.monotonic()
        wait("pgbench has written for a while", lambda: time.monotonic() - began > 40)
        yield
    finally:
        APPLICATION.stop_job("load")


@contextlib.contextmanager
def reports(bench, leader):
    application.start_reports()
    try:
        application.wait_until_replay_is_held(leader)
        yield
    finally:
        application.stop_reports()


@contextlib.contextmanager
def frozen_subscriber(bench, leader):
    with application.frozen_subscriber():
        yield


@contextlib.contextmanager
def frozen_receiver(bench, leader):
    """A pg_receivewal that reads nothing, with more WAL for it than the network's buffers hold."""
    sender = "from pg_stat_replication where application_name = 'pg_receivewal'"

    def is_blocked():
        sql(leader, "select pg_logical_emit_message(true, 'ballast', repeat('x', 1000000)) from generate_series(1, 20)")
        bench.settle()
        return value(leader, f"select pg_current_wal_lsn() - sent_lsn > 5e6 {sender}")

    APPLICATION.as_postgres("rm -rf received; mkdir received")
    APPLICATION.start_job("receiver", f"{manual.BIN}/pg_receivewal", "--no-loop", "-D", "/var/lib/postgresql/received",
                          "-d", f"host={leader.address} {manual.REPLICATOR}")
    try:
        wait("pg_receivewal streams", lambda: value(leader, f"select sent_lsn > '0/0' {sender}"))
        APPLICATION.run("systemctl kill --signal=STOP receiver")
        wait("its WAL sender cannot send", is_blocked, 20)
        yield
    finally:
        APPLICATION.stop_job("receiver")


@contextlib.contextmanager
def old_session(bench, leader):
    """What a standby knows of its session from the time when it began, or when it led, must have aged."""
    since = bench.led_until.get(others(leader)[0], bench.created)
    if bench.cluster.unit == "matriarch":
        wait("the candidate has been idle for a while", lambda: time.monotonic() - since > manual.TTL * 2 / 3)
    yield


# ---------------------------------------------------------------------------------------------------------- the acts


def switchover(bench, leader):
    bench.cluster.switch_over(leader, others(leader)[0], bench.limit)


def restart(bench, leader):
    status, text = leader.ask("/restart", {}, seconds=bench.limit)
    if status != 200:
        raise Failure(f"restart: {text}")


def lost_host(bench, leader):
    leader.cut_power()


def lost_host_with_the_store_leader(bench, leader):
    leader.cut_power()


def killed_postmaster(bench, leader):
    leader.run(f"kill -KILL $(head -n 1 {manual.DATA}/postmaster.pid)")


def crashed_process(bench, leader):
    pid = value(leader, "select pid from pg_stat_activity where backend_type = 'walwriter'")
    leader.run(f"kill -KILL {pid}")


def reboot(bench, leader):
    """Returns the seconds for which ZooKeeper had no leader."""
    before = leader.init()
    leader.output("systemctl reboot")
    wait("ZooKeeper's leader stops", lambda: ensemble.mode(leader) != "leader", bench.limit, every=0.05)
    stopped = time.monotonic()
    wait("ZooKeeper elects", lambda: "leader" in map(ensemble.mode, others(leader)), bench.limit, every=0.05)
    election = time.monotonic() - stopped
    wait("the host shuts down", lambda: not os.path.exists(f"/proc/{before}"), bench.limit)
    return election


# --------------------------------------------------------------------------------------------------------- the table


@dataclasses.dataclass(frozen=True)
class Row:
    name: str
    has: str
    act: Callable
    goal: str
    variant: Variant = Variant()
    prepare: Callable | None = None
    during: Callable = nothing
    # The path that the goal is for.
    path: str = "direct"
    has_floor: bool = False
    # A stalled server holds its sessions, so only that path is watched.
    is_stall: bool = False
    # Why there is no figure, for any agent or for Patroni.
    lacks: str = ""
    patroni_lacks: str = ""

    @property
    def act_name(self):
        return self.act.__name__.replace("_", " ")


REPORTS = "a report on the standbys that holds up replay"
SUBSCRIBER = "a subscriber that does not confirm"
RECEIVER = "a `pg_receivewal` that does not confirm"
LARGE = "3 GB in 60,000 files"
FOR_LARGE = Variant(parameters=(("shared_buffers", "512MB"), ("max_wal_size", "4GB")))
SLOTS = os.environ.get("MATRIARCH_PG_SLOTS")

# Neighbors with the same variant share a cluster.
ROWS = [
    Row("empty", "nothing", switchover, "1.5 times the floor", Variant(archive=False), has_floor=True),
    Row("archive", "`wal_archive`, as in the manual", switchover, "0.1 more than without", has_floor=True),
    Row("slow-link", "an archive, 100 Mbit/s between members", switchover, "works", during=slow_link, has_floor=True),
    Row("report-switchover", REPORTS, switchover, "0.5", during=reports),
    Row("report-lost", REPORTS, lost_host, "2", during=reports),
    Row("clients", "clients with the example files", lost_host, "3 through HAProxy", path="haproxy"),
    Row("callback", "the callback haproxy.py", lost_host, "0.3 more through HAProxy",
        Variant(settings=pooler.HAPROXY_CALLBACKS), lambda _bench: pooler.install_scripts(), path="haproxy",
        patroni_lacks="no takeover"),
    Row("reboot", "ZooKeeper's leader on the same host", reboot, "the store's election and 1"),
    Row("store-leader", "ZooKeeper's leader on the same host", lost_host_with_the_store_leader, "6 through HAProxy",
        path="haproxy"),
    Row("receiver-switchover", RECEIVER, switchover, "1.5", during=frozen_receiver),
    Row("receiver-restart", RECEIVER, restart, "2", during=frozen_receiver),
    Row("subscriber-switchover", SUBSCRIBER, switchover, "1.5", prepare=subscribe, during=frozen_subscriber),
    Row("subscriber-restart", SUBSCRIBER, restart, "2", prepare=subscribe, during=frozen_subscriber),
    Row("load", "300 sessions, 16 writers, 1 GB of buffers", switchover, "0.6",
        Variant(parameters=(("max_connections", 400), ("shared_buffers", "1GB"))), fill_for_pgbench, load,
        has_floor=True),
    Row("slot", "a logical slot, PostgreSQL 17.9 or 18.3", lost_host, "2", Variant(bin_dir=f"{SLOTS}/bin"), subscribe,
        lacks="" if SLOTS else "needs MATRIARCH_PG_SLOTS"),
    Row("follower", "a candidate connected to a ZooKeeper follower", switchover, "as any other",
        Variant(store="followers"), during=old_session),
    Row("moved", "moved to another store, long ago", lost_host, "2", Variant(store="etcd"), move_to_ensemble,
        patroni_lacks="cannot move"),
    Row("large-switchover", LARGE, switchover, "0.6", FOR_LARGE, make_large),
    Row("large-postmaster", LARGE, killed_postmaster, "5", FOR_LARGE, make_large),
    Row("large-process", f"{LARGE}, and 40 s of load", crashed_process, "19", FOR_LARGE, make_large, long_load),
    Row("large-lost", f"{LARGE}, and 40 s of load", lost_host, "2", FOR_LARGE, make_large, long_load),
]
