"""Outages of the store alone, as acts of the soak. In failsafe mode, PostgreSQL and its clients must not notice any."""

import contextlib
import time

import bounds
import ensemble
import manual
import psycopg2
from database import connect, value
from hosts import MEMBERS, Failure, on_each, wait

# The scene adds 2 to 10 s. A short outage ends within the lease, although the servers must start and elect after it.
SHORT = manual.TTL // 3
LONG = manual.TTL + 10
# It also drops what the agent sends to the server on its own host. The servers use other ports among themselves.
FIREWALL = """add table inet outage
add chain inet outage clients { type filter hook output priority 0; }
add rule inet outage clients tcp dport 2181 drop"""


@contextlib.contextmanager
def commanded(hosts, begin, end):
    try:
        on_each(hosts, lambda host: host.run(begin))
        yield
    finally:
        on_each(hosts, lambda host: host.run(end))


@contextlib.contextmanager
def without_quorum(hosts, begin, end):
    with commanded(hosts, begin, end):
        wait("no server of ZooKeeper serves", lambda: not any(on_each(MEMBERS, ensemble.mode)))
        yield


def stopped(hosts):
    return without_quorum(hosts, "systemctl stop zookeeper", "systemctl start zookeeper")


def all_stopped(_scene):
    return stopped(MEMBERS)


def all_frozen(_scene):
    """Connections stay open, and get no answer."""
    return without_quorum(MEMBERS, "systemctl kill --signal=STOP zookeeper", "systemctl kill --signal=CONT zookeeper")


def majority_stopped(scene):
    return stopped([host for host in MEMBERS if host is not scene.host])


def leader_cut_off(scene):
    """The store goes on, so the lease expires there, and the standbys find the leader key free."""
    return commanded([scene.host], f"echo '{FIREWALL}' | nft -f -", "nft delete table inet outage")


def is_in_failsafe_mode(host):
    return (host.get("/patroni") or {}).get("failsafe_mode_is_active", False)


def servers():
    """What a restart or a promotion would change."""
    return {host.name: value(host, "select row(pg_postmaster_start_time(), pg_is_in_recovery())::text")
            for host in MEMBERS}


@contextlib.contextmanager
def unnoticed(scene, leader):
    """Fails if a server restarts or changes its role, if a transaction cannot go on, or if a writer gets an error."""
    start, before = time.monotonic(), servers()
    with contextlib.closing(connect(leader)) as session:
        session.cursor().execute("begin; insert into totals values ('outage', 1) on conflict (writer) do nothing")
        yield
        complaints = [f"PostgreSQL on {name} was stopped, restarted or promoted"
                      for name, server in servers().items() if server != before[name]]
        try:
            session.cursor().execute("delete from totals where writer = 'outage'; commit")
        except psycopg2.Error as error:
            complaints.append(f"an open transaction was ended: {str(error).splitlines()[0]}")
    for writer in (leader.name, "haproxy", "pgbouncer", "libpq"):
        if errors := [message for at, message in scene.ledger.errors(writer) if at > start]:
            complaints.append(f"the writer {writer} got {len(errors)} errors, first: {errors[0]}")
    if complaints:
        raise Failure("; ".join(complaints))


def act(fault, seconds):
    """Returns what the soak calls. The watch goes on after the outage, until the leader has a lease again."""
    def perform(scene):
        leader = scene.cluster.settle()
        with unnoticed(scene, leader):
            with fault(scene):
                # The outage lasts so long whatever the cluster does. The soak judges the gaps.
                time.sleep(seconds + scene.seconds)
                has_relied_on_grants = is_in_failsafe_mode(leader)
            wait("the cluster is whole, and has left failsafe mode",
                 lambda: scene.cluster.whole() and not any(map(is_in_failsafe_mode, MEMBERS)), bounds.RECOVERY, every=1)
        if seconds > manual.TTL and not has_relied_on_grants:
            raise Failure(f"{leader.name} did not report failsafe mode, although its lease must have ended")

    return perform
