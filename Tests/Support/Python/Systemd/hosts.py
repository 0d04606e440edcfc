"""The hosts of hosts.sh: commands, files, power, network and disks."""

import contextlib
import errno
import json
import os
import pathlib
import shlex
import subprocess

import machine
import manual
import waiting
from database import sql
from machine import on_each
from members import Member
from waiting import Failure

HERE = pathlib.Path(__file__).resolve().parent
WORK = pathlib.Path(os.environ["MATRIARCH_HOSTS"])
SHARE = WORK / "share"
LOGS = WORK / "logs"
FILE = "/etc/matriarch/matriarch.yml"


def wait(what, condition, seconds=60, every=0.1):
    """A command that fails meanwhile fails the test."""
    return waiting.wait(what, condition, seconds, every)


class Host(Member):
    REST_SECONDS = 2

    def __init__(self, number):
        self.number, self.store_address, self.disk = number, f"10.0.0.1{number}", WORK / f"h{number}/disk"
        # Only a host with a disk of its own has its data there.
        super().__init__(f"pg{number}", f"10.0.0.{number}", data=self.disk / pathlib.Path(manual.DATA).name,
                         password=manual.PASSWORD, dbname="app", application_name="test", connect_timeout=2,
                         keepalives_idle=2, keepalives_interval=1, tcp_user_timeout=5000)

    def namespace(self):
        return f"/proc/{self.init()}/ns/pid"

    def operate(self, *words):
        return self.as_postgres(f"matriarch {' '.join(words)} -c {FILE}")

    def sql(self, *statements, database="postgres"):
        """This machine may have no psql. Only the first value of the last statement is returned."""
        rows = sql(self, "set statement_timeout = '120s'", *statements, database=database)
        return rows[0][0] if rows else ""

    def ask(self, path, body=None, method=None, seconds=None, login=manual.OPERATOR):
        return super().ask(path, body, method, seconds, login)

    def get(self, path, parse=json.loads, seconds=None):
        """A malformed document fails the test."""
        status, text = self.ask(path, seconds=seconds)
        return parse(text) if status == 200 else None

    def _command(self, verb, *arguments):
        return ["bash", HERE / "hosts.sh", WORK, verb, str(self.number), *arguments]

    def _control(self, verb, *arguments, text="", seconds=120):
        command = self._command(verb, *arguments)
        try:
            return machine.complete(command, seconds, input=text)
        except Failure:
            return subprocess.CompletedProcess(command, 124, f"no end within {seconds} s")

    def _require(self, verb, *arguments, name=None, **options):
        result = self._control(verb, *arguments, **options)
        if result.returncode:
            raise Failure(f"h{self.number}: {(name or verb).strip()}: {result.stdout.strip()[-1500:]}")
        return result.stdout

    def run(self, script, **options):
        """Runs shell commands as root, and returns their output."""
        return self._require("sh", f"set -e\n{script}", name=script, **options)

    def output(self, script):
        """The same for commands that may fail."""
        return self._control("sh", script).stdout

    def as_postgres(self, script, **options):
        """Runs shell commands in a login shell of the user postgres."""
        command = "sudo -u postgres -H bash -lec " + shlex.quote(f"cd\n{script}")
        return self._require("sh", command, name=script, **options)

    def write(self, path, text, owner="root", mode="644"):
        self.run(f"install -D -o {owner} -m {mode} /dev/stdin {path}", text=text)

    def install_client(self):
        """Copies client.py and the modules that it imports."""
        self.write("/usr/local/bin/client.py", (HERE / "client.py").read_text(), mode="755")
        for name in ("writer.py", "waiting.py"):
            self.write(f"/usr/local/bin/{name}", (HERE.parent / name).read_text())

    def start_job(self, name, *command):
        """Runs a program of the user postgres in the background, until `stop_job`."""
        self.run(f"systemd-run --quiet --collect --unit={name} --uid=postgres -p KillSignal=SIGKILL "
                 + shlex.join(map(str, command)))

    def stop_job(self, name):
        self.output(f"systemctl stop {name}")

    def init(self):
        """The number that the host's process 1 has on this machine; None while the host is off."""
        result = self._control("init")
        return None if result.returncode else int(result.stdout)

    def is_booted(self):
        return self.output("systemctl is-system-running").strip() in ("running", "degraded")

    def switch_on(self):
        self._require("on")
        wait(f"h{self.number} boots", self.is_booted, 90, every=0.5)

    def cut_power(self, *others):
        self._require("cut", *(str(host.number) for host in others))

    def pause(self, seconds):
        """Stops all processes and drops all packets for so long, as a live migration does."""
        self._require("pause", str(seconds))

    def unplug(self):
        self._require("unplug")

    def plug(self):
        self._require("plug")

    def add_disk(self):
        self._require("disk")

    @contextlib.contextmanager
    def frozen_disk(self):
        """The process that froze the disk thaws it when its input ends, so it does that even if the test is killed."""
        with subprocess.Popen(self._command("freeze"), stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, start_new_session=True) as freezer:
            if (answer := freezer.stdout.readline().strip()) != "frozen":
                raise Failure(f"h{self.number}: freeze: {answer}")
            yield

    @contextlib.contextmanager
    def full_disk(self):
        """Yields a function that also takes the space that has been freed since."""
        if not self.disk.is_mount():
            raise Failure(f"h{self.number} has no disk of its own")
        path = self.disk / "ballast"
        with open(path, "wb") as ballast:
            def fill():
                for size in (1 << 28, 1 << 20, 1 << 12):
                    try:
                        while True:
                            os.posix_fallocate(ballast.fileno(), path.stat().st_size, size)
                    except OSError as error:
                        if error.errno != errno.ENOSPC:
                            raise

            try:
                fill()
                yield fill
            finally:
                path.unlink()

    def reboot(self, seconds=330):
        """An orderly reboot. Returns when the host is up again."""
        before = self.init()
        self.output("systemctl reboot")
        wait(f"h{self.number} shuts down", lambda: not os.path.exists(f"/proc/{before}"), seconds)
        wait(f"h{self.number} boots", self.is_booted, 90, every=0.5)


MEMBERS = [Host(number) for number in (1, 2, 3)]
APPLICATION = Host(4)
ALL = [*MEMBERS, APPLICATION]


def save_logs(occasion, since=0, hosts=ALL):
    """Copies each host's journal and PostgreSQL's log into a directory, and returns that."""
    directory = LOGS / occasion
    directory.mkdir(parents=True, exist_ok=True)

    def save(host):
        disk = WORK / f"h{host.number}/upper"
        # A host that is off cannot be asked, but its disk can be read.
        reader = host if host.init() else APPLICATION
        copy = SHARE / f"journal{host.number}"
        subprocess.run(["cp", "-aT", disk / "var/log/journal", copy], stderr=subprocess.DEVNULL, check=False)
        journal = reader.output(f"journalctl -o short-iso-precise --since @{since:.0f} -D /mnt/share/{copy.name}")
        subprocess.run(["rm", "-rf", copy], check=False)
        (directory / f"h{host.number}-journal.log").write_text(journal)
        home = host.disk if host.disk.is_mount() else disk / "var/lib/postgresql"
        logs = [*home.glob("*/postgres.log*"), *home.glob("*/log/*.log"), *disk.glob("var/log/postgresql/*.log"),
                *disk.glob("var/lib/profile/*.log")]
        for log in filter(pathlib.Path.is_file, logs):
            (directory / f"h{host.number}-{log.name}").write_bytes(log.read_bytes())

    on_each(hosts, save)
    return directory
