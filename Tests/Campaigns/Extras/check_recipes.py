"""Follows the procedures for members, passwords, TLS and access to the store while a client writes.
Started by extras.sh.

ZooKeeper is an ensemble of three. etcd and Consul are one server each, with a new cluster.
"""

import collections
import contextlib
import json
import os
import pathlib
import re
import secrets
import ssl
import time

import application
import cluster
import database
import ensemble
import manual
import site_setup
import stores
import yaml
from command_line import select
from common import CLUSTER, begin, configure, edit, end, ok, shell, wait
from hosts import ALL, APPLICATION, MEMBERS
from ledger import Ledger
from network import document

FIRST = MEMBERS[0]
# The application's host also serves as the fourth member.
FOURTH = APPLICATION
PROXY = "/etc/haproxy/haproxy.cfg"
# The procedures change the other passwords.
APP = {"user": "app", "password": "app", "connect_timeout": 30}
THROUGH_PROXY = "host=127.0.0.1 port=5000 dbname=app user=app password=app"
# What the reader puts in the place of `change-me`.
CHOSEN = f"p{secrets.token_hex(16)}"
environment = {"PGPASSWORD": manual.PASSWORD}


def blocks(page, heading):
    """The code blocks below a heading. Callers unpack them, so a new block cannot go unnoticed."""
    return [code.replace("change-me", CHOSEN) for _, code in manual.blocks(page, heading)]


def follow(script, host=FIRST, answers="", fails=False):
    """Runs a block of the manual, which is written for the first host, on this one."""
    script = re.sub(r"\b(pg|store)1\b", rf"\g<1>{host.number}", script)
    exports = " ".join(f"{name}={text}" for name, text in environment.items())
    return shell(f"export {exports}\n{script}", host, fails, answers)


def sql(statement, **login):
    """Through HAProxy."""
    return on_member(APPLICATION, statement, **{"port": 5000} | login)


def on_member(host, statement, **login):
    return database.sql(host, statement, **APP | login)


def listed():
    return {row["Member"]: row for row in json.loads(follow("matriarch list --format json 2>/dev/null"))}


def await_leader(count=3):
    """Waits for a leader with all other members in its quorum, whatever TLS and the passwords are at present."""
    def find():
        rows = listed()
        standbys = [row for row in rows.values() if (row["Role"], row["State"]) == ("Quorum Standby", "streaming")]
        assert len(rows) == count == len(standbys) + 1, rows
        return next((host for host in ALL[:count] if rows[host.name]["Role"] == "Leader"), None)

    return wait("one member leads, and the others stream", find)


def proxy_logs():
    """What each HAProxy process has logged, the newest last."""
    return APPLICATION.run("journalctl --unit haproxy --output cat").split("Reloading HAProxy")


def marked_down():
    return set(re.findall(r"Server (\S+) is DOWN", proxy_logs()[-1]))


class Client:
    """Writers through HAProxy: one for each HAProxy process, and one that connects for each write."""

    def __init__(self, stack):
        self.stack, self.ledger, self.names, self.reloads = stack, Ledger(), [], []
        self.add("newcomer")
        self.add("session")

    def add(self, name):
        self.stack.enter_context(application.writer(name, THROUGH_PROXY))
        self.names.append(name)
        self.await_commits()

    def await_commits(self):
        now = time.monotonic()
        wait("the client commits", lambda: all(
            sum(write.sent > now for write in self.ledger.writes(name)) >= 5 for name in self.names))

    def reload_proxy(self, script):
        """Runs commands that end with a reload of HAProxy."""
        began, processes = time.monotonic(), len(proxy_logs())
        follow(script, APPLICATION)
        wait("HAProxy reloads", lambda: len(proxy_logs()) > processes)
        servers = APPLICATION.run(f"cat {PROXY}").split("listen replicas")[0]
        others = len(re.findall(r"(?m)^ *server ", servers)) - 1
        wait("HAProxy finds the primary", lambda: sum(name.startswith("primary/") for name in marked_down()) >= others)
        self.add(f"session{len(self.names)}")
        self.reloads.append((began, time.monotonic()))

    def errors(self):
        """Also returns how many new connections failed in a reload, which docs/tasks/members.md allows."""
        errors = [(name, at, message) for name in self.names for at, message in self.ledger.errors(name)]
        counted = [(name, message) for name, at, message in errors
                   if name != "newcomer" or not any(began < at < ended for began, ended in self.reloads)]
        return counted, len(errors) - len(counted)


