"""Clusters with small segments that keep little WAL, one kind for each archiver."""

import contextlib
import itertools
import os
import pathlib
import re
import stat
import time

from local_cluster import EXAMPLES, PASSWORD, Cluster, Host
from machine import Failure, wait
from members import merge

SEGMENT = 2 ** 20
# It writes in place, like cp. Only the files that are smaller than a segment are copied at once.
SLOW_COPY = f"""#!/bin/sh
[ "$(wc -c <"$1")" -eq {SEGMENT} ] || exec cp "$1" "$2"
exec >"$2"
head -c {SEGMENT // 2} "$1" && sleep 3 && tail -c +{SEGMENT // 2 + 1} "$1"
"""
# The kernel releases the lock when the host is lost. The pause lets every call last long enough to meet another.
TEMPORARY_NAME = """#!/bin/sh
exec 9>>{lock}
if ! flock -n 9; then
    echo "$(date +%T.%3N) {host}: $1 during $(cat {lock})" | tee -a {overlaps} >&2
    exit 1
fi
echo "$1" >{lock}
sleep 0.2
[ ! -e "{archive}/$2" ] || exec cmp "$1" "{archive}/$2"
cp "$1" {archive}/{host}.tmp && mv {archive}/{host}.tmp "{archive}/$2"
"""


def ini(section, settings):
    return f"[{section}]\n" + "".join(f"{key}={value}\n" for key, value in settings.items())


