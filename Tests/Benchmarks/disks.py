"""File systems on loop devices that can hang or turn read-only.

Only root can make them, and the benchmark does not run as root. Run as a program, this file starts the benchmark as the
ordinary account and mounts for it. Imported, it sends those requests. run.sh thaws and unmounts whatever is left.

  disks.py WORK ACCOUNT COMMAND...
"""

import json
import os
import shutil
import signal
import socket
import subprocess
import sys


class Disks:
    """The benchmark's end of the connection."""

    def __init__(self, descriptor):
        self.connection = socket.socket(fileno=descriptor)
        self.connection.settimeout(90)
        self.count = 0

    def ask(self, verb, path):
        """`verb`: mount, freeze, abort, thaw or unmount."""
        self.count += 1
        self.connection.send(json.dumps([self.count, verb, path]).encode())
        number = None
        # The answer to a request that was interrupted may come first.
        while number != self.count:
            number, complaint = json.loads(self.connection.recv(65536))
        if complaint:
            raise RuntimeError(f"cannot {verb} {path}: {complaint}")


def run(*command):
    environment = {**os.environ, "PATH": os.environ.get("PATH", "/usr/bin") + ":/usr/sbin:/sbin"}
    done = subprocess.run(command, check=False, capture_output=True, text=True, timeout=60, env=environment)
    if done.returncode:
        raise RuntimeError(f"{command[0]}: {done.stderr.strip()[:1000]}")


class Mounter:
    """Root's end. It mounts only below the work directory, and touches only what it has mounted."""

    def __init__(self, work, account):
        self.work, self.account = os.path.realpath(work), account
        self.mounted, self.frozen = set(), set()

    def perform(self, verb, path):
        path = os.path.realpath(path)
        if verb == "mount":
            self.mount(path)
        elif path not in self.mounted or not os.path.ismount(path):
            raise RuntimeError("the benchmark has mounted nothing there")
        elif verb == "freeze":
            run("fsfreeze", "--freeze", path)
            self.frozen.add(path)
        elif verb == "abort":
            run("mount", "-o", "remount,abort", path)
        elif verb == "thaw":
            self.thaw(path)
        elif verb == "unmount":
            self.thaw(path)
            run("umount", "--lazy", path)
            self.mounted.remove(path)
        else:
            raise RuntimeError("no such request")

    def mount(self, path):
        if not path.startswith(self.work + "/"):
            raise RuntimeError(f"it is not below {self.work}")
        image = path + ".img"
        with open(image, "xb") as file:
            file.truncate(4 << 30)
        try:
            run("mkfs.ext4", "-q", "-F", image)
            run("mount", "-o", "loop,noatime", image, path)
        finally:
            # The loop device keeps the file until the file system is unmounted.
            os.unlink(image)
        self.mounted.add(path)
        shutil.chown(path, self.account)

    def thaw(self, path):
        if path in self.frozen:
            run("fsfreeze", "--unfreeze", path)
            self.frozen.remove(path)


def main():
    work, account, *command = sys.argv[1:]
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    become = ["setpriv", f"--reuid={account}", f"--regid={account}", "--init-groups", "--"]
    benchmark = subprocess.Popen([*become, *command, "--disks", str(theirs.fileno())], pass_fds=[theirs.fileno()])
    theirs.close()
    # The benchmark needs this process to clean up.
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        signal.signal(number, lambda *_: benchmark.terminate())
    mounter = Mounter(work, account)
    while request := ours.recv(65536):
        number, verb, path = json.loads(request)
        complaint = None
        try:
            mounter.perform(verb, path)
        except (OSError, RuntimeError, subprocess.TimeoutExpired) as error:
            complaint = str(error)
        ours.send(json.dumps([number, complaint]).encode())
    sys.exit(benchmark.wait())


if __name__ == "__main__":
    main()
