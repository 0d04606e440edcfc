"""What costs time without a fault: an idle cluster, and a list of all clusters. Each is measured on each store."""

import collections
import re
import statistics
import time

import ensemble
import listing
import manual
import stores
from cluster import Cluster, Variant, erase, others
from hosts import APPLICATION, MEMBERS, Failure
from patroni_cluster import PatroniCluster

# Prints the processor seconds of the agent with its guard, and of PostgreSQL with the processes that have exited.
PROCESSOR_TIME = """
import os, pathlib, sys, time
def stat(pid): return pathlib.Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
def seconds(pid):
    try: return time.clock_gettime(~int(pid) << 3 | 2)
    except OSError: return 0
agent, postmaster = sys.argv[1:]
children = pathlib.Path(f"/proc/{postmaster}/task/{postmaster}/children").read_text().split()
exited = sum(map(int, stat(postmaster)[13:15])) / os.sysconf("SC_CLK_TCK")
print(sum(map(seconds, {agent, stat(postmaster)[1]} - {"1"})), exited + sum(map(seconds, [postmaster, *children])))
"""


def processor_time(cluster, host):
    pids = f"$(systemctl show --value --property=MainPID {cluster.unit}) $(head -n 1 {manual.DATA}/postmaster.pid)"
    return [float(word) for word in host.run(f"python3 - {pids}", text=PROCESSOR_TIME).split()]


def requests(store):
    """The number of requests that the store's servers have counted so far."""
    if store == "etcd":
        metrics = stores.call(store, APPLICATION, "/metrics")
        return sum(map(float, re.findall(r"(?m)^grpc_server_msg_received_total\S* (\S+)", metrics)))
    if store == "consul":
        return APPLICATION.run("journalctl --unit consul --output cat").count("Request finished")
    return sum(int(ensemble.statistic(host, "Received")) for host in MEMBERS)


def measure_idle(kind, store, seconds):
    erase(store)
    cluster = kind(Variant(archive=False, store=store, settings="bootstrap: {dcs: {loop_wait: 10}}"))
    cluster.create()
    leader = cluster.settle()
    hosts = [leader, *others(leader)]
    # A new cluster goes on writing WAL and keys for a while.
    time.sleep(seconds)
    before, counted, began = [processor_time(cluster, host) for host in hosts], requests(store), time.monotonic()
    time.sleep(seconds)
    after, count = [processor_time(cluster, host) for host in hosts], requests(store) - counted
    minutes = (time.monotonic() - began) / 60
    if cluster.whole() is not leader:
        raise Failure(f"{kind.title} on {store}: the cluster has changed while it was idle")
    # ZooKeeper counts the question, too.
    count -= len(MEMBERS) if store == "ensemble" else 0
    agents, servers = ([(new[part] - old[part]) * 60 / minutes for old, new in zip(before, after, strict=True)]
                       for part in (0, 1))
    return (f"{count / minutes:.0f} requests a minute; processor seconds an hour: the leader's agent {agents[0]:.1f}, "
            f"a standby's {statistics.mean(agents[1:]):.1f}, a member with PostgreSQL {sum(agents + servers) / 3:.1f}")


def idle(store, options):
    for kind, is_left_out in ((Cluster, options.no_matriarch), (PatroniCluster, options.no_patroni)):
        if not is_left_out:
            yield f"{kind.title}: {measure_idle(kind, store, options.idle_seconds)}"


def list_all(store, options):
    erase(store)
    listing.fill(store)
    elapsed, processor = zip(*(listing.run_once(store) for _ in range(options.rounds)), strict=True)
    for title, figures in (("elapsed", elapsed), ("processor time", processor)):
        yield f"{title}: {statistics.median(figures):.2f} s ({min(figures):.2f} to {max(figures):.2f})"


Cost = collections.namedtuple("Cost", "name measure store")
COSTS = [Cost(f"{title}-{name}", measure, store) for title, measure in (("idle", idle), ("list", list_all))
         for name, store in (("zookeeper", "ensemble"), ("etcd", "etcd"), ("consul", "consul"))]


def run(selection, options):
    # Its health checks would be most of an idle agent's work.
    APPLICATION.run("systemctl stop haproxy")
    for cost in selection:
        for line in cost.measure(cost.store, options):
            print(f"{cost.name}, {line}")
    return True