@contextlib.contextmanager
def undisturbed(what):
    """The client gets no error and loses no commit, and the primary neither changes nor restarts."""
    identity = "select inet_server_addr(), pg_postmaster_start_time()"
    before, began = sql(identity), time.monotonic()
    with contextlib.ExitStack() as stack:
        client = Client(stack)
        yield client
        client.await_commits()
    errors, misrouted = client.errors()
    assert not errors, f"{what}: {len(errors)} errors: {errors[:3]}"
    assert sql(identity) == before, f"{what}: the primary has changed or restarted"
    assert not application.missing(APPLICATION, client.ledger, port=5000, **APP), f"{what}: commits are lost"
    times = [write.acknowledged - write.sent for name in client.names for write in client.ledger.writes(name)]
    ok(f"{what}: {len(times)} commits in {time.monotonic() - began:.0f} s, slowest {max(times):.1f} s, "
       f"no error; {misrouted} new connections failed in a reload of HAProxy")


def new_cluster(store=None, is_open=True):
    """The first cluster with a role for pg_rewind and a long lease. A named store runs on the first host.

    By default the store is open, because the procedures close it.
    """
    cluster.erase()
    text = re.sub(r"(?m)^  auth_data:.*\n", "", manual.FIRST_FILE) if is_open else manual.FIRST_FILE
    if store:
        stores.start(store, FIRST)
        (section,) = stores.section(store, FIRST)
        text = re.sub(r"(?m)^zookeeper:.*\n.*\n", f"{section}: {{hosts: [{stores.address(store, FIRST)}]}}\n", text)
    else:
        stores.stop(FIRST)
    configure(text)
    edit(f"postgresql: {{authentication: {{rewind: {{username: rewinder, password: {CHOSEN}}}}}}}")
    edit("bootstrap: {dcs: {ttl: 40}}")
    issue_certificates()
    CLUSTER.start()
    CLUSTER.create_tables()
    leader = await_leader()
    database.sql(leader, "create user app superuser password 'app'")
    wait("HAProxy finds the primary", lambda: leads_to(leader))


def issue_certificates():
    _, issue, install = blocks("tls.md", "Certificates")
    follow(issue)
    for host in MEMBERS:
        follow(install, host)


def leads_to(host):
    """HAProxy sends every connection to this member."""
    return all(sql("select inet_server_addr()") == [(host.address,)] for _ in range(4))


def store_works():
    """Every member writes its own key, and reads those of the others."""
    mark = os.urandom(4).hex()
    edit(f"tags: {{mark: m{mark}}}")
    follow("matriarch reload --force")
    for host in MEMBERS:
        wait("the tags are in the store", lambda h=host: follow("matriarch list -f tsv", h).count(mark) == 3)


def fetch(host, path, login=None):
    """The status and the text of a member's response to a GET request without TLS."""
    return host.ask(path, seconds=40, login=login)


def api_login():
    file = yaml.safe_load(FIRST.run(f"cat {cluster.FILE}"))
    return "{username}:{password}".format(**file["restapi"]["authentication"])


def doctor():
    return follow("matriarch doctor --format tsv || true")


def is_store_open():
    """What `doctor` reports about access to the store."""
    report = doctor()
    assert "cannot check who" not in report, report
    return "every client of the store can change" in report


