"""The steps of the Ansible test that try the playbook's timings: they must be fast, and calm."""

import json
import os
import re
import statistics
import time

import ansible_cluster as cluster
import measurement
from ansible_site import PROXIES, require
from cluster import others
from downtime import OURS, ROUNDS
from hosts import MEMBERS, on_each, wait


def store_term(host):
    """The number of the store's last election, if this host's server has won it."""
    if host.output("systemctl is-active etcd").strip() == "active":
        answer = host.output(f"{cluster.etcdctl(host)} endpoint status -w json 2>/dev/null")
        status = json.loads(answer)[0]["Status"] if answer.startswith("[") else {}
        return status["raftTerm"] if status and status.get("leader") == status["header"]["member_id"] else None
    answer = host.output(
        f"printf srvr | timeout 5 openssl s_client -quiet -connect {host.address}:2281 -cert /etc/zookeeper/server.pem")
    return int(re.search(r"Zxid: (\w+)", answer)[1], 16) >> 32 if "Mode: leader" in answer else None


def store_leader():
    """The host and its term."""
    return wait("the store has a leader", lambda: next(
        ((host, term) for host in MEMBERS if (term := store_term(host))), None), every=0.5)


def settle():
    wait("two quorum standbys", lambda: [
        row["Role"] for row in cluster.members().values()].count("Quorum Standby") == 2, every=0.5)


def switch_over(candidate):
    cluster.leader().as_postgres(f"matriarch switchover --candidate {candidate.name} --force")
    settle()


def switchover():
    with cluster.writing(switchovers=1) as client:
        switch_over(others(cluster.leader())[0])
    return client.gap


def renew_agents():
    """Each takeover doubles the standbys' wait for ten minutes. New agents begin afresh."""
    settle()
    for host in MEMBERS:
        host.run("systemctl kill --kill-whom=main --signal=KILL matriarch")
        settle()


def power_cut(with_store_leader):
    renew_agents()
    keeper, _ = store_leader()
    if (cluster.leader() is keeper) != with_store_leader:
        switch_over(keeper if with_store_leader else others(keeper)[0])
    return lose_leader()


def lose_leader(target=None):
    leader = cluster.leader()
    with cluster.writing(switchovers=1, target=target) as client:
        leader.cut_power()
        client.await_commit()
    leader.switch_on()
    wait(f"{leader.name} rejoins", lambda: leader.name in cluster.members(), every=1)
    settle()
    return client.gap


# By the name with which its row in downtime.py ends: what the output calls it, and a function that returns the gap.
ACTS = {
    "switchover": ("a switchover", switchover),
    "power-cut": ("a power cut of the leader", lambda: power_cut(False)),
    "store-leader": ("the same with the store's leader on that host", lambda: power_cut(True)),
}


def record(row):
    """Measures a row of the manual's table."""
    settle()
    _, act = ACTS[row.split("-", 2)[2]]
    gaps = [act() for _ in range(ROUNDS)]
    measurement.record(row, OURS, [measurement.one_round({"haproxy": gap}) for gap in gaps], PROXIES[0])
    return "seconds without a write through HAProxy: " + ", ".join(f"{gap:.2f}" for gap in gaps)


def measure():
    settle()
    gaps = {title: [act() for _ in range(ROUNDS)] for title, act in ACTS.values()}
    return "no commit is lost; seconds without a write through HAProxy: " + "; ".join(
        f"{name} {statistics.median(some):.1f} ({min(some):.1f} to {max(some):.1f})" for name, some in gaps.items())


def stay_calm():
    seconds = int(os.environ.get("MATRIARCH_OVERLOAD_SECONDS", "600"))
    settle()
    leader, before = cluster.leader(), store_leader()
    leader.as_postgres("pgbench -i -q -s 5 app")
    with cluster.writing(switchovers=0) as paused:
        for host in MEMBERS * 5:
            host.pause(1)
            # The next pause must not add to this one.
            paused.await_commit()
            settle()
    require(store_leader() == before, "a pause has caused an election in the store")
    with cluster.writing(switchovers=0) as loaded:
        try:
            on_each(MEMBERS, lambda host: host.start_job("loops", "sh", "-c", "yes >/dev/null & " * 3 + "wait"))
            began = time.monotonic()
            leader.as_postgres(f"pgbench -n -c 16 -T {seconds} app", seconds=seconds + 120)
            took, load = time.monotonic() - began, os.getloadavg()[0]
        finally:
            on_each(MEMBERS, lambda host: host.stop_job("loops"))
    require(store_leader() == before, "the overload has caused an election in the store")
    return (f"no failover and no election in the store during 15 pauses of 1 s ({paused.summary}), nor during "
            f"{took:.0f} s with a load of {load:.0f} on {os.cpu_count()} processors ({loaded.summary})")
