"""The servers of a store, each on a host of local_cluster.py. Unless told otherwise, they have default timings."""

import shutil

from local_cluster import Host
from machine import wait
from network import request, zookeeper_status


class StoreServer(Host):
    PORT = 0

    def __init__(self, cluster, name, number=1, address="127.0.0.1", network=None, ports=None):
        """`ports` are those for clients and for the other servers, if it shares its address."""
        port, self.peer_port = ports or (self.PORT, self.PORT + 1)
        super().__init__(cluster, name, port, None, address, network)
        self.number, self.peer_address, self.endpoint = number, address, f"{address}:{port}"
        # All servers of its store.
        self.ensemble = [self]

    def start(self):
        self.cluster.account.directory(self.data)
        self.agent = self.spawn(self.cluster.logs / f"{self.name}.log", *self.command())

    def await_service(self):
        wait(f"{self.name} serves", self.serves, 120)


class ZooKeeper(StoreServer):
    PORT = 2181
    TIMINGS = "tickTime=2000\ninitLimit=10\nsyncLimit=5\n"

    def command(self):
        peers = [f"server.{one.number}={one.peer_address}:2888:3888\n" for one in self.ensemble]
        self.cluster.account.write(self.data / "myid", str(self.number))
        self.cluster.account.write(self.file, f"dataDir={self.data}\nclientPort={self.port}\n{self.TIMINGS}"
                                              f"admin.enableServer=false\n{''.join(peers) * (len(peers) > 1)}")
        return ["java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData",
                "-Dzookeeper.preAllocSize=1024", "-cp", "/usr/share/java/zookeeper.jar",
                "org.apache.zookeeper.server.quorum.QuorumPeerMain", self.file]

    def section(self):
        """The store's part of an agent's file."""
        return {"zookeeper": {"hosts": [f"{one.peer_address}:{one.port}" for one in self.ensemble]}}

    def serves(self):
        return zookeeper_status(self.address, self.port, 5).get("Mode")

    def leads(self):
        return self.serves() == "leader"


class Etcd(StoreServer):
    PORT = 2379

    def command(self):
        url, peers = f"http://{self.endpoint}", {one: f"http://{one.address}:{one.peer_port}" for one in self.ensemble}
        return [shutil.which("etcd"), "--name", self.name, "--data-dir", self.data, "--listen-client-urls", url,
                "--advertise-client-urls", url, "--listen-peer-urls", peers[self], "--initial-advertise-peer-urls",
                peers[self], "--initial-cluster", ",".join(f"{one.name}={peer}" for one, peer in peers.items())]

    def section(self):
        return {"etcd3": {"hosts": [one.endpoint for one in self.ensemble]}}

    def serves(self):
        return "true" in request("GET", f"http://{self.endpoint}/health")

    def leads(self):
        return "\netcd_server_is_leader 1" in request("GET", f"http://{self.endpoint}/metrics")


class Consul(StoreServer):
    PORT = 8500

    def command(self):
        # Otherwise a restart takes about as long as retry_timeout, and its outcome is a matter of chance.
        return ["consul", "agent", "-server", "-bootstrap", "-node", self.name, "-data-dir", self.data, "-bind",
                self.address, "-client", self.address, "-hcl", "disable_update_check = true",
                "-hcl", "performance { raft_multiplier = 1 }"]

    def section(self):
        return {"consul": {"host": self.endpoint}}

    def serves(self):
        return self.name in request("GET", f"http://{self.endpoint}/v1/catalog/nodes")