def members():
    file, start, line = blocks("members.md", "Adding a member")
    switch, tags, reload, stop, remove = blocks("members.md", "Removing a member")
    at_once, reload_proxy = blocks("members.md", "Reloading HAProxy")
    (warning,) = blocks("members.md", "Missing members")
    original = manual.example("clients/haproxy.cfg").replace("\nglobal\n", f"\nglobal\n{at_once}")

    def traces():
        slots = [on_member(host, "select 1 from pg_replication_slots where slot_name = 'pg4'") for host in MEMBERS]
        return ["pg4" in document(f"http://{FIRST.address}:8008/failsafe"), *map(bool, slots)]

    def reports():
        """Whether `list`, its JSON, `doctor`, the web page and the leader's metrics report pg4."""
        timeless = re.compile(r"\d{4}-[\d: -]+")
        return [
            timeless.sub("", warning) in timeless.sub("", follow("matriarch list")),
            "Missing members" in listed()["pg1"], "pg4 is missing" in doctor(),
            "pg4 is missing" in fetch(leader, "/ui/now", api_login())[1],
            'member="pg4"' in fetch(leader, "/metrics")[1]]

    follow("matriarch edit-config -s failsafe_mode=true --force")
    site_setup.install_package(FOURTH)
    with undisturbed("adding a member") as client:
        FOURTH.write(cluster.FILE, FIRST.run(f"cat {cluster.FILE}"), "postgres", "600")
        edit(file, [FOURTH])
        follow(start, FOURTH)
        await_leader(count=4)
        wait("pg4 has slots and is on the failsafe list", lambda: all(traces()))
        APPLICATION.write(PROXY, re.sub(r"(?m)^ *server pg3 .*\n", lambda old: old[0] + line, original))
        client.reload_proxy(reload_proxy)
    wait("pg4 leads", lambda: follow("matriarch switchover --candidate pg4 --force"))
    assert await_leader(count=4) is FOURTH
    wait("HAProxy finds pg4", lambda: leads_to(FOURTH))
    follow(switch)
    leader = await_leader(count=4)
    wait("HAProxy leaves pg4", lambda: leads_to(leader))
    with undisturbed("removing a member") as client:
        edit(tags, [FOURTH])
        follow(reload)
        wait("pg4 leaves the quorum", lambda: listed()["pg4"]["Role"] == "Replica")
        assert "still has a key" in follow(remove, fails=True)
        follow(stop, FOURTH)
        APPLICATION.write(PROXY, original)
        client.reload_proxy(reload_proxy)
        wait("only the slots of pg4 remain", lambda: traces() == [False, True, True, True])
        wait("pg4 is reported as missing", lambda: all(reports()))
        follow(remove)
        wait("all members drop the slot", lambda: not any(traces()))
        wait("pg4 is no longer reported", lambda: not any(reports()))
    # Failsafe mode would hide a leader that a later procedure cuts off from the store.
    follow("matriarch edit-config -s failsafe_mode=false --force")


def reconnect():
    """Disconnects the agents from PostgreSQL and one standby after another from the primary; all must return."""
    leader = await_leader()
    agents = "from pg_stat_activity where application_name like 'Matriarch %'"
    for host in MEMBERS:
        on_member(host, f"select pg_terminate_backend(pid) {agents}")
        wait("the agent connects again", lambda h=host: on_member(h, f"select 1 {agents}"))
        if host != leader:
            sender = f"from pg_stat_replication where application_name = '{host.name}' and state = 'streaming'"
            ((old, _),) = sql(f"select pid, pg_terminate_backend(pid) {sender}")
            wait("the standby streams again", lambda s=sender, pid=old: sql(f"select 1 {s} and pid <> {pid}"))


def role_passwords():
    files, reload, change, reload_again = blocks("passwords.md", "PostgreSQL roles")
    roles = {"replicator": "replication", "rewinder": "rewind", "postgres": "superuser"}
    with undisturbed("the passwords of the roles"):
        edit(files)
        follow(reload)
        reconnect()
        follow(change, answers="".join(f"new-{kind}-password\n" * 2 for kind in roles.values()))
        follow(reload_again)
        for host in set(MEMBERS) - {await_leader()}:
            search = f"grep -r new-replication-password {manual.DATA}.matriarch"
            wait("the password file is current", lambda command=search, h=host: follow(command, h))
        reconnect()
        for role, kind in roles.items():
            sql("select 1", user=role, password=f"new-{kind}-password")


def api_password():
    files, reload = blocks("passwords.md", "The REST API")
    with undisturbed("the password of the REST API"):
        edit(files)
        follow("matriarch reload --force", fails=True)
        for host in MEMBERS:
            follow(reload, host)
        wait("the new password is accepted", lambda: follow("matriarch reload --force"))


def api_access():
    with undisturbed("protected decisions"):
        edit("restapi: {protect_decisions: true}")
        follow("matriarch reload --force")
        for host in MEMBERS:
            wait("the decisions require the password", lambda h=host: fetch(h, "/decisions")[0] == 401)
        assert "did not return" not in follow("matriarch explain; matriarch callbacks")
        story = json.loads(fetch(FIRST, "/ui/story", api_login())[1])
        assert story["events"] and not story["remarks"], story


def api_certificate(host):
    return ssl.PEM_cert_to_DER_cert(ssl.get_server_certificate((host.address, 8008), timeout=5))


