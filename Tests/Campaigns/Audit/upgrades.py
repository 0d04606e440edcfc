"""A major upgrade as docs/tasks/major-upgrade.md describes it, between rounds of work."""

import model
import workload
from machine import wait


class Upgrade:
    """A cluster's only round. `title` describes how far it is."""

    def __init__(self, cluster, options):
        self.cluster, self.new, self.title = cluster, options.upgrade_to, "creating the cluster"
        self.state, self.changes_archive = None, options.new_archive and cluster.plan.is_plain

    def begin(self):
        self.state = workload.create_tables(self.cluster.create())
        self.cluster.back_up()

    def work(self, chance):
        leader = self.cluster.settle()
        self.cluster.set_delay("1h")
        work = workload.Workload(self.cluster, leader, self.state, chance)
        try:
            work.run()
            # pg_upgrade refuses prepared transactions.
            work.finish_prepared()
        finally:
            self.state = work.finish()
        return leader

    def round(self, chance):
        cluster, self.title = self.cluster, "the workload and the switchovers"
        for _ in range(switchovers := chance.choice((1, 1, 2))):
            former = self.work(chance)
            leader = chance.choice([host for host in cluster.candidates if host is not former])
            leader.operate("switchover", "--candidate", leader.name, "--force")
            wait(f"{leader.name} leads", lambda leader=leader: cluster.leader() is leader)
            cluster.set_delay("0")
        leader = self.work(chance)
        standbys = [host for host in cluster.hosts if host is not leader]
        transfer = chance.choice(("--copy", "--link"))
        self.title = f"upgrade {transfer} on {leader.name}, switchovers before it: {switchovers}"
        self.upgrade(standbys[0], "rehearse", "--to", self.new)
        for host in [*standbys, leader]:
            host.stop()
        self.upgrade(leader, "run", "--to", self.new, transfer, "--force")
        cluster.postgres = self.new
        if self.changes_archive:
            cluster.archive = cluster.account.directory(cluster.work / "new-archive")
        for host in cluster.hosts:
            cluster.configure(host)
        leader.start()
        wait(f"{leader.name} leads", lambda: cluster.leader() is leader)
        for host in standbys:
            self.upgrade(host, "replica")
            host.start()
        cluster.back_up()
        self.work(chance)
        cluster.audit()
        model.identify(cluster.settle(), [self.state])
        return True

    def upgrade(self, host, verb, *words):
        host.require(self.cluster.plan.programs / "matriarch", "upgrade", verb, host.file, *words)
