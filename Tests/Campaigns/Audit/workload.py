"""Updates, deletes, long and prepared transactions, DDL, databases and tablespaces, and reports on the standbys."""

import contextlib
import dataclasses
import itertools

from audit import position
from clients import LedgerSession, Session
from machine import Failure, wait
from model import State, Step
from writer import Habits, Writer

ROWS = 2000
names = itertools.count(1)


def create_tables(leader):
    """Returns the state of a new cluster."""
    # With the extension in place, the audit changes no catalog.
    leader.sql("create extension amcheck", database="template1")
    state = State({"events": {}})
    leader.sql("create extension amcheck", "create table ledger (number int primary key)",
               "create table events (id int primary key, amount int)")
    for name in ("accounts", "orders"):
        leader.sql(filled_table(name, ROWS))
        state.tables[name] = dict.fromkeys(range(1, ROWS + 1), 1)
    # A vacuum would rewrite the pages, and so hide wrong hint bits.
    leader.sql("alter table orders set (autovacuum_enabled = off)", "create index on accounts (amount)",
               "vacuum analyze accounts, orders")
    return state


def filled_table(name, rows, tablespace="pg_default"):
    return f"""create table {name} (id int primary key, amount int, note text) tablespace {tablespace};
        insert into {name} select n, 1, md5(n::text) from generate_series(1, {rows}) n"""


