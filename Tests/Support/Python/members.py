"""A member and a cluster, wherever they run. Each place adds how its hosts start, stop and run commands."""

import contextlib
import json
import os
import pathlib
import re

import machine
import network
from machine import wait
from waiting import require


def merge(settings, other):
    """Merges the other tree into the first one, and returns that."""
    for key, value in other.items():
        if isinstance(value, dict):
            value = merge(settings[key] if isinstance(settings.get(key), dict) else {}, value)
        settings[key] = value
    return settings


class Member:
    """A host's PostgreSQL, REST API, processes and files, as this process sees them."""

    # How long `get` waits for an answer.
    REST_SECONDS = 5

    def __init__(self, name, address, port=5432, rest_port=8008, data=None, **libpq):
        """`libpq` has the password, and any other parameters for connections to its PostgreSQL."""
        self.name, self.address, self.port, self.rest_port, self.data = name, address, port, rest_port, data
        self.state = data and data.with_suffix(".matriarch")
        self.conninfo = f"host={address} port={port} user=postgres"
        self.libpq = {"host": address, "port": port, "user": "postgres", "dbname": "postgres", "connect_timeout": 10,
                      **libpq}

    # What a place supplies

    def program(self, name):
        """The path of one of PostgreSQL's programs on this machine."""
        raise NotImplementedError

    def namespace(self):
        """The link in /proc to its process namespace."""
        raise NotImplementedError

    def operate(self, *words):
        """Runs `matriarch` with these words and its configuration file. That must succeed. Returns the output."""
        raise NotImplementedError

    # SQL. database.py has sessions, and rows with types.

    def psql(self, database="postgres"):
        parameters = " ".join(f"{name}={value}" for name, value in (self.libpq | {"dbname": database}).items())
        return [self.program("psql"), "-XqAtw", parameters]

    def sql(self, *statements, database="postgres"):
        """Runs statements as a superuser, and returns what they print."""
        status, output = machine.run([*self.psql(database), "-v", "ON_ERROR_STOP=1",
                                      *(f"--command={statement}" for statement in statements)])
        require(not status, f"{self.name}, database {database}: {output.strip()}")
        return output.strip()

    def rows(self, query):
        return json.loads(self.sql(f"select coalesce(json_agg(q), '[]')::text from ({query}) q"))

    # The REST API

    def url(self, path):
        return f"http://{self.address}:{self.rest_port}{path}"

    def ask(self, path, body=None, method=None, seconds=None, login=None):
        """The status and the text of the answer; (0, the error) if there is none."""
        method = method or ("GET" if body is None else "POST")
        return network.ask(method, self.url(path), body, seconds or self.REST_SECONDS, login)

    def get(self, path, parse=json.loads, seconds=None):
        """The document, if its status is 200."""
        status, text = self.ask(path, seconds=seconds)
        with contextlib.suppress(ValueError):
            return parse(text) if status == 200 else None
        return None

    def request(self, method, path, body=None, statuses=(200, 202)):
        """The text of an answer that must have one of these statuses, and may take long."""
        return network.request(method, self.url(path), body, 120, statuses)

    def listed(self):
        """The members that it finds in the store; none if it does not answer."""
        return (self.get("/cluster") or {}).get("members", [])

    def roles(self):
        """Their roles and states, by name."""
        return {row["name"]: (row.get("role"), row.get("state")) for row in self.listed()}

    # Processes and files

    def pids(self, title="", owner=None):
        return machine.pids_in(self.namespace(), title, owner)

    def processes(self, owner=None):
        """The name of each process, by its ID."""
        names = {}
        for pid in self.pids(owner=owner):
            with contextlib.suppress(OSError):
                names[pid] = pathlib.Path(f"/proc/{pid}/comm").read_text().strip()
        return names

    def programs(self):
        """The same for the user that runs the agent and PostgreSQL."""
        return self.processes(self.data.parent.stat().st_uid)

    def state_files(self):
        """The size of each file in state_dir, by its path there."""
        sizes = {}
        for place, _, names in os.walk(self.state):
            for path in (pathlib.Path(place, name) for name in names):
                with contextlib.suppress(FileNotFoundError):
                    sizes[str(path.relative_to(self.state))] = path.lstat().st_size
        return sizes


class Cluster:
    # How long it may take to become whole.
    SETTLE_SECONDS = 120

    def __init__(self, hosts):
        self.hosts = hosts

    def leader(self):
        return next((host for host in self.hosts if host.get("/primary")), None)

    def require_leader(self):
        require(leader := self.leader(), "there is no leader")
        return leader

    def wait_for_leader(self, seconds=120):
        return wait("a member leads", self.leader, seconds, every=0.5)

    def whole(self):
        """The leader, if all members are as the campaign needs them. Otherwise it is false, or fails with a reason."""
        raise NotImplementedError

    def settle(self, seconds=None):
        """Waits until the cluster is whole, and returns the leader."""
        return wait("the cluster is whole", self.whole, seconds or self.SETTLE_SECONDS, every=0.4)

    def operate(self, *words):
        return self.hosts[0].operate(*words)

    def keys(self):
        """The text of each key in the store. It is None for sessions' keys and requests, which a backup only names."""
        output = self.operate("store", "backup")
        backup, _ = json.JSONDecoder().raw_decode(output, output.index("{"))
        return backup["entries"] | dict.fromkeys(backup["left_out"])

    def findings(self):
        """What `list` complains of below its table. Each finding begins with a blank, and its remedy with two."""
        texts = re.findall(r"^ \S.*(?:\n  .*)*", self.operate("list"), re.M)
        return [" ".join(text.split()) for text in texts if not text.startswith(" health_check passes on ")]

    def wait_for_archive(self, leader=None):
        query = "select name from pg_ls_archive_statusdir() where name ~ 'ready$'"
        wait("the WAL is archived", lambda: not (leader or self.wait_for_leader()).rows(query), 120, every=0.5)

    def recycle_wal(self, segments=14):
        """A server in use has old WAL segments to reuse. A new one has to create each, even during a shutdown."""
        leader = self.settle()
        for _ in range(segments):
            leader.sql("select pg_logical_emit_message(true, 'ballast', '')", "select pg_switch_wal()")
        for _ in range(2):
            self.wait_for_archive(leader)
            end = leader.sql("checkpoint", "select pg_current_wal_lsn()::text")
            query = f"select 1 where pg_last_wal_replay_lsn() >= '{end}'"
            for host in self.hosts:
                if host is not leader:
                    wait("the standby has the checkpoint", lambda host=host, query=query: host.sql(query))
                    host.sql("checkpoint")