def api_tls():
    clients, reload, both, servers, signal, only = blocks("tls.md", "The REST API")
    with undisturbed("TLS for the REST API") as client:
        edit(clients)
        follow(reload)
        client.reload_proxy(both)
        for host in MEMBERS:
            edit(servers, [host])
            follow(signal, host)
            wait("the API has TLS", lambda h=host: api_certificate(h))
        wait("the HTTP checks fail", lambda: sum(not name.endswith("-tls") for name in marked_down()) == 6)
        client.await_commits()
        client.reload_proxy(only)
        follow(reload)
        wait("port 5001 leads to a standby", lambda: sql("select pg_is_in_recovery()", port=5001) == [(True,)])


def postgres_tls():
    offer, reload, verify, reload_one, unencrypted, require = blocks("tls.md", "PostgreSQL")
    with undisturbed("TLS for PostgreSQL"):
        edit(offer)
        follow(reload)
        for host in MEMBERS:
            wait("the server has TLS", lambda h=host: on_member(h, "select 1", sslmode="require"))
        edit(verify)
        for host in MEMBERS:
            follow(reload_one, host)
            await_leader()
        for host in MEMBERS:
            wait("only the client lacks TLS", lambda h=host: {r[0] for r in on_member(h, unencrypted)} <= {"app"})
        follow(require)
        for host in MEMBERS:
            plain = f"psql 'host={host.address} user=app sslmode=disable' -wc '' 2>&1 | grep 'no encryption'"
            wait("connections without TLS are rejected", lambda command=plain: follow(command))
        reconnect()
        follow(f"psql '{THROUGH_PROXY} sslmode=verify-full sslrootcert=ca.crt' -c ''", APPLICATION)


def zookeeper_mode(host):
    """Asks on the server's own host, since the procedure closes the plain port to others."""
    answer = host.run("exec 3<>/dev/tcp/127.0.0.1/2181; echo srvr >&3; timeout 5 cat <&3")
    return "".join(re.findall(r"Mode: (\w+)", answer))


def restart_zookeeper(lines=""):
    install, _, restart, *_ = blocks("tls.md", "ZooKeeper")
    for host in sorted(MEMBERS, key=zookeeper_mode):
        follow(install, host)
        host.run("cat >>/etc/zookeeper/conf/zoo.cfg", text=lines)
        follow(restart, host)
        wait("the ensemble serves", lambda: all(map(zookeeper_mode, MEMBERS)))


def zookeeper_tls():
    _, secure, _, files, reload, close = blocks("tls.md", "ZooKeeper")
    with undisturbed("TLS for ZooKeeper"):
        for host in MEMBERS:
            ensemble.enable_netty(host)
        restart_zookeeper(secure)
        for host in reversed([leader := await_leader(), *cluster.others(leader)]):
            edit(files, [host])
            follow(reload, host)
        restart_zookeeper(close)
        store_works()


def restart_agents(responds=api_certificate):
    pause, restart, resume = blocks("restart.md", "Restarting the agents")
    follow(pause)
    for host in MEMBERS:
        follow(restart, host)
        wait("the agent responds", lambda h=host: responds(h))
        await_leader()
    follow(resume)


def zookeeper_access():
    password, creator, protect, verify = blocks("security.md", "Restricting access to ZooKeeper")
    with undisturbed("access to ZooKeeper"):
        assert "synchronous_mode" in follow(verify)
        edit(password)
        follow("matriarch reload --force")
        edit(creator)
        restart_agents()
        assert is_store_open()
        follow(protect)
        assert not is_store_open()
        assert "Insufficient permission" in follow(verify, fails=True)
        store_works()


def zookeeper_password(old=CHOSEN, new="new-store-password", responds=api_certificate):
    names = {CHOSEN: old, "new-store-password": new}
    password, reload, allow, revoke = (
        re.sub("|".join(names), lambda found: names[found[0]], block) for block in blocks("passwords.md", "ZooKeeper"))
    with undisturbed("the password for ZooKeeper"):
        edit(password)
        follow(reload)
        store_works()
        follow(allow)
        restart_agents(responds)
        follow(revoke)
        read = re.sub("setAcl.*", "get /service/demo/config", revoke).replace(new, old)
        assert "Insufficient permission" in follow(f"({read}) || true")
        store_works()


def renewal():
    def renewed(host):
        new = pathlib.Path(f"{host.name}.crt").read_text()
        shown = follow(f"openssl s_client -starttls postgres -connect {host.address}:5432")
        return new in shown and api_certificate(host) == ssl.PEM_cert_to_DER_cert(new)

    with undisturbed("renewed certificates"):
        issue_certificates()
        wait("the new certificates are in use", lambda: all(map(renewed, MEMBERS)))
        restart_zookeeper()
        store_works()


