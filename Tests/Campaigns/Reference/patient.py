#!/usr/bin/python3
"""patient.py DIRECTORY TARGET...: sessions that work, but send or read nothing for minutes.

It writes DIRECTORY/ready when all have begun. When DIRECTORY/finish exists, each completes its work. DIRECTORY/result
then has a line for each session, which ends with "ok" or with its error.
"""

import concurrent.futures
import contextlib
import os
import pathlib
import re
import sys
import threading
import time

import psycopg2

DIRECTORY = pathlib.Path(sys.argv[1])
# Far more than the buffers of all sockets on the way can hold.
MEGABYTES = 100
LINE = "x" * 99_999 + "\n"
FINISH = threading.Event()


def idle(link, _lock):
    link.cursor().execute("select")
    link.commit()
    FINISH.wait()


def idle_transaction(link, _lock):
    link.cursor().execute("select txid_current()")
    FINISH.wait()


def long_query(link, lock):
    link.cursor().execute(f"lock table {lock}")


def paused_reader(link, _lock):
    class Reader:
        def write(self, _data):
            FINISH.wait()

    link.cursor().copy_expert(f"copy (select repeat('x', 100000) from generate_series(1, {MEGABYTES * 10})) to stdout",
                              Reader())


def slow_copy(link, _lock):
    class Source:
        def read(self, _size):
            return "" if FINISH.wait(20) else LINE

    link.cursor().execute("create temporary table slow (line text) on commit drop")
    link.cursor().copy_expert("copy slow from stdin", Source())


def blocked_copy(link, lock):
    """The check of its first row waits for the lock, when the client is already sending."""
    class Source:
        left = MEGABYTES * 10

        def read(self, _size):
            self.left -= 1
            return LINE if self.left >= 0 else ""

    link.cursor().execute(f"""set local check_function_bodies = off; create or replace function pg_temp.waits()
        returns boolean language plpgsql as 'begin perform from {lock}; return true; end'""")
    link.cursor().execute("create temporary table blocked (line text check (pg_temp.waits())) on commit drop")
    link.cursor().copy_expert("copy blocked from stdin", Source())


def complete(work, link, lock):
    with contextlib.closing(link):
        work(link, lock)
        link.cursor().execute("select")
        link.commit()


def main():
    lock = f"patient_{os.getpid()}"
    holder = psycopg2.connect(sys.argv[2])
    holder.cursor().execute(f"create table {lock} (); commit; begin; lock table {lock}")
    works = (idle, idle_transaction, long_query, paused_reader, slow_copy, blocked_copy)
    with concurrent.futures.ThreadPoolExecutor(len(works) * len(sys.argv)) as threads:
        futures = {f"{work.__name__}, {re.search('port=[0-9]+', target)[0]}":
                   threads.submit(complete, work, psycopg2.connect(target), lock)
                   for target in sys.argv[2:] for work in works}
        (DIRECTORY / "ready").touch()
        while not (DIRECTORY / "finish").exists():
            time.sleep(0.5)
        early = [name for name, future in futures.items() if future.done() and not future.exception()]
        FINISH.set()
        with contextlib.suppress(psycopg2.Error):
            holder.commit()
        lines = [f"{name}: {' '.join(str(future.exception() or ('too early' if name in early else 'ok')).split())}\n"
                 for name, future in futures.items()]
    (DIRECTORY / "result.new").write_text("".join(lines))
    (DIRECTORY / "result.new").rename(DIRECTORY / "result")


main()
