"""The client that commits numbered rows all the time, and notes what it was told. judge.py reads these notes."""

import collections
import contextlib
import dataclasses
import itertools
import threading
import time

from waiting import Failure

# What a server says about a commit.
Receipt = collections.namedtuple("Receipt", "server timeline xid", defaults=[None])
# An acknowledged commit. The times are those of the monotonic clock, which all hosts of a test share.
Write = collections.namedtuple("Write", "number sent acknowledged server timeline xid", defaults=[None])
# SQL for a primary's timeline, in hexadecimal.
TIMELINE = "substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8)"


@dataclasses.dataclass(frozen=True)
class Habits:
    # Within a session, the least seconds from one write's start, and from its end, to the start of the next.
    interval: float = 0
    pause: float = 0
    # The seconds between two sessions. With None, the writer ends with its first session.
    reconnects_after: float | None = None
    connects_for_each_write: bool = False
    # Whether it stays connected to a standby, so that it writes as soon as that is promoted.
    waits_for_promotion: bool = False


class Writer(threading.Thread):
    """Writes from its creation until `stop`. It never sends a number twice.

    `connect()` returns a session with `is_standby()`, `close()` and `insert(number)`. The last returns a `Receipt`, or
    None if the server has promised nothing.
    """

    # The exceptions that end a session.
    ERRORS = (Failure,)
    # All writers share these, so that they can share a table.
    numbers = itertools.count(1)

    def __init__(self, connect, habits):
        super().__init__(daemon=True)
        self.connect = connect
        self.habits = habits
        self.sent = []
        self.writes = []
        self.stopping = threading.Event()
        # Held during each transaction, until it is noted.
        self.lock = threading.Lock()
        self.start()

    def run(self):
        while True:
            try:
                with contextlib.closing(self.connect()) as session:
                    self.write_in(session)
            except self.ERRORS as error:
                self.note_error(error)
            if self.habits.reconnects_after is None or self.stopping.wait(self.habits.reconnects_after):
                return

    def write_in(self, session):
        habits = self.habits
        while habits.waits_for_promotion and session.is_standby():
            if self.stopping.wait(max(habits.pause, habits.interval)):
                return
        while not self.stopping.is_set():
            due = time.monotonic() + habits.interval
            self.write_one(session)
            if habits.connects_for_each_write:
                return
            self.stopping.wait(max(habits.pause, due - time.monotonic()))

    def write_one(self, session):
        with self.lock:
            number = next(self.numbers)
            self.sent.append(number)
            sent = time.monotonic()
            if receipt := session.insert(number):
                self.note_write(Write(number, sent, time.monotonic(), *receipt))

    def note_write(self, write):
        self.writes.append(write)

    def note_error(self, error):
        """Errors are expected during faults. A subclass may keep them."""

    def stop(self, seconds=None):
        self.stopping.set()
        self.join(seconds)
