"""The steps of the Ansible test that move the cluster to another store. Each returns what it has shown."""

import contextlib

import ansible_cluster as cluster
import ansible_site as site
import ansible_timings as timings
import manual
from ansible_site import Run, require
from cluster import others
from hosts import FILE, MEMBERS, on_each

MIGRATE = manual.block("ansible.md", "Moving to another store", "sh").strip()


def replace_group(old, new):
    site.write_inventory(site.inventory().replace(f"[matriarch_{old}]", f"[matriarch_{new}]"))


@contextlib.contextmanager
def unwritable_file(host):
    host.run(f"mount --bind -o ro {FILE} {FILE}")
    try:
        yield
    finally:
        host.run(f"umount {FILE}")


def fail_over_without(unit):
    on_each(MEMBERS, lambda host: host.run(f"systemctl is-active {unit}\nsystemctl disable --now {unit}"))
    return timings.lose_leader()


def move_to_etcd():
    replace_group("zookeeper", "etcd")
    Run(refusal="run the playbook matriarch.postgresql.migrate_store").require_no_change()
    before = MEMBERS[0].as_postgres("matriarch show-config")
    with cluster.writing(switchovers=0, allows_errors=False) as client:
        Run("--diff", MIGRATE)
        Run().require_no_change()
    require(MEMBERS[0].as_postgres("matriarch show-config") == before, "the settings have changed")
    gap = fail_over_without("zookeeper")
    return f"no failed write; {client.summary}; a failover without ZooKeeper takes {gap:.1f} s"


def move_back():
    """A member is stopped, and the first run cannot write that member's file."""
    def old_keys():
        login = "ETCDCTL_USER=matriarch:$(cat /etc/etcd/store.password)"
        return MEMBERS[0].run(f"{login} {cluster.etcdctl(MEMBERS[0])} get --prefix --keys-only /service/main/").split()

    stopped = min(others(cluster.leader()), key=MEMBERS.index)
    stopped.run("systemctl stop matriarch")
    replace_group("etcd", "zookeeper")
    with cluster.writing(switchovers=0, allows_errors=False) as client:
        with unwritable_file(stopped):
            Run(command=MIGRATE, refusal=f"fatal: [{stopped.name}]")
        require("/service/main/migration" in old_keys(), "the old keys are gone, although a member has the old file")
        replace_group("zookeeper", "etcd")
        Run(refusal="has not finished").require_no_change()
        replace_group("etcd", "zookeeper")
        require(f"{stopped.name} is stopped" in Run(command=MIGRATE).output, "the run does not name the stopped member")
        require("/service/main/config" not in old_keys(), f"the old store still has {old_keys()}")
        stopped.run("systemctl start matriarch")
        timings.settle()
        Run(command=MIGRATE).require_no_change()
    return (f"no failed write with a stopped member and an interrupted run; {client.summary}; a failover without etcd "
            f"takes {fail_over_without('etcd'):.1f} s")
