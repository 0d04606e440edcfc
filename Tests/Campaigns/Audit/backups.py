#!/usr/bin/env python3
"""Scheduled backups by pgBackRest into an encrypted repository in S3 (MinIO), configured as in examples/backups.

The backups must continue across two failovers and an outage of S3, a new standby is made from them, and a restore to
a time must pass the audit. It needs root, for the hosts' namespaces, and takes about a quarter of an hour.
Exit status: 0 if it passes, 1 if it fails, 2 if the arguments are wrong.
"""

import argparse
import configparser
import itertools
import json
import re
import secrets
import subprocess
import sys
import time

import judge
import machine
import workload
from command_line import parse_with_common_options, path
from clients import ledger_numbers, writer_on_leader
from local_cluster import EXAMPLES, Cluster, Plan
from machine import Failure, wait
from members import merge
from waiting import require

PGBACKREST = ("pgbackrest", "--stanza=demo")
# The hosts share their files, so a command for another host can run on this one.
SSH = '#!/bin/sh\nfor last; do :; done\nexec sh -c "$last"\n'


class BackedUp(Cluster):
    has_backup = False

    def __init__(self, options):
        super().__init__(
            Plan(options.bin, options.pg_bin, False, False, 12), machine.Account(options.account), options.dir
        )
        self.options, self.secret, self.s3 = options, secrets.token_hex(24), None
        self.account.write(self.work / "ssh", SSH, 0o700)
        self.account.directory(self.archive / "backups")
        keys = self.account.directory(self.work / "certs")
        machine.run(
            [
                *self.account.prefix,
                "openssl",
                "req",
                "-x509",
                "-newkey",
                "rsa:2048",
                "-nodes",
                "-subj",
                "/CN=localhost",
                "-addext",
                "subjectAltName=DNS:localhost",
                "-keyout",
                keys / "private.key",
                "-out",
                keys / "public.crt",
            ]
        )

    def start_s3(self):
        with (self.logs / "minio.log").open("a") as log:
            self.s3 = subprocess.Popen(
                [
                    *self.account.prefix,
                    self.options.minio,
                    "server",
                    "--address",
                    f"127.0.0.1:{self.ports[7]}",
                    "--certs-dir",
                    self.work / "certs",
                    self.archive,
                ],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env={
                    "PATH": "/usr/bin:/bin",
                    "HOME": str(self.work),
                    "MINIO_ROOT_USER": "audit",
                    "MINIO_ROOT_PASSWORD": self.secret,
                    "MINIO_UPDATE": "off",
                    "MINIO_BROWSER": "off",
                },
            )

    def stop_s3(self):
        if self.s3:
            self.s3.kill()
            self.s3.wait()

    def environment(self, host):
        return [f"PATH={self.options.pgbackrest.parent}:/usr/bin:/bin", f"PGBACKREST_CONFIG={host.file}.conf"]

    def adjust(self, host, file):
        import yaml  # Not for --help, which runs before it is installed.

        del file["wal_archive"]
        merge(file, yaml.safe_load((EXAMPLES / "pgbackrest.yml").read_text()))
        # A new standby must not get its data in another way.
        file["postgresql"]["create_replica_methods"] = ["pgbackrest"] if self.has_backup else ["basebackup"]
        settings = configparser.ConfigParser()
        settings.read(EXAMPLES / "pgbackrest.conf")
        settings["global"].update(
            {
                "repo1-s3-endpoint": "localhost",
                "repo1-storage-port": str(self.ports[7]),
                "repo1-s3-key": "audit",
                "repo1-s3-key-secret": self.secret,
                "repo1-cipher-pass": self.secret,
                "io-timeout": "5",
                "cmd-ssh": f"{self.work}/ssh",
                "repo1-storage-ca-file": f"{self.work}/certs/public.crt",
                "log-level-file": "off",
                "lock-path": f"{host.disk}/lock",
                "spool-path": f"{host.disk}/spool",
            }
        )
        for number, other in enumerate([host, *(other for other in self.hosts if other is not host)], 1):
            own = {"path": other.disk / "data", "port": other.port, "socket-path": other.disk, "user": "postgres"}
            own |= {"host-config": f"{other.file}.conf"} if other is not host else {}
            settings["demo"].update({f"pg{number}-{key}": str(value) for key, value in own.items()})
        self.account.write(file_path := host.file.with_suffix(".yml.conf"), "")
        with file_path.open("w") as output:
            settings.write(output, space_around_delimiters=False)

    def repository(self):
        return json.loads(self.wait_for_leader(90).require(*PGBACKREST, "info", "--output=json"))[0]

    def audit_options(self):
        oldest = self.repository()["backup"][0]["label"]
        return ["--backup-command", f"{' '.join(PGBACKREST)} --pg1-path=%d --set={oldest} restore"]

    def runs(self):
        """The leader's record of the jobs."""
        document = self.wait_for_leader(90).get("/patroni?details=true") or {}
        return {run["job"]: run for run in document.get("details", {}).get("archive", {}).get("jobs", [])}

    def metrics(self):
        status, text = self.wait_for_leader(90).ask("/metrics")
        assert status == 200, f"/metrics: status {status}: {text}"
        return text

    def command(self, *words):
        return self.wait_for_leader(90).matriarch(*words)[1]


def next_backup(cluster):
    """Waits for a backup that begins from now on, on the leader's timeline, and for the leader's record of it."""
    since, timeline = time.time(), cluster.wait_for_leader(90).get("/patroni")["timeline"]

    def made():
        last = cluster.repository()["backup"][-1]
        recorded = re.search(r"^matriarch_last_backup_seconds\S* (\d+)", cluster.metrics(), re.M)
        is_new = last["timestamp"]["start"] > since and int(last["archive"]["start"][:8], 16) == timeline
        return is_new and int(recorded[1]) > since - 30 and last

    return wait(f"a new backup is made on timeline {timeline}", made, 420, every=3)["label"]


