"""WAL and base backups beside pgBackRest, and retention."""

import argparse
import functools
import os
import pathlib
import shlex
import statistics
import time
from collections.abc import Callable, Iterator

import machine
from local_cluster import PASSWORD
from machine import Failure, wait

from .clusters import TABLE, Cost, Member, Stand, insert_rows
from .table import Row

PGBACKREST = "pgBackRest"
DELAY_MS = 500
UNLOGGED = {"wal_level": "minimal", "max_wal_senders": 0}


def await_helpers(host: Member) -> None:
    wait("the archiver's background processes end",
         lambda: not {"matriarch", "pgbackrest"} & set(host.processes().values()), every=0.1)


def push(host: Member, names: list[str], command: str) -> Cost:
    """PostgreSQL's archiver works through a backlog of these segments."""
    def archive_with(command: str) -> None:
        host.sql(f"alter system set archive_command = $text${command}$text$", "select pg_reload_conf()")

    status = host.data / "pg_wal/archive_status"
    for file in list(status.iterdir()):
        file.unlink()
    for name in names:
        host.cluster.account.write(status / f"{name}.ready", "")
    os.sync()
    before = host.cpu()
    archive_with(command)
    began = time.monotonic()
    wait("the backlog is archived", (status / f"{names[-1]}.done").exists, 90, every=0.01)
    wall = time.monotonic() - began
    archive_with("")
    await_helpers(host)
    return Cost(host.cpu() - before, wall)


def replay(host: Member, last: str, command: str) -> Cost:
    """Recovers a copy of the first data, up to the beginning of the last segment."""
    machine.remove(host.data)
    host.require("cp", "-a", host.disk / "base", host.data)
    host.cluster.account.write(host.data / "recovery.signal", "")
    os.sync()
    before = host.cpu()
    # PostgreSQL fails if it does not reach the target.
    cost = host.time(*host.server(
        fsync="off", hot_standby="off", restore_command=command, recovery_target_action="shutdown",
        recovery_target_lsn=f"{last[8:16]}/{last[22:]}000100"))
    await_helpers(host)
    return Cost(cost.cpu + host.cpu() - before, cost.wall)


def medians(rounds: int, measure: Callable[[], list[Cost]]) -> list[Cost]:
    """Of each tool. They take turns, because the machine's speed varies."""
    return [Cost(*map(statistics.median, zip(*costs, strict=True)))
            for costs in zip(*(measure() for _ in range(rounds)), strict=True)]


def wal(options: argparse.Namespace) -> Iterator[Row]:
    count = 4 if options.quick else 48
    with Stand(options, "wal", archives=True) as cluster:
        host, copies = cluster.first, cluster.account.directory(cluster.work / "copies")
        host.require("cp", "-a", host.data, host.disk / "base")
        ours = f"{cluster.matriarch} wal {{}} -c {host.file}"
        # What comes before each command, and the goal.
        archives = {"local": ("", None), f"{DELAY_MS} ms a file": (shlex.join(cluster.slow(open=DELAY_MS)), 1)}
        pushed, rounds = {}, min(options.rounds, 3)
        commands: dict[str, str] = {}

        def push_with_both(prefix: str) -> list[Cost]:
            for place in [*cluster.archive.glob("bench/*/*"), cluster.archive / "peer"]:
                machine.remove(place)
            commands["peer"] = shlex.join(cluster.pgbackrest("peer", "archive-async=y", "process-max=4"))
            machine.remove(cluster.work / "peer/archive")
            return [push(host, names, f"{prefix} {command} %p")
                    for command in (ours.format("push"), f"{commands['peer']} archive-push")]

        def replay_with_both(prefix: str) -> list[Cost]:
            machine.remove(cluster.work / "peer/archive")
            return [replay(host, names[-1], f"{prefix} {command} %f %p")
                    for command in (ours.format("fetch"), f"{commands['peer']} archive-get")]

        with host.alone(archive_mode="on", wal_keep_size="20GB", max_wal_size="20GB", wal_init_zero="off"):
            host.sql(TABLE)
            while len(names := sorted(file.name for file in host.data.glob("pg_wal/" + "?" * 24))) <= count:
                host.sql("truncate t", insert_rows(50_000))
            names = names[:count]
            host.sql("checkpoint")
            push_floor = push(host, names, f"cp %p {copies}/%f && sync {copies}/%f {copies}")
            for kind, (prefix, _) in archives.items():
                pushed[kind] = medians(rounds, functools.partial(push_with_both, prefix))
        replay_floor = replay(host, names[-1], f"cp {copies}/%f %p")
        for kind, (prefix, ratio) in archives.items():
            replayed = medians(rounds, functools.partial(replay_with_both, prefix))
            for what, (own, peer), floor, floor_is in (("Archiving a backlog", pushed[kind], push_floor, "cp and sync"),
                                                       ("Replay from the archive", replayed, replay_floor, "cp")):
                size = f"{count} segments, {kind}"
                yield Row(what, size, "s", own.wall, PGBACKREST, peer.wall, ratio, floor=floor.wall,
                          floor_is=f"local {floor_is}")
                if not prefix:
                    yield Row(f"{what}: processor", size, "s", own.cpu, PGBACKREST, peer.cpu, floor=floor.cpu,
                              floor_is=f"local {floor_is}")


