"""What the campaign and the self-test need from this machine: an account, ports, and waiting."""

import os
import pathlib
import pwd
import random
import shutil
import socket
import subprocess
import tempfile

import waiting
from waiting import Failure

AUDIT = pathlib.Path(__file__).resolve().with_name("audit.py")
# A Python in somebody's home directory is of no use to the account.
PYTHON = "/usr/bin/python3"


def wait(what, condition, seconds=90, every=0.2):
    """A member may be down meanwhile, so a `Failure` counts as false."""
    return waiting.wait(what, condition, seconds, every, tolerates=Failure)


class Account:
    """The user that runs PostgreSQL: the named one for root, and otherwise the current one."""

    def __init__(self, name):
        entry = pwd.getpwnam(name) if os.geteuid() == 0 else pwd.getpwuid(os.geteuid())
        self.ids = entry.pw_uid, entry.pw_gid
        self.prefix = []
        if os.geteuid() == 0:
            self.prefix = ["setpriv", f"--reuid={entry.pw_uid}", f"--regid={entry.pw_gid}", "--init-groups", "--"]

    def directory(self, path):
        if not path.exists():
            self.directory(path.parent)
            path.mkdir(0o700)
            os.chown(path, *self.ids)
        return path

    def write(self, path, text, mode=0o600):
        path.write_text(text)
        path.chmod(mode)
        os.chown(path, *self.ids)

    def workplace(self, parent=None):
        """A new directory, with a copy of the audit that the account can read."""
        path = pathlib.Path(tempfile.mkdtemp(prefix="matriarch-audit.", dir=parent)).resolve()
        os.chown(path, *self.ids)
        self.write(path / AUDIT.name, AUDIT.read_text())
        return path


class Ports:
    """Ten ports below those that the kernel assigns. The first stays bound, which keeps other runs away."""

    def __init__(self):
        for first in random.SystemRandom().sample(range(12000, 15000, 10), 100):
            bound = []
            try:
                for port in range(first, first + 10):
                    bound.append(socket.create_server(("127.0.0.1", port)))
                self.first, self.claim = first, bound.pop(0)
                return
            except OSError:
                continue
            finally:
                for listener in bound:
                    listener.close()
        raise Failure("there are no free ports")

    def __getitem__(self, number):
        return self.first + number


def run(command, seconds=120, **options):
    """The exit status and the output of a command."""
    try:
        result = subprocess.run(
            list(map(str, command)), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            text=True, errors="replace", timeout=seconds, check=False, **options)
    except subprocess.TimeoutExpired as error:
        raise Failure(f"{error} {(error.output or b'').decode(errors='replace')[-600:]}") from None
    return result.returncode, result.stdout


def remove(path):
    shutil.rmtree(path, ignore_errors=True)
