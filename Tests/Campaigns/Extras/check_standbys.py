"""Makes a fourth member a reporting, a cascading and a delayed standby. Started by extras.sh."""

import contextlib

import manual
import site_setup
from common import CLUSTER, await_roles, begin, code, configure, edit, end, listed, ok, shell, wait
from database import connect, sql, value
from hosts import APPLICATION, MEMBERS

PAGE = "standbys.md"
FIRST, SECOND, THIRD = MEMBERS
# The application's host also serves as the fourth member.
FOURTH = APPLICATION
# The page has this block before its first heading.
RELOAD = manual.page(PAGE).split("```sh\n")[1].split("```")[0]


def follow(script):
    return shell(f"export PGPASSWORD={manual.PASSWORD}\n{script}")


def become(fragment):
    """Replaces the fourth member's tags and settings, which must not restart it."""
    started = sql(FOURTH, "select pg_postmaster_start_time()")
    configure(hosts=[FOURTH])
    edit(fragment, [FOURTH])
    follow(RELOAD)
    return started


def lead(host):
    if listed()[host.name]["Role"] != "Leader":
        shell(f"matriarch switchover --candidate {host.name} --force")
    await_roles({other: "Leader" if other is host else "Quorum Standby" for other in MEMBERS})


def await_setting(name, text):
    wait(f"{name} is {text}", lambda: value(FOURTH, f"show {name}") == text)


def await_upstream(host):
    wait(f"pg4 streams from {host.name}", lambda: value(
        host, "select active from pg_replication_slots where slot_name = 'pg4'") and value(
        FOURTH, "select sender_host from pg_stat_wal_receiver where status = 'streaming'") == host.address)


def await_received():
    position = value(FIRST, "select pg_current_wal_flush_lsn()")
    wait("pg4 receives the WAL", lambda: value(FOURTH, f"select pg_last_wal_receive_lsn() >= '{position}'"))


def assert_set_aside():
    """The three tags are in effect."""
    await_roles({FOURTH: "Replica"})
    assert "pg4" not in value(FIRST, "show synchronous_standby_names")
    assert [FOURTH.ask(path)[0] for path in ("/replica", "/read-only", "/health")] == [503, 503, 200]
    assert "no good candidates" in shell("matriarch switchover --candidate pg4 --force", fails=True)


def reporting():
    fragment, check = code(PAGE, "A reporting standby")
    started = become(fragment)
    await_setting("max_standby_streaming_delay", "1h")
    assert_set_aside()
    output = follow(check)
    assert {"1h", "503"} <= set(output.split()) and "noloadbalance" in output, output
    with contextlib.closing(connect(FOURTH)) as connection, connection.cursor() as report:
        report.execute("begin; select * from sales")
        sql(FIRST, "truncate sales")
        wait("the report holds up replay for longer than PostgreSQL allows by default", lambda: value(
            FOURTH, "select count(*) from pg_locks where not granted and waitstart < now() - interval '35 s'"))
        sql(FIRST, "insert into sales values (2)")
        await_received()
        report.execute("select amount from sales")
        assert report.fetchall() == [(1,)]
    assert sql(FOURTH, "select pg_postmaster_start_time()") == started
    ok("a reporting standby keeps a long query, receives WAL meanwhile, and is set aside")


def cascading():
    fragment, check = code(PAGE, "A cascading standby")
    started = become(fragment)
    await_upstream(THIRD)
    await_roles({FOURTH: "Replica"})
    assert "pg4" in follow(check)
    assert FOURTH.ask("/replica")[0] == 200
    assert value(FIRST, "select not active from pg_replication_slots where slot_name = 'pg4'")
    ok("a cascading standby streams from pg3, serves reads, and is not synchronous")
    THIRD.run("systemctl stop matriarch")
    await_upstream(FIRST)
    await_roles({FOURTH: "Quorum Standby"})
    THIRD.run("systemctl start matriarch")
    await_upstream(THIRD)
    await_roles({THIRD: "Quorum Standby", FOURTH: "Replica"})
    assert sql(FOURTH, "select pg_postmaster_start_time()") == started
    ok("it streams from the leader while pg3 is down, and then returns")


def delayed():
    fragment, check, rescue = code(PAGE, "A delayed standby")
    count = "select count(*) from orders"
    sql(FIRST, "create table orders as select generate_series(1, 1000)")
    wait("pg4 has the table", lambda: sql(FOURTH, count) == [(1000,)])
    started = become(fragment)
    await_setting("recovery_min_apply_delay", "4h")
    await_upstream(FIRST)
    assert_set_aside()
    sql(FIRST, "insert into sales values (3)", "drop table orders")
    await_received()
    received, replayed, *_ = follow(check).splitlines()[-1].split()
    assert received != replayed
    follow(rescue)
    assert sql(FIRST, count) == [(1000,)]
    assert sql(FOURTH, "select pg_postmaster_start_time()") == started
    ok("a delayed standby gives a dropped table back")
    lead(SECOND)
    wait("`list` reports the wait", lambda: "pg4 does not stream WAL until" in shell("matriarch list"))
    assert value(SECOND, "select not active from pg_replication_slots where slot_name = 'pg4'")
    assert sql(FOURTH, "select count(*) from sales where amount = 3") == [(0,)]
    ok("it keeps its delay through a switchover, and its slot waits on the new leader")
    become("{}")
    await_roles({FOURTH: "Quorum Standby"})
    wait("pg4 catches up", lambda: sql(FOURTH, "select count(*) from sales where amount = 3") == [(1,)])
    ok("without the tags and the delay, it is an ordinary standby again")


def run(options):
    begin()
    site_setup.install_package(FOURTH)
    configure(hosts=[*MEMBERS, FOURTH])
    CLUSTER.start()
    CLUSTER.create_tables()
    lead(FIRST)
    FOURTH.run("systemctl start matriarch")
    await_roles({FOURTH: "Quorum Standby"})
    reporting()
    cascading()
    delayed()
    return end()
