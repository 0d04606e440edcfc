"""The faults, and what an agent costs when nothing happens."""

import os
import random
import re
import signal
import socket
import statistics
import subprocess
import time

import zookeeper
from clusters import free_ports, is_running, send, wait_for
from writers import Writers

# ------------------------------------------------------------------------------------------------------------ faults


class Fault:
    """One fault and the interruption that the clients saw."""

    def __init__(self, name, title, inject, limit):
        self.name, self.title, self.inject, self.limit = name, title, inject, limit


def crash(cluster, leader):
    send(leader.postmaster, signal.SIGKILL)


def switchover(cluster, leader):
    candidate = next(name for name in sorted(cluster.members) if name != leader.name)
    status, text = leader.post("/switchover", {"leader": leader.name, "candidate": candidate})
    if status != 200:
        raise RuntimeError(f"switchover refused: {status} {text}")


def switchover_under_load(cluster, leader):
    """pgbench with four clients, as fast as they can. It ends with its connections."""
    command = [cluster.tools.postgres + "/pgbench", "-h", "127.0.0.1", "-p", str(leader.port), "-U", "postgres"]
    environment = {**os.environ, "PGPASSWORD": cluster.password, "PGDATABASE": "postgres"}
    quiet = {"env": environment, "stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
    subprocess.run([*command, "-i", "-s", "2"], check=True, timeout=120, **quiet)
    load = subprocess.Popen([*command, "-n", "-c", "4", "-T", "60"], **quiet)
    try:
        time.sleep(3)
        switchover(cluster, leader)
    finally:
        load.kill()
        load.wait()


def sigterm(cluster, leader):
    send(leader.agent, signal.SIGTERM)


def host_lost(cluster, leader):
    """Everything of the leader's host stands still at once: no connection is closed, nothing answers."""
    stopped = set()
    # Those who could start or end others first; then again, until nobody new is found.
    for pid in (leader.agent, leader.guard, leader.postmaster):
        if pid:
            send(pid, signal.SIGSTOP)
            stopped.add(pid)
    while more := [pid for pid in leader.everything() if pid not in stopped and is_running(pid)]:
        for pid in more:
            send(pid, signal.SIGSTOP)
            stopped.add(pid)


FAULTS = {
    fault.name: fault
    for fault in (
        Fault("crash", "postmaster killed", crash, 90),
        Fault("switchover", "switchover (POST /switchover)", switchover, 60),
        Fault("pgbench", "switchover under pgbench", switchover_under_load, 60),
        Fault("sigterm", "SIGTERM of the primary's agent", sigterm, 90),
        Fault("host", "primary's host lost (all stopped)", host_lost, 120),
    )
}


def run_fault(fault, cluster, writers, watcher):
    """Injects a fault into a whole cluster and leaves it whole again. Returns milliseconds by what they are."""
    leader = cluster.wait_until_whole()
    # Agents that poll meet a fault anywhere in their round: a fixed pause would show always the same place of it.
    time.sleep(1 + random.uniform(0, cluster.contestant.loop_wait))
    offsets = writers.size()
    # What was acknowledged before the fault tells who could write then.
    wait_for("the clients write", 20, lambda: writers.acknowledged_since(time.monotonic() - 0.5, offsets))
    wall, begun = time.time(), time.monotonic()
    fault.inject(cluster, leader)
    start, end, member = wait_for(
        f"{cluster.contestant.name}, {fault.name}: writes again", fault.limit,
        lambda: writers.gap(begun, offsets), every=0.1)
    result = {"gap": (end - start) * 1000, "from": leader.name, "to": member}
    if fault.name == "host" and watcher is not None:
        expired = watcher.first("DELETED", begun)
        if expired is not None:
            result["expiry"] = (expired - begun) * 1000
            result["after_expiry"] = (end - expired) * 1000
    # Let the agents note what they did before they are asked.
    time.sleep(0.5)
    if cluster.contestant.is_matriarch:
        # The clocks' difference is taken from one instant that both told.
        shift = (start - begun) * 1000
        result["decisions"] = [
            (round(at * 1000 - shift), *rest) for at, *rest in cluster.decisions(wall)]
    restore(fault, cluster, leader)
    return result


def restore(fault, cluster, leader):
    if fault.name == "host":
        leader.kill_everything()
    elif fault.name == "sigterm":
        leader.process.wait(90)
        leader.kill_everything()
    if leader.agent is None:
        leader.start()
    cluster.wait_until_whole()


# ---------------------------------------------------------------------------------------------- PostgreSQL on its own


BARE_PASSWORD = "bare"


def initdb(tools, directory, name):
    os.makedirs(directory, mode=0o700)
    with open(directory + "/password", "w") as file:
        file.write(BARE_PASSWORD)
    subprocess.run(
        [tools.postgres + "/initdb", "-D", f"{directory}/{name}", "-U", "postgres", "-E", "UTF8", "-k", "-A", "scram-sha-256",
         "--pwfile", directory + "/password"], check=True, stdout=subprocess.DEVNULL)


def start_bare(tools, directory, name, port, *settings):
    settings = [
        "listen_addresses=127.0.0.1", f"unix_socket_directories={directory}", "shared_buffers=32MB", "max_connections=50",
        "wal_log_hints=on", *settings]
    command = [tools.postgres + "/postgres", "-D", f"{directory}/{name}", "-p", str(port), *(f"--{one}" for one in settings)]
    with open(directory + "/log", "ab") as log:
        return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)


