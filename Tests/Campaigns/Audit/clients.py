"""Sessions that stay open, and a client that commits all the time."""

import itertools
import os
import select
import subprocess
import threading

from machine import Failure

END = b"END OF ANSWER\n"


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


class Writer(threading.Thread):
    """Inserts numbers into the table `ledger`, until it is stopped or disconnected."""

    numbers = itertools.count(1)
    PACE = 0.04

    def __init__(self, host):
        super().__init__(daemon=True)
        self.session, self.stopping = Session(host), threading.Event()
        self.sent, self.acknowledged, self.xids = [], [], []
        # Held during each transaction.
        self.lock = threading.Lock()
        self.start()

    def run(self):
        while not self.stopping.wait(self.PACE):
            with self.lock:
                self.sent.append(number := next(self.numbers))
                try:
                    self.xids.append(int(self.session(f"insert into ledger values ({number}) returning txid_current()")
                                         .splitlines()[-1]))
                except (Failure, ValueError):
                    # The message that ends the session can arrive together with an answer.
                    return
                self.acknowledged.append(number)

    def stop(self):
        self.stopping.set()
        self.join()
        self.session.close()
