"""SQL on the hosts' servers, from outside."""

import contextlib

import manual
import psycopg2
from hosts import Failure


def connect(host, database="app", **login):
    try:
        connection = psycopg2.connect(**{"user": "postgres", "password": manual.PASSWORD, "connect_timeout": 2} | login,
                                      host=host.address, dbname=database, application_name="test",
                                      keepalives_idle=2, keepalives_interval=1, tcp_user_timeout=5000)
    except psycopg2.Error as error:
        raise Failure(f"h{host.number}: {str(error).strip()}") from None
    connection.autocommit = True
    return connection


def sql(host, *statements, database="app", **login):
    """Returns the rows of the last statement."""
    with contextlib.closing(connect(host, database, **login)) as connection, connection.cursor() as cursor:
        for statement in statements:
            try:
                cursor.execute(statement)
            except psycopg2.Error as error:
                raise Failure(f"h{host.number}: {statement}: {str(error).strip()}") from None
        return cursor.fetchall() if cursor.description else []


def value(host, query):
    """The first value of the answer; None if there is none, or if the server does not answer."""
    try:
        rows = sql(host, query, database="postgres")
    except Failure:
        return None
    return rows[0][0] if rows else None