def bare_switchover(tools, directory, rounds):
    """The floor of a switchover: a fast shutdown and the signal to promote, without an agent or a store. Three servers, under the
    same clients. Milliseconds without writes, a figure for each round."""
    ports = dict(zip("abc", free_ports(3)))
    initdb(tools, directory, "a")

    def start(name, upstream=None):
        if not upstream:
            return start_bare(tools, directory, name, ports[name], "wal_keep_size=128MB")
        open(f"{directory}/{name}/standby.signal", "w").close()
        source = f"host=127.0.0.1 port={ports[upstream]} user=postgres password={BARE_PASSWORD}"
        return start_bare(tools, directory, name, ports[name], "wal_keep_size=128MB", f"primary_conninfo={source}")

    servers, writers, gaps = {"a": start("a")}, Writers(directory, ports, BARE_PASSWORD), []
    try:
        wait_for("the bare server", 30, lambda: try_sql(
            ports["a"], BARE_PASSWORD, "create table if not exists benchmark (member text, number bigint)"))
        for name in "bc":
            subprocess.run(
                [tools.postgres + "/pg_basebackup", "-c", "fast", "-D", f"{directory}/{name}", "-d",
                 f"host=127.0.0.1 port={ports['a']} user=postgres password={BARE_PASSWORD}"], check=True, timeout=120)
            servers[name] = start(name, "a")
        writers.start()
        old, new = "ab"
        for _ in range(rounds):
            time.sleep(2)
            wait_for("the candidate streams", 30, lambda: try_sql(
                ports[new], BARE_PASSWORD, "select 1 / count(*) from pg_stat_wal_receiver where status = 'streaming'"))
            offsets = writers.size()
            wait_for("the client writes", 20, lambda: writers.acknowledged_since(time.monotonic() - 0.5, offsets))
            try_sql(ports[old], BARE_PASSWORD, "checkpoint")
            begun = time.monotonic()
            servers[old].send_signal(signal.SIGINT)
            # With a time limit, Python would poll.
            servers[old].wait()
            open(f"{directory}/{new}/promote", "w").close()
            servers[new].send_signal(signal.SIGUSR1)
            start_of_gap, end, _ = wait_for("the bare server writes again", 60, lambda: writers.gap(begun, offsets), every=0.5)
            gaps.append((end - start_of_gap) * 1000)
            servers[old] = start(old, new)
            old, new = new, old
    finally:
        writers.stop()
        for server in servers.values():
            server.send_signal(signal.SIGQUIT)
            server.wait(20)
    return gaps


