"""Clusters on loopback under Matriarch, under Patroni or without an agent, and what their processes cost."""

import argparse
import atexit
import contextlib
import json
import os
import pathlib
import shlex
import struct
import subprocess
import time
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

import machine
from etcd_cluster import EtcdCluster
from local_cluster import PASSWORD, Host
from machine import Failure, wait
from members import merge

OURS, PATRONI, BARE = "Matriarch", "Patroni", "PostgreSQL"
TABLE = "create table t (id int primary key, at timestamptz, a text, b text, c text)"
Settings = dict[str, Any]


def insert_rows(count: int) -> str:
    """A million of them have 430 MB, which zstd shrinks to a third."""
    return ("insert into t select g, now() + g * interval '1 s', h || md5(h), encode(sha512(h::bytea), 'hex'), "
            "repeat('pending order ' || g % 97, 11) "
            f"from (select g, md5(g::text) h from generate_series(1, {count}) g offset 0) s")


def parameters(**values: object) -> Settings:
    return {"postgresql": {"parameters": values}}


class Cost(NamedTuple):
    """In seconds."""

    cpu: float
    wall: float


class Member(Host):
    CALL_SECONDS = 400

    def __init__(self, cluster: "Stand", number: int) -> None:
        self.ports = machine.Ports()
        super().__init__(cluster, f"pg{number}", self.ports[1], self.ports[2])

    def initialize(self) -> None:
        """Creates data that each agent adopts."""
        self.cluster.account.write(secret := self.disk / "password", PASSWORD)
        self.require(self.cluster.postgres / "initdb", "-Nk", "-EUTF8", "--locale=C", "-Upostgres", "-D", self.data,
                     "--auth-local=trust", "--auth-host=scram-sha-256", f"--pwfile={secret}")
        with self.alone():
            self.sql(f"create role replicator replication login password '{PASSWORD}'")

    def server(self, **settings: object) -> list[object]:
        """The command that runs PostgreSQL without an agent."""
        settings = {"port": self.port, "listen_addresses": self.address, "unix_socket_directories": self.disk,
                    "dynamic_shared_memory_type": "sysv", "cluster_name": self.name} | settings
        return [self.cluster.postgres / "postgres", "-D", self.data, *(f"--{k}={v}" for k, v in settings.items())]

    @contextlib.contextmanager
    def alone(self, **settings: object) -> Iterator[None]:
        """Runs PostgreSQL for a while, to fill it with data."""
        server = self.spawn(self.cluster.logs / "alone.log", *self.server(fsync="off", autovacuum="off", **settings))
        wait("PostgreSQL starts", lambda: self.sql("select 1"), every=0.1)
        yield
        self.require(self.cluster.postgres / "pg_ctl", "stop", "-t", 300, "-D", self.data)
        server.wait(60)

    def create_databases(self, count: int) -> None:
        self.require(*self.psql(), "-v", "ON_ERROR_STOP=1",
                     *(f"--command=create database d{number} strategy file_copy" for number in range(count)))

    def invent_past(self, segments: int, timelines: int, is_archived: bool = True) -> None:
        """Gives the stopped data a past. The archive gets its segments as links to an empty one."""
        def name(timeline: int, number: int) -> str:
            return f"{timeline:08X}{number >> 8:08X}{number & 255:08X}"

        account, wal = self.cluster.account, self.data / "pg_wal"
        self.require(self.cluster.postgres / "pg_resetwal", "-l", name(timelines, segments + 1), self.data)
        archive = self.cluster.archive / "bench" / str(*struct.unpack_from("Q", (self.data / "global/pg_control")
                                                                           .read_bytes()))
        empty = subprocess.check_output(["zstd", "-1c", wal / name(timelines, segments + 1)])
        firsts = [step * segments // timelines + 1 for step in range(timelines + 1)]
        lines: list[str] = []
        for timeline, (first, end) in enumerate(zip(firsts, firsts[1:], strict=False), 1):
            if timeline > 1:
                lines.append(f"{timeline - 1}\t{first >> 8:X}/{(first & 255) << 24 | 160:X}\t"
                             "no recovery target specified\n")
                account.write(wal / f"archive_status/{timeline:08X}.history.done", "")
                for place in [wal, account.directory(archive / "history")] if is_archived else [wal]:
                    account.write(place / f"{timeline:08X}.history", "\n".join(lines))
            for number in range(first, end) if is_archived else ():
                path = archive / name(timeline, number)[:16] / f"{name(timeline, number)}.zst"
                if number == first or number & 255 == 0:
                    account.directory(path.parent)
                    account.write(original := path, "")
                    path.write_bytes(empty)
                else:
                    os.link(original, path)
        # pg_resetwal has noted wal_level minimal, and Patroni starts all data as a standby.
        with self.alone():
            pass

    def start(self) -> None:
        cluster = self.cluster
        if cluster.program == BARE and not self.data.exists():
            self.require(cluster.postgres / "pg_basebackup", "-cfast", "-D", self.data, "-d",
                         f"{cluster.hosts[0].conninfo} password={PASSWORD}")
            cluster.account.write(self.data / "standby.signal", "")
        servers = f"host={','.join(host.address for host in cluster.hosts)} " \
                  f"port={','.join(str(host.port) for host in cluster.hosts)}"
        commands = {
            OURS: [cluster.matriarch, "run", self.file], PATRONI: [cluster.options.patroni / "patroni", self.file],
            BARE: self.server(
                **cluster.dynamic["postgresql"]["parameters"], wal_log_hints="on", wal_keep_size="128MB",
                wal_retrieve_retry_interval="200ms",
                primary_conninfo=f"{servers} user=replicator password={PASSWORD} target_session_attrs=read-write")}
        self.agent = self.spawn(cluster.logs / f"{self.name}.log", *commands[cluster.program])

    def cpu(self, with_postgres: bool = True) -> float:
        """The processor seconds of this host so far, with those of processes that have ended."""
        total = 0.0
        for pid, name in self.processes().items():
            if with_postgres or name != "postgres":
                with contextlib.suppress(OSError):
                    reaped = pathlib.Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[13:15]
                    # The clock of that process, as clock_getcpuclockid names it. It counts nanoseconds.
                    total += time.clock_gettime(~pid << 3 | 2) + sum(map(int, reaped)) / os.sysconf("SC_CLK_TCK")
        return total

    def time(self, *command: object, statuses: tuple[int, ...] = (0,)) -> Cost:
        """What a command costs with the children that it awaits. The way into the host does not count."""
        status, output = self.call("bash", "-c", "TIMEFORMAT=$'\\n%3U %3S %3R'; time \"$@\"", "bash", *command)
        if status not in statuses:
            raise Failure(f"{shlex.join(map(str, command))[:300]}: status {status}: {output.strip()[-600:]}")
        user, system, wall = map(float, output.split()[-3:])
        return Cost(user + system, wall)

    def sessions(self, databases: str = "%") -> int:
        """How many sessions there have been."""
        return int(self.sql(f"select sum(sessions) from pg_stat_database where datname like '{databases}'"))


class Stand(EtcdCluster):
    """The tutorial's cluster, with an etcd of its own. In `with`, its hosts are up, and the first one has data."""

    SETTLE_SECONDS = 180

    def __init__(self, options: argparse.Namespace, title: str, program: str = OURS, size: int = 1,
                 dynamic: Settings | None = None, file: Settings | None = None, archives: bool = False) -> None:
        super().__init__(options)
        self.title, self.program, self.archives = f"{title}-{program}", program, archives
        self.has_failed = False
        self.matriarch = options.bin / "matriarch"
        self.hosts = [Member(self, number) for number in range(1, size + 1)]
        self.first, self.file = self.hosts[0], file or {}
        self.dynamic: Settings = {"synchronous_mode": "quorum", "postgresql": {"use_pg_rewind": True, "parameters": {}}}
        self.is_synchronous = program != BARE and bool((dynamic or {}).get("synchronous_mode", True))
        if program == OURS and self.is_synchronous:
            self.dynamic["takeover_after"] = "2s"
        if program != OURS and archives:
            path = f"{self.archive}/%f"
            merge(self.dynamic, parameters(archive_mode="on", archive_command=(
                f"cp %p {path}.$$ && sync {path}.$$ && mv {path}.$$ {path}")))
            self.dynamic["postgresql"]["recovery_conf"] = {"restore_command": f"cp {path} %p"}
        merge(self.dynamic, dynamic or {})

    def __enter__(self) -> "Stand":
        atexit.register(self.end)
        for host in self.hosts:
            host.boot()
            self.configure(host)
        self.first.initialize()
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        if kind or self.has_failed or self.options.keep_logs:
            self.keep_logs(logs := self.options.logs / self.title)
            print(f"Logs: {logs}")
        self.end()
        for host in self.hosts:
            host.ports.claim.close()
        atexit.unregister(self.end)

    def configure(self, host: Member) -> None:
        file = self.member_file(host, "bench") | self.etcd.section()
        file |= {"watchdog": {"mode": "off"}, "bootstrap": {"dcs": self.dynamic}}
        if self.archives and self.program == OURS:
            file["wal_archive"] = {"directory": str(self.archive)}
        merge(file, self.file)
        self.account.write(host.file, json.dumps(file, indent=2))

    def create(self) -> Member:
        """Starts all members, and returns the leader."""
        if self.program != BARE:
            self.start_store()
        self.first.start()
        wait("the first member leads", self.leader, 180)
        # Each copy needs two WAL senders.
        for first in range(1, len(self.hosts), 4):
            for host in (batch := self.hosts[first:first + 4]):
                host.start()
            wait("the standbys have data", lambda batch=batch: all(host.sql("select 1") for host in batch), 180, 0.5)
        if self.program == OURS:
            wait("the leader's key says that it runs", lambda: "running" in self.first.request("GET", "/cluster"))
        return self.settle()

    def leader(self) -> Member | None:
        if self.program == BARE:
            return next((host for host in self.hosts if host.sql("select pg_is_in_recovery()") == "f"), None)
        return super().leader()

    def whole(self) -> Member | None:
        """All standbys stream, and are in the quorum."""
        leader = self.require_leader()
        state = "quorum" if self.is_synchronous else "async"
        count = leader.sql(f"select count(*) from pg_stat_replication where sync_state = '{state}' "
                           "and state = 'streaming'")
        if self.is_synchronous and not ((roles := leader.roles()) and all(
                role[0] == "leader" or role == ("quorum_standby", "streaming") for role in roles.values())):
            return None
        return leader if int(count) == len(self.hosts) - 1 else None

    def pgbackrest(self, name: str, *settings: str) -> list[str]:
        """The command for a new repository in the archive's directory, with the compression that Matriarch has."""
        place, host = self.account.directory(self.work / name), self.first
        self.account.write(place / "conf", "\n".join([
            "[global]", f"repo1-path={self.archive}/{name}", "compress-type=zst", "compress-level=1",
            "log-level-file=off", f"lock-path={place}/lock", f"spool-path={place}", *settings, "[bench]",
            f"pg1-path={host.data}", f"pg1-port={host.port}", f"pg1-socket-path={host.disk}", "pg1-user=postgres", ""]))
        command = ["pgbackrest", f"--config={place}/conf", "--stanza=bench"]
        host.require(*command, "stanza-create")
        return command

    def slow(self, **delays: int) -> list[str]:
        """The words before a command for which the archive is slow. slow.c names the delays."""
        return ["env", f"LD_PRELOAD={self.options.bin}/slow.so", f"SLOW_BELOW={self.archive}/",
                *(f"SLOW_{name.upper()}_MS={value}" for name, value in delays.items())]


def create_all(*clusters: Stand) -> list[Member]:
    """Starts these clusters side by side, and returns their leaders."""
    return machine.on_each(clusters, Stand.create)


def hourly(readers: list[Callable[[], float]], meanwhile: Callable[[], object]) -> list[float]:
    """By how much each of these counters would grow in an hour."""
    before, began = [read() for read in readers], time.monotonic()
    meanwhile()
    hours = (time.monotonic() - began) / 3600
    return [(read() - old) / hours for read, old in zip(readers, before, strict=True)]
