#!/usr/bin/python3
"""The application, which runs on the fourth host.

client.py write DIRECTORY            inserts rows on each path, and notes each acknowledgement in that writer's file
client.py one DIRECTORY NAME TARGET  the same for one more writer, which may run on any host
client.py report                     keeps a report open on each standby, and makes the primary's WAL conflict with it

A writer notes its errors in NAME.errors. If its name begins with "new", it connects for each write.
"""

import contextlib
import itertools
import sys
import threading
import time

import psycopg2

MEMBERS = {f"pg{number}": f"host=10.0.0.{number} dbname=app connect_timeout=2 keepalives_idle=1 keepalives_interval=1 "
           "tcp_user_timeout=4000" for number in (1, 2, 3)}
PATHS = {
    "haproxy": "host=127.0.0.1 port=5000 dbname=app",
    "pgbouncer": "host=127.0.0.1 port=6432 dbname=app",
    "libpq": "service=app",
}
INSERT = """insert into writes values (%s, %s)
    returning host(inet_server_addr()), substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8)"""
# The report holds a lock on its table until its server is promoted.
REPORT = """do $$ begin
    perform from sales;
    while pg_is_in_recovery() loop perform pg_sleep(0.5); end loop;
end $$"""


def keep_connected(target, name, pause, work, errors=None):
    """Calls `work` with a cursor, and again with a new connection after it has returned or failed."""
    while True:
        try:
            with contextlib.closing(psycopg2.connect(target, application_name=name)) as connection:
                connection.autocommit = True
                work(connection.cursor())
        except psycopg2.Error as error:
            if errors:
                print(time.monotonic(), *str(error).split(), file=errors)
        time.sleep(pause)


def is_standby(cursor):
    cursor.execute("select pg_is_in_recovery()")
    return cursor.fetchone()[0]


def write(directory, name, target):
    """No number is sent twice. The times are those of a clock that all hosts share."""
    numbers = itertools.count(time.monotonic_ns())
    interval = 0.01 if name in MEMBERS else 0.02
    reconnects = name.startswith("new")

    def work(cursor):
        while name in (*MEMBERS, "near") and is_standby(cursor):
            time.sleep(interval)
        for number in numbers:
            sent = time.monotonic()
            cursor.execute(INSERT, (name, number))
            acknowledged = time.monotonic()
            print(number, sent, acknowledged, *cursor.fetchone(), file=notes)
            if reconnects:
                return
            time.sleep(max(0, sent + interval - time.monotonic()))

    path = f"{directory}/{name}"
    with open(path, "a", buffering=1) as notes, open(f"{path}.errors", "a", buffering=1) as errors:
        keep_connected(target, "writer", 0.1 if reconnects else 0.02, work, errors)


def report(target):
    def work(cursor):
        cursor.execute("set client_connection_check_interval = 200; set lock_timeout = 200")
        while True:
            # A standby replays this lock only when its report has ended, as it would an ALTER TABLE.
            cursor.execute(REPORT if is_standby(cursor) else "do $$ begin lock table sales; end $$")
            time.sleep(0.5)

    keep_connected(target, "report", 0.5, work)


def main():
    if sys.argv[1] == "write":
        jobs = [(write, (sys.argv[2], name, target)) for name, target in (MEMBERS | PATHS).items()]
    elif sys.argv[1] == "one":
        jobs = [(write, sys.argv[2:])]
    else:
        jobs = [(report, (target,)) for target in MEMBERS.values()]
    for job, arguments in jobs:
        threading.Thread(target=job, args=arguments).start()


main()
