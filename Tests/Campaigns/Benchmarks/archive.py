#!/usr/bin/env python3
"""Measures the WAL archive beside pgBackRest: the same segments, disk and compression, in turn.

    Tests/Campaigns/Benchmarks/archive.py --bin DIRECTORY [--postgres DIRECTORY] [--segments N] [--rounds N]

It calls each program for one segment after another, as PostgreSQL does, and prints milliseconds for each segment.
"""
import argparse
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time


def run(*command, cwd=None):
    result = subprocess.run(command, cwd=cwd, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120)
    if result.returncode != 0:
        sys.exit(f"{' '.join(command)}: status {result.returncode}\n{result.stdout[-2000:]}{result.stderr[-2000:]}")
    return result.stdout


def copy(source, target):
    """What the disk itself needs: the bytes, safe under their name."""
    shutil.copyfile(source, target)
    for path in (target, os.path.dirname(target)):
        descriptor = os.open(path, os.O_RDONLY)
        os.fsync(descriptor)
        os.close(descriptor)


class Server:
    """A PostgreSQL whose WAL is the load: rows and index entries of random text."""

    def __init__(self, place, programs, segments):
        self.data, self.place, self.programs = f"{place}/data", place, programs
        run(f"{programs}/initdb", "-D", self.data, "-U", "postgres", "-A", "trust", "--no-sync")
        with open(f"{self.data}/postgresql.conf", "a") as file:
            file.write(f"listen_addresses = ''\nunix_socket_directories = '{place}'\nwal_keep_size = '100GB'\n"
                       "max_wal_size = '100GB'\ncheckpoint_timeout = '1h'\narchive_mode = on\narchive_command = ''\n")
        run(f"{programs}/pg_ctl", "-D", self.data, "-l", f"{place}/postgres.log", "-w", "start")
        self.sql("create table load (id bigserial primary key, what text)", "create index on load (what)")
        while len(self.names()) < segments:
            self.sql("insert into load (what) select md5(random()::text) from generate_series(1, 50000)")
        self.segments = self.names()[:segments]

    def sql(self, *statements):
        commands = [word for statement in statements for word in ("-c", statement)]
        return run(f"{self.programs}/psql", "-h", self.place, "-U", "postgres", "-XqAt", *commands)

    def names(self):
        """Complete segments."""
        current = self.sql("select pg_walfile_name(pg_current_wal_lsn())").strip()
        return sorted(name for name in os.listdir(f"{self.data}/pg_wal") if len(name) == 24 and name < current)

    def stop(self):
        run(f"{self.programs}/pg_ctl", "-D", self.data, "-m", "immediate", "-w", "stop")


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("--bin", required=True, help="the directory of the program matriarch")
    parser.add_argument("--postgres", default="/usr/lib/postgresql/15/bin", help="PostgreSQL's programs")
    parser.add_argument("--segments", type=int, default=30)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="marchive.") as place:
        server = Server(place, options.postgres, options.segments)
        try:
            measure(server, options)
        finally:
            server.stop()


def pgbackrest(server, place, settings):
    """The command for a new repository, with the compression that Matriarch has."""
    os.makedirs(place)
    with open(f"{place}/conf", "w") as file:
        file.write(f"[global]\nrepo1-path={place}/repository\ncompress-type=zst\ncompress-level=1\n{settings}"
                   f"lock-path={place}\nspool-path={place}\nlog-path={place}\nlog-level-file=off\n"
                   f"[demo]\npg1-path={server.data}\npg1-socket-path={server.place}\npg1-user=postgres\n")
    command = ["pgbackrest", f"--config={place}/conf", "--stanza=demo"]
    run(*command, "stanza-create")
    return command


def measure(server, options):
    place, matriarch = server.place, f"{options.bin}/matriarch"
    times = {}
    for number in range(options.rounds):
        archive = f"{place}/archive{number}"
        os.makedirs(f"{archive}/disk")
        with open(f"{archive}/agent.yml", "w") as file:
            file.write(f"scope: demo\nwal_archive: {{directory: {archive}}}\n")
        ours = [matriarch, "wal"], ["-c", f"{archive}/agent.yml"]
        theirs = pgbackrest(server, f"{archive}/direct", "")
        ahead = pgbackrest(server, f"{archive}/ahead", "archive-async=y\nprocess-max=2\n")
        # Each way to push and to fetch: name and paths as PostgreSQL gives them.
        contestants = {
            "disk alone": (lambda name, path: copy(f"{server.data}/{path}", f"{archive}/disk/{name}"),
                           lambda name, path: shutil.copyfile(f"{archive}/disk/{name}", f"{server.data}/{path}")),
            "Matriarch": (lambda name, path: run(*ours[0], "push", *ours[1], path, cwd=server.data),
                          lambda name, path: run(*ours[0], "fetch", *ours[1], name, path, cwd=server.data)),
            "pgBackRest": (lambda name, path: run(*theirs, "archive-push", path, cwd=server.data),
                           lambda name, path: run(*theirs, "archive-get", name, path, cwd=server.data)),
            "pgBackRest, archive-async": (lambda name, path: run(*ahead, "archive-push", path, cwd=server.data),
                                          lambda name, path: run(*ahead, "archive-get", name, path, cwd=server.data)),
        }
        order = list(contestants)
        for contestant in order[number % 4:] + order[:number % 4]:
            push, fetch = contestants[contestant]
            for what, call, path in (("push", push, "pg_wal/{}"), ("fetch", fetch, "pg_wal/RECOVERYXLOG")):
                os.sync()
                for name in server.segments:
                    start = time.monotonic()
                    call(name, path.format(name))
                    times.setdefault((contestant, what), []).append(1000 * (time.monotonic() - start))
                    if what == "fetch":
                        check(server, name)
        run(*ahead, "stop", "--force")
        shutil.rmtree(archive)
    print(f"Mean of {options.rounds} x {options.segments} segments of 16 MB, in ms, and the ratio to pgBackRest\n")
    print("| | push | | fetch | |\n| --- | ---: | ---: | ---: | ---: |")
    for contestant in contestants:
        cells = []
        for what in ("push", "fetch"):
            value, theirs = (statistics.mean(times[who, what]) for who in (contestant, "pgBackRest"))
            cells += [f"{value:.0f}", f"{value / theirs:.2f}"]
        print(f"| {contestant} | {' | '.join(cells)} |")


def check(server, name):
    """Untimed: what came back is what was pushed."""
    with open(f"{server.data}/pg_wal/{name}", "rb") as one, open(f"{server.data}/pg_wal/RECOVERYXLOG", "rb") as other:
        if one.read() != other.read():
            sys.exit(f"{name} came back changed")
    os.unlink(f"{server.data}/pg_wal/RECOVERYXLOG")


if __name__ == "__main__":
    main()