def megabytes(*places: pathlib.Path) -> float:
    """The space that they take on the disk."""
    return sum(file.stat().st_blocks for place in places for file in place.rglob("*")) / 2048


def back_up(options: argparse.Namespace, title: str, statements: list[str], ratio: float | None) -> Iterator[Row]:
    with Stand(options, title, archives=True) as cluster:
        host, rounds = cluster.first, min(options.rounds, 3)
        with host.alone(**UNLOGGED):
            host.require(*host.psql(), "-v", "ON_ERROR_STOP=1", *(f"--command={one}" for one in statements))
        size = f"{megabytes(host.data / 'base'):,.0f} MB in {len(list(host.data.glob('base/*/*'))):,} files"
        os.sync()
        cluster.create()
        theirs = cluster.pgbackrest("peer", "process-max=2", "repo1-bundle=y", "start-fast=y", "archive-check=n",
                                    "repo1-retention-full=9")
        ours = [cluster.matriarch, "backup", "create", "-c", host.file]
        commands = [
            ours, [*ours, "--no-verify"], [*theirs, "backup", "--type=full"],
            [cluster.postgres / "pg_basebackup", "-cfast", "-Xnone", "--target=blackhole", "-d",
             f"{host.conninfo} password={PASSWORD}"]]
        walls = [[host.time(*command).wall for command in commands] for _ in range(rounds)]
        own, unchecked, peer, floor = map(statistics.median, zip(*walls, strict=True))
        yield Row("Space of a backup", size, "MB", megabytes(*cluster.archive.glob("bench/*/backups")) / rounds / 2,
                  PGBACKREST, megabytes(cluster.archive / "peer/backup") / rounds, 1)
        for how, seconds in (("with its check", own), ("with `--no-verify`", unchecked)):
            yield Row(f"Time of a backup {how}", size, "s", seconds, PGBACKREST, peer, ratio, floor=floor,
                      floor_is="pg_basebackup, storing nothing")


def backups(options: argparse.Namespace) -> Iterator[Row]:
    rows, tables = (20_000, 200) if options.quick else (2_400_000, 16_400)
    yield from back_up(options, "backup-rows", [f"{TABLE}; {insert_rows(rows)}", "vacuum freeze t"], None)
    yield from back_up(options, "backup-files", [f"""do $$ begin for i in 1..{tables} loop
        execute format('create table t%s (a text); insert into t%1$s values (md5(''%1$s''))', i);
        if i % 200 = 0 then commit; end if; end loop; end $$"""], 0.5)


def retention(options: argparse.Namespace) -> Iterator[Row]:
    count = 1000 if options.quick else 100_000
    with Stand(options, "retention", archives=True) as cluster:
        host = cluster.first
        host.invent_past(count, 1)
        old = list(cluster.archive.rglob("*.zst"))
        if len(old) != count:
            raise Failure(f"the archive has {len(old)} segments")
        cluster.create()
        for _ in range(2):
            host.operate("backup", "create")
        cost = host.time(*cluster.slow(unlink=1), cluster.matriarch, "backup", "expire", "-c", host.file, "--keep", 1,
                         "--force", statuses=(0, 1))
        size = f"{count:,} segments, 1 ms for each"
        yield Row("Retention: expired files that stay", size, "", sum(file.exists() for file in old), limit=0)
        yield Row("Retention: time", size, "s", cost.wall)
