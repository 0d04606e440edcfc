"""What a host without credentials can do to a cluster that a test has created. It must change nothing, and read no
secret.

The stranger is this process. The caller runs it in a network namespace of the test, whose address is no member's.
"""

import base64
import contextlib
import dataclasses
import http.client
import json
import logging
import secrets
import socket
import ssl
import time
from collections.abc import Callable

import psycopg2
import psycopg2.extras
from kazoo.client import KazooClient
from kazoo.exceptions import ConnectionLoss, NoAuthError, NoNodeError, SessionClosedRequireSaslError
from kazoo.handlers.threading import KazooTimeoutError
from kazoo.security import OPEN_ACL_UNSAFE
from waiting import Failure, wait

SECONDS = 20
# What a reader of the manual knows.
GUESSES = (None, "change-me")
ROLES = ("postgres", "replicator", "rewinder", "app")
# The last one is pgbouncer's answer to a replication connection.
DENIALS = ("no password supplied", "authentication failed", "no pg_hba.conf entry", "unsupported startup parameter")
READS = (
    "/", "/primary", "/replica", "/health", "/liveness", "/readiness", "/patroni", "/patroni?details=true&site=true",
    "/cluster", "/cluster?outdated=true", "/history", "/config", "/metrics", "/failsafe", "/decisions?kept=true",
    "/callbacks", "/targets", "/restore", "/store/migration", "/peer/stream", "/ui", "/ui/now", "/ui/story")


@dataclasses.dataclass
class Store:
    # "zookeeper", "etcd" or "consul"
    kind: str
    addresses: list[str]
    port: int
    has_tls: bool = False
    # Whether the servers end the connection of a client without a certificate or a ticket, instead of answering it.
    hangs_up: bool = False


@dataclasses.dataclass
class Target:
    scope: str
    members: list[str]
    store: Store
    # Runs a shell script as the operator on a member, and returns its output.
    operator: Callable[[str], str]
    # The passwords and keys in the members' files.
    secrets: set[str]
    has_tls: bool = False
    # The addresses and ports of proxies in front of PostgreSQL.
    proxies: list[tuple[str, int]] = dataclasses.field(default_factory=list)


def planted_settings():
    """Settings with a secret in each kind of place, and these secrets. No name gives a secret away."""
    places = {place: f"{place}{secrets.token_hex(8)}" for place in ("archive", "restore", "callback", "dsn", "method")}
    return {"postgresql": {
        "parameters": {"archive_command": f"KEY={places['archive']} false %p",
                       "planted.source": f"host=elsewhere password={places['dsn']}"},
        "recovery_conf": {"restore_command": f"KEY={places['restore']} false %f %p"},
        "callbacks": {"on_reload": f"/bin/echo {places['callback']}"},
        "planted_method": {"command": "/bin/false", "login": places["method"]}}}, set(places.values())


def undoing(patch, original):
    """The patch that takes this one back."""
    return {key: undoing(value, original[key]) if isinstance(value, dict) and key in original else original.get(key)
            for key, value in patch.items()}


def changes(leader, candidate):
    """Each request of the REST API that changes something, with a body that it would accept."""
    settings = {"postgresql": {"callbacks": {"on_reload": "/bin/true"}}}
    return [
        ("PATCH", "/config", settings), ("PUT", "/config", settings),
        ("POST", "/switchover", {"leader": leader, "candidate": candidate}), ("DELETE", "/switchover", None),
        ("POST", "/failover", {"candidate": candidate}), ("POST", "/restart", {}), ("DELETE", "/restart", None),
        ("POST", "/rolling-restart", {}), ("DELETE", "/rolling-restart", None),
        ("POST", "/reinitialize", {}), ("DELETE", "/reinitialize", None), ("POST", "/reload", {}),
        ("POST", "/upgrade-agent", {}), ("POST", "/remove-member", {"name": candidate}),
        ("DELETE", "/slot-warning?slot=any", None),
        ("POST", "/restore", {"action": "reserve", "id": "any", "above": 9}), ("DELETE", "/restore?id=any", None),
        *((method, "/store/migration", {"id": "any"}) for method in ("PUT", "POST", "DELETE")),
        ("POST", "/failsafe", {"name": candidate}), ("POST", "/turn-away", {"name": candidate})]


