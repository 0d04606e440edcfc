"""Two writers for each member, which insert rows whenever that member accepts them."""

import functools
import socket
import time

import judge
from clients import LedgerSession, ledger_numbers
from machine import Failure, wait
from writer import Habits, Writer

HABITS = Habits(pause=0.01, reconnects_after=0.02, waits_for_promotion=True)
INSERT = """with changed as (
        update load set filler = md5(random()::text) || repeat('x', 900) where id = {number} * 37 % 5000)
    insert into ledger values ({number})"""


def connect(member):
    try:
        # Starting psql this often for a server that is down would slow the other members.
        socket.create_connection((member.address, member.port), 2).close()
        return LedgerSession(member, INSERT, seconds=None, heeds_warnings=True)
    except OSError as error:
        raise Failure(f"{member.name}: {error}") from None


class Writers:
    def __init__(self, world):
        self.world = world
        world.settle().sql("""drop table if exists ledger, load; create table ledger (number bigint primary key);
            create table load as select id, '' filler from generate_series(0, 4999) id; create index on load (id)""")
        self.writers = [Writer(functools.partial(connect, member), HABITS) for member in world.hosts for _ in range(2)]

    def writes(self):
        return [write for writer in self.writers for write in writer.writes]

    def since(self, start):
        recent = [write for write in self.writes() if write.acknowledged > start]
        return sorted(recent, key=lambda write: write.acknowledged)

    def resume(self):
        """Waits for new writes, and returns the member that acknowledges them."""
        start = time.monotonic()
        return wait("a member acknowledges writes", lambda: self.since(start)[20:], 120)[-1].server

    def gap(self, start):
        """The longest time without an acknowledgement from `start` until now."""
        return judge.longest_gap(self.writes(), start, time.monotonic())

    def stop(self):
        for writer in self.writers:
            writer.stop(seconds=30)

    def lost(self):
        numbers = ledger_numbers(self.world.settle())
        return judge.lost(self.writes(), numbers)

    def doubles(self):
        return judge.doubles(self.writes())

    def judge(self):
        """Stops the clients, and fails if a commit is lost or two members acknowledged commits."""
        self.stop()
        numbers = ledger_numbers(self.world.settle())
        return f"{judge.require_intact(self.writes(), numbers)}. {self.world.audit()}"
