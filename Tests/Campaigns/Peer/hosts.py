"""Three members and a store, each on a host with its own network namespace. This program's namespace is the router."""

import json
import os
import pathlib

import machine
from local_cluster import Cluster, Host, Plan, add_network
from machine import shell, wait
from members import merge
from store_servers import Consul, Etcd, ZooKeeper
from waiting import require

STORES = {"zookeeper": ZooKeeper, "etcd": Etcd, "consul": Consul}


def routed(name, number):
    """Creates a host's network, and returns its address and its namespace."""
    add_network(name, name, f"10.0.{number}")
    shell(f"ip -n {name} route add default via 10.0.{number}.1")
    return f"10.0.{number}.2", name


class Member(Host):
    def __init__(self, cluster, number):
        super().__init__(cluster, f"pg{number}", 5432, 8008, *routed(f"pg{number}", number))

    def command(self):
        return [*self.cluster.agent_command, self.file]

    def running(self, title=""):
        """The IDs of the processes whose command lines contain `title`. There must be one."""
        require(found := self.pids(title), f"{self.name} has no process '{title}'")
        return found

    def postmaster(self):
        status = pathlib.Path(f"/proc/{self.running('checkpointer')[0]}/status").read_text()
        return [int(status.partition("PPid:")[2].split()[0])]

    def rest(self, method, path, body):
        self.cluster.note(f"{self.name}: {method} {path} {body}")
        return self.request(method, path, body)

    def pg_ctl(self, *words):
        self.require(self.program("pg_ctl"), "-D", self.data, "-l", self.cluster.logs / "pg_ctl.log", *words)


class PeerCluster(Cluster):
    """Only `agent_command` differs between Patroni and Matriarch. All files are in memory, and end with the process."""

    def __init__(self, options, agent_command, setup):
        shell("""ip link set lo up; sysctl -qw net.ipv4.ip_forward=1
            mount -t tmpfs -o mode=755 none /run; mkdir /run/netns""")
        super().__init__(Plan(options.bin, options.pg_bin, is_unusual=False, is_plain=True, ttl=30),
                         machine.Account(options.account), "/run", size=0)
        self.agent_command, self.setup = agent_command, setup
        self.hosts = [Member(self, number) for number in (1, 2, 3)]
        self.servers = [STORES[setup.store](self, f"store{number}", number, *routed(f"store{number}", 10 + number))
                        for number in range(1, setup.servers + 1)]
        for server in self.servers:
            server.ensemble = self.servers
        self.hang = self.work / "archive-hangs"

    def configure(self, host):
        file = merge(self.member_file(host, "peer"), {
            **self.servers[0].section(), "watchdog": {"mode": "off"},
            "bootstrap": {
                "dcs": {"ttl": 30, "loop_wait": 10, "retry_timeout": 10, "postgresql": {"use_pg_rewind": True}},
                "initdb": [{"encoding": "UTF8"}, {"locale": "C"}, "data-checksums", {"wal-segsize": "1"}]},
            "postgresql": {
                "parameters": {"shared_buffers": "16MB"},
                "pg_hba": ["local all all trust", "host all all all scram-sha-256",
                           "host replication all all scram-sha-256"]}})
        parameters = file["postgresql"]["parameters"]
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
