"""Data centres on one machine. Each is a network namespace, and a link with a delay connects it to a router.

The router is this program's own namespace. Its clients reach each place by a second link, without a delay.
"""

import contextlib
import os
import pathlib
import subprocess
import sys

import machine
from local_cluster import Cluster, Host, Plan, add_network
from machine import Failure, shell, wait
from store_servers import ZooKeeper

LINK = pathlib.Path(__file__).with_name("link.py")


class Place:
    def __init__(self, world, name, number):
        self.world, self.name, self.number = world, name, number
        self.address, self.near = f"10.{number}.0.2", f"10.9.{number}.2"
        self.members, self.store = [], Store(world, f"{name}-store", number, self.near, name)
        self.store.peer_address = self.address
        add_network(name, f"{name}-near", f"10.9.{number}")
        shell(f"ip tuntap add mode tap name {name}; ip tuntap add mode tap name {name}-far")
        # A packet between two places passes two such links.
        self.link = subprocess.Popen([sys.executable, "-B", LINK, name, f"{name}-far", str(world.options.delay / 2)],
                                     stdin=subprocess.DEVNULL)
        wait("the link is connected", lambda: "LOWER_UP" in machine.run(
            ["bash", "-c", f"ip link set {name}-far up; ip link show {name}-far"])[1], 10)
        shell(f"""ip link set {name}-far netns {name}
            ip address add 10.{number}.0.1/24 dev {name}; ip link set {name} mtu 1500 up
            ip -n {name} address add {self.address}/24 dev {name}-far; ip -n {name} link set {name}-far up
            ip -n {name} route add default via 10.{number}.0.1""")

    def boot(self):
        for host in [self.store, *self.members]:
            host.power_on()

    def cut_power(self):
        running = [host for host in [self.store, *self.members] if host.init]
        # A line ends a host's process 1. No host may live on while another one is waited for.
        for host in running:
            os.write(host.init.stdin.fileno(), b"\n")
        for host in running:
            host.cut_power()

    @contextlib.contextmanager
    def cut_off(self, ports=None, towards=None):
        """Drops the packets between this place and the others, or only those of some TCP ports or of one place."""
        there, back = (f"-o {towards.name}", f"-i {towards.name}") if towards else ("", "")
        only = f"-p tcp -m multiport --ports {ports}" if ports else ""
        shell(f"iptables -A FORWARD -i {self.name} {there} {only} -j DROP; "
              f"iptables -A FORWARD -o {self.name} {back} {only} -j DROP")
        try:
            yield
        finally:
            shell("iptables -F FORWARD")

    @contextlib.contextmanager
    def slowed(self, rate):
        shell(f"tc qdisc add dev {self.name} root tbf rate {rate} burst 16k latency 200ms")
        try:
            yield
        finally:
            shell(f"tc qdisc del dev {self.name} root")

    def call(self, *words):
        return self.members[0].matriarch(*words)

    def operate(self, *words, expects="", fails=False):
        status, output = self.call(*words)
        if bool(status) != fails or expects not in output:
            raise Failure(f"{self.name}: matriarch {' '.join(words)}: status {status}, expected '{expects}': {output}")


class Store(ZooKeeper):
    TIMINGS = "tickTime=1000\ninitLimit=10\nsyncLimit=2\n"


class Member(Host):
    CALL_SECONDS = 700

    def __init__(self, place, scope, dynamic):
        number = len(place.members) + 1
        super().__init__(place.world, f"{place.name}{number}", 5430 + number, 8000 + number, place.near, place.name)
        self.place, self.scope, self.dynamic = place, scope, dynamic
        self.far_url = f"http://{place.address}:{self.rest_port}"
        place.members.append(self)
        self.cluster.hosts.append(self)
        self.cluster.configure(self)


class World(Cluster):
    """All members of all places, which form one cluster or two."""

    def __init__(self, options, names):
        shell("ip link set lo up; sysctl -qw net.ipv4.ip_forward=1")
        super().__init__(Plan(options.bin, options.pg_bin, is_unusual=False, is_plain=False, ttl=10),
                         machine.Account(options.account), None, size=0)
        self.options = options
        self.places = [Place(self, name, number) for number, name in enumerate(names, 1)]

    def adjust(self, host, file):
        place = host.place
        del file["embedded"], file["wal_archive"]
        file.update(place.store.section(), scope=host.scope, site=place.name)
        for section, port in [("restapi", host.rest_port), ("postgresql", host.port)]:
            file[section].update(connect_address=f"{place.address}:{port}")
        file["bootstrap"]["dcs"].update(loop_wait=2, synchronous_mode=True, **host.dynamic)
        file["bootstrap"]["pg_hba"] += [f"host {name} all 10.0.0.0/8 scram-sha-256" for name in ("all", "replication")]
        file["postgresql"]["parameters"].update(
            unix_socket_directories="", shared_buffers="32MB", wal_init_zero="on", wal_recycle="on")

    def whole(self, members=None):
        """One of these members, or of all, is the primary, and the others stream its timeline."""
        primaries = [member for member in members or self.hosts if member.get("/primary")]
        if len(primaries) != 1:
            raise Failure(f"the primaries are {[member.name for member in primaries]}")
        timeline = int(primaries[0].sql("select pg_walfile_name(pg_current_wal_lsn())")[:8], 16)
        for member in set(members or self.hosts) - set(primaries):
            if member.sql("select status, received_tli from pg_stat_wal_receiver") != f"streaming|{timeline}":
                raise Failure(f"{member.name} is not streaming")
        return primaries[0]

    def logged(self, text):
        return sum((self.logs / f"{member.name}-agent.log").read_text().count(text) for member in self.hosts)

    def audit_options(self):
        return []

    def audit(self):
        """Runs on the router, which reaches all members without a delay."""
        self.settle()
        output = machine.output([*self.account.prefix, *self.audit_command()], 300, cwd=self.work)
        return output.strip().splitlines()[-1]

    def dismantle(self, logs):
        for place in self.places:
            place.cut_power()
            place.link.kill()
            place.link.wait()
            shell(f"ip link del {place.name}; ip link del {place.name}-near; ip netns del {place.name}")
        machine.remove(logs)
        self.keep_logs(logs)
        self.end()
