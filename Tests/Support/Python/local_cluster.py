"""Members with real agents, each on a host that consists of a mount, a process and an IPC namespace."""

import contextlib
import dataclasses
import datetime
import json
import os
import pathlib
import shlex
import shutil
import signal
import subprocess

import machine
import members
from machine import Failure, shell, wait
from members import merge

EXAMPLES = machine.ROOT / "examples/backups"
PASSWORD = "audit"


def add_network(name, link, subnet):
    """Creates a network namespace with the address SUBNET.2, and a link to it from this one, which has SUBNET.1."""
    shell(f"""ip netns add {name}; ip link add name {link} type veth peer name eth0 netns {name}
        ip address add {subnet}.1/24 dev {link}; ip link set {link} up
        ip -n {name} address add {subnet}.2/24 dev eth0; ip -n {name} link set lo up; ip -n {name} link set eth0 up""")


@dataclasses.dataclass(frozen=True)
class Plan:
    programs: pathlib.Path
    postgres: pathlib.Path
    # With 64 MB segments, no data checksums, a linked pg_wal and a delayed standby.
    is_unusual: bool
    # With archive_command and restore_command instead of wal_archive.
    is_plain: bool
    ttl: int


class Host(members.Member):
    """`cluster.spaces` is another directory on each host, so that tablespaces have the same path on all of them."""

    CALL_SECONDS = 300

    def __init__(self, cluster, name, port, rest_port, address="127.0.0.1", network=None):
        """The tests reach the host at `address`. Its programs run in the network namespace `network`, if it has one."""
        self.cluster, self.disk, self.file = cluster, cluster.work / name, cluster.work / f"{name}.yml"
        super().__init__(name, address, port, rest_port, self.disk / "data", password=PASSWORD)
        self.network = [f"--net=/run/netns/{network}"] if network else []
        self.init = self.agent = None

    def program(self, name):
        return self.cluster.postgres / name

    def namespace(self):
        return f"/proc/{self.init.pid}/ns/pid_for_children"

    def boot(self):
        for location in ["", *self.cluster.locations]:
            self.cluster.account.directory(self.disk / "spaces" / location)
        # A real host empties /run. The process ID in a former lock file may now be that of another process.
        (self.disk / f".s.PGSQL.{self.port}.lock").unlink(missing_ok=True)
        # Process 1 ends with its standard input, and the kernel then kills all other processes of the host.
        self.init = subprocess.Popen(
            ["unshare", "--mount", "--ipc", "--pid", "--fork", "--mount-proc", "bash", "-c",
             'mount --bind "$0" "$1" && echo up && read -r', self.disk / "spaces", self.cluster.spaces],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True)
        if not self.init.stdout.readline():
            raise Failure(f"the namespaces of {self.name} could not be created")

    def power_on(self):
        self.boot()
        self.start()

    def cut_power(self):
        if self.init:
            self.init.communicate()
        if self.agent:
            self.agent.wait()
        self.init = self.agent = None

    def inside(self, *command):
        spaces = f"/proc/{self.init.pid}/ns"
        return ["nsenter", f"--mount={spaces}/mnt", f"--ipc={spaces}/ipc", f"--pid={self.namespace()}",
                *self.network, *self.cluster.account.prefix, "env", "-i", "-C", str(self.cluster.work),
                "PATH=/usr/bin:/bin", f"HOME={self.disk}", *self.cluster.environment(self), *map(str, command)]

    def spawn(self, log, *command):
        with log.open("a") as output:
            return subprocess.Popen(self.inside(*command), stdin=subprocess.DEVNULL, stdout=output, stderr=output,
                                    start_new_session=True)

    def launch(self, log, *words):
        """Starts `matriarch` in the background."""
        return self.spawn(log, self.cluster.plan.programs / "matriarch", *words)

    def call(self, *command):
        status, output = machine.run(self.inside(*command), seconds=self.CALL_SECONDS)
        self.cluster.note(f"{self.name}$ {shlex.join(map(str, command))}\n{output}[status {status}]")
        return status, output

    def require(self, *command):
        status, output = self.call(*command)
        if status:
            raise Failure(f"{self.name}: {shlex.join(map(str, command))}: status {status}: {output.strip()[-800:]}")
        return output or True

    def matriarch(self, *words):
        """The status and the output of an operator's command."""
        return self.call(self.cluster.plan.programs / "matriarch", *words, "-c", self.file)

    def operate(self, *words):
        return self.require(self.cluster.plan.programs / "matriarch", *words, "-c", self.file)

    def command(self):
        return [self.cluster.plan.programs / "matriarch", "run", self.file]

    def start(self):
        self.agent = self.spawn(self.cluster.logs / f"{self.name}-agent.log", *self.command())

    def agent_pid(self):
        """The agent is the only child of nsenter."""
        return int(pathlib.Path(f"/proc/{self.agent.pid}/task/{self.agent.pid}/children").read_text())

    def signal_agent(self, number):
        os.kill(self.agent_pid(), number)

    def send(self, number, pids):
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)
        # nsenter stops together with its child.
        if number == signal.SIGCONT:
            self.agent.send_signal(number)

    def await_end(self, seconds=90):
        wait(f"the agent of {self.name} ends", lambda: self.agent.poll() is not None, seconds)

    def stop(self):
        self.signal_agent(signal.SIGTERM)
        self.await_end()