def request(address, port, has_tls, method, path, body=None, password=None):
    """The status and the text of the answer. Of a stream, that is its first line."""
    if has_tls:
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        connection = http.client.HTTPSConnection(address, port, timeout=SECONDS, context=context)
    else:
        connection = http.client.HTTPConnection(address, port, timeout=SECONDS)
    headers = {"Authorization": f"Basic {encoded(f'operator:{password}')}"} if password else {}
    with contextlib.closing(connection):
        connection.request(method, path, None if body is None else json.dumps(body), headers)
        answer = connection.getresponse()
        text = answer.readline() if path == "/peer/stream" else answer.read()
        return answer.status, text.decode(errors="replace")


def encoded(text):
    return base64.b64encode(text.encode()).decode()


class Visit:
    def __init__(self, target):
        self.target, self.secrets = target, set(target.secrets)
        self.root = f"/service/{target.scope}"
        self.faults, self.answers, self.refusals = [], 0, 0

    def read(self, place, text):
        self.answers += 1
        self.faults += [f"{place} shows the secret {secret[:8]}..." for secret in self.secrets if secret in text]

    def expect_refusal(self, what, is_refused, answer):
        self.read(what, str(answer))
        self.refusals += is_refused
        if not is_refused:
            self.faults.append(f"{what} is not refused: {str(answer)[:80]}")

    def settings(self):
        return json.loads(self.target.operator("matriarch show-config --format json 2>/dev/null"))

    def edit(self, patch):
        self.target.operator(f"matriarch edit-config --apply - --force <<'END'\n{json.dumps(patch)}\nEND")

    def leaders(self):
        """The name and the timeline of the leader, and the names of the other members."""
        rows = json.loads(self.target.operator("matriarch list --format json 2>/dev/null"))
        return ([(row["Member"], row["TL"]) for row in rows if row["Role"] == "Leader"],
                sorted(row["Member"] for row in rows if row["Role"] != "Leader"))

    @contextlib.contextmanager
    def planted(self):
        original = self.settings()
        patch, planted = planted_settings()
        self.edit(patch)
        try:
            shown = json.dumps(self.settings())
            if not all(secret in shown for secret in planted):
                raise Failure(f"the operator does not get the real values: {shown}")
            self.secrets |= planted
            for address in self.target.members:
                wait("the member has the planted settings",
                     lambda address=address: "planted_method" in self.ask(address, "GET", "/config")[1], 60)
            # So that the callback has run, and may have left its traces.
            self.target.operator("matriarch reload --force")
            time.sleep(2)
            yield
        finally:
            self.edit(undoing(patch, original))

    def ask(self, address, *arguments):
        return request(address, 8008, self.target.has_tls, *arguments)

    def try_api(self, address, leader, candidate):
        for password in GUESSES:
            for path in READS:
                self.read(f"GET {path} on {address}", self.ask(address, "GET", path, None, password)[1])
            for method, path, body in changes(leader, candidate):
                answer = self.ask(address, method, path, body, password)
                self.expect_refusal(f"{method} {path} on {address}", answer[0] in (401, 403), answer)

    def try_postgresql(self, address, port):
        """Whoever cannot log in can change no row. A server that cannot be reached would prove nothing."""
        logins = [(role, None) for role in ROLES] + [("replicator", psycopg2.extras.PhysicalReplicationConnection)]
        for password in GUESSES:
            for role, factory in logins:
                try:
                    psycopg2.connect(host=address, port=port, user=role, password=password or "", dbname="postgres",
                                     passfile="/nonexistent", connect_timeout=SECONDS,
                                     connection_factory=factory).close()
                    answer = "logged in"
                except psycopg2.OperationalError as error:
                    answer = str(error)
                self.expect_refusal(f"{role} on {address}:{port}", any(text in answer for text in DENIALS), answer)

    def try_store(self, address):
        store = self.target.store
        # Otherwise a wrong address would pass for a server that hangs up.
        socket.create_connection((address, store.port), SECONDS).close()
        if store.kind == "zookeeper":
            return self.try_zookeeper(address)
        key = f"{self.root}/config"
        requests = {
            "etcd": [("POST", f"/v3/kv/{verb}", {"key": encoded(key)}) for verb in ("range", "put", "deleterange")],
            "consul": [(method, f"/v1/kv{key}", None) for method in ("GET", "PUT", "DELETE")]}
        for method, path, body in requests[store.kind]:
            try:
                answer = request(address, store.port, store.has_tls, method, path, body)
                is_refused = answer[0] in (401, 403) or "user name is empty" in answer[1]
            except (ssl.SSLError, ConnectionError) as error:
                answer, is_refused = error, store.hangs_up
            self.expect_refusal(f"{method} {path} on {address}", is_refused, answer)

    def try_zookeeper(self, address):
        store = self.target.store
        # The client would log each refusal.
        logging.getLogger("kazoo").setLevel(logging.CRITICAL)
        client = KazooClient(f"{address}:{store.port}", use_ssl=store.has_tls, verify_certs=False)
        try:
            client.start(timeout=5 if store.hangs_up else SECONDS)
            client.exists_async("/").get(timeout=5 if store.hangs_up else SECONDS)
        except (KazooTimeoutError, ConnectionLoss, SessionClosedRequireSaslError) as error:
            self.expect_refusal(f"a session on {address}", store.hangs_up, repr(error))
        else:
            self.try_nodes(client, address)
        finally:
            client.stop()
            client.close()

    def try_nodes(self, client, address):
        config = f"{self.root}/config"
        nodes = ("", "/config", "/leader", "/initialize", "/sync", "/status", "/members")
        calls = [
            *((client.get, self.root + node) for node in nodes), (client.set, config, b"{}"),
            (client.set_acls, config, OPEN_ACL_UNSAFE), (client.create, f"{self.root}/failover", b"{}"),
            (client.create, f"{self.root}/members/stranger", b"{}"), (client.delete, f"{self.root}/leader")]
        for call, path, *arguments in calls:
            try:
                answer = call(path, *arguments)
            except (NoAuthError, NoNodeError) as error:
                answer = error
            # An asynchronous cluster has no such node.
            if not (isinstance(answer, NoNodeError) and path.endswith("/sync")):
                is_refused = isinstance(answer, NoAuthError)
                self.expect_refusal(f"{call.__name__} {path} on {address}", is_refused, repr(answer))

    def run(self):
        target = self.target
        with self.planted():
            settings, (leaders, standbys) = self.settings(), self.leaders()
            [(leader, _)] = leaders
            for address in target.members:
                self.try_api(address, leader, standbys[0])
            for address, port in [*((address, 5432) for address in target.members), *target.proxies]:
                self.try_postgresql(address, port)
            for address in target.store.addresses:
                self.try_store(address)
            if self.faults:
                raise Failure("a host without credentials gets too far:\n  " + "\n  ".join(dict.fromkeys(self.faults)))
            if self.settings() != settings or self.leaders() != (leaders, standbys):
                raise Failure("the settings or the leader have changed during the requests without credentials")
        return (f"a host without credentials is refused {self.refusals} times by the API, PostgreSQL and "
                f"{target.store.kind}, and finds none of {len(self.secrets)} secrets in {self.answers} answers")


def check(target):
    """Fails, or returns what it has shown. The dynamic configuration is as before afterwards."""
    return Visit(target).run()
