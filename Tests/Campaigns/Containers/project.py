"""A copy of examples/containers, which Compose runs."""

import contextlib
import json
import shutil
import urllib.request

import psycopg2
from engine import ROOT, Container, remove_everything, run
from waiting import Failure, wait

NAMES = ("pg1", "pg2", "pg3")
PASSWORD = "secret"
# So few addresses that the members soon get each other's former ones.
SMALL_NETWORK = "networks: {default: {ipam: {config: [{subnet: 10.89.7.0/28}]}}}\n"


def container(service):
    return Container(f"matriarch-{service}-1")


class Project:
    def __init__(self, directory):
        self.directory = directory
        self.addresses = {}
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
        self.addresses = {name: container(name).address() for name in NAMES}
        self.wait_until_whole()

    def renew(self, name):
        """Replaces a stopped container."""
        self.save_output(name)
        self.compose("up", "--detach", "--no-deps", "--force-recreate", name)
        self.addresses[name] = container(name).address()

    def data_directory(self, name):
        return container(name).volume("/var/lib/postgresql") / "pgdata"

    def connect(self, name=None):
        """To a member, or through HAProxy's published port."""
        connection = psycopg2.connect(
            host=self.addresses[name] if name else "127.0.0.1", port=5432 if name else 5000,
            user="postgres", password=PASSWORD, connect_timeout=3)
        connection.autocommit = True
        return connection

    def query(self, name, sql):
        with contextlib.closing(self.connect(name)) as connection, connection.cursor() as cursor:
            cursor.execute(sql)
            return [row[0] for row in cursor.fetchall()] if cursor.description else None

    def wait_until_whole(self):
        """Returns the leader, once both standbys belong to the quorum and have caught up."""
        def leader():
            with urllib.request.urlopen(f"http://{self.addresses['pg1']}:8008/cluster", timeout=5) as response:
                members = json.load(response)["members"]
            states = sorted((member["role"], member["state"], member["name"]) for member in members)
            if [state[:2] for state in states] != [("leader", "running"), *[("quorum_standby", "streaming")] * 2]:
                raise Failure(states)
            current = ("select count(*) from pg_stat_replication "
                       "where sync_state = 'quorum' and pg_current_wal_lsn() - replay_lsn < 100000")
            return self.query(None, current) == [2] and states[0][2]

        return wait("the cluster is whole", leader, 180, tolerates=(Failure, OSError, psycopg2.Error))
