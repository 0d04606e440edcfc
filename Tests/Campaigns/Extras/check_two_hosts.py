"""Causes each failure of the page about two database hosts, while a client writes. Started by extras.sh.

The third host runs only ZooKeeper.
"""

import time

import ensemble
import manual
from common import any_primary, await_roles, begin, code, configure, end, ok, shell, wait, writing
from database import sql, value
from hosts import MEMBERS, on_each

PAGE = "two-hosts.md"
*PAIR, WITNESS = MEMBERS
WAITING = "select count(*) from pg_stat_activity where wait_event = 'SyncRep' and query_start < now() - interval '8 s'"


def is_primary(host):
    return value(host, "select not pg_is_in_recovery()")


def whole(role="Sync Standby"):
    """Waits for the store, a leader and its synchronous standby, and returns these two."""
    wait("the ensemble serves", ensemble.is_whole)
    leader = wait("a member leads", lambda: next((host for host in PAIR if host.ask("/primary")[0] == 200), None))
    [standby] = set(PAIR) - {leader}
    await_roles({leader: "Leader", standby: role})
    return leader, standby


def has_logged(host, text, since):
    return text in host.run(f"journalctl --unit matriarch --since @{since:.0f}")


def leader_lost(writer):
    leader, standby = whole()
    since = time.time()
    leader.cut_power()
    wait("the standby is promoted", lambda: is_primary(standby))
    writer.assert_nothing_lost(standby)
    assert has_logged(standby, "[takeover.ended]", since), "the standby has waited for the lease"
    leader.switch_on()
    ok("the leader's host is lost: the standby takes over with every commit")


def witness_lost(writer):
    leader, _ = whole()
    errors = writer.errors()
    WITNESS.cut_power()
    assert_writes_outlast_lease(writer, leader, errors)
    WITNESS.switch_on()
    ok("the third host is lost: the client gets no error")


def store_down(writer):
    leader, _ = whole()
    errors = writer.errors()
    on_each(MEMBERS, lambda host: host.run("systemctl stop zookeeper"))
    assert_writes_outlast_lease(writer, leader, errors)
    on_each(MEMBERS, lambda host: host.run("systemctl start zookeeper"))
    ok("the whole store is down: the client gets no error")


def assert_writes_outlast_lease(writer, leader, errors):
    expiry = time.monotonic() + manual.TTL
    wait("the client commits for longer than a lease", lambda: writer.commits().sent > expiry)
    assert is_primary(leader) and writer.errors() == errors, writer.errors()[len(errors):]


def link_cut(writer):
    leader, standby = whole()
    addresses = f"{{ {standby.address}, {standby.store_address} }}"
    leader.run("nft --file -", text=f"""table ip cut {{
        chain incoming {{ type filter hook input priority 0; ip saddr {addresses} drop; }}
        chain outgoing {{ type filter hook output priority 0; ip daddr {addresses} drop; }}
    }}\n""")
    expiry = time.monotonic() + manual.TTL
    wait("the client commits for longer than a lease", lambda: writer.commits().sent > expiry)
    [primary] = filter(is_primary, PAIR)
    writer.assert_nothing_lost(primary)
    leader.run("nft delete table ip cut")
    ok(f"the link between the members is cut: the {'leader' if primary is leader else 'standby'} continues alone")


def standby_lost_then_leader(writer):
    leader, standby = whole()
    standby.cut_power()
    assert writer.commits().server == leader.address
    ok("the standby's host is lost: the leader continues alone")
    since = time.time()
    leader.cut_power()
    standby.switch_on()
    wait("the standby declines to lead", lambda: has_logged(standby, "it is not a synchronous standby", since))
    assert value(standby, "select pg_is_in_recovery()")
    leader.switch_on()
    assert whole() == (leader, standby)
    writer.assert_nothing_lost(leader)
    ok("then the leader is lost: the standby is not promoted, and no commit is lost")


def two_hosts_lost(writer):
    leader, standby = whole()
    standby.cut_power(WITNESS)
    wait("the primary becomes a standby", lambda: value(leader, "select pg_is_in_recovery()"))
    WITNESS.switch_on()
    writer.assert_nothing_lost(leader)
    standby.switch_on()
    ok("the standby and the third host are lost: only reads, until one of them is back")


def strict(writer):
    turn_on, turn_off = code(PAGE, "Strict mode")
    whole()
    shell(turn_on)
    leader, standby = whole()
    since = time.time()
    leader.cut_power()
    wait("the standby is promoted, and the client's commit waits", lambda: value(standby, WAITING))
    assert not has_logged(standby, "[takeover.ended]", since)
    shell(turn_off, standby)
    writer.assert_nothing_lost(standby)
    leader.switch_on()
    ok("strict mode: no takeover, and commits wait on the new leader until the mode is turned off")


FAILURES = (leader_lost, witness_lost, store_down, link_cut, standby_lost_then_leader, two_hosts_lost, strict)


def run(options):
    begin()
    settings, check = code(PAGE, "Settings")
    configure(hosts=PAIR)
    on_each(PAIR, lambda host: host.run(manual.commands("Start", "systemctl")))
    leader, standby = whole("Quorum Standby")
    sql(leader, "create database app", database="postgres")
    sql(leader, "create table writes (writer text, number bigint)")
    shell(settings)
    whole()
    forecast = shell(check.replace("pg1", leader.name))
    assert f"{standby.name} would become the leader" in forecast, forecast
    ok("two members have the page's settings")
    with writing(any_primary(PAIR)) as writer:
        for failure in FAILURES:
            failure(writer)
        writer.assert_nothing_lost(whole()[0])
        assert not writer.ledger.doubles(), "two servers have acknowledged commits at the same time"
    return end()
