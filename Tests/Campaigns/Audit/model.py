"""The data that the clients expect, which follows from their statements alone."""

import dataclasses

from clients import ledger_numbers
from machine import Failure


@dataclasses.dataclass
class State:
    # The rows of each table in the database postgres, as amounts by ID.
    tables: dict = dataclasses.field(default_factory=dict)
    # The number of rows in each further database's table `filler`.
    databases: dict = dataclasses.field(default_factory=dict)
    tablespaces: set = dataclasses.field(default_factory=set)
    # The row that each prepared transaction inserts into `events`.
    prepared: dict = dataclasses.field(default_factory=dict)
    # The numbers that the table `ledger` must have, and those that it may have.
    required: frozenset = frozenset()
    allowed: frozenset = frozenset()

    def copy(self):
        return State({name: dict(rows) for name, rows in self.tables.items()}, dict(self.databases),
                     set(self.tablespaces), dict(self.prepared), self.required, self.allowed)

    def facts(self):
        return {
            *(f"table {name} with {len(rows)} rows and the sum {sum(key * amount for key, amount in rows.items())}"
              for name, rows in self.tables.items()),
            *(f"database {name} with {count} rows" for name, count in self.databases.items()),
            *(f"tablespace {name}" for name in self.tablespaces),
            *(f"prepared transaction {name}" for name in self.prepared)}

    def differences(self, facts, ledger):
        found = [f"lacks {fact}" for fact in sorted(self.facts() - facts)]
        found += [f"has {fact}" for fact in sorted(facts - self.facts())]
        if lost := self.required - ledger:
            found.append(f"lacks {len(lost)} commits that were acknowledged before the target: {sorted(lost)[:5]}")
        if late := ledger - self.allowed:
            found.append(f"has {len(late)} commits that began after the target: {sorted(late)[:5]}")
        return found


@dataclasses.dataclass
class Step:
    """A statement or transaction of the workload, and the ways to name it in a recovery target."""

    kind: str
    before: State
    after: State
    xid: int | None
    # The WAL position before it, and the position, time and restore point after it.
    start: int
    end: int
    time: str
    name: str


def read(host):
    """The facts that a server has, in the words of `State.facts`, and the numbers in its ledger."""
    tables = host.sql("select tablename from pg_tables where schemaname = 'public' and tablename <> 'ledger'").split()
    facts = set(host.sql(
        """select 'tablespace ' || spcname || case when pg_tablespace_size(oid) >= 0 then '' else ' without files' end
           from pg_tablespace where oid >= 16384 and spcname <> 'profile'""",
        *(f"""select format('table {name} with %s rows and the sum %s', count(*), coalesce(sum(id::int8 * amount), 0))
              from {name}""" for name in tables)).splitlines())
    for name in host.sql("select datname from pg_database where datname !~ '^(postgres|template.)$'").split():
        has_table = host.sql("select to_regclass('filler')", database=name)
        count = host.sql("select count(*) from filler", database=name) if has_table else 0
        facts.add(f"database {name} with {count} rows")
    return facts, ledger_numbers(host)


def commit_prepared(host):
    """Commits the workload's prepared transactions without reading a table, and returns their names."""
    names = host.sql("select gid from pg_prepared_xacts where gid !~ '^profile '").split()
    if names:
        # A standby keeps the locks of a transaction that the target has cut short, until it learns from a checkpoint
        # that no older transaction is left.
        host.sql(*(f"commit prepared '{name}'" for name in names), "checkpoint")
    return names


def identify(host, states, committed=()):
    """Returns the index of the state that the server has, and that state with the ledger as it is.

    `committed` names the prepared transactions that the server had before `commit_prepared`.
    """
    facts, ledger = read(host)
    facts.update(f"prepared transaction {name}" for name in committed)
    states = [state.copy() for state in states]
    for state in states:
        state.tables["events"].update(dict.fromkeys(state.prepared.values(), 1))
    differences = [state.differences(facts, ledger) for state in states]
    if all(differences):
        raise Failure(f"the data is not that of the target: {host.name} " + "; ".join(min(differences, key=len)))
    index = differences.index([])
    return index, dataclasses.replace(states[index], prepared={}, required=ledger, allowed=ledger)
