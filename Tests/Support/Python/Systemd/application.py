"""The cluster's users on the fourth host: writers, reports and a logical subscriber."""

import contextlib
import time

import manual
from cluster import others
from database import connect, sql, value
from hosts import APPLICATION, MEMBERS, wait
from ledger import Ledger

SLOT = "audit"


def start_writers():
    APPLICATION.stop_job("writers")
    ledger = Ledger()
    APPLICATION.start_job("writers", "client.py", "write", "/mnt/share/ledger")
    return ledger


def stop_writers():
    APPLICATION.stop_job("writers")


@contextlib.contextmanager
def writer(name, target, host=APPLICATION):
    """One more writer. client.py says what its name means."""
    host.start_job(name, "client.py", "one", "/mnt/share/ledger", name, target)
    try:
        yield
    finally:
        host.stop_job(name)


def writer_on(host):
    """A writer on a member's own host, which still reaches that member when nobody else does."""
    return writer("near", f"host={host.address} dbname=app password={manual.PASSWORD}", host)


def settle(cluster, ledger, seconds=90, **steady):
    """Waits until the cluster is whole and all paths take writes, and returns the leader."""
    return wait("one leader, two standbys that stream, and writes on all paths",
                lambda: ledger.is_steady(1.5, **steady) and cluster.whole(), seconds, every=0.4)


def start_reports():
    APPLICATION.start_job("reports", "client.py", "report")


def stop_reports():
    APPLICATION.stop_job("reports")


def wait_until_replay_is_held(leader):
    # The profile's load removes rows, so replay may meet the report's snapshot before its lock. The profile's own
    # queries have snapshots too, but last only 3 s.
    query = """select count(*) from pg_stat_activity where backend_type = 'startup' and (wait_event_type = 'Lock'
        or wait_event = 'RecoveryConflictSnapshot' and now() - pg_last_xact_replay_timestamp() > '5 s')"""
    wait("a report holds up replay on each standby", lambda: all(value(host, query) for host in others(leader)),
         every=0.3)


def subscribe(cluster):
    """Subscribes to the table of the writers through a permanent slot."""
    cluster.add_slot(SLOT)
    source = (f"host={','.join(host.address for host in MEMBERS)} dbname=app user=postgres password={manual.PASSWORD} "
              "target_session_attrs=read-write connect_timeout=2 keepalives_idle=2 keepalives_interval=1 "
              "tcp_user_timeout=5000")
    sql(APPLICATION, "create table writes (writer text, number bigint)",
        f"create subscription {SLOT} connection '{source}' publication audit "
        "with (create_slot = false, copy_data = false)")


def keeps_slot(leader):
    """Waits until the subscriber has caught up, or the leader has dropped its slot."""
    end = sql(leader, "select pg_current_wal_lsn()")[0][0]
    query = f"""select count(*) = 0 from pg_replication_slots
        where slot_name = '{SLOT}' and confirmed_flush_lsn < '{end}'"""
    wait("the subscriber catches up", lambda: value(leader, query), 90, every=0.3)
    return bool(sql(leader, f"select 1 from pg_replication_slots where slot_name = '{SLOT}'"))


def is_subscriber_ahead(leader):
    """Whether it has rows that a failover lost. Before PostgreSQL 17, it cannot be made to wait for the standbys."""
    query = "select writer, number from writes"
    return bool(set(sql(APPLICATION, query)) - set(sql(leader, query)))


def is_slot_copied(cluster):
    return all(cluster.has_slot(host, SLOT) and "unproven_slots" not in host.ask("/patroni")[1]
               for host in MEMBERS)


def wait_for_copies_of_slot(cluster):
    """Until a copy is complete, the manual does not promise that the slot survives a failover."""
    leader = cluster.settle()

    def are_complete():
        # A copy advances with records of the running transactions, which a checkpoint writes.
        value(leader, "checkpoint")
        return is_slot_copied(cluster)

    wait("the standbys have complete copies of the slot", are_complete, 120, every=1)


def is_subscribed():
    return value(APPLICATION, "select count(*) from pg_subscription")


def unsubscribe():
    if is_subscribed():
        sql(APPLICATION, f"alter subscription {SLOT} disable", f"alter subscription {SLOT} set (slot_name = none)",
            f"drop subscription {SLOT}")
    sql(APPLICATION, "drop table if exists writes")


@contextlib.contextmanager
def frozen_subscriber():
    """The subscriber waits for a lock of its own, as during CREATE INDEX, and so confirms nothing."""
    query = """select count(*) from pg_stat_activity
        where backend_type = 'logical replication worker' and wait_event_type = 'Lock'"""
    with contextlib.closing(connect(APPLICATION)) as connection:
        connection.cursor().execute("begin; lock table writes in share mode")
        wait("the subscriber waits for the lock", lambda: value(APPLICATION, query))
        yield


def missing(host, ledger, **login):
    """The number of acknowledged rows that a server lacks."""
    return ledger.lost(lambda: sql(host, "select writer, number from writes", **login))


def missing_at_subscriber(ledger, seconds=60):
    """The same for the subscriber, which has some time to catch up."""
    deadline = time.monotonic() + seconds
    while (count := missing(APPLICATION, ledger)) and time.monotonic() < deadline:
        time.sleep(1)
    return count
