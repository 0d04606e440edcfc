"""The cluster that a playbook has made, as its operator and a client see it."""

import contextlib
import functools
import itertools
import json
import pathlib
import re
import time
import types

import ansible_site as site
import judge
from ansible_site import EVERY_HOST, require
from hosts import APPLICATION, MEMBERS, wait
from ledger import Ledger

CAP_SYS_RESOURCE = 24
LOGIN = "dbname=app user=app password=app connect_timeout=10"


def through_proxy(port=5000):
    """The application's connection string."""
    authority = site.CREDENTIALS / "ca.crt"
    if not authority.exists():
        authority = site.HOME / "site/ca.crt"
    APPLICATION.write("/etc/ssl/cluster.crt", authority.read_text())
    address = site.VIRTUAL_ADDRESS if "matriarch_virtual_address" in site.inventory() else APPLICATION.address
    return (f"host={address} port={port} {LOGIN} keepalives_idle=2 keepalives_interval=1 "
            "sslmode=verify-full sslrootcert=/etc/ssl/cluster.crt")


def psql(host, *statements, database="postgres"):
    script = "".join(f"{statement};\n" for statement in statements)
    return host.as_postgres(f"psql -XAtq -v ON_ERROR_STOP=1 {database}", text=script).strip()


def etcdctl(host):
    return (f"etcdctl --endpoints https://{host.address}:2379 --cacert /etc/etcd/ca.crt --cert /etc/etcd/server.crt "
            "--key /etc/etcd/server.key")


def leader():
    def find():
        question = "cd /; sudo -u postgres psql -XAtc 'select pg_is_in_recovery()'"
        return next((host for host in EVERY_HOST if host.output(question).strip() == "f"), None)

    return wait("a primary", find, 120, every=1)


def members():
    """The rows of `matriarch list` by name, once the cluster is healthy."""
    command = "matriarch wait >/dev/null\nmatriarch list -f json"
    return {row["Member"]: row for row in json.loads(leader().as_postgres(command, seconds=400))}


def warnings(hosts=MEMBERS):
    """What `doctor` reports on these hosts, other than that all is well."""
    found = (json.loads(host.as_postgres("matriarch doctor --quiet --format json")) for host in hosts)
    texts = {finding["finding"] for findings in found for finding in findings}
    unavoidable = [part for parts in machine_limits().values() for part in parts]
    return {text for text in texts if not any(part in text for part in unavoidable)}


@functools.cache
def machine_limits():
    """What the hosts inherit from this machine and no playbook can change, with the warnings that it causes."""
    limits = {"one disk": ["keeps its data on the same disk"]}
    if APPLICATION.run("timedatectl show --property NTPSynchronized --value").strip() != "yes":
        limits["an unsynchronized clock"] = ["the system clock is not synchronized"]
    capabilities = re.search(r"CapBnd:\s*(\w+)", pathlib.Path("/proc/self/status").read_text())[1]
    if not int(capabilities, 16) >> CAP_SYS_RESOURCE & 1:
        limits["no CAP_SYS_RESOURCE"] = ["kill it when memory runs out", "its priority is not raised"]
    return limits


def exceptions():
    limits = machine_limits()
    return f", except that this machine has {' and '.join(limits)}" if limits else ""


def create_table():
    primary = leader()
    if not psql(primary, "select to_regrole('app')"):
        psql(primary, "create role app login", "create database app owner app")
    # No later run may put the generated password back.
    psql(primary, "alter role app password 'app'")
    psql(primary, "set role app", "create table writes (writer text, number bigint)",
         "create table totals (writer text primary key, count bigint)", database="app")


@contextlib.contextmanager
def writing(switchovers, target=None, allows_errors=True):
    """A client writes meanwhile. Fails if a commit is lost, or unless the primary changes so many times.

    Yields an object whose `summary` and `gap` describe the result afterwards.
    """
    APPLICATION.stop_job("writer")
    ledger = Ledger()
    APPLICATION.start_job("writer", "client.py", "one", "/mnt/share/ledger", "near", target or through_proxy())

    def await_commit():
        now = time.monotonic()
        wait("a commit", lambda: any(write.sent > now for write in ledger.writes("near")[-1:]), 180)

    result = types.SimpleNamespace(await_commit=await_commit)
    try:
        await_commit()
        yield result
        await_commit()
    finally:
        APPLICATION.stop_job("writer")
    writes = ledger.writes("near")
    present = set(map(int, psql(leader(), "select number from writes", database="app").split()))
    judge.require_intact(writes, present)
    errors = ledger.errors("near")
    require(allows_errors or not errors, f"the client got {len(errors)} errors: {errors[:3]}")
    changes = len({write.timeline for write in writes}) - 1
    require(changes == switchovers, f"the primary changed {changes} times instead of {switchovers}")
    result.gap = gap = max(later.acknowledged - earlier.acknowledged for earlier, later in itertools.pairwise(writes))
    result.summary = f"{len(writes)} commits, none lost; changes of the primary: {changes}; longest gap {gap:.1f} s"