def with_zookeeper():
    new_cluster()
    for procedure in (
        members, role_passwords, api_password, api_access, api_tls, postgres_tls, zookeeper_tls, zookeeper_access,
        zookeeper_password, renewal,
    ):
        procedure()
    leader = await_leader()
    follow("matriarch switchover --force")
    assert await_leader() != leader
    ok("a switchover works after all procedures")


def with_protected_nodes():
    """The tutorial's file has no `acl`. The password is changed back, because the next cluster's set-up needs it."""
    new_cluster(is_open=False)
    first = manual.STORE_LOGIN.removeprefix("matriarch:")
    for old, new in ((first, CHOSEN), (CHOSEN, first)):
        zookeeper_password(old, new, responds=lambda host: fetch(host, "/liveness")[0] == 200)
    ok(cluster.try_without_credentials())


def with_etcd():
    variables, files, reload, close = blocks("tls.md", "etcd")
    add, user, delete = blocks("passwords.md", "etcd")
    users, login, enable = blocks("security.md", "Restricting access to etcd")
    new_cluster("etcd")

    def restart_with(settings):
        FIRST.write("/etc/default/etcd", settings)
        FIRST.run("systemctl restart etcd")

    follow("sudo install -D -o etcd -m 600 -t /etc/etcd ca.crt store1.crt store1.key")
    environment["ETCDCTL_ENDPOINTS"] = stores.address("etcd", FIRST)
    with undisturbed("access to etcd"):
        follow(users)
        edit(login)
        assert is_store_open()
        follow(enable)
        environment["ETCDCTL_USER"] = f"root:{CHOSEN}-too"
        assert not is_store_open()
        store_works()
    with undisturbed("the password for etcd"):
        edit(user)
        follow("matriarch reload --force", fails=True)
        follow(add)
        follow(delete)
        store_works()
    with undisturbed("TLS for etcd"):
        restart_with(variables)
        wait("etcd serves", lambda: follow("etcdctl endpoint health"))
        edit(files)
        follow(reload)
        store_works()
        restart_with(variables + close)
        wait("the members reach etcd", lambda: follow(reload))
        store_works()


def with_consul():
    https, files, reload = blocks("tls.md", "Consul")
    create, token, delete = blocks("passwords.md", "Consul")
    allow, bootstrap, policy, login, test, deny = blocks("security.md", "Restricting access to Consul")
    new_cluster("consul")

    def new_token(command):
        return re.search(r"AccessorID: *(\S+)\s+SecretID: *(\S+)", follow(command)).groups()

    def serves():
        return follow("consul kv put probe 1")

    def restart_with(settings, name="acl", condition=serves):
        FIRST.write(f"/etc/consul.d/{name}.json", settings)
        FIRST.run("systemctl restart consul")
        wait("Consul serves", condition)

    follow("sudo install -o postgres -m 600 ca.crt store1.crt store1.key /etc/consul.d/")
    environment["CONSUL_HTTP_ADDR"] = stores.address("consul", FIRST)
    with undisturbed("access to Consul"):
        assert is_store_open()
        restart_with(allow)
        _, environment["CONSUL_HTTP_TOKEN"] = wait("Consul's ACLs are ready", lambda: new_token(bootstrap))
        accessor, secret = new_token(policy)
        edit(login.replace("SECRET_ID", secret))
        follow(test)
        assert is_store_open()
        restart_with(deny)
        assert not is_store_open()
        store_works()
    with undisturbed("the token for Consul"):
        edit(token.replace("NEW_SECRET_ID", new_token(create)[1]))
        follow(delete.replace("OLD_ACCESSOR_ID", accessor))
        store_works()
    with undisturbed("TLS for Consul"):
        restart_with(https, "https")
        edit(files)
        follow(reload)
        restart_with(https.replace("8501", '8501, "http": -1'), "https", lambda: follow(reload))
        store_works()


Part = collections.namedtuple("Part", "name run")
# ZooKeeper comes last, because a new cluster needs the ensemble and HAProxy as they were installed.
PARTS = [Part("etcd", with_etcd), Part("consul", with_consul), Part("protected", with_protected_nodes),
         Part("zookeeper", with_zookeeper)]


def run(options):
    begin()
    authority, _, _ = blocks("tls.md", "Certificates")
    follow(authority)
    for part in select(PARTS, options.only):
        part.run()
    return end()