class BuiltIn(Cluster):
    # The average time between segments that the load aims at, and the time in which a backlog must be archived.
    pace, patience = 0.5, 90
    # The share of the events that have an outage.
    outage_rate = 0.2
    reads_back = True
    events = ("switchover", "restart", "agent restart", "lost host", "failback")

    def __init__(self, *arguments):
        super().__init__(*arguments)
        # Each of these directories must be sufficient for a recovery.
        self.repositories = [self.archive]

    def adjust(self, host, file):
        file["bootstrap"]["initdb"].append({"wal-segsize": str(SEGMENT // 2 ** 20)})
        dynamic = file["bootstrap"]["dcs"]
        dynamic["retry_timeout"] = max(1, (self.plan.ttl - 1) // 2)
        dynamic["postgresql"]["parameters"] |= {"wal_keep_size": "16MB", "min_wal_size": "2MB", "max_wal_size": "8MB"}
        file["postgresql"]["parameters"]["wal_recycle"] = "on"

    def has(self, name):
        return all(any(repository.rglob(f"{name}*")) for repository in self.repositories)

    def outages(self):
        """The groups of repositories that can be unreachable together."""
        return [self.repositories]

    def recovery_options(self, _repository):
        """The options that restrict the audit to this repository."""
        return []

    def overlaps(self):
        """The calls of archive_command that began during another call on the same host."""
        return []

    def torn(self):
        """The names of the incomplete files in the archive that nobody writes any more."""
        return set()

    def lose(self, host):
        """Cuts the power of the leader's host. Returns a remark on that moment."""
        host.cut_power()
        return ""


class PushedAhead(BuiltIn):
    """Each event is the loss of the leader's host while it pushes a backlog ahead."""

    events, outage_rate = ("lost host",), 0

    def names(self, pattern):
        return {file.name for file in self.archive.glob(f"*/*/{'?' * 16}/{pattern}")}

    def lose(self, host):
        earlier, deadline = self.names("*.new"), time.monotonic() + 90
        while True:
            self.archive.chmod(0)
            host.sql(*["select pg_logical_emit_message(true, '', random()::text)", "select pg_switch_wal()"] * 20)
            self.archive.chmod(0o700)
            timeline = host.sql("select left(pg_walfile_name(pg_switch_wal()), 8)", "select pg_reload_conf()")[:8]
            end = time.monotonic() + 3
            while not (is_ahead := len(self.names(f"{timeline}*.new") - earlier) > 1) and time.monotonic() < end:
                time.sleep(0.002)
            if is_ahead:
                break
            if time.monotonic() > deadline:
                raise Failure("nothing is pushed ahead")
        host.cut_power()
        per_log = 2 ** 32 // SEGMENT
        numbers = sorted(int(name[8:16], 16) * per_log + int(name[16:24], 16)
                         for name in self.names(f"{timeline}{'?' * 16}.zst"))
        if holes := [number + 1 for number, after in itertools.pairwise(numbers) if after != number + 1]:
            raise Failure(f"the lost host has left a gap at segment {holes[0]:X} of timeline {timeline}")
        return f", {len(self.names('*.new') - earlier)} under way"

    def audit(self, *options):
        """Each leader has inherited a backlog, and was lost before it had archived that. The last one gets the time."""
        known = None
        while known != (known := self.names("*.zst")):
            time.sleep(10)
        super().audit(*options)


class Copy(BuiltIn):
    def adjust(self, host, file):
        super().adjust(host, file)
        if not self.reads_back:
            del file["postgresql"]["recovery_conf"]["restore_command"]

    def audit_options(self):
        return [*super().audit_options(), "--restore-command", f"cp {self.archive}/%f %p"]

    def has(self, name):
        with contextlib.suppress(FileNotFoundError):
            return (self.archive / name).stat().st_size >= (1 if name.endswith((".history", ".backup")) else SEGMENT)

    def torn(self):
        short = {name for name in os.listdir(self.archive) if not self.has(name)}
        for process in pathlib.Path("/proc").glob("[0-9]*") if short else []:
            for link in self.descriptors(process):
                with contextlib.suppress(OSError):
                    if (file := link.readlink()).parent == self.archive and link.lstat().st_mode & stat.S_IWUSR:
                        short.discard(file.name)
        return {name for name in short if not self.has(name)}

    @staticmethod
    def descriptors(process):
        try:
            return list((process / "fd").iterdir())
        except OSError:
            return []


class SlowCopy(Copy):
    # The rest of the archiver's time is for partial segments and outages.
    pace, patience = 5, 240

    def adjust(self, host, file):
        super().adjust(host, file)
        self.account.write(script := self.work / "slow-cp", SLOW_COPY, 0o700)
        parameters = file["postgresql"]["parameters"]
        parameters["archive_command"] = parameters["archive_command"].replace("&& cp ", f"&& {script} ")


class TemporaryName(Copy):
    """A script that relies on being called as PostgreSQL calls it: one call at a time on a host."""

    def adjust(self, host, file):
        super().adjust(host, file)
        script = self.work / f"{host.name}-archive"
        self.account.write(script, TEMPORARY_NAME.format(
            host=host.name, lock=host.disk / "archive.lock", archive=self.archive, overlaps=self.overlap_log), 0o700)
        file["postgresql"]["parameters"]["archive_command"] = f"{script} %p %f"

    @property
    def overlap_log(self):
        return self.logs / "overlaps.log"

    def overlaps(self):
        return self.overlap_log.read_text().splitlines() if self.overlap_log.exists() else []

    def torn(self):
        return {name for name in super().torn() if not name.endswith(".tmp")}


class PgBackRest(BuiltIn):
    def command(self, host, data=None):
        return f"pgbackrest --config={host.disk}/pgbackrest.conf --stanza=audit --pg1-path={data or host.disk / 'data'}"

    def settings(self, host):
        paths = {f"repo{number}-path": path for number, path in enumerate(self.repositories, 1)}
        return paths | {"lock-path": host.disk / "lock", "spool-path": host.disk / "spool", "compress-type": "lz4",
                        "log-path": self.account.directory(self.logs / f"{host.name}-pgbackrest"), "start-fast": "y"}

    def adjust(self, host, file):
        super().adjust(host, file)
        self.account.write(self.account.directory(host.disk) / "pgbackrest.conf", ini("global", self.settings(host)))
        file["postgresql"]["parameters"]["archive_command"] = f"{self.command(host)} archive-push %p"
        file["postgresql"]["recovery_conf"]["restore_command"] = f'{self.command(host)} archive-get %f "%p"'

    def back_up(self):
        leader = self.settle()
        command = [*self.command(leader).split(), f"--pg1-socket-path={leader.disk}", f"--pg1-port={leader.port}",
                   "--pg1-user=postgres"]
        # The asynchronous archiver may have the lock.
        wait("the repository is created", lambda: leader.require(*command, "stanza-create") or True, 60, every=1)
        for repository in self.repositories:
            leader.require(*command, self.selection(repository), "backup")

    def selection(self, repository):
        return f"--repo={self.repositories.index(repository) + 1}"

    def audit_options(self):
        return []

    def recovery_options(self, repository):
        host, only = self.settle(), self.selection(repository)
        # The host's spool may have files from another repository.
        return ["--restore-command", f"{self.command(host)} {only} --no-archive-async archive-get %f %p",
                "--backup-command", f"{self.command(host, '%d')} {only} restore"]


class AsynchronousPgBackRest(PgBackRest):
    # There are three kinds of outage.
    outage_rate = 0.5

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.repositories = [self.account.directory(self.archive / name) for name in ("repo1", "repo2")]

    def settings(self, host):
        return super().settings(host) | {"archive-async": "y"}

    def outages(self):
        first, second = self.repositories
        return [[first], [second], [first, second]]


class Barman(BuiltIn):
    """As in the example. All hosts see Barman's directory. Its own processes have a host that is never lost."""

    # On a busy machine, `barman get-wal` takes up to 2 s, and a standby streams only when it has overtaken the archive.
    pace = 6
    CRON_SECONDS = 5

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.example = (EXAMPLES / "barman.yml").read_text().replace("/var/lib/barman", str(self.archive))
        self.server, self.cron = Host(self, "backup", self.ports[7], self.ports[8]), None

    def configure_barman(self, host):
        """Writes the server's section from the example's comment, with the addresses of this cluster."""
        server = dict(re.findall(r"^#   (\w+) = (.*)$", self.example, re.M))
        addresses = ",".join(member.address for member in self.hosts)
        ports = ",".join(str(member.port) for member in self.hosts)
        for key in ("conninfo", "streaming_conninfo"):
            server[key] = server[key].replace("host=pg1,pg2,pg3", f"host={addresses} port={ports} password={PASSWORD}")
        server |= {"path_prefix": self.postgres, "immediate_checkpoint": "true"}
        general = {"barman_user": self.work.owner(), "barman_home": self.archive, "log_file": self.logs / "barman.log"}
        self.account.write(self.account.directory(host.disk) / ".barman.conf",
                           ini("barman", general) + ini("demo", server))

    def adjust(self, host, file):
        import yaml  # Not for --help, which runs before it is installed.

        super().adjust(host, file)
        self.configure_barman(host)
        example = yaml.safe_load(self.example.replace("/var/lib/postgresql/demo", str(host.disk / "data")))
        # The rest of `bootstrap` is for restoring a backup.
        merge(file["bootstrap"]["dcs"], example["bootstrap"]["dcs"])
        merge(file["postgresql"], example["postgresql"])

    def back_up(self):
        self.configure_barman(self.server)
        self.server.boot()
        self.cron = self.server.spawn(self.logs / "barman-cron.log", "sh", "-c",
                                      f"while :; do barman cron; sleep {self.CRON_SECONDS}; done")
        leader = self.settle()
        wait("Barman streams from its slot",
             lambda: leader.sql("select active from pg_replication_slots where slot_name = 'barman'") == "t")
        leader.sql("select pg_create_restore_point('a switch needs new WAL')")
        self.server.require("barman", "switch-wal", "--archive", "demo")
        wait("Barman's check passes", lambda: self.server.require("barman", "check", "demo"), every=1)
        self.server.require("barman", "backup", "--wait", "demo")

    def has(self, name):
        # The file must have come from archive_command, whether or not the stream has also delivered it.
        is_pushed = f"from file archival: demo/{name}\n" in (self.logs / "barman.log").read_text()
        return is_pushed and (self.archive / "demo/wals" / name[:16] / name).exists()

    def audit_options(self):
        return ["--restore-command", "barman get-wal demo %f > %p",
                "--backup-command", "barman recover --get-wal demo oldest %d"]

    def end(self, keeps=False):
        self.server.cut_power()
        if self.cron:
            self.cron.wait()
        super().end(keeps)


ARCHIVERS = {"wal_archive": BuiltIn, "pushed-ahead": PushedAhead, "cp": Copy, "slow-cp": SlowCopy,
             "temporary-name": TemporaryName, "pgbackrest": PgBackRest, "pgbackrest-async": AsynchronousPgBackRest,
             "barman": Barman}
