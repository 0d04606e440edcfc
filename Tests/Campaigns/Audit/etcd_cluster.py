"""The cluster of the campaigns `bounded`, `normal` and `reverts`, with 1 MB segments and a store that can go down."""

import fnmatch
import json
import signal
import subprocess
import sys
import time
import urllib.request

import machine
import waiting
from campaign import parse_with_common_options
from final_checks.access import Member, Site, processes_in
from local_cluster import Cluster, Plan, merge
from machine import Failure, wait


class EtcdCluster(Cluster):
    def __init__(self, options, is_plain=True):
        super().__init__(Plan(options.bin, options.pg_bin, False, is_plain, options.ttl),
                         machine.Account(options.account), options.dir)
        self.options, self.etcd, self.store = options, None, self.account.directory(self.work / "store")
        self.site = Site([self.member(host) for host in self.hosts],
                         lambda *words: next(host for host in self.hosts if host.init).operate(*words))

    def member(self, host):
        return Member(host.name, host.address, host.port, host.rest_port, host.disk / "data",
                      host.disk / "data.matriarch", host.sql,
                      lambda: processes_in(f"/proc/{host.init.pid}/ns/pid_for_children", self.account.ids[0]))

    def adjust(self, _host, file):
        del file["embedded"]
        file["bootstrap"]["initdb"].append({"wal-segsize": "1"})
        merge(file, {"etcd3": {"hosts": [f"127.0.0.1:{self.ports[7]}"]}, "bootstrap": {"dcs": {"failsafe_mode": True}}})
        if self.plan.is_plain:
            # It leaves no torn file, and accepts a file that the archive has already.
            path, draft = f"{self.archive}/%f", f"{self.archive}/{file['name']}.new"
            file["postgresql"]["parameters"]["archive_command"] = (
                f"if test -f {path}; then cmp %p {path}; else cp %p {draft} && mv {draft} {path}; fi")

    def start_store(self):
        url, peer = (f"http://127.0.0.1:{self.ports[number]}" for number in (7, 8))
        with (self.logs / "etcd.log").open("a") as log:
            self.etcd = subprocess.Popen(
                ["etcd", "--data-dir", self.store, "--listen-client-urls", url, "--advertise-client-urls", url,
                 "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster",
                 f"default={peer}"], stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        waiting.wait("etcd serves", lambda: opener.open(f"{url}/health", timeout=5).read(), 90, tolerates=OSError)

    def stop_store(self, number=signal.SIGKILL):
        if self.etcd:
            self.etcd.send_signal(number)
            self.etcd.wait(60)
        self.etcd = None

    def create(self):
        self.start_store()
        return super().create()

    def change(self, setting, value):
        self.site.operate("edit-config", "--force", "--set", f"{setting}={json.dumps(value)}")

    def replace_agent(self, host):
        """As a service manager does after a crash. PostgreSQL goes on."""
        host.signal_agent(signal.SIGKILL)
        host.agent.wait(60)
        host.start()
        wait(f"the new agent of {host.name} answers", lambda: host.get("/health"))

    def wait_for_decision(self, host, rule, since, seconds=180):
        """`since` is a result of `decisions`."""
        wait(f"{host.name} decides {rule}", lambda: any(one[1] == rule for one in self.decisions(host) - since),
             seconds, every=1)

    @staticmethod
    def decisions(host):
        answer = wait(f"{host.name} answers", lambda: host.get("/decisions"))
        return {(one["at"], one["rule"]) for one in answer["decisions"]}

    def end(self, keeps=False):
        self.stop_store()
        super().end(keeps)


def parse(parser, names):
    """The options, in which `only` has the chosen names."""
    parser.add_argument("--only", action="append", metavar="NAME",
                        help=f"may be repeated, and have *: {', '.join(names)}")
    parser.add_argument("--ttl", type=int, default=20, metavar="SECONDS", help="default: 20")
    options = parse_with_common_options(parser)
    patterns = options.only or ["*"]
    if unknown := [pattern for pattern in patterns if not fnmatch.filter(names, pattern)]:
        parser.error(f"nothing matches --only {unknown[0]}")
    options.only = [name for name in names if any(fnmatch.fnmatch(name, pattern) for pattern in patterns)]
    return options


def run_cases(kind, options):
    """Calls `run` of a cluster of this class for each chosen name, and returns the exit status.

    After a failure, the next case gets a new cluster.
    """
    sys.stdout.reconfigure(line_buffering=True)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(130))
    cluster, failed = None, 0
    try:
        for name in options.only:
            began = time.monotonic()
            try:
                if not cluster:
                    cluster = kind(options)
                    cluster.create()
                cluster.note(f"Case {name}")
                result = cluster.run(name)
                print(f"ok: {name} ({time.monotonic() - began:.0f} s): {result}")
            except Failure as failure:
                cluster.keep_logs(logs := options.logs / f"{name}-{cluster.work.suffix[1:]}")
                print(f"FAILED: {name}: {failure}\nLogs: {logs}" + f"\nData: {cluster.work}" * options.keep)
                cluster.end(options.keep)
                cluster, failed = None, failed + 1
    finally:
        if cluster:
            cluster.end()
    print(f"{len(options.only) - failed} passed, {failed} failed")
    return int(failed > 0)
