#!/usr/bin/python3
"""pool.py libpq|psycopg NOTES TARGET: an application whose threads update one row in transactions.

Each commit adds a line to NOTES, with the thread's number and the monotonic times of its start and its end.
Pool.java is the same for JDBC.
"""

import contextlib
import random
import sys
import threading
import time

import psycopg
import psycopg2
import psycopg_pool

THREADS = 3
UPDATE = "insert into totals values (%s, 1) on conflict (writer) do update set count = totals.count + 1"


class OwnConnections(threading.local):
    """Each thread keeps its connection until an error."""

    def __init__(self, target):
        self.target = target
        self.link = None

    @contextlib.contextmanager
    def connection(self):
        link, self.link = self.link or psycopg2.connect(self.target), None
        with link:
            yield link
        self.link = link


def work(number, pool, row, notes):
    while True:
        began = time.monotonic()
        try:
            with pool.connection() as link:
                link.cursor().execute(UPDATE, (row,))
                # Sometimes the kernel has acknowledged the server's answer when a fault comes, and sometimes not.
                time.sleep(random.uniform(0, 0.1))
            notes.write(f"{number} {began} {time.monotonic()}\n")
        except (psycopg2.Error, psycopg.Error) as error:
            print(error, file=sys.stderr)
        time.sleep(0.1)


def main():
    driver, path, target = sys.argv[1:]
    # Debian 12's pgbouncer has no prepared statements.
    pool = OwnConnections(target) if driver == "libpq" else psycopg_pool.ConnectionPool(
        target, min_size=THREADS + 1, kwargs={"prepare_threshold": None}, open=True)
    with open(path, "a", buffering=1) as notes:
        for number in range(1, THREADS):
            threading.Thread(target=work, args=(number, pool, path, notes), daemon=True).start()
        work(0, pool, path, notes)


main()
