"""What all campaigns need from this machine: commands, processes, an account and ports."""

import concurrent.futures
import contextlib
import os
import pathlib
import pwd
import random
import shlex
import shutil
import socket
import subprocess
import tempfile

import waiting
from waiting import Failure, require

ROOT = pathlib.Path(__file__).resolve().parents[3]
AUDIT = ROOT / "Tests/Campaigns/Audit/audit.py"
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


def complete(command, seconds, **options):
    """Fails only if the command does not end in time. By default, it gets no input, and its errors count as output."""
    defaults = {"stderr": subprocess.STDOUT} | ({} if "input" in options else {"stdin": subprocess.DEVNULL})
    try:
        return subprocess.run(list(map(str, command)), stdout=subprocess.PIPE, text=True, errors="replace",
                              timeout=seconds, check=False, **defaults | options)
    except subprocess.TimeoutExpired as error:
        raise Failure(f"{error} {(error.output or b'').decode(errors='replace')[-600:]}") from None


def run(command, seconds=120, **options):
    """The exit status and the output of a command."""
    end = complete(command, seconds, **options)
    return end.returncode, end.stdout


def output(command, seconds=120, **options):
    """The output of a command that must succeed."""
    end = complete(command, seconds, **options)
    require(not end.returncode, f"{shlex.join(end.args)}: status {end.returncode}: {end.stdout}{end.stderr or ''}")
    return end.stdout


def shell(script):
    output(["bash", "-ec", script])


def on_each(items, work):
    """Does the work for all items at the same time, and returns the results."""
    with concurrent.futures.ThreadPoolExecutor() as pool:
        return list(pool.map(work, items))


def pids_where(condition):
    """The IDs of the processes whose directories in /proc meet the condition, in order."""
    found = []
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if condition(process):
                found.append(int(process.name))
    return sorted(found)


def pids_in(namespace, title="", owner=None):
    """Those of a process namespace, which is given as a link in /proc. `title` is a part of their command lines."""
    name = os.readlink(namespace)
    return pids_where(lambda process: (
        os.readlink(process / "ns/pid") == name
        and (not title or title in (process / "cmdline").read_text().replace("\0", " "))
        and (owner is None or f"\nUid:\t{owner}\t" in (process / "status").read_text())))


def remove(path):
    shutil.rmtree(path, ignore_errors=True)
