"""Data centres on one machine. Each is a network namespace, and a link with a delay connects it to a router.

The router is this program's own namespace. Its clients reach each place by a second link, without a delay.
"""

import contextlib
import json
import shlex
import subprocess
import time
import urllib.request

import machine
import psycopg2
from machine import Failure, wait

PASSWORD = "sites"


def shell(script):
    status, output = machine.run(["bash", "-ec", script])
    if status:
        raise Failure(f"{script}: {output}")


class Place:
    def __init__(self, world, name, number):
        self.world, self.name, self.number = world, name, number
        self.address, self.near = f"10.{number}.0.2", f"10.9.{number}.2"
        self.members, self.ensemble, self.init, self.processes = [], None, None, []
        self.work = world.account.directory(world.work / name)
        shell(f"ip netns add {name}; ip tuntap add mode tap name {name}; ip tuntap add mode tap name {name}-far")
        # A packet between two places passes two such links.
        self.link = subprocess.Popen(["dpipe", "vde_plug", f"tap://{name}", "=", "wirefilter", "-d",
                                      str(world.options.delay / 2), "=", "vde_plug", f"tap://{name}-far"],
                                     stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        wait("the link is connected", lambda: "LOWER_UP" in machine.run(
            ["bash", "-c", f"ip link set {name}-far up; ip link show {name}-far"])[1], 10)
        shell(f"""ip link set {name}-far netns {name}
            ip link add name {name}-near type veth peer name near netns {name}
            ip address add 10.{number}.0.1/24 dev {name}; ip address add 10.9.{number}.1/24 dev {name}-near
            ip link set {name} mtu 1500 up; ip link set {name}-near up
            ip -n {name} address add {self.address}/24 dev {name}-far; ip -n {name} address add {self.near}/24 dev near
            for link in lo near {name}-far; do ip -n {name} link set $link up; done
            ip -n {name} route add default via 10.{number}.0.1""")

    def inside(self, *command):
        spaces = f"/proc/{self.init.pid}/ns"
        return ["nsenter", *(f"--{kind}={spaces}/{file}" for kind, file in [
            ("net", "net"), ("mount", "mnt"), ("ipc", "ipc"), ("pid", "pid_for_children")]), *self.world.account.prefix,
            "env", "-i", "-C", str(self.work), "PATH=/usr/bin:/bin", f"HOME={self.work}", *map(str, command)]

    def launch(self, name, *command):
        with (self.world.logs / f"{name}.log").open("a") as log:
            self.processes.append(subprocess.Popen(self.inside(*command), stdin=subprocess.DEVNULL, stdout=log,
                                                   stderr=log, start_new_session=True))

    def boot(self):
        # Process 1 ends with its standard input, and the kernel then kills all other processes of the place.
        self.init = subprocess.Popen(
            ["nsenter", f"--net=/run/netns/{self.name}", "unshare", "--mount", "--ipc", "--pid", "--fork",
             "--mount-proc", "bash", "-c", "mount -t tmpfs none /dev/shm && echo up && read -r"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True)
        self.init.stdout.readline()
        data = self.world.account.directory(self.work / "zookeeper")
        self.world.account.write(data / "myid", str(self.number))
        servers = "".join(f"server.{one.number}={one.address}:2888:3888\n" for one in self.ensemble)
        self.world.account.write(self.work / "zoo.cfg", (
            f"dataDir={data}\nclientPort=2181\ntickTime=1000\ninitLimit=10\nsyncLimit=2\nadmin.enableServer=false\n"
            + (servers if len(self.ensemble) > 1 else "")))
        self.launch(f"{self.name}-store", "java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC",
                    "-XX:-UsePerfData", "-cp", "/usr/share/java/zookeeper.jar",
                    "org.apache.zookeeper.server.quorum.QuorumPeerMain", "zoo.cfg")
        for member in self.members:
            self.launch(member.name, self.world.options.bin / "matriarch", "run", member.file)

    def cut_power(self):
        if self.init:
            self.init.communicate()
        for process in self.processes:
            process.wait()
        self.init, self.processes = None, []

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

    def command(self, *words):
        return self.inside(self.world.options.bin / "matriarch", *words, "-c", self.members[0].file)

    def call(self, *words):
        status, output = machine.run(self.command(*words), seconds=700)
        self.world.note(f"{self.name}$ matriarch {shlex.join(map(str, words))}\n{output}[status {status}]")
        return status, output

    def operate(self, *words, expects="", fails=False):
        status, output = self.call(*words)
        if bool(status) != fails or expects not in output:
            raise Failure(f"{self.name}: matriarch {' '.join(words)}: status {status}, expected '{expects}': {output}")
        return output


class Member:
    def __init__(self, place, scope, dynamic):
        world, number = place.world, len(place.members) + 1
        self.place, self.name, self.port, self.rest_port = place, f"{place.name}{number}", 5430 + number, 8000 + number
        self.disk, self.file = world.account.directory(place.work / self.name), place.work / f"{self.name}.yml"
        self.conninfo = f"host={place.near} port={self.port} user=postgres password={PASSWORD} connect_timeout=2"
        self.url = f"http://{place.address}:{self.rest_port}"
        place.members.append(self)
        world.account.write(self.file, json.dumps({
            "scope": scope, "name": self.name, "site": place.name,
            "zookeeper": {"hosts": [f"{one.address}:2181" for one in place.ensemble]},
            "restapi": {"listen": f"0.0.0.0:{self.rest_port}", "connect_address": f"{place.address}:{self.rest_port}"},
            "bootstrap": {
                "dcs": {"ttl": 10, "loop_wait": 2, "retry_timeout": 3, "synchronous_mode": True,
                        "postgresql": {"use_pg_rewind": True}, **dynamic},
                "initdb": [{"encoding": "UTF8"}, {"locale": "C"}, "data-checksums"],
                "pg_hba": ["local all all trust", "host all all 10.0.0.0/8 scram-sha-256",
                           "host all all 127.0.0.1/32 scram-sha-256", "host replication all all scram-sha-256"]},
            "postgresql": {
                "listen": f"0.0.0.0:{self.port}", "connect_address": f"{place.address}:{self.port}",
                "data_dir": str(self.disk / "data"), "bin_dir": str(world.options.pg_bin),
                "pgpass": str(self.disk / "pgpass"), "basebackup": [{"checkpoint": "fast"}],
                "authentication": {"superuser": {"username": "postgres", "password": PASSWORD},
                                   "replication": {"username": "replicator", "password": PASSWORD}},
                "parameters": {"unix_socket_directories": "", "shared_buffers": "32MB"}}}, indent=2))

    def sql(self, statement):
        try:
            with contextlib.closing(psycopg2.connect(self.conninfo)) as connection:
                connection.autocommit = True
                cursor = connection.cursor()
                cursor.execute(statement)
                return cursor.fetchall() if cursor.description else []
        except psycopg2.Error as error:
            raise Failure(f"{self.name}: {error}") from None

    def get(self, path):
        """The REST API's response, if its status is 200."""
        try:
            opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            with opener.open(f"http://{self.place.near}:{self.rest_port}{path}", timeout=5) as answer:
                return answer.read().decode()
        except OSError:
            return None


class World:
    def __init__(self, options, names):
        self.options, self.account = options, machine.Account(options.account)
        self.work = self.account.workplace()
        self.logs = self.account.directory(self.work / "logs")
        shell("ip link set lo up; sysctl -qw net.ipv4.ip_forward=1")
        self.places = [Place(self, name, number) for number, name in enumerate(names, 1)]

    @property
    def members(self):
        return [member for place in self.places for member in place.members]

    def note(self, text):
        with (self.logs / "campaign.log").open("a") as log:
            print(f"{time.strftime('%T')}.{int(time.time() % 1 * 1000):03}", text, file=log)

    def settle(self, members=None, seconds=120):
        """Waits until one of the members is the primary, and the others stream its timeline. Returns the primary."""
        def whole():
            primaries = [member for member in members or self.members if member.get("/primary")]
            if len(primaries) != 1:
                raise Failure(f"the primaries are {[member.name for member in primaries]}")
            [(file,)] = primaries[0].sql("select pg_walfile_name(pg_current_wal_lsn())")
            for member in set(members or self.members) - set(primaries):
                receivers = member.sql("select status, received_tli from pg_stat_wal_receiver")
                if receivers != [("streaming", int(file[:8], 16))]:
                    raise Failure(f"{member.name} is not streaming")
            return primaries[0]

        return wait("one member is the primary, and the others stream", whole, seconds)

    def logged(self, text):
        return sum((self.logs / f"{member.name}.log").read_text().count(text) for member in self.members)

    def audit(self):
        self.settle()
        status, output = machine.run(
            [*self.account.prefix, machine.PYTHON, self.work / machine.AUDIT.name, "--pg-bin", self.options.pg_bin,
             "--dir", self.work, *(f"{member.name}={member.conninfo}" for member in self.members)], 300, cwd=self.work)
        if status:
            raise Failure(output)
        return output.strip().splitlines()[-1]

    def end(self, name):
        for place in self.places:
            place.cut_power()
            shell(f"kill -- -{place.link.pid}; ip link del {place.name}; ip link del {place.name}-near; "
                  f"ip netns del {place.name}")
            place.link.wait()
        kept = self.options.logs / name
        machine.remove(kept)
        shell(f"mkdir -p {kept}; cp {self.logs}/* {kept}")
        for member in self.members:
            for file in member.disk.glob("data.*/postgres.log"):
                (kept / f"{member.name}-postgres.log").write_bytes(file.read_bytes())
        machine.remove(self.work)
