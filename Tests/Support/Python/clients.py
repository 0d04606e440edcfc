"""Sessions that stay open, and what connects a `Writer` to the table `ledger`."""

import os
import re
import select
import subprocess

from machine import Failure
from writer import TIMELINE, Habits, Receipt, Writer

END = b"END OF ANSWER\n"
INSERT = "insert into ledger values ({number})"


class Session:
    """A psql, which ends at the first error and so never reconnects."""

    def __init__(self, host, seconds=90):
        self.name, self.seconds = host.name, seconds
        self.process = subprocess.Popen([*host.psql(), "-v", "ON_ERROR_STOP=1"], bufsize=0, stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def __call__(self, statements):
        answer = b""
        try:
            self.process.stdin.write(f"{statements};\n\\echo ".encode() + END)
        except BrokenPipeError:
            raise Failure(f"{self.name}: the session has ended before: {statements}") from None
        while not answer.endswith(END):
            is_ready = select.select([self.process.stdout], [], [], self.seconds)[0]
            if not (more := is_ready and os.read(self.process.stdout.fileno(), 65536)):
                raise Failure(f"{self.name}: {statements}: {answer.decode().strip() or 'no answer'}")
            answer += more
        return answer.removesuffix(END).decode().strip()

    def close(self):
        self.process.kill()
        self.process.communicate()


class LedgerSession(Session):
    """A writer's session. `statement` is an INSERT that puts {number} into the table `ledger`."""

    def __init__(self, host, statement=INSERT, seconds=90, heeds_warnings=False):
        super().__init__(host, seconds)
        self.host = host
        self.statement = f"{statement} returning {TIMELINE}, txid_current()"
        self.heeds_warnings = heeds_warnings

    def is_standby(self):
        return self("select pg_is_in_recovery()") != "f"

    def insert(self, number):
        answer = self(self.statement.format(number=number))
        # The message that ends the session can arrive together with an answer.
        if not (row := re.search(r"^([0-9A-F]{8})\|(\d+)$", answer, re.M)):
            raise Failure(f"{self.name}: {answer}")
        # PostgreSQL adds a warning if it has stopped waiting for a synchronous standby.
        if self.heeds_warnings and row[0] != answer:
            return None
        return Receipt(self.host, timeline=int(row[1], 16), xid=int(row[2]))


def writer_on_leader(cluster, pause, statement=INSERT):
    """Commits on whichever member leads."""
    return Writer(lambda: LedgerSession(cluster.require_leader(), statement, seconds=120),
                  Habits(reconnects_after=pause, connects_for_each_write=True))


def ledger_numbers(host):
    return frozenset(map(int, host.sql("select number from ledger").split()))