def first_backups(cluster):
    cluster.start_s3()
    workload.create_tables(leader := cluster.create())
    wait("the repository is created", lambda: leader.require(*PGBACKREST, "stanza-create"), 60, every=1)
    wait(
        "each job has succeeded", lambda: sum("succeeded" in run for run in cluster.runs().values()) == 3, 600, every=1
    )
    repository = cluster.repository()
    require(repository["cipher"] == "aes-256-cbc", f"the repository is not encrypted: {repository['cipher']}")
    require(
        leader.name not in {run["member"] for run in cluster.runs().values()}, f"the leader ran a job: {cluster.runs()}"
    )
    require(
        "the rehearsal restore-test last succeeded" in cluster.command("doctor"), "doctor does not report the rehearsal"
    )
    leader.operate("edit-config", "--force", "-s", "backup.jobs.incremental.schedule=* * * * *")
    return ", ".join(backup["label"] for backup in repository["backup"]) + ", and a rehearsal"


def failover(cluster, during_backup):
    leader = cluster.settle()
    if during_backup:
        leader.operate("edit-config", "--force", "-s", "backup.run_on=leader")
        log = cluster.logs / f"{leader.name}-agent.log"
        known = log.read_text().count("starting the backup")
        wait(
            "the leader begins a backup", lambda: log.read_text().count("starting the backup") > known, 180, every=0.05
        )
    leader.cut_power()
    if during_backup:
        wait(
            "list reports the lost backup", lambda: "has stopped reporting it" in cluster.command("list"), 240, every=3
        )
    label = next_backup(cluster)
    leader.power_on()
    return f"{leader.name} was lost, {cluster.settle().name} leads, {label}"


def outage(cluster):
    cluster.stop_s3()
    line = wait(
        "list reports the failure",
        lambda: re.search(r"the backup incremental failed.*pgbackrest.*", cluster.command("list")),
        300,
        every=3,
    )[0]
    require(
        re.search(r'^matriarch_backup_job_failures.*"incremental"} [1-9]', cluster.metrics(), re.M),
        "no metric has the failure",
    )
    require("the backup incremental failed" in cluster.command("doctor"), "doctor does not report the failure")
    cluster.start_s3()
    label = next_backup(cluster)
    wait("the warning ends", lambda: "the backup incremental" not in cluster.command("list"), every=2)
    return f"{line}\n  then {label}"


def new_standby(cluster):
    leader = cluster.settle()
    host = next(host for host in cluster.hosts if host is not leader)
    host.cut_power()
    machine.remove(host.disk)
    cluster.has_backup = True
    cluster.configure(host)
    host.power_on()
    cluster.settle()
    return f"{host.name} streams"


def restore(cluster, writer):
    writer.stop()
    leader = cluster.settle()
    rows = ledger_numbers(leader)
    target = leader.sql("select now()")
    judge.require_intact(writer.writes, rows)
    leader.sql("drop table ledger")
    next_backup(cluster)
    leader.operate("restore", "--to", target, "--force")
    label = next_backup(cluster)
    cluster.settle().operate("edit-config", "--force", "-s", "backup.jobs.incremental.schedule=0 3 * * 1-6")
    cluster.audit()
    require(ledger_numbers(cluster.settle()) == rows, "the rows differ from those of the target")
    return f"{len(rows)} rows, {label}, and the audit passes"


def only_one_at_a_time(cluster):
    backups = cluster.repository()["backup"]
    for one, later in itertools.pairwise(backups):
        require(one["timestamp"]["stop"] <= later["timestamp"]["start"], f"{one['label']} and {later['label']} overlap")
    logs = "".join(log.read_text() for log in cluster.logs.glob("*-agent.log"))
    require([backup["type"] for backup in backups].count("full") <= 2, "the full backup was repeated")
    require(cluster.secret not in logs, "a log has the secret")
    return f"{len(backups)} backups"


def main():
    parser = argparse.ArgumentParser(prog="Tests/run.sh backups", description=__doc__)
    parser.add_argument("--pgbackrest", type=path, required=True, metavar="PROGRAM")
    parser.add_argument("--minio", type=path, required=True, metavar="PROGRAM")
    options = parse_with_common_options(parser)
    print(
        ", ".join(
            machine.run(command)[1].strip()
            for command in ([options.pg_bin / "postgres", "--version"], [options.pgbackrest, "version"])
        )
    )
    cluster, has_failed = BackedUp(options), False

    def step(title, action, *arguments):
        began = time.monotonic()
        cluster.note(title)
        result = action(cluster, *arguments)
        print(f"ok {time.monotonic() - began:4.0f} s  {title}: {result}")

    try:
        step("the first backups", first_backups)
        writer = writer_on_leader(cluster, pause=0.3)
        step("a failover", failover, False)
        step("a failover during a backup on the leader", failover, True)
        step("an outage of S3", outage)
        step("a new standby from the repository", new_standby)
        step("a restore to a time", restore, writer)
        step("no two backups overlap", only_one_at_a_time)
    except Failure as failure:
        has_failed = True
        print(f"FAILED: {failure}", cluster.keep_failure(options, "backups"), sep="\n")
    finally:
        cluster.stop_s3()
        cluster.end(keeps=has_failed and options.keep)
    print("0 passed, 1 failed" if has_failed else "1 passed, 0 failed")
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
