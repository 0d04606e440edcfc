"""What an agent costs when it is idle, and when one thing is large."""

import argparse
import contextlib
import functools
import json
import time
from collections.abc import Iterator

from machine import Failure, wait

from .clusters import BARE, OURS, PATRONI, Member, Stand, create_all, hourly, parameters
from .table import Row

HOURLY = "s/h"


def rest_and_watch(options: argparse.Namespace, *hosts: Member) -> list[float]:
    """The processor seconds an hour of each host, and then of each without PostgreSQL."""
    # A new cluster goes on writing WAL and keys for a while. Two minutes have two rounds of autovacuum.
    time.sleep(2 if options.quick else 60)
    servers = [host.sql("select pg_postmaster_start_time()") for host in hosts]
    figures = hourly([functools.partial(host.cpu, whole) for whole in (True, False) for host in hosts],
                     lambda: time.sleep(10 if options.quick else 120))
    if servers != [host.sql("select pg_postmaster_start_time()") for host in hosts]:
        raise Failure("an idle server has restarted")
    return figures


def idle(options: argparse.Namespace) -> Iterator[Row]:
    with contextlib.ExitStack() as stack:
        modes: dict[str, bool | str] = {"asynchronous": False, "quorum mode, `takeover_after`": "quorum"}
        stands = [Stand(options, f"idle-{mode}", program, 3, {"synchronous_mode": mode})
                  for mode in modes.values() for program in (OURS, PATRONI)] + [Stand(options, "idle", BARE, 3)]
        figures = rest_and_watch(options, *create_all(*map(stack.enter_context, stands)))
    whole, agents = figures[:len(stands)], figures[len(stands):]
    for ours, size in zip((0, 2), (f"3 members, {mode}" for mode in modes), strict=True):
        yield Row("Idle leader with its PostgreSQL: processor", size, HOURLY, whole[ours], PATRONI, whole[ours + 1],
                  0.5, floor=whole[-1], floor_is="no agent")
        yield Row("Idle leader's agent: processor", size, HOURLY, agents[ours], PATRONI, agents[ours + 1])


def past(options: argparse.Namespace) -> Iterator[Row]:
    segments, timelines = (1000, 10) if options.quick else (100_000, 1000)
    with Stand(options, "large-past", archives=True) as large, Stand(options, "small-past", archives=True) as small:
        large.first.invent_past(segments, timelines)
        small.first.invent_past(10, 1)
        *_, with_large, with_small = rest_and_watch(options, *create_all(large, small))
    yield Row("Idle agent with a past: processor", f"{segments:,} segments, {timelines:,} timelines", HOURLY,
              with_large, "Matriarch with 10 segments", with_small, 2)