def bare_crash(tools, directory, rounds):
    """What crash recovery takes when nothing but a loop stands behind the postmaster: started again as soon as it ended,
    under the same clients. Milliseconds without writes, a figure for each round."""
    (port,) = free_ports(1)
    password = BARE_PASSWORD
    initdb(tools, directory, "data")

    def start():
        return start_bare(tools, directory, "data", port)

    writers = Writers(directory, {"bare": port}, password)
    server = start()
    gaps = []
    try:
        wait_for("the bare server", 30, lambda: try_sql(
            port, password, "create table if not exists benchmark (member text, number bigint)"))
        writers.start()
        for _ in range(rounds):
            time.sleep(3)
            offsets = writers.size()
            wait_for("the client writes", 20, lambda: writers.acknowledged_since(time.monotonic() - 0.5, offsets))
            begun = time.monotonic()
            server.kill()
            server.wait()
            while True:
                # Refused while the old server's processes still hold its shared memory.
                server = start()
                try:
                    server.wait(0.05)
                except subprocess.TimeoutExpired:
                    break
            start_of_gap, end, _ = wait_for(
                "the bare server writes again", 60, lambda: writers.gap(begun, offsets))
            gaps.append((end - start_of_gap) * 1000)
    finally:
        writers.stop()
        server.send_signal(signal.SIGINT)
        try:
            server.wait(20)
        except subprocess.TimeoutExpired:
            server.kill()
            server.wait()
    return gaps


def try_sql(port, password, statement):
    import psycopg2

    try:
        connection = psycopg2.connect(
            host="127.0.0.1", port=port, user="postgres", password=password, dbname="postgres", connect_timeout=3)
    except psycopg2.Error:
        return False
    try:
        connection.autocommit = True
        connection.cursor().execute(statement)
        return True
    except psycopg2.Error:
        return False
    finally:
        connection.close()


# --------------------------------------------------------------------------------------------------- size and leisure


def private_memory(pid):
    """MiB that this process alone holds."""
    total = 0
    with open(f"/proc/{pid}/smaps_rollup") as file:
        for line in file:
            if match := re.match(r"Private_(Clean|Dirty|Hugetlb):\s+(\d+) kB", line):
                total += int(match.group(2))
    return total / 1024


def processor_seconds(pid):
    """Processor time of a process with all its threads, those that ended too, to the nanosecond."""
    return time.clock_gettime((~pid) << 3 | 2)


def server_seconds(member):
    """Processor time of the member's PostgreSQL, with the processes that have exited."""
    postmaster = member.postmaster
    with open(f"/proc/{postmaster}/task/{postmaster}/children") as file:
        pids = [postmaster, *map(int, file.read().split())]
    with open(f"/proc/{postmaster}/stat") as file:
        exited = sum(map(int, file.read().rsplit(")", 1)[1].split()[13:15])) / os.sysconf("SC_CLK_TCK")
    return exited + sum(map(processor_seconds, pids))


def wake_ups(pid):
    """Voluntary context switches of each thread that there is: how often the process woke."""
    found = {}
    for thread in os.listdir(f"/proc/{pid}/task"):
        try:
            with open(f"/proc/{pid}/task/{thread}/status") as file:
                found[thread] = int(re.search(r"^voluntary_ctxt_switches:\s+(\d+)", file.read(), re.M).group(1))
        except (OSError, AttributeError):
            continue
    return found


def wakes_since(pid, before):
    """Those since an earlier look; what threads did that have ended meanwhile is lost."""
    return sum(count - before.get(thread, 0) for thread, count in wake_ups(pid).items())


