"""A copy of examples/containers, which Compose runs."""

import shutil

import database
from engine import Container, remove_everything, run
from machine import ROOT
from members import Cluster, Member
from waiting import require

NAMES = ("pg1", "pg2", "pg3")
PASSWORD = "secret"
LOGIN = {"password": PASSWORD, "connect_timeout": 3}
# So few addresses that the members soon get each other's former ones.
SMALL_NETWORK = "networks: {default: {ipam: {config: [{subnet: 10.89.7.0/28}]}}}\n"
# Its published port.
PROXY = Member("haproxy", "127.0.0.1", 5000, **LOGIN)


def container(service):
    return Container(f"matriarch-{service}-1")


class Project(Cluster):
    SETTLE_SECONDS = 180

    def __init__(self, directory):
        super().__init__([])
        self.directory = directory
        shutil.rmtree(directory, ignore_errors=True)
        shutil.copytree(ROOT / "examples/containers", directory)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for service in (*NAMES, "haproxy", "zookeeper"):
            self.save_output(service)
        remove_everything()

    def save_output(self, service):
        with open(self.directory / f"{service}.log", "a") as log:
            log.write(container(service).output())

    def compose(self, *arguments):
        return run("docker-compose", *arguments, cwd=self.directory)

    def start(self, image="localhost/matriarch"):
        roles = ("SUPERUSER", "REPLICATION", "RESTAPI", "STORE")
        passwords = "".join(f"{role}_PASSWORD={PASSWORD}\n" for role in roles)
        (self.directory / ".env").write_text(f"MATRIARCH_IMAGE={image}\n{passwords}")
        (self.directory / "compose.override.yaml").write_text(SMALL_NETWORK)
        self.compose("up", "--detach")
        self.locate()
        self.settle()

    def locate(self):
        """A new container may have another address."""
        self.hosts = [Member(name, container(name).address(), **LOGIN) for name in NAMES]

    def member(self, name):
        return self.hosts[NAMES.index(name)]

    def renew(self, name):
        """Replaces a stopped container."""
        self.save_output(name)
        self.compose("up", "--detach", "--no-deps", "--force-recreate", name)
        self.locate()

    def data_directory(self, name):
        return container(name).volume("/var/lib/postgresql") / "pgdata"

    def query(self, name, sql):
        """The first column of the answer from a member, or through HAProxy."""
        return [row[0] for row in database.sql(self.member(name) if name else PROXY, sql)]

    def whole(self):
        """Both standbys belong to the quorum, and have caught up."""
        roles = self.hosts[0].roles()
        require(sorted(roles.values(), key=str) == [("leader", "running"), *[("quorum_standby", "streaming")] * 2],
                roles)
        current = ("select count(*) from pg_stat_replication "
                   "where sync_state = 'quorum' and pg_current_wal_lsn() - replay_lsn < 100000")
        return self.query(None, current) == [2] and next(host for host in self.hosts if "leader" in roles[host.name])