def slots(options: argparse.Namespace) -> Iterator[Row]:
    count, rounds = (5, 5) if options.quick else (200, 30)
    own_slots = "from pg_replication_slots where slot_name ~ '^s[0-9]'"
    dynamic = parameters(wal_level="logical", max_replication_slots=count + 20, hot_standby_feedback="on", fsync="off")

    def has_slots(host: Member) -> bool:
        return bool(host.sql(f"select count(*) {own_slots}") == str(count))

    def confirm(rounds: int) -> None:
        """As clients do, every two seconds."""
        began = time.monotonic()
        for number in range(1, rounds + 1):
            for leader in leaders:
                leader.sql("insert into seen values (1)", "select count(pg_replication_slot_advance(slot_name, "
                           f"pg_current_wal_lsn())) {own_slots} and not active")
            time.sleep(max(0, began + 2 * number - time.monotonic()))

    with Stand(options, "slots", OURS, 2, dynamic) as ours, Stand(options, "slots", PATRONI, 2, dynamic) as theirs:
        leaders, standbys = create_all(ours, theirs), [ours.hosts[1], theirs.hosts[1]]
        for leader in leaders:
            leader.sql("create table seen (what int)")
            leader.request("PATCH", "/config", {"slots": {
                f"s{n}": {"type": "logical", "database": "postgres", "plugin": "test_decoding"} for n in range(count)}})
        wait("the leaders have the slots", lambda: all(map(has_slots, leaders)), 120, every=1)
        # Before PostgreSQL 17, the copies come with a restart, which may have begun already.
        standbys[0].request("POST", "/restart", {}, statuses=(200, 503))
        wait("the standbys have their copies", lambda: all(map(has_slots, standbys)), 120, every=1)
        confirm(6)
        mark = [leader.sql("select pg_current_wal_lsn()") for leader in leaders]
        figures = hourly([functools.partial(host.cpu, whole) for whole in (True, False) for host in standbys]
                         + [host.sessions for host in standbys], lambda: confirm(rounds))
        for host, position in zip(standbys, mark, strict=True):
            if host.sql(f"select bool_and(confirmed_flush_lsn >= '{position}') {own_slots}") != "t":
                raise Failure(f"{host.cluster.program} has not advanced its copies")
    size = f"{count} logical slots"
    yield Row("Standby with its PostgreSQL: processor", size, HOURLY, figures[0], PATRONI, figures[1], 0.5)
    yield Row("Standby's agent: processor", size, HOURLY, figures[2], PATRONI, figures[3])
    # One session has counted the others.
    own, peer = (round(figure / 3600 * 2 * rounds) - 1 for figure in figures[4:])
    yield Row(f"Standby: new sessions in {2 * rounds} s", size, "", own, PATRONI, peer, 1)


def databases(options: argparse.Namespace) -> Iterator[Row]:
    count = 5 if options.quick else 300

    def settled() -> int:
        seen = -1
        while seen != (seen := host.sessions("d%")):
            time.sleep(5)
        return seen

    with Stand(options, "databases") as cluster:
        host = cluster.first
        with host.alone():
            host.create_databases(count)
        cluster.create()
        before = settled()
        for _ in range(2):
            host.operate("reload", host.name, "--force")
            after = settled()
        yield Row("Sessions after two reloads", f"{count} databases", "", after - before, limit=count)
        cost = host.time(cluster.matriarch, "doctor", "-c", host.file, statuses=(0, 1))
        yield Row("`doctor`: processor", f"{count} databases", "s", cost.cpu)


def callback(options: argparse.Namespace) -> Iterator[Row]:
    size = 1 if options.quick else 100

    def cost(program: str) -> float:
        with Stand(options, "callback", program) as cluster:
            host, script, done = cluster.first, cluster.work / "callback", cluster.work / "done"
            # The agent's figure includes the script's own, which `yes` and `head` keep small.
            cluster.account.write(script, f"#!/bin/sh\nyes | head -c {size}M\n: >{done}\n", 0o700)
            cluster.file = {"postgresql": {"callbacks": {"on_reload": str(script)}}}
            cluster.configure(host)
            cluster.create()
            time.sleep(3)
            done.unlink(missing_ok=True)
            before = host.cpu(with_postgres=False)
            host.request("PATCH", "/config", parameters(work_mem="5MB"))
            wait("the callback has printed", done.exists)
            time.sleep(2)
            return host.cpu(with_postgres=False) - before

    yield Row("A talkative callback with its agent: processor", f"{size} MB in lines of 2 bytes", "s", cost(OURS),
              PATRONI, cost(PATRONI), limit=1)


def configuration(options: argparse.Namespace) -> Iterator[Row]:
    count = 4100 if options.quick else 40_000
    patch, size = parameters(**{f"my.p{n}": n for n in range(count)}), f"{count:,} settings"
    with Stand(options, "configuration") as cluster:
        host, began = cluster.create(), time.monotonic()
        host.request("PATCH", "/config", patch, statuses=(400,))
        yield Row("Refusal by `PATCH /config`", size, "s", time.monotonic() - began, limit=2)
        cluster.account.write(file := cluster.work / "patch.json", json.dumps(patch))
        cost = host.time(cluster.matriarch, "edit-config", "-c", host.file, "--force", "--apply", file, statuses=(1,))
        yield Row("Refusal by `edit-config`: processor", size, "s", cost.cpu, limit=1)
