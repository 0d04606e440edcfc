#!/usr/bin/env python3
"""Plants faults in a primary, a standby, an archive and a backup, and checks that the audit reports each.

MATRIARCH_PG_BIN names PostgreSQL's programs. For root, MATRIARCH_ACCOUNT names the user that runs them.
"""

import os
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "Support/Python"))

import machine
from machine import Failure

PROGRAMS = pathlib.Path(os.environ["MATRIARCH_PG_BIN"])
PAGE = 8192


class Pair:
    """A primary and its standby without agents, which listen only on Unix sockets."""

    def __init__(self):
        self.account = machine.Account(os.environ.get("MATRIARCH_ACCOUNT", "matriarch"))
        self.work = self.account.workplace(os.environ.get("MATRIARCH_WORK"))
        self.ports = {"one": 5001, "two": 5002}

    def call(self, *command):
        return machine.run([*self.account.prefix, *command], cwd=self.work)

    def program(self, name, *arguments):
        return machine.output([*self.account.prefix, PROGRAMS / name, *arguments], cwd=self.work).strip()

    def conninfo(self, name):
        return f"host={self.work} port={self.ports[name]} user=postgres"

    def sql(self, *statements):
        return self.program("psql", "-XqAt", "-v", "ON_ERROR_STOP=1", self.conninfo("one"),
                            *(f"--command={statement}" for statement in statements))

    def start(self, name):
        self.program("pg_ctl", "start", "-D", name, "-l", f"{name}.log", "-o", f"-p {self.ports[name]}")

    def create(self):
        archive = self.account.directory(self.work / "archive")
        self.program("initdb", "-D", "one", "-U", "postgres", "-A", "trust", "--no-sync", "--no-locale",
                     "--wal-segsize=1", *(["--no-data-checksums"] if self.version() >= 18 else []))
        self.account.write(self.work / "one/postgresql.auto.conf", f"""
            listen_addresses = ''
            unix_socket_directories = '{self.work}'
            shared_buffers = 16MB
            fsync = off
            autovacuum = off
            archive_mode = on
            archive_command = 'cp %p {archive}/%f'
            restore_command = 'cp {archive}/%f %p'
            """)
        self.start("one")
        self.sql("create table notes as select 'original' as note", "create table heap as select 1 as id",
                 "create table keys as select 'key-' || n as key from generate_series(1, 9) n",
                 "create index keys_index on keys (key)")
        self.program("pg_basebackup", "-d", self.conninfo("one"), "-D", "backups/first", "-c", "fast", "--no-sync")
        self.program("pg_basebackup", "-d", self.conninfo("one"), "-D", "two", "-c", "fast", "--no-sync", "-R")
        self.start("two")

    def version(self):
        return int(self.program("pg_ctl", "--version").split()[2][:2])

    def audit(self, *members):
        return self.call(machine.PYTHON, "audit.py", "--pg-bin", PROGRAMS, "--backups", "backups", "--dir", self.work,
                         *(f"{name}={self.conninfo(name)}" for name in members))

    def file(self, directory, relation):
        return self.work / directory / self.sql(f"select pg_relation_filepath('{relation}')")

    def end(self):
        for name in self.ports:
            self.call(PROGRAMS / "pg_ctl", "stop", "-D", name, "-m", "immediate")
        machine.remove(self.work)


def replace(path, old, new):
    content = path.read_bytes()
    if old not in content:
        raise Failure(f"{path} does not contain {old}")
    path.write_bytes(content.replace(old, new))


def expect(result, status, *texts):
    """Each text is a tuple of words that one line must contain."""
    lines = result[1].splitlines()
    missing = [text for text in texts if not any(all(word in line for word in text) for line in lines)]
    if result[0] != status or missing:
        raise Failure(f"expected status {status} and {missing}, but got status {result[0]}:\n{result[1]}")


def sound_cluster_passes(pair):
    expect(pair.audit("one", "two"), 0, ("compared 3 tables",), ("pg_waldump read",), ("compared the recovery",))


def damaged_pages_are_reported(pair):
    pair.program("pg_ctl", "stop", "-D", "two")
    replace(pair.file("two", "notes"), b"original", b"replaced")
    replace(pair.file("two", "keys_index"), b"key-2", b"key-8")
    replace(pair.file("backups/first", "keys"), b"key-5", b"key-0")
    # The only row claims to have 1000 columns, which a scan does not notice.
    with pair.file("two", "heap").open("r+b") as heap:
        heap.seek(PAGE - 32 + 18)
        heap.write((1000).to_bytes(2, sys.byteorder))
    pair.start("two")
    heap = [("FAILED: two, database postgres: amcheck", "public.heap")] if (PROGRAMS / "pg_amcheck").exists() else []
    expect(pair.audit("one", "two"), 1, ("FAILED: two, database postgres, table public.notes",),
           ("FAILED: two, database postgres: amcheck", "keys_index"),
           ("FAILED: the recovery of", "database postgres, table public.keys"), *heap)


def damaged_segment_is_reported(pair):
    name = pair.sql("select pg_walfile_name(pg_logical_emit_message(true, 'test', 'planted message'))")
    pair.sql("select pg_switch_wal()")
    machine.wait("the segment is archived", (pair.work / f"one/pg_wal/archive_status/{name}.done").exists)
    replace(pair.work / "archive" / name, b"planted message", b"damaged message")
    expect(pair.audit("one"), 1, ("FAILED: the archive is damaged", name))


def main():
    tests = [sound_cluster_passes, damaged_pages_are_reported, damaged_segment_is_reported]
    pair, failed = Pair(), 0
    try:
        pair.create()
        for test in tests:
            try:
                test(pair)
            except Failure as failure:
                failed += 1
                print(f"error: {test.__name__}: {failure}")
    finally:
        pair.end()
    print(f"{len(tests) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
