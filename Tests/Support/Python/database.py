"""SQL on a member's server with psycopg2: rows with types, and sessions that need no process of their own."""

import contextlib

import psycopg2
from waiting import Failure
from writer import TIMELINE, Receipt


def connect(host, /, database=None, **login):
    try:
        connection = psycopg2.connect(**host.libpq | ({"dbname": database} if database else {}) | login)
    except psycopg2.Error as error:
        raise Failure(f"{host.name}: {str(error).strip()}") from None
    connection.autocommit = True
    return connection


class Session:
    """A writer's session. The table has one column, for the numbers."""

    def __init__(self, host, table=None, **login):
        self.name, self.table, self.connection = host.name, table, connect(host, **login)

    def __call__(self, statement):
        try:
            with self.connection.cursor() as cursor:
                cursor.execute(statement)
                return cursor.fetchall() if cursor.description else []
        except psycopg2.Error as error:
            raise Failure(f"{self.name}: {statement}: {str(error).strip()}") from None

    def is_standby(self):
        return self("select pg_is_in_recovery()")[0][0]

    def insert(self, number):
        [(address, port, timeline)] = self(
            f"insert into {self.table} values ({number}) returning inet_server_addr(), inet_server_port(), {TIMELINE}")
        # PostgreSQL warns if it has stopped waiting for a synchronous standby.
        return None if self.connection.notices else Receipt((address, port), int(timeline, 16))

    def close(self):
        self.connection.close()


def sql(host, *statements, **login):
    """Returns the rows of the last statement. `login` has the options of `connect`."""
    with contextlib.closing(Session(host, **login)) as session:
        return [session(statement) for statement in statements][-1]


def value(host, query):
    """The first value of the answer; None if there is none, or if the server does not answer."""
    try:
        rows = sql(host, query, database="postgres")
    except Failure:
        return None
    return rows[0][0] if rows else None
