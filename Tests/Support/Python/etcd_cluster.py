"""A cluster of local_cluster.py with 1 MB segments and a store that can go down, and a campaign of cases on it."""

import json
import signal
import time

import machine
from command_line import parse_with_common_options, select
from local_cluster import Cluster, Plan
from machine import Failure, wait
from members import merge
from store_servers import Etcd


class EtcdCluster(Cluster):
    def __init__(self, options, is_plain=True):
        super().__init__(Plan(options.bin, options.pg_bin, False, is_plain, options.ttl),
                         machine.Account(options.account), options.dir)
        self.options, self.etcd = options, Etcd(self, "etcd", ports=(self.ports[7], self.ports[8]))

    def adjust(self, _host, file):
        del file["embedded"]
        file["bootstrap"]["initdb"].append({"wal-segsize": "1"})
        merge(file, self.etcd.section() | {"bootstrap": {"dcs": {"failsafe_mode": True}}})
        if self.plan.is_plain:
            # It leaves no torn file, and accepts a file that the archive has already.
            path, draft = f"{self.archive}/%f", f"{self.archive}/{file['name']}.new"
            file["postgresql"]["parameters"]["archive_command"] = (
                f"if test -f {path}; then cmp %p {path}; else cp %p {draft} && mv {draft} {path}; fi")

    def start_store(self):
        self.etcd.power_on()
        self.etcd.await_service()

    def stop_store(self, is_clean=False):
        if is_clean:
            self.etcd.stop()
        self.etcd.cut_power()

    def create(self):
        self.start_store()
        return super().create()

    def change(self, setting, value):
        self.operate("edit-config", "--force", "--set", f"{setting}={json.dumps(value)}")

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
    options.only = select(names, options.only)
    return options


def run_cases(kind, options):
    """Calls `run` of a cluster of this class for each chosen name, and returns the exit status.

    After a failure, the next case gets a new cluster.
    """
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
                print(f"FAILED: {name}: {failure}\n{cluster.keep_failure(options, name)}")
                cluster.end(options.keep)
                cluster, failed = None, failed + 1
    finally:
        if cluster:
            cluster.end()
    print(f"{len(options.only) - failed} passed, {failed} failed")
    return int(failed > 0)
