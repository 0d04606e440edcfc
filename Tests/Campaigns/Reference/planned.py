"""Planned operations in random order, judged by pgbench's clients behind pgbouncer and HAProxy."""

import collections
import dataclasses
import random
import statistics
import time

import manual
import pooler
import reference
from cluster import Cluster, Variant, erase, others
from database import sql
from hosts import APPLICATION, FILE, MEMBERS, SHARE, Failure, save_logs, wait
from patroni_cluster import PatroniCluster

RATE = 50
PGBENCH = f"{manual.BIN}/pgbench -h 127.0.0.1 -p 6432"


def switchover(cluster, leader, choices):
    cluster.switch_over(leader, choices.choice(others(leader)))


def restart(_cluster, host, _choices=None):
    status, text = host.ask("/restart", {}, seconds=120)
    if status != 200:
        raise Failure(f"restart of {host.name}: {text}")


def rolling_restart(cluster, leader, _choices):
    if cluster.unit == "matriarch":
        # Otherwise it would skip the members that the last one has restarted.
        output = leader.as_postgres("matriarch flush restart --force; matriarch restart --switchover --force",
                                    seconds=300)
        if cluster.settle() is leader:
            raise Failure(f"there was no switchover: {output}")
        return
    for host in others(leader):
        restart(cluster, host)
        cluster.settle()
    cluster.switch_over(leader, others(leader)[0])


def set_pause(leader, is_paused):
    wait("the setting is stored", lambda: leader.ask("/config", {"pause": is_paused}, "PATCH")[0] == 200)
    wait("all members know it", lambda: all(
        (host.get("/patroni") or {}).get("pause", False) == is_paused for host in MEMBERS))


def agent_upgrade(cluster, leader, choices):
    host = choices.choice([leader, leader, *others(leader)])
    if cluster.unit == "patroni":
        set_pause(leader, True)
        host.run("systemctl restart patroni")
        cluster.settle()
        set_pause(leader, False)
        return
    output = host.run(f"""cd /usr/bin; cp matriarch matriarch.new; mv matriarch.new matriarch
        matriarch upgrade agent -c {FILE}""")
    if "was upgraded from" not in output:
        raise Failure(f"{host.name} was not upgraded: {output}")


def reboot(_cluster, leader, choices):
    choices.choice([leader, leader, *others(leader)]).reboot()


OPERATIONS = (switchover, restart, rolling_restart, agent_upgrade, reboot)


@dataclasses.dataclass
class Outcome:
    commits: int
    longest: float
    errors: list


class Clients:
    """pgbench for one operation. A client ends at its first error."""

    def __init__(self, name, leader):
        self.name = name
        APPLICATION.start_job(name, "sh", "-c", f"cd /mnt/share/ledger; exec {PGBENCH} -n -c 8 -R {RATE} -T 3600 "
                              f"-l --log-prefix={name} app >{name}-output 2>&1")
        self.wait_for_commits(leader, RATE // 5)

    def output(self):
        path = SHARE / f"ledger/{self.name}-output"
        return path.read_text() if path.exists() else ""

    def has_ended(self):
        return "transaction type" in self.output()

    def wait_for_commits(self, leader, count):
        wanted = commits(leader) + count
        wait("the clients commit", lambda: self.has_ended() or commits(leader) >= wanted, every=0.25)

    def end(self):
        # This is pgbench's own timer, so each client completes its transaction.
        APPLICATION.output(f"systemctl kill --signal=ALRM {self.name}")
        wait("pgbench ends", self.has_ended, 150)
        [log] = (SHARE / "ledger").glob(f"{self.name}.*")
        # The time of a transaction includes its lag behind the schedule.
        waits = [(int(row[2]) - int(row[6])) / 1e6 for row in map(str.split, log.read_text().splitlines())]
        errors = [line for line in self.output().splitlines() if "error: client" in line]
        return Outcome(len(waits), max(waits), errors)


def commits(leader):
    return sql(leader, "select count(*) from pgbench_history")[0][0]


def create(kind):
    erase()
    cluster = kind(Variant())
    cluster.create()
    pooler.hold_clients(cluster)
    cluster.recycle_wal()
    APPLICATION.as_postgres(f"{PGBENCH} -q -i -s 2 app")
    return cluster


def measure(cluster, options, seed):
    """Returns the outcomes for each kind of operation."""
    choices = random.Random(seed)
    operations = [OPERATIONS[number % len(OPERATIONS)] for number in range(options.planned)]
    choices.shuffle(operations)
    outcomes = collections.defaultdict(list)
    leader = cluster.settle()
    for number, operation in enumerate(operations, 1):
        clients, wall, before = Clients(f"pgbench-{cluster.unit}-{number}", leader), time.time(), leader
        complaints = []
        try:
            operation(cluster, leader, choices)
        except Failure as failure:
            complaints.append(f"the operation has failed: {failure}")
        leader = cluster.settle()
        # HAProxy acts on a failed health check only with the next one, 2 s later.
        clients.wait_for_commits(leader, 2 * RATE)
        outcome = clients.end()
        outcome.errors += complaints
        name = operation.__name__.replace("_", " ")
        outcomes[name].append(outcome)
        print(f"{cluster.title}, {number}. {name}, {before.name} to {leader.name}: {outcome.longest:.2f} s, "
              f"{len(outcome.errors)} errors", *outcome.errors[-1:])
        if options.trace:
            print(*cluster.decisions(wall), sep="\n")
    return outcomes


def report(cluster, outcomes):
    """Returns whether all clients were served, and the cluster has their commits."""
    print(f"\n| {cluster.title} | Operations | With errors | Longest wait: median | Maximum | Over 1 s |")
    for name, own in sorted(outcomes.items()):
        waits = [one.longest for one in own]
        print(f"| {name} | {len(own)} | {sum(bool(one.errors) for one in own)} | {statistics.median(waits):.2f} | "
              f"{max(waits):.2f} | {sum(one > 1 for one in waits)} |")
    everything = [one for own in outcomes.values() for one in own]
    acknowledged = sum(one.commits for one in everything)
    lost = max(0, acknowledged - commits(cluster.settle()))
    return all([reference.verdict(sum(len(one.errors) for one in everything), "errors"),
                reference.verdict(lost, f"of {acknowledged} commits lost")])


def run(options):
    seed = random.randrange(1 << 30) if options.seed is None else options.seed
    print(f"seed {seed}")
    has_passed = True
    if not options.no_matriarch:
        cluster = create(Cluster)
        cluster.settle().as_postgres("matriarch backup create")
        has_passed = report(cluster, measure(cluster, options, seed))
        has_passed &= reference.audit(cluster.settle())
        save_logs("planned")
    if not options.no_patroni:
        cluster = create(PatroniCluster)
        report(cluster, measure(cluster, options, seed))
    return has_passed
