"""The section "The agent" of docs/tasks/upgrades.md on the reference cluster, while clients write. Then a power cut."""

import contextlib
import itertools
import os
import shutil
import threading
import time

import application
import ensemble
import manual
import reference
from cluster import others
from database import value
from hosts import APPLICATION, MEMBERS, SHARE, Failure, wait
from ledger import PATHS, describe

LONGEST_WAIT = 1.0


def run(options):
    """The hosts have the previous release. Returns whether no client has noticed the upgrades."""
    cluster, ledger = reference.build()
    (SHARE / "upgrade").mkdir(mode=0o755)
    shutil.copyfile(os.environ["MATRIARCH_PACKAGE"], SHARE / "upgrade/matriarch_tested.deb")
    install, upgrade = manual.block("upgrades.md", "The agent", "sh").splitlines()
    leader = application.settle(cluster, ledger)
    reference.make_ready(cluster, leader)
    before = facts(leader)
    results = []

    def upgrade_all(title, commands):
        start, wall = time.monotonic(), time.time()
        # The leader first, so that its new agent has standbys of the previous release.
        for host in [leader, *others(leader)]:
            output = host.run(f"cd /mnt/share/upgrade\n{commands}", seconds=300)
            print(*(f"    {line}" for line in output.splitlines() if line.startswith(("the ", "waiting"))), sep="\n")
            if "was upgraded from" not in output or "already runs" not in host.run(upgrade):
                raise Failure(f"{host.name} was not upgraded: {output[-1500:]}")
            application.settle(cluster, ledger, after=time.monotonic())
        if options.trace:
            print(*cluster.decisions(wall), sep="\n")
        print(f"{title}; seconds without a write: {describe(ledger.gaps(start))}")
        results.extend([
            reference.verdict(errors(ledger, start), "errors of clients"),
            reference.verdict(sum(gap > LONGEST_WAIT for gap in ledger.gaps(start).values()),
                              f"paths with a wait over {LONGEST_WAIT:.0f} s"),
            reference.verdict(APPLICATION.run(f"journalctl -u haproxy --since @{wall:.0f}").count("is DOWN"),
                              "servers that HAProxy marked down"),
            reference.verdict(sum(now != before[name] for name, now in facts(leader).items()),
                              "changes of leader, timeline or postmaster")])

    upgrade_all("from the previous release", f"{install}\n{upgrade}")
    agents = agent_pids()
    with health_checks(leader) as failures:
        upgrade_all("from this release", f"{install.replace('install', 'reinstall', 1)}\n{upgrade}")
    results.append(reference.verdict(len(failures), f"failed health checks {failures or ''}".strip()))
    results.append(reference.verdict(len(agent_pids() - agents), "agents with a new process"))

    # Otherwise ZooKeeper's own election would hide whether the new agents still take over early.
    if ensemble.leader() is leader:
        leader.run("systemctl restart zookeeper")
        application.settle(cluster, ledger, after=time.monotonic())
    cut, wall = time.monotonic(), time.time()
    leader.cut_power()
    wait("writes on all paths", lambda: all(ledger.has_written(path, cut + 1) for path in PATHS), 120)
    if options.trace:
        print(*cluster.decisions(wall), sep="\n")
    print(f"ok: a failover after a power cut; seconds without a write: {describe(ledger.gaps(cut))}")
    leader.switch_on()
    return reference.judge(cluster, ledger) and all(results)


def facts(leader):
    """What an upgrade must not change."""
    return {
        "leader": leader.ask("/leader")[0],
        "timeline": value(leader, "select substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8)"),
        **{host.name: host.run(f"head -1 {manual.DATA}/postmaster.pid") for host in MEMBERS}}


def agent_pids():
    return {(host.name, host.run("systemctl show --property=MainPID matriarch")) for host in MEMBERS}


def errors(ledger, start):
    """The number of failed inserts. A writer gives each attempt the next number, so each leaves a gap in its ledger."""
    return sum(
        later.number - earlier.number - 1
        for writers in PATHS.values() for writer in writers
        for earlier, later in itertools.pairwise(ledger.writes(writer)) if later.acknowledged > start)


@contextlib.contextmanager
def health_checks(leader):
    """Checks each member's role every 20 ms, far more often than a load balancer. Yields the list of failures."""
    failures, is_over = [], threading.Event()

    def check(host):
        while not is_over.wait(0.02):
            status, text = host.ask("/primary" if host is leader else "/replica", method="OPTIONS", seconds=8)
            if status != 200:
                failures.append((host.name, status, text))

    threads = [threading.Thread(target=check, args=(host,)) for host in MEMBERS]
    for thread in threads:
        thread.start()
    try:
        yield failures
    finally:
        is_over.set()
        for thread in threads:
            thread.join()
