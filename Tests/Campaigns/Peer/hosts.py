"""Three members and a store, each on a host with its own network namespace. This program's namespace is the router."""

import contextlib
import json
import os
import pathlib
import signal
import socket
import urllib.error
import urllib.request

import machine
from local_cluster import PASSWORD, Cluster, Host, Plan, merge
from machine import Failure, wait


def shell(script):
    status, output = machine.run(["bash", "-ec", script])
    if status:
        raise Failure(f"{script}: {output}")


def request(method, url, body=None, seconds=5):
    data = None if body is None else json.dumps(body).encode()
    call = urllib.request.Request(url, data, {"Content-Type": "application/json"}, method=method)
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(call, timeout=seconds) as answer:
            return answer.read().decode()
    except urllib.error.HTTPError as error:
        raise Failure(f"{method} {url}: {error.code} {error.read().decode()}") from None
    except OSError as error:
        raise Failure(f"{method} {url}: {error}") from None


class RoutedHost(Host):
    def __init__(self, cluster, name, number, port):
        super().__init__(cluster, name, port, 8008, f"10.0.{number}.2", name)
        shell(f"""ip netns add {name}; ip link add name {name} type veth peer name eth0 netns {name}
            ip address add 10.0.{number}.1/24 dev {name}; ip link set {name} up
            ip -n {name} address add {self.address}/24 dev eth0; ip -n {name} link set lo up
            ip -n {name} link set eth0 up; ip -n {name} route add default via 10.0.{number}.1""")

    def processes(self, title=""):
        """The IDs of the host's processes whose command lines contain `title`."""
        namespace, found = os.readlink(f"/proc/{self.init.pid}/ns/pid_for_children"), []
        for process in pathlib.Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if os.readlink(process / "ns/pid") == namespace and title in (process / "cmdline").read_text():
                    found.append(int(process.name))
        if not found:
            raise Failure(f"{self.name} has no process '{title}'")
        return found

    def agent_process(self):
        return [int(pathlib.Path(f"/proc/{self.agent.pid}/task/{self.agent.pid}/children").read_text())]

    def postmaster(self):
        status = pathlib.Path(f"/proc/{self.processes('checkpointer')[0]}/status").read_text()
        return [int(status.partition("PPid:")[2].split()[0])]

    def send(self, number, processes):
        for process in processes:
            with contextlib.suppress(ProcessLookupError):
                os.kill(process, number)
        # nsenter stops together with its child.
        if number == signal.SIGCONT:
            self.agent.send_signal(number)

    def power_on(self):
        self.boot()
        self.start()


class Member(RoutedHost):
    def __init__(self, cluster, number):
        super().__init__(cluster, f"pg{number}", number, 5432)
        self.data = self.disk / "data"

    def start(self):
        self.agent = self.spawn(self.cluster.logs / f"{self.name}.log", *self.cluster.agent_command, self.file)

    def rest(self, method, path, body):
        self.cluster.note(f"{self.name}: {method} {path} {body}")
        return request(method, f"http://{self.address}:{self.rest_port}{path}", body, seconds=120)

    def pg_ctl(self, *words):
        self.require(self.cluster.postgres / "pg_ctl", "-D", self.data, "-l", self.cluster.logs / "pg_ctl.log", *words)


class StoreServer(RoutedHost):
    """It has its maker's default timings."""

    def __init__(self, cluster, number):
        super().__init__(cluster, f"store{number}", 10 + number, self.PORT)
        self.number, self.data, self.endpoint = number, self.disk / "data", f"{self.address}:{self.PORT}"

    def start(self):
        self.cluster.account.directory(self.data)
        self.agent = self.spawn(self.cluster.logs / f"{self.name}.log", *self.command(self.cluster.servers))

    def await_service(self):
        wait(f"{self.name} serves", self.serves, 120, every=0.5)


class ZooKeeper(StoreServer):
    PORT = 2181

    def command(self, servers):
        peers = "".join(f"server.{one.number}={one.address}:2888:3888\n" for one in servers if len(servers) > 1)
        self.cluster.account.write(self.data / "myid", str(self.number))
        self.cluster.account.write(self.file, f"dataDir={self.data}\nclientPort={self.port}\ntickTime=2000\n"
                                              f"initLimit=10\nsyncLimit=5\nadmin.enableServer=false\n{peers}")
        return ["java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData",
                "-Dzookeeper.preAllocSize=1024", "-cp", "/usr/share/java/zookeeper.jar",
                "org.apache.zookeeper.server.quorum.QuorumPeerMain", self.file]

    def section(self, servers):
        return {"zookeeper": {"hosts": [one.endpoint for one in servers]}}

    def report(self):
        with contextlib.suppress(OSError), socket.create_connection((self.address, self.port), 5) as connection:
            connection.sendall(b"srvr")
            return connection.makefile().read()
        return ""

    def serves(self):
        return "Mode: " in self.report()

    def leads(self):
        return "Mode: leader" in self.report()


