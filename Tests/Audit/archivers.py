"""Clusters with small segments that keep little WAL, one kind for each archiver."""

import contextlib
import os
import pathlib
import stat

from cluster import Cluster

SEGMENT = 2 ** 20
# It writes in place, like cp. Only the files that are smaller than a segment are copied at once.
SLOW_COPY = f"""#!/bin/sh
[ "$(wc -c <"$1")" -eq {SEGMENT} ] || exec cp "$1" "$2"
exec >"$2"
head -c {SEGMENT // 2} "$1" && sleep 3 && tail -c +{SEGMENT // 2 + 1} "$1"
"""


class BuiltIn(Cluster):
    # The average time between segments that the load aims at, and the time in which a backlog must be archived.
    pace, patience = 0.5, 90
    reads_back = True

    def adjust(self, host, file):
        file["bootstrap"]["initdb"].append({"wal-segsize": str(SEGMENT // 2 ** 20)})
        dynamic = file["bootstrap"]["dcs"]
        dynamic["retry_timeout"] = max(1, (self.plan.ttl - 1) // 2)
        dynamic["postgresql"]["parameters"] |= {"wal_keep_size": "16MB", "min_wal_size": "2MB", "max_wal_size": "8MB"}
        file["postgresql"]["parameters"]["wal_recycle"] = "on"

    def has(self, name):
        return any(self.archive.rglob(f"{name}*"))

    def torn(self):
        """The names of the incomplete files in the archive that nobody writes any more."""
        return set()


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


class PgBackRest(BuiltIn):
    def command(self, data):
        return f"pgbackrest --config={self.work}/pgbackrest.conf --stanza=audit --pg1-path={data}"

    def adjust(self, host, file):
        super().adjust(host, file)
        self.account.write(self.work / "pgbackrest.conf", (
            f"[global]\nrepo1-path={self.archive}\nlock-path={self.work}/lock\nspool-path={self.work}/spool\n"
            f"log-path={self.logs}\ncompress-type=lz4\nstart-fast=y\n"))
        command = self.command(host.disk / "data")
        file["postgresql"]["parameters"]["archive_command"] = f"{command} archive-push %p"
        file["postgresql"]["recovery_conf"]["restore_command"] = f'{command} archive-get %f "%p"'

    def back_up(self):
        leader = self.settle()
        for verb in ("stanza-create", "backup"):
            leader.require(*self.command(leader.disk / "data").split(), f"--pg1-socket-path={leader.disk}",
                           f"--pg1-port={leader.port}", "--pg1-user=postgres", verb)

    def audit_options(self):
        return ["--backup-command", f"{self.command('%d')} restore"]


ARCHIVERS = {"wal_archive": BuiltIn, "cp": Copy, "slow-cp": SlowCopy, "pgbackrest": PgBackRest}
