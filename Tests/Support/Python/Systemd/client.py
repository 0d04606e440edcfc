#!/usr/bin/python3
"""The application, which runs on the fourth host.

client.py write DIRECTORY            inserts rows on each path, and notes each acknowledgement in that writer's file
client.py one DIRECTORY NAME TARGET  the same for one more writer, which may run on any host
client.py report                     keeps a report open on each standby, and makes the primary's WAL conflict with it

A writer notes its errors in NAME.errors. If its name begins with "new", it connects for each write.

A writer that connects through a proxy or a service is one of a pool of connections. These update the same row in
transactions, so a lock that a lost connection keeps stops the writer.
"""

import contextlib
import itertools
import re
import sys
import threading
import time

import psycopg2
from writer import TIMELINE, Habits, Receipt, Writer

MEMBERS = {f"pg{number}": f"host=10.0.0.{number} dbname=app connect_timeout=2 keepalives_idle=1 keepalives_interval=1 "
           "tcp_user_timeout=4000" for number in (1, 2, 3)}
PATHS = {
    "haproxy": "host=127.0.0.1 port=5000 dbname=app",
    "pgbouncer": "host=127.0.0.1 port=6432 dbname=app",
    "libpq": "service=app",
}
INSERT = f"insert into writes values (%s, %s) returning host(inet_server_addr()), {TIMELINE}"
UPDATE = "insert into totals values (%s, 1) on conflict (writer) do update set count = totals.count + 1"
# The other connections of a writer's pool.
COLLEAGUES = 2
# The report holds a lock on its table until its server is promoted.
REPORT = """do $$ begin
    perform from sales;
    while pg_is_in_recovery() loop perform pg_sleep(0.5); end loop;
end $$"""


class Session:
    def __init__(self, target, application, writer=None):
        self.writer = writer
        self.connection = psycopg2.connect(target, application_name=application)
        self.connection.autocommit = True
        self.cursor = self.connection.cursor()

    def is_standby(self):
        self.cursor.execute("select pg_is_in_recovery()")
        return self.cursor.fetchone()[0]

    def insert(self, number):
        self.cursor.execute(INSERT, (self.writer, number))
        server, timeline = self.cursor.fetchone()
        return Receipt(server, int(timeline, 16))

    def close(self):
        self.connection.close()


class PooledSession(Session):
    def lock_row(self):
        self.cursor.execute("begin")
        self.cursor.execute(UPDATE, (self.writer,))

    def insert(self, number):
        self.lock_row()
        receipt = super().insert(number)
        self.cursor.execute("commit")
        return receipt


def is_pooled(target):
    return re.search(r"\b(port=(5000|6432)|service=)", target) is not None


class WriterWithFiles(Writer):
    """Keeps its notes where ledger.py reads them."""

    ERRORS = (psycopg2.Error,)

    def __init__(self, name, target, notes, errors):
        self.notes = notes
        self.errors = errors
        # Its own numbers, so that each failed insert leaves a gap. They lie above those of an earlier process.
        self.numbers = itertools.count(time.monotonic_ns())
        kind = PooledSession if is_pooled(target) else Session
        super().__init__(lambda: kind(target, "writer", name), habits(name))
        for _ in range(COLLEAGUES if is_pooled(target) else 0):
            threading.Thread(target=self.share_row, daemon=True).start()

    def share_row(self):
        """One of the pool's other connections. It thinks for a moment while it holds the lock."""
        while True:
            try:
                with contextlib.closing(self.connect()) as session:
                    while True:
                        session.lock_row()
                        time.sleep(0.01)
                        session.cursor.execute("commit")
                        time.sleep(0.04)
            except self.ERRORS as error:
                self.note_error(error)
            time.sleep(0.1)

    def note_write(self, write):
        print(write.number, write.sent, write.acknowledged, write.server, write.timeline, file=self.notes)

    def note_error(self, error):
        # In one piece, because the pool's threads share the file.
        self.errors.write(f"{time.monotonic()} {' '.join(str(error).split())}\n")


def habits(name):
    if name.startswith("new"):
        return Habits(reconnects_after=0.1, connects_for_each_write=True)
    return Habits(interval=0.01 if name in MEMBERS else 0.02, reconnects_after=0.02,
                  waits_for_promotion=name in (*MEMBERS, "near"))


def write(directory, name, target):
    path = f"{directory}/{name}"
    with open(path, "a", buffering=1) as notes, open(f"{path}.errors", "a", buffering=1) as errors:
        WriterWithFiles(name, target, notes, errors).join()


def report(target):
    while True:
        with contextlib.suppress(psycopg2.Error), contextlib.closing(Session(target, "report")) as session:
            session.cursor.execute("set client_connection_check_interval = 200; set lock_timeout = 200")
            while True:
                # A standby replays this lock only when its report has ended, as it would an ALTER TABLE.
                session.cursor.execute(REPORT if session.is_standby() else "do $$ begin lock table sales; end $$")
                time.sleep(0.5)
        time.sleep(0.5)


def main():
    if sys.argv[1] == "write":
        jobs = [(write, (sys.argv[2], name, target)) for name, target in (MEMBERS | PATHS).items()]
    elif sys.argv[1] == "one":
        jobs = [(write, sys.argv[2:])]
    else:
        jobs = [(report, (target,)) for target in MEMBERS.values()]
    threads = [threading.Thread(target=job, args=arguments) for job, arguments in jobs]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


main()
