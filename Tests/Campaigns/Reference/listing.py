"""How long `matriarch list --all --store-only` takes. The clusters exist only as keys in the store."""

import base64
import json

import ensemble
import stores
from hosts import APPLICATION, MEMBERS, Failure

CLUSTERS = 1000
NAMESPACE = "/listing"


def cluster_keys(number):
    """The keys of a cluster of three members after ten failovers. Every hundredth cluster has no leader."""
    position = 50_000_000_000 + number
    names = ["pg1", "pg2", "pg3"]
    keys = {
        "initialize": str(7_400_000_000_000_000_000 + number),
        "config": json.dumps({
            "ttl": 30, "loop_wait": 10, "retry_timeout": 10, "maximum_lag_on_failover": 1048576,
            "postgresql": {"use_pg_rewind": True, "parameters": {"max_connections": 200, "shared_buffers": "4GB"}}}),
        "status": json.dumps({"optime": position, "slots": dict.fromkeys(names, position), "retain_slots": names}),
        "history": json.dumps([
            [timeline, timeline << 30, "no recovery target specified", "2026-01-31T10:00:00+00:00", "pg1"]
            for timeline in range(1, 11)]),
    }
    for name in names:
        host = f"{name}.cluster{number}.invalid"
        member = {
            "conn_url": f"postgres://{host}:5432/postgres", "api_url": f"http://{host}:8008/patroni",
            "state": "running", "role": "primary", "version": "4.1.5", "xlog_location": position, "timeline": 11}
        if name != "pg1":
            member.update(role="replica", replication_state="streaming", receive_lsn=position, replay_lsn=position)
        keys[f"members/{name}"] = json.dumps(member)
    if number % 100:
        keys["leader"] = "pg1"
    else:
        del keys["members/pg1"]
    return keys


def encoded(text):
    return base64.b64encode(text.encode()).decode()


def fill(store):
    """Writes each cluster with one transaction."""
    clusters = {f"{NAMESPACE}/cluster{number}": cluster_keys(number) for number in range(CLUSTERS)}
    if store == "ensemble":
        return fill_zookeeper(clusters)
    for root, keys in clusters.items():
        pairs = [(f"{root}/{key}", encoded(value)) for key, value in keys.items()]
        if store == "etcd":
            puts = [{"request_put": {"key": encoded(key), "value": value}} for key, value in pairs]
            answer = stores.call(store, APPLICATION, "/v3/kv/txn", {"success": puts})
        else:
            puts = [{"KV": {"Verb": "set", "Key": key[1:], "Value": value}} for key, value in pairs]
            answer = stores.call(store, APPLICATION, "/v1/txn", puts, "PUT")
        if answer is None:
            raise Failure(f"cannot write {root}")


def fill_zookeeper(clusters):
    with ensemble.session() as client:
        client.create(NAMESPACE)
        for root, keys in clusters.items():
            transaction = client.transaction()
            transaction.create(root)
            transaction.create(f"{root}/members")
            for key, value in keys.items():
                transaction.create(f"{root}/{key}", value.encode())
            transaction.commit()


def run_once(store):
    """The seconds from the start of the command to its exit, and its processor seconds."""
    if store == "ensemble":
        url = f"zookeeper://{MEMBERS[0].store_address}:2181"
    else:
        url = f"{'etcd3' if store == 'etcd' else store}://{stores.address(store, APPLICATION)}"
    command = f"matriarch list --all --store-only --dcs-url {url}{NAMESPACE}"
    output = MEMBERS[0].run(f"TIMEFORMAT='%R %U %S'; time {command} || echo $?")
    *_, elapsed, user, system, status = output.split()
    summary = f"{CLUSTERS} clusters: {CLUSTERS // 100} critical, {CLUSTERS - CLUSTERS // 100} ok"
    if status != "2" or summary not in output:
        raise Failure(f"list --all has a wrong result: {output[-300:]}")
    return float(elapsed), float(user) + float(system)