class Etcd(StoreServer):
    PORT = 2379

    def command(self, servers):
        url, peer = f"http://{self.endpoint}", f"http://{self.address}:2380"
        return ["etcd", "--name", self.name, "--data-dir", self.data, "--listen-client-urls", url,
                "--advertise-client-urls", url, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                "--initial-cluster", ",".join(f"{one.name}=http://{one.address}:2380" for one in servers)]

    def section(self, servers):
        return {"etcd3": {"hosts": [one.endpoint for one in servers]}}

    def serves(self):
        return "true" in request("GET", f"http://{self.endpoint}/health")

    def leads(self):
        return "\netcd_server_is_leader 1" in request("GET", f"http://{self.endpoint}/metrics")


class Consul(StoreServer):
    PORT = 8500

    def command(self, _servers):
        # Otherwise a restart takes about as long as retry_timeout, and its outcome is a matter of chance.
        return ["consul", "agent", "-server", "-bootstrap", "-node", self.name, "-data-dir", self.data, "-bind",
                self.address, "-client", self.address, "-hcl", "disable_update_check = true",
                "-hcl", "performance { raft_multiplier = 1 }"]

    def section(self, _servers):
        return {"consul": {"host": self.endpoint}}

    def serves(self):
        return self.name in request("GET", f"http://{self.endpoint}/v1/catalog/nodes")


STORES = {"zookeeper": ZooKeeper, "etcd": Etcd, "consul": Consul}


class PeerCluster(Cluster):
    """Only `agent_command` differs between Patroni and Matriarch. All files are in memory, and end with the process."""

    def __init__(self, options, agent_command, setup):
        shell("""ip link set lo up; sysctl -qw net.ipv4.ip_forward=1
            mount -t tmpfs -o mode=755 none /run; mkdir /run/netns""")
        super().__init__(Plan(options.bin, options.pg_bin, is_unusual=False, is_plain=True, ttl=30),
                         machine.Account(options.account), "/run", size=0)
        self.agent_command, self.setup = agent_command, setup
        self.hosts = [Member(self, number) for number in (1, 2, 3)]
        self.servers = [STORES[setup.store](self, number + 1) for number in range(setup.servers)]
        self.hang = self.work / "archive-hangs"

    def configure(self, host):
        parameters = {"unix_socket_directories": str(host.disk), "shared_buffers": "16MB",
                      "dynamic_shared_memory_type": "sysv"}
        file = {
            "scope": "peer", "name": host.name, **self.servers[0].section(self.servers), "watchdog": {"mode": "off"},
            "restapi": {"listen": "0.0.0.0:8008", "connect_address": f"{host.address}:8008"},
            "bootstrap": {
                "dcs": {"ttl": 30, "loop_wait": 10, "retry_timeout": 10, "postgresql": {"use_pg_rewind": True}},
                "initdb": [{"encoding": "UTF8"}, {"locale": "C"}, "data-checksums", {"wal-segsize": "1"}]},
            "postgresql": {
                "listen": "0.0.0.0:5432", "connect_address": f"{host.address}:5432", "data_dir": str(host.data),
                "bin_dir": str(self.postgres), "pgpass": str(host.disk / "pgpass"), "parameters": parameters,
                "authentication": {"superuser": {"username": "postgres", "password": PASSWORD},
                                   "replication": {"username": "replicator", "password": PASSWORD}},
                "pg_hba": ["local all all trust", "host all all all scram-sha-256",
                           "host replication all all scram-sha-256"],
                "basebackup": [{"checkpoint": "fast"}]}}
        merge(file["bootstrap"]["dcs"], self.setup.dynamic)
        if self.setup.has_archive:
            gate, draft = f"while test -e {self.hang}; do sleep 1; done", f"{self.archive}/{host.name}.new"
            parameters.update(archive_mode="on",
                              archive_command=f"{gate}; cp %p {draft} && mv {draft} {self.archive}/%f")
            file["postgresql"]["recovery_conf"] = {"restore_command": f"{gate}; cp {self.archive}/%f %p"}
        if host is self.hosts[2]:
            file["tags"] = self.setup.last_tags
        self.account.write(host.file, json.dumps(file, indent=2))

    def mount_disk(self, place):
        """A file system that can be frozen and filled. Its image is sparse."""
        image = f"{self.account.directory(place)}.img"
        shell(f"truncate -s 8G {image}; mkfs.ext4 -q -m 0 -N 20000 -J size=8 {image}; mount -o loop {image} {place}")
        os.chown(place, *self.account.ids)

    def create(self):
        if self.setup.disks == "own":
            for host in self.hosts:
                self.mount_disk(host.disk)
        elif self.setup.disks == "shared":
            self.mount_disk(volume := self.work / "volume")
            for host in [*self.hosts, *self.servers]:
                shell(f"mount --bind {self.account.directory(volume / host.name)} {self.account.directory(host.disk)}")
        for server in self.servers:
            server.power_on()
        for server in self.servers:
            server.await_service()
        for host in self.hosts:
            self.configure(host)
        self.hosts[0].power_on()
        wait("the first member leads", self.leader, 180, every=1)
        for host in self.hosts[1:]:
            host.power_on()
