"""Many idle clusters on one ZooKeeper ensemble of three, without PostgreSQL. README.md describes the method."""

import argparse
import bisect
import contextlib
import json
import os
import pathlib
import socket
import subprocess
import sys
import tempfile
import time

from kazoo.client import KazooClient
from network import zookeeper_status
from waiting import Failure, wait

HERE = pathlib.Path(__file__).parent
KINDS = ("default", "takeovers", "patroni")
CLUSTERS_IN_A_PROCESS = 50
TTL = 30
# By then every session has moved to the server on which it stays.
SETTLING = 60
MEMBER_KEY = json.dumps({"conn_url": "postgres://pg:5432/postgres", "api_url": "http://pg:8008/patroni",
                         "state": "running", "role": "replica", "version": "4.1.0", "xlog_location": 50331648})
KEYS = {"config": '{"ttl":30,"loop_wait":10,"retry_timeout":10}', "initialize": "7000000000000000000",
        "status": '{"optime":50331648}', "history": "[]", "sync": "{}", "members": ""}


def start(stack, command, log):
    with log.open("a") as output:
        process = subprocess.Popen(command, stdout=output)
    stack.callback(process.wait)
    stack.callback(process.kill)
    return process


def free_ports(count):
    with contextlib.ExitStack() as stack:
        return [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]


class Server:
    """With ZooKeeper's usual timings, and a log that is flushed."""

    def __init__(self, stack, directory, number, port, peers):
        self.port = port
        directory.mkdir()
        (directory / "myid").write_text(str(number))
        (directory / "zoo.cfg").write_text("\n".join([
            "tickTime=2000", "initLimit=10", "syncLimit=5", f"dataDir={directory}", f"clientPort={port}",
            "clientPortAddress=127.0.0.1", "maxClientCnxns=0", "admin.enableServer=false", *peers]))
        jars = "/usr/share/java/slf4j-nop.jar:/usr/share/java/zookeeper.jar"
        self.process = start(stack, [
            "java", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", jars,
            "org.apache.zookeeper.server.quorum.QuorumPeerMain", directory / "zoo.cfg"], directory / "log")

    def status(self):
        return zookeeper_status("127.0.0.1", self.port, 10)

    def processor_seconds(self):
        fields = pathlib.Path(f"/proc/{self.process.pid}/stat").read_text().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


class Fleet:
    def __init__(self, stack, kind, program):
        self.stack, self.kind, self.size = stack, kind, 0
        self.command = [sys.executable, "-B", HERE / "fleet_patroni.py"] if kind == "patroni" else [program]
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="matriarch-fleet.")))
        self.log = directory / "events"
        ports = free_ports(9)
        peers = [f"server.{n + 1}=127.0.0.1:{ports[3 + n]}:{ports[6 + n]}" for n in range(3)]
        self.servers = [Server(stack, directory / f"zk{n}", n + 1, ports[n], peers) for n in range(3)]
        self.hosts = ",".join(f"127.0.0.1:{port}" for port in ports[:3])
        wait("the ensemble serves", lambda: all("Mode" in server.status() for server in self.servers), 120)

    def leader(self):
        return next(server for server in self.servers if server.status().get("Mode") == "leader")

    def times(self, event, since=0):
        """When each member has first reported this event."""
        firsts = {}
        for kind, member, microseconds in map(str.split, self.log.read_text().split("\n")[:-1]):
            if kind == event and int(microseconds) / 1e6 > since:
                firsts.setdefault(member, int(microseconds) / 1e6)
        return sorted(firsts.values())

    def grow(self, size):
        client = KazooClient(self.hosts)
        client.start(60)
        client.ensure_path("/service")
        while self.size < size:
            scopes = [f"cluster{n}" for n in range(self.size, min(size, self.size + CLUSTERS_IN_A_PROCESS))]
            transaction = client.transaction()
            for scope in scopes:
                transaction.create(f"/service/{scope}")
                for key, value in KEYS.items():
                    transaction.create(f"/service/{scope}/{key}", value.encode())
            transaction.commit()
            # Real clients do not take the servers' processors.
            start(self.stack, ["chrt", "--idle", "0", *self.command, self.hosts, self.kind, MEMBER_KEY, *scopes],
                  self.log)
            self.size += len(scopes)
            wait(f"{self.size} clusters run", lambda: len(self.times("ready")) == 3 * self.size, 120)
        client.stop()

    def counters(self):
        return (time.monotonic(), sum(int(server.status()["Received"]) for server in self.servers),
                int(self.leader().status()["Zxid"], 16), sum(server.processor_seconds() for server in self.servers))

    def measure(self, seconds):
        time.sleep(SETTLING)
        before = self.counters()
        time.sleep(seconds)
        elapsed, requests, writes, processor = (new - old for old, new in zip(before, self.counters(), strict=True))
        return (f"{requests / elapsed:.0f} requests/s, {writes / elapsed:.0f} quorum writes/s, "
                f"{100 * processor / elapsed:.1f}% of a processor, "
                f"{int(self.leader().status()['Connections']) - 1} of {3 * self.size} sessions on the leader")

    def kill_leader(self):
        self.leader().process.kill()
        killed = time.time()
        # The new leader gives each session its whole lifetime again.
        time.sleep(TTL + 15)
        returns = self.times("connected", killed)
        if len(returns) < 3 * self.size:
            raise TimeoutError(f"only {len(returns)} sessions have returned")
        peak = max(bisect.bisect(returns, at + 0.5) - index for index, at in enumerate(returns))
        return (f"{len(returns)} reconnections from {returns[0] - killed:.1f} to {returns[-1] - killed:.1f} s, "
                f"at most {peak} in 0.5 s")


def run(kind, options):
    """Returns whether all leases and sessions have lasted."""
    with contextlib.ExitStack() as stack:
        fleet = Fleet(stack, kind, options.program)
        for size in options.clusters:
            fleet.grow(size)
            print(f"{kind}, {size} clusters: {fleet.measure(options.seconds)}")
            if fleet.times("lease-lost"):
                raise TimeoutError("a lease has expired without a fault")
        print(f"{kind}, ZooKeeper's leader killed: {fleet.kill_leader()}")
        leases, sessions = len(fleet.times("lease-lost")), len(fleet.times("session-lost"))
        print(f"{kind}: {leases} leases and {sessions} sessions lost")
        return leases + sessions == 0


def main():
    parser = argparse.ArgumentParser(prog="Tests/Campaigns/Benchmarks/fleet.sh", description=__doc__)
    parser.add_argument("--program", required=True, help="fleet-members; fleet.sh builds it")
    parser.add_argument("--clusters", type=int, nargs="+", default=[100, 300, 1000], help="the steps")
    parser.add_argument("--seconds", type=int, default=30, help="how long each step is measured")
    parser.add_argument("--only", choices=KINDS, action="append", help="the kind of clients")
    options = parser.parse_args()
    status = 0
    for kind in options.only or KINDS:
        try:
            has_lasted = run(kind, options)
        except (Failure, TimeoutError) as error:
            print(f"{kind}: stopped at a load average of {os.getloadavg()[0]:.1f}: {error}")
            has_lasted = False
        if not has_lasted and kind != "patroni":
            status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())
