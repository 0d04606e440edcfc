"""A cluster with the production profile of Tests/Support/Profile."""

import os
import signal
import subprocess

import production
from local_cluster import PASSWORD, Cluster
from machine import wait
from members import merge


class ProductionCluster(Cluster):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.clients = []

    def copy(self, host):
        """The host's copy of the profile. It outlasts the loss of the host's disk, like the configuration file."""
        return self.work / f"{host.name}-profile"

    def adjust(self, host, file):
        directory = self.account.directory(self.copy(host))
        for name, text in production.files(profile=directory, repository=self.archive, data=host.disk / "data",
                                           port=host.port, sockets=host.disk).items():
            # A script must not be written while it runs.
            if not (directory / name).exists():
                self.account.write(directory / name, text, 0o700)
        del file["wal_archive"]
        merge(file, production.settings(directory))

    def command(self, host, verb, *words):
        return [self.copy(host) / "profile.sh", verb, f"{host.conninfo} password={PASSWORD} dbname=postgres", *words]

    def create(self):
        leader = super().create()
        leader.require(*self.command(leader, "create", self.new_location()))
        for host in self.hosts:
            host.require(*self.command(host, "alter-system"))
        self.start_clients()
        # pg_cron runs its job once a minute.
        wait("the profile is at work", lambda: leader.require(*self.command(leader, "check")), 120, every=1)
        return leader

    def start_clients(self):
        """They run outside the hosts, so they go on when one is lost."""
        with (self.logs / "clients.log").open("a") as log:
            self.clients = [
                subprocess.Popen([*self.account.prefix, *self.command(host, "client")], cwd=self.work,
                                 stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
                for host in self.hosts]

    def stop_clients(self):
        while self.clients:
            client = self.clients.pop()
            os.killpg(client.pid, signal.SIGKILL)
            client.wait()

    def back_up(self):
        leader = self.settle()
        leader.require(self.copy(leader) / "profile.sh", "back-up")

    def audit_options(self):
        return production.audit_options(self.copy(self.settle()))

    def audit(self, *options):
        self.stop_clients()
        leader = self.settle()
        wait("the profile's writes end", lambda: leader.require(*self.command(leader, "rest")), every=1)
        super().audit("--timeout", "300", *options)
        self.start_clients()

    def keep_logs(self, directory):
        super().keep_logs(directory)
        for host in self.hosts:
            for file in [*host.disk.glob("data/log/*.log"), *self.copy(host).glob("*.log")]:
                (directory / f"{host.name}-{file.name}").write_bytes(file.read_bytes())

    def end(self, keeps=False):
        self.stop_clients()
        super().end(keeps)
