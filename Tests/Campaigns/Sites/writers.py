"""One client for each member, which inserts rows whenever that member accepts them."""

import collections
import contextlib
import itertools
import socket
import threading
import time

from clients import Session
from machine import Failure, wait

Write = collections.namedtuple("Write", "number sent acknowledged server timeline")
INSERT = """with changed as (update load set filler = md5(random()::text) || repeat('x', 900) where id = {row})
    insert into ledger values ({number}) returning substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8)"""


class Writers:
    def __init__(self, world):
        self.world, self.writes, self.numbers, self.stopping = world, [], itertools.count(), threading.Event()
        world.settle().sql("""drop table if exists ledger, load; create table ledger (number bigint primary key);
            create table load as select id, '' filler from generate_series(0, 4999) id; create index on load (id)""")
        self.threads = [threading.Thread(target=self.write, args=(member,), daemon=True)
                        for member in world.hosts for _ in range(2)]
        for thread in self.threads:
            thread.start()

    def write(self, member):
        while not self.stopping.wait(0.02):
            with contextlib.suppress(Failure, OSError):
                # Starting psql this often for a server that is down would slow the other members.
                socket.create_connection((member.address, member.port), 2).close()
                with contextlib.closing(Session(member, seconds=None)) as session:
                    self.write_in(session, member)

    def write_in(self, session, member):
        is_standby = True
        while not self.stopping.wait(0.01):
            if is_standby := is_standby and session("select pg_is_in_recovery()") != "f":
                continue
            number, sent = next(self.numbers), time.monotonic()
            answer = session(INSERT.format(number=number, row=number * 37 % 5000))
            # PostgreSQL adds a warning if it has stopped waiting for a synchronous standby.
            if answer.isalnum():
                self.writes.append(Write(number, sent, time.monotonic(), member, int(answer, 16)))

    def since(self, start):
        return [write for write in list(self.writes) if write.acknowledged > start]

    def resume(self):
        """Waits for new writes, and returns the member that acknowledges them."""
        start = time.monotonic()
        return wait("a member acknowledges writes", lambda: self.since(start)[20:], 120)[-1].server

    def gap(self, start):
        """The longest time without an acknowledgement from `start` until now."""
        times = sorted([start, *(write.acknowledged for write in self.since(start)), time.monotonic()])
        return max(later - earlier for earlier, later in itertools.pairwise(times))

    def stop(self):
        self.stopping.set()
        for thread in self.threads:
            thread.join(30)

    def lost(self):
        rows = set(map(int, self.world.settle().sql("select number from ledger").split()))
        return [write for write in self.writes if write.number not in rows]

    def doubles(self):
        """The writes that a server acknowledged although a later primary had done so before they were sent."""
        first = {}
        for write in self.writes:
            first.setdefault((write.timeline, write.server.name), write.acknowledged)
        replaced = {term: min((at for other, at in first.items() if other != term and other[0] >= term[0]),
                              default=float("inf")) for term in first}
        return [write for write in self.writes if write.sent > replaced[write.timeline, write.server.name]]

    def judge(self):
        """Stops the clients, and fails if a commit is lost or two members acknowledged commits."""
        self.stop()
        lost, doubles = len(self.lost()), len(self.doubles())
        text = f"{len(self.writes)} commits, {lost} lost, {doubles} double acknowledgements"
        if lost or doubles:
            raise Failure(text)
        return f"{text}. {self.world.audit()}"