def agents(member):
    """The processes that are the agent: not PostgreSQL, nor what shows PostgreSQL's own parts."""
    return [pid for pid in (member.agent, member.guard) if pid]


def memory(cluster):
    """Private memory of agent and guard, in MiB: on the leader, and the larger of the replicas."""
    leader = cluster.wait_until_whole()
    figures = {name: sum(private_memory(pid) for pid in agents(member)) for name, member in cluster.members.items()}
    result = {"leader": figures.pop(leader.name), "replica": max(figures.values())}
    if leader.guard:
        result["guard"] = private_memory(leader.guard)
    return result


def first_answer(cluster):
    """Milliseconds from a replica's agent being started, its PostgreSQL running on, to its first HTTP answer."""
    leader = cluster.wait_until_whole()
    member = next(one for one in cluster.members.values() if one is not leader)
    # A dead agent leaves its PostgreSQL running; both programs take it over.
    agent = member.agent
    send(agent, signal.SIGKILL)
    member.process.wait(10)
    begun = time.monotonic()
    member.start()
    until = begun + 30
    while True:
        try:
            with socket.create_connection(("127.0.0.1", member.rest), timeout=1) as connection:
                connection.sendall(b"GET /liveness HTTP/1.0\r\nHost: localhost\r\n\r\n")
                if connection.recv(1):
                    break
        except OSError:
            pass
        if time.monotonic() > until:
            raise TimeoutError(f"{cluster.contestant.name}: no HTTP answer within 30 s of the start")
        time.sleep(0.0005)
    took = (time.monotonic() - begun) * 1000
    cluster.wait_until_whole()
    return took


def idle(cluster, proxy, server, seconds, settle):
    """What three members cost while nothing happens: processor time, wake-ups, requests to the store."""
    leader = cluster.wait_until_whole()
    # Whatever the bootstrap set in motion has come to rest: members' published states, the last WAL of initdb's
    # statistics and of the background writer's snapshots. The same for every contestant.
    time.sleep(settle)
    watched = {name: agents(member) for name, member in cluster.members.items()}
    before = {pid: (processor_seconds(pid), wake_ups(pid)) for pids in watched.values() for pid in pids}
    servers = {name: server_seconds(member) for name, member in cluster.members.items()}
    requests = proxy.snapshot() if proxy else None
    written = (server.log_entries(), server.changes()) if server else None
    begun = time.monotonic()
    time.sleep(seconds)
    took = time.monotonic() - begun
    result = {"seconds": took}
    used = {
        name: (
            sum(processor_seconds(pid) - before[pid][0] for pid in pids),
            sum(wakes_since(pid, before[pid][1]) for pid in pids),
        )
        for name, pids in watched.items()
    }
    whole = [used[name][0] + server_seconds(member) - servers[name] for name, member in cluster.members.items()]
    result["member_cpu"] = statistics.mean(whole) / took * 3600
    if requests is not None:
        counts = {kind: count * 60 / took for kind, count in sorted((proxy.snapshot() - requests).items())}
        result["requests"] = counts
        entries, changes = server.log_entries() - written[0], server.changes()
        result["log_entries"] = entries * 60 / took
        if changes is not None:
            result["changes"] = (changes - written[1]) * 60 / took
        else:
            result["changes"] = sum(counts.get(kind, 0) for kind in zookeeper.WRITES)
    processor, wakes = used.pop(leader.name)
    result["leader_cpu"] = processor / took * 3600
    result["leader_wakes"] = wakes / took
    result["replica_cpu"] = statistics.mean(one[0] for one in used.values()) / took * 3600
    result["replica_wakes"] = statistics.mean(one[1] for one in used.values()) / took
    if leader.guard in before:
        result["guard_cpu"] = (processor_seconds(leader.guard) - before[leader.guard][0]) / took * 3600
    if cluster.leader_name() != leader.name:
        raise RuntimeError(f"{cluster.contestant.name}: the leader changed during the quiet time")
    return result