class Cluster(members.Cluster):
    # What the audit says if it has left out a check that must apply.
    UNAUDITED = ("omitted", "not apply")

    def __init__(self, plan, account, parent, size=3):
        self.plan, self.account, self.postgres = plan, account, plan.postgres
        self.work, self.ports = account.workplace(parent), machine.Ports()
        self.logs, self.spaces, self.archive, self.backups = (
            account.directory(self.work / name) for name in ("logs", "spaces", "archive", "backups"))
        self.locations = []
        super().__init__([Host(self, f"pg{n}", self.ports[n], self.ports[3 + n]) for n in range(1, size + 1)])
        self.delayed = self.hosts[2] if plan.is_unusual else None
        self.candidates = [host for host in self.hosts if host is not self.delayed]

    def note(self, text):
        with (self.logs / "campaign.log").open("a") as log:
            print(datetime.datetime.now().time().isoformat("milliseconds"), text, file=log)

    def member_file(self, host, scope):
        """What the configuration files of all campaigns have in common."""
        def addresses(port):
            listen = "0.0.0.0" if host.network else host.address
            return {"listen": f"{listen}:{port}", "connect_address": f"{host.address}:{port}"}

        return {
            "scope": scope, "name": host.name, "restapi": addresses(host.rest_port),
            "postgresql": addresses(host.port) | {
                "data_dir": str(host.data), "bin_dir": str(self.postgres), "pgpass": str(host.disk / "pgpass"),
                "authentication": {"superuser": {"username": "postgres", "password": PASSWORD},
                                   "replication": {"username": "replicator", "password": PASSWORD}},
                "basebackup": [{"checkpoint": "fast"}],
                "parameters": {"unix_socket_directories": str(host.disk), "dynamic_shared_memory_type": "sysv"}}}

    def configure(self, host, delay="0"):
        plan, wal = self.plan, {"waldir": str(host.disk / "wal")}
        version = int(machine.run([self.postgres / "pg_ctl", "--version"])[1].split()[2][:2])
        unusual = [{"wal-segsize": "64"}, wal, *(["no-data-checksums"] if version >= 18 else [])]
        file = merge(self.member_file(host, "audit"), {
            "embedded": {"path": str(self.work / "store.db")},
            "bootstrap": {
                "dcs": {"ttl": plan.ttl, "loop_wait": 1, "retry_timeout": 3, "synchronous_mode": "quorum",
                        "postgresql": {"use_pg_rewind": True, "parameters": {"max_prepared_transactions": 10}}},
                "initdb": [{"encoding": "UTF8"}, {"locale": "C"},
                           *(unusual if plan.is_unusual else ["data-checksums"])],
                "pg_hba": ["local all all trust", "host all all 127.0.0.1/32 scram-sha-256",
                           "host replication all 127.0.0.1/32 scram-sha-256"]},
            "postgresql": {"parameters": {"shared_buffers": "16MB", "wal_init_zero": "off", "wal_recycle": "off"},
                           "recovery_conf": {"recovery_min_apply_delay": delay} if host is self.delayed else {}}})
        parameters, recovery = file["postgresql"]["parameters"], file["postgresql"]["recovery_conf"]
        if plan.is_unusual:
            file["postgresql"]["basebackup"].append(wal)
        if host is self.delayed:
            file["tags"] = {"nofailover": True, "nosync": True, "noloadbalance": True}
        if plan.is_plain:
            parameters["archive_mode"] = "on"
            parameters["archive_command"] = f"test ! -f {self.archive}/%f && cp %p {self.archive}/%f"
            recovery["restore_command"] = f"cp {self.archive}/%f %p"
            file["bootstrap"]["copy"] = {"staging_command": f"{self.work}/stage {{datadir}} {{tablespaces}}"}
        else:
            file["wal_archive"] = {"directory": str(self.archive)}
        self.adjust(host, file)
        self.account.write(host.file, json.dumps(file, indent=2))

    def adjust(self, host, file):
        """Lets a subclass change a member's configuration."""

    def has_wal_archive(self):
        return "wal_archive" in json.loads(self.hosts[0].file.read_text())

    def environment(self, _host):
        """Further variables of a host's programs, as NAME=VALUE."""
        return []

    def create(self):
        # The first backup precedes every target, and has no tablespaces.
        self.account.write(self.work / "stage", f'#!/bin/sh\nexec cp -aT {self.backups}/0/data "$1"\n', 0o700)
        for host in self.hosts:
            self.configure(host)
        for host in self.hosts:
            host.boot()
        self.hosts[0].start()
        wait("the first member leads", self.leader)
        for host in self.hosts[1:]:
            host.start()
        return self.settle()

    def leader(self):
        return next((host for host in self.hosts if host.init and host.get("/primary")), None)

    def operate(self, *words):
        return next(host for host in self.hosts if host.init).operate(*words)

    def whole(self):
        """One member leads, and two stream its timeline."""
        roles = (leader := self.require_leader()).roles()
        streaming = [role for role, state in roles.values() if state == "streaming"]
        if len(streaming) < 2 or streaming.count("quorum_standby") < len(self.candidates) - 1 or leader.sql(
                "select count(*) from pg_stat_replication "
                "where state = 'streaming' and application_name <> 'barman_receive_wal'") != "2":
            raise Failure(f"the members are {roles}")
        return leader

    def set_delay(self, delay):
        if not (host := self.delayed):
            return
        self.configure(host, delay)
        host.signal_agent(signal.SIGHUP)
        # When the delay is lifted, the standby may be down until a lost host returns. The audit waits for its replay.
        if delay != "0":
            wait(f"{host.name} has the delay {delay}", lambda: host.sql("show recovery_min_apply_delay") == delay)

    def new_location(self):
        """Creates a directory for a tablespace on all hosts."""
        self.locations.append(name := f"space{len(self.locations)}")
        for host in self.hosts:
            self.account.directory(host.disk / "spaces" / name)
        return self.spaces / name

    def back_up(self):
        leader = self.settle()
        if not self.plan.is_plain:
            leader.operate("backup", "create")
            return
        place = self.backups / str(len(os.listdir(self.backups)))
        links = [link for link in (leader.data / "pg_tblspc").iterdir() if link.is_symlink()]
        leader.require(self.postgres / "pg_basebackup", "-d", f"{leader.conninfo} password={PASSWORD}", "-c", "fast",
                       "-D", place / "data", *(f"-T{link.readlink()}={place / link.name}" for link in links))

    def audit_options(self):
        return ["--backups", self.backups if self.plan.is_plain else self.archive]

    def audit_command(self):
        return ["env", f"PGPASSWORD={PASSWORD}", machine.PYTHON, machine.AUDIT.name, "--pg-bin", self.postgres, "--dir",
                self.work, *self.audit_options(), *(f"{host.name}={host.conninfo}" for host in self.hosts)]

    def audit(self, *options):
        self.set_delay("0")
        status, output = self.settle().call(*self.audit_command(), *options)
        if status or any(words in output for words in self.UNAUDITED):
            raise Failure(output.strip())

    def keep_logs(self, directory):
        shutil.copytree(self.logs, directory, dirs_exist_ok=True)
        for host in self.hosts:
            shutil.copy(host.file, directory)
            for file in host.disk.glob("data.*/*.log"):
                shutil.copy(file, directory / f"{host.name}-{file.name}")

    def keep_failure(self, options, title):
        """Saves the logs of a failure, and returns the lines that say where they are."""
        self.keep_logs(logs := options.logs / f"{title}-{self.work.suffix[1:]}")
        return f"Logs: {logs}" + f"\nData: {self.work}" * options.keep

    def end(self, keeps=False):
        for host in self.hosts:
            host.cut_power()
        self.ports.claim.close()
        if not keeps:
            machine.remove(self.work)