class Workload:
    """One round of work on the leader. `writer` goes on afterwards, until `finish` is called."""

    def __init__(self, cluster, leader, state, chance):
        self.cluster, self.leader, self.chance = cluster, leader, chance
        self.state, self.steps = state.copy(), []
        self.sql, self.long = Session(leader), Session(leader)
        self.writer = Writer(lambda: LedgerSession(leader), Habits(pause=0.04))

    def run(self):
        """Returns the steps."""
        self.report()
        parts = [self.change_rows(), self.change_rows(), self.long_transaction(), self.alter_table(),
                 self.replace_database(), self.replace_tablespace(), self.prepare()]
        # Each part yields between its steps, so that the parts are interleaved.
        while parts:
            part = self.chance.choice(parts)
            if next(part, "done") == "done":
                parts.remove(part)
        self.report()
        if not self.writer.is_alive():
            raise Failure(f"{self.leader.name} has disconnected the writer during the workload")
        return self.steps

    def finish(self):
        """Ends the clients, and returns the state that they have left."""
        self.writer.stop()
        self.sql.close()
        self.long.close()
        return dataclasses.replace(self.state, required=self.required_numbers(),
                                   allowed=self.state.allowed.union(self.writer.sent))

    def required_numbers(self):
        return self.state.required.union(write.number for write in self.writer.writes)

    @contextlib.contextmanager
    def step(self, kind, xid=None):
        """Records what the body commits. Without `xid`, it is the only ID in that time that is not the writer's."""
        before, required = self.state.copy(), self.required_numbers()
        first, start = self.sql("select txid_current(), pg_current_wal_insert_lsn()").split("|")
        yield
        name = f"point{next(names)}"
        last, end, time, _ = self.sql(f"""select txid_current(), pg_current_wal_insert_lsn(), clock_timestamp(),
            pg_create_restore_point('{name}')""").split("|")
        with self.writer.lock:
            allowed = self.state.allowed.union(self.writer.sent)
            others = set(range(int(first) + 1, int(last))).difference(write.xid for write in self.writer.writes)
        if xid is None and len(others) == 1 and kind not in ("PREPARE", "ROLLBACK PREPARED", "CHECKPOINT", "VACUUM"):
            xid = others.pop()
        states = [dataclasses.replace(state, required=required, allowed=allowed)
                  for state in (before, self.state.copy())]
        self.steps.append(Step(kind, *states, xid, position(start), position(end), time, name))
        self.cluster.note(f"{kind}: xid {xid}, from {start} to {end}, {time}, {name}")

    def report(self):
        """Reads the tables on the standbys, which sets hint bits there."""
        end = self.sql("select pg_current_wal_flush_lsn()")
        for host in self.cluster.hosts:
            if host is self.leader:
                continue
            if host is not self.cluster.delayed:
                wait(f"{host.name} replays up to {end}",
                     lambda host=host: host.sql(f"select pg_last_wal_replay_lsn() >= '{end}'") == "t")
            # A conflict with recovery may cancel it.
            wait(f"a report on {host.name}", lambda host=host: host.sql(
                "select count(*) from orders", "select sum(amount) from accounts", "select count(*) from events"))

    def some(self, table, count):
        """The first and last ID of a random range of rows, and the IDs that the table has in it."""
        first = self.chance.randrange(1, ROWS - count)
        return first, first + count, [key for key in self.state.tables[table] if first <= key <= first + count]

    def create_table(self, tablespace="pg_default"):
        name = f"table{next(names)}"
        with self.step("CREATE TABLE"):
            self.sql(f"begin; {filled_table(name, 300, tablespace)}; commit")
            self.state.tables[name] = dict.fromkeys(range(1, 301), 1)
        return name

    def drop_table(self, name):
        with self.step("DROP TABLE"):
            self.sql(f"drop table {name}")
            del self.state.tables[name]

    # The parts

    def change_rows(self):
        accounts = self.state.tables["accounts"]
        first, last, keys = self.some("accounts", 200)
        with self.step("UPDATE"):
            self.sql(f"update accounts set amount = amount + 1 where id between {first} and {last}")
            accounts.update({key: accounts[key] + 1 for key in keys})
        yield
        first, last, keys = self.some("accounts", 40)
        self.sql("begin; delete from accounts where id % 7 = 0; rollback")
        with self.step("DELETE"):
            self.sql(f"delete from accounts where id between {first} and {last}")
            for key in keys:
                del accounts[key]
        yield
        with self.step("VACUUM"):
            self.sql("vacuum accounts")

    def long_transaction(self):
        """Its pages precede a checkpoint and its commit follows it, so only hint bits record the commit in them."""
        scratch = self.create_table()
        first, last, keys = self.some("orders", 100)
        xid = self.long(f"begin; delete from orders where id between {first} and {last}; select txid_current()")
        yield
        with self.step("CHECKPOINT"):
            self.sql("checkpoint")
        with self.step("a long DELETE", int(xid)):
            self.long("commit")
            for key in keys:
                del self.state.tables["orders"][key]
        # A standby sets hint bits only for commits before its minimum recovery point, which this advances.
        self.drop_table(scratch)
        self.report()

    def alter_table(self):
        name = self.create_table()
        yield
        with self.step("ALTER TABLE"):
            self.sql(self.chance.choice([
                f"alter table {name} alter amount type int8", f"alter table {name} add extra float8 default random()",
                f"create index on {name} (note)", f"cluster {name} using {name}_pkey"]))
        yield
        if self.chance.random() < 0.5:
            with self.step("TRUNCATE"):
                self.sql(f"truncate {name}")
                self.state.tables[name] = {}

    def replace_database(self):
        former, name = list(self.state.databases), f"database{next(names)}"
        with self.step("CREATE DATABASE"):
            self.sql(f"create database {name}")
            self.state.databases[name] = 0
        with self.step("CREATE TABLE"):
            self.leader.sql("create table filler as select generate_series(1, 500) as id", database=name)
            self.state.databases[name] = 500
        for old in former or [name]:
            yield
            with self.step("DROP DATABASE"):
                self.sql(f"drop database {old}")
                del self.state.databases[old]

    def create_tablespace(self):
        location = self.cluster.new_location()
        with self.step("CREATE TABLESPACE"):
            self.sql(f"create tablespace {location.name} location '{location}'")
            self.state.tablespaces.add(location.name)
        return location.name

    def replace_tablespace(self):
        # It drops only its own: after a recovery, a tablespace may have files of transactions that never ended.
        if len(self.state.tablespaces) < 2:
            self.create_table(self.create_tablespace())
            yield
        name = self.create_tablespace()
        yield
        table = self.create_table(name)
        yield
        self.drop_table(table)
        yield
        with self.step("DROP TABLESPACE"):
            self.sql(f"drop tablespace {name}")
            self.state.tablespaces.remove(name)

    def prepare(self):
        """The second transaction is still prepared when the workload ends."""
        for is_finished in (True, False):
            key = next(names)
            with self.step("PREPARE"):
                self.sql(f"begin; insert into events values ({key}, 1); prepare transaction 'event{key}'")
                self.state.prepared[f"event{key}"] = key
            yield
            if is_finished:
                self.finish_prepared()

    def finish_prepared(self):
        for name, key in list(self.state.prepared.items()):
            commits = self.chance.random() < 0.7
            xid = int(self.sql(f"select transaction from pg_prepared_xacts where gid = '{name}'"))
            verb = "COMMIT PREPARED" if commits else "ROLLBACK PREPARED"
            with self.step(verb, xid if commits else None):
                self.sql(f"{verb} '{name}'")
                del self.state.prepared[name]
                if commits:
                    self.state.tables["events"][key] = 1
