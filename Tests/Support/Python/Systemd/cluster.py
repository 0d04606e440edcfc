"""The cluster of docs/tutorial/first-cluster.md, and the ways in which a test may depart from it."""

import dataclasses
import datetime
import json
import re

import ensemble
import manual
import members
import playbook
import stores
import stranger
import yaml
from database import sql, value
from hosts import APPLICATION, FILE, MEMBERS, Failure, on_each, wait
from members import merge

ENSEMBLE = stranger.Store("zookeeper", [host.store_address for host in MEMBERS], 2181)


@dataclasses.dataclass(frozen=True)
class Variant:
    archive: bool = True
    parameters: tuple = ()
    bin_dir: str = manual.BIN
    # "ensemble"; "followers", which leaves ZooKeeper's leader out; or "etcd" or "consul", on the application's host
    store: str = "ensemble"
    # YAML that is merged into each member's file
    settings: str = "{}"
    # Whether it has the production profile, and no subscriber
    has_profile: bool = False
    # Whether it has the cluster settings of the Ansible collection, such as failsafe mode
    is_like_playbook: bool = False


def others(host):
    """The other members, beginning with the next one."""
    return MEMBERS[host.number:] + MEMBERS[:host.number - 1]


def try_without_credentials(store=ENSEMBLE, proxies=()):
    """From the test's own address, which `pg_hba` admits. Returns what it has shown."""
    found = re.findall(r"(?:password|token|digest): '?(?:matriarch:)?([\w-]{16,})", MEMBERS[0].run(f"cat {FILE}"))
    if len(found) < 3:
        raise Failure(f"{FILE} has only {len(found)} long passwords")
    return stranger.check(stranger.Target(
        "demo", [host.address for host in MEMBERS], store, MEMBERS[0].as_postgres, set(found), proxies=list(proxies)))


def erase(store="ensemble"):
    """Ends whatever cluster runs, removes its data, its archive and its keys, and starts the next one's store."""
    on_each(MEMBERS, lambda host: host.switch_on())
    on_each(MEMBERS, lambda host: host.output(f"""
        for unit in matriarch patroni; do systemctl disable $unit; done
        systemctl stop --no-block matriarch patroni
        for unit in matriarch patroni bare; do systemctl kill --signal=KILL $unit; done
        systemctl stop matriarch patroni bare
        for process in $(pgrep -u postgres); do kill -KILL $process; done
        timeout 20 pidwait -u postgres
        ipcrm --all
        rm -rf {manual.DATA} {manual.DATA}.* /run/postgresql/.s.PGSQL.* /dev/shm/PostgreSQL.*"""))
    MEMBERS[0].run(f"find {manual.ARCHIVE} -mindepth 1 -delete")
    wait("the ensemble serves", ensemble.is_whole)
    ensemble.clear()
    if store in stores.PORTS:
        stores.start(store, APPLICATION)


class Cluster(members.Cluster):
    """Three members that run Matriarch."""

    title = "Matriarch"
    unit = "matriarch"
    SETTLE_SECONDS = 90

    def __init__(self, variant):
        super().__init__(MEMBERS)
        self.variant = variant

    def file(self, host):
        file = manual.member_file(host)
        dynamic = file["bootstrap"]["dcs"]
        dynamic["takeover_after"] = "1s"
        if self.variant.is_like_playbook:
            merge(dynamic, playbook.SETTINGS)
        dynamic["postgresql"]["parameters"] |= {"wal_level": "logical", **dict(self.variant.parameters)}
        file["postgresql"]["bin_dir"] = self.variant.bin_dir
        if not self.variant.archive:
            del file["wal_archive"]
        if self.variant.store == "followers":
            file["zookeeper"]["hosts"] = [f"{other.store_address}:2181" for other in others(ensemble.leader())]
        elif self.variant.store in stores.PORTS:
            del file["zookeeper"]
            file |= stores.section(self.variant.store, APPLICATION)
        return merge(file, yaml.safe_load(self.variant.settings))

    def write_files(self):
        on_each(MEMBERS, lambda host: host.write(FILE, yaml.safe_dump(self.file(host)), "postgres", "600"))

    def start(self):
        on_each(MEMBERS, lambda host: host.run(manual.commands("Start", "systemctl")))

    def create(self):
        self.write_files()
        self.start()
        self.create_tables()

    def create_tables(self):
        leader = self.settle(120)
        sql(leader, "create database app", database="postgres")
        sql(leader, "create table writes (writer text, number bigint)", "create table sales as select 1 as amount",
            "create table totals (writer text primary key, count bigint)", "create publication audit for table writes")

    def is_listed(self, leader):
        """Whether all agents answer, and the store names this leader, and both standbys as fit to lead next."""
        standbys = {host.name: ("quorum_standby", "streaming") for host in others(leader)}
        return leader.roles() == {leader.name: ("leader", "running"), **standbys} and all(
            host.ask("/health")[0] == 200 for host in MEMBERS)

    def whole(self):
        """The leader, if there is exactly one, two standbys stream from it, and all of ZooKeeper serves."""
        recovering = [value(host, "select pg_is_in_recovery()") for host in MEMBERS]
        if None in recovering or recovering.count(False) != 1:
            return None
        leader = MEMBERS[recovering.index(False)]
        streams = value(leader, """select count(*) from pg_stat_replication
            where application_name ~ '^pg[0-9]$' and state = 'streaming' and sent_lsn - flush_lsn < 1e6""")
        return leader if streams == 2 and self.is_listed(leader) and ensemble.is_whole() else None

    def switch_over(self, leader, candidate, seconds=60):
        status, text = leader.ask("/switchover", {"leader": leader.name, "candidate": candidate.name}, seconds=seconds)
        if status != 200 or candidate.name not in text:
            raise Failure(f"switchover to {candidate.name}: {text}")

    def forget_takeovers(self):
        """Each takeover doubles the standbys' wait for ten minutes. New agents begin afresh, and PostgreSQL goes on."""
        for host in MEMBERS:
            host.run("systemctl kill --kill-whom=main --signal=KILL matriarch")
            self.settle()

    def add_slot(self, name):
        """Adds a permanent logical slot, and waits until every member has it."""
        leader = self.settle()
        slot = {"type": "logical", "database": "app", "plugin": "pgoutput"}
        wait("the slot is configured", lambda: leader.ask("/config", {"slots": {name: slot}}, "PATCH")[0] == 200)
        wait("the leader has the slot", lambda: self.has_slot(leader, name))

    @staticmethod
    def has_slot(host, name):
        return value(host, f"select count(*) from pg_replication_slots where slot_name = '{name}' and not temporary")

    def decisions(self, since):
        """What the agents have decided after a time of the wall clock, as lines with milliseconds from it."""
        found = set()
        for host in MEMBERS:
            for one in (host.get("/decisions?kept=true") or {}).get("decisions", []):
                at = datetime.datetime.fromisoformat(one["at"]).timestamp() - since
                if at >= 0:
                    facts = json.dumps(one["facts"]) if one["facts"] else ""
                    found.add((at, f"{host.name}  {one['text']} [{one['rule']}] {facts}"))
        return [f"    {at * 1000:7.0f} ms  {text}" for at, text in sorted(found)]
