"""What the soak does to the cluster. Each act undoes its own fault; all else is left to the agents."""

import contextlib
import dataclasses
import time
from collections.abc import Callable

import application
import bounds
import ensemble
import manual
import outages
import production_site
import reference
from cluster import others
from database import sql
from hosts import MEMBERS, Failure, on_each, wait
from ledger import PATHS


@dataclasses.dataclass
class Scene:
    """What an act is given: the host that it hits, the writers' notes, and how long a fault lasts at least."""

    host: object
    cluster: object
    ledger: object
    seconds: float
    # After so many seconds without a write, the act gives up and undoes its fault.
    patience: float
    # The act notes here for how long it kept the store down. The bounds count from then.
    darkness: float = 0

    def last(self, longer=0, paths=PATHS):
        """Waits until that time is over, and the paths take writes in spite of the fault."""
        end = time.monotonic() + longer + self.seconds
        wait("writes while the fault lasts", lambda: all(self.ledger.has_written(path, end) for path in paths),
             longer + self.patience)


@contextlib.contextmanager
def afterwards(repair):
    try:
        yield
    finally:
        repair()


def power_cut(scene):
    scene.host.cut_power()
    with afterwards(scene.host.switch_on):
        scene.last()


def long_power_cut(scene):
    """The host stays off until the new leader has written more than wal_keep_size, and has had a checkpoint."""
    scene.host.cut_power()
    with afterwards(scene.host.switch_on):
        scene.last()
        leader = wait_for_primary(others(scene.host))
        [(segments,)] = sql(leader, """select pg_size_bytes(current_setting('wal_keep_size'))
            / pg_size_bytes(current_setting('wal_segment_size'))""")
        sql(leader, *["select pg_logical_emit_message(true, 'ballast', '')", "select pg_switch_wal()"] * (segments + 2),
            "checkpoint")


def wait_for_primary(hosts):
    return wait("a member leads", lambda: next(
        (host for host in hosts if (host.get("/patroni") or {}).get("role") == "primary"), None))


def black_out(scene, leader, first):
    """Cuts the power of all members, and boots some of them."""
    start = time.monotonic()
    leader.cut_power(*others(leader))
    on_each(first, lambda host: host.switch_on())
    ensemble.leader()
    scene.darkness = time.monotonic() - start


def power_cut_of_all(scene):
    black_out(scene, scene.host, MEMBERS)


def power_cut_after_switchover(scene):
    """The standbys' control files still have the old timeline, and the leader's host stays off."""
    switchover(scene)
    leader = application.settle(scene.cluster, scene.ledger, bounds.RECOVERY, after=time.monotonic())
    reference.make_ready(scene.cluster, leader)
    with afterwards(leader.switch_on):
        black_out(scene, leader, others(leader))
        scene.last()
        for host in others(leader):
            if lines := host.output("journalctl -q --boot --unit matriarch --grep 'follow.diverged|rejoin.rewind'"):
                raise Failure(f"{host.name} takes its data for diverged: {lines.splitlines()[0]}")


def hang_disk_of_leader(scene):
    with scene.host.frozen_disk():
        # A session that waits for the disk gets no answer until the thaw, unless a load balancer closes it.
        scene.last(paths=PATHS.keys() - {"libpq"})


def hang_disk_of_standby(scene):
    with scene.host.frozen_disk():
        scene.last(manual.STALL_TIMEOUT)


def fill_disk_of_leader(scene):
    start = time.monotonic()
    with scene.host.full_disk() as fill:
        def is_replaced():
            fill()
            return any(write.sent > start for host in others(scene.host)
                       for write in scene.ledger.writes(host.name)[-1:])

        wait("another member takes writes", is_replaced, scene.patience)
        scene.last()


def fill_disk_of_standby(scene):
    with scene.host.full_disk():
        scene.last(bounds.SHORTAGE)


def network_cut(scene):
    with application.writer_on(scene.host), afterwards(scene.host.plug):
        scene.host.unplug()
        scene.last()


def reboot(scene):
    scene.host.reboot()


def kill_agent(scene):
    scene.host.run("systemctl kill --kill-whom=main --signal=KILL matriarch")


def kill_postmaster(scene):
    scene.host.run(f"kill -KILL $(head -n 1 {manual.DATA}/postmaster.pid)")


def crash_repeatedly(scene):
    """An application retries a query that crashes its backend, on whichever member leads."""
    for _ in range(3):
        leader = wait_for_primary(MEMBERS)
        [(backend,)] = sql(leader, """select pid from pg_stat_activity where backend_type = 'client backend'
            and datname = 'app' and pid <> pg_backend_pid() order by backend_start limit 1""")
        leader.as_postgres(f"kill -KILL {backend}")
        # A session may get its last answer before the postmaster has noticed the crash.
        crashed = time.monotonic() + 1
        wait("writes after the crash",
             lambda since=crashed: all(scene.ledger.has_written(path, since) for path in PATHS), scene.patience)


def promote_slowly(scene):
    """The leader's host is lost while the standbys are behind with their replay, which then goes on slowly."""
    standbys, signal = others(scene.host), "pkill -{} -u postgres -f '^postgres: .*startup' || true".format
    with afterwards(lambda: on_each(standbys, lambda host: host.run(signal("CONT")))):
        on_each(standbys, lambda host: host.run(signal("STOP")))
        scene.host.as_postgres(
            f"PGPASSWORD={manual.PASSWORD} psql -Xc 'create table backlog (n int primary key)' "
            "-c 'insert into backlog select generate_series(1, 500000)' -c 'drop table backlog'")
        scene.host.cut_power()
        with afterwards(scene.host.switch_on):
            on_each(standbys, lambda host: host.run(
                f"end=$(($(date +%s) + {bounds.SLOW_REPLAY})); while [ $(date +%s) -lt $end ]; do "
                f"{signal('CONT')}; {signal('STOP')}; sleep 1; done; {signal('CONT')}"))
            scene.last()


def restart_unit(scene):
    scene.host.run("systemctl restart matriarch", seconds=330)


def stop_and_start_unit(scene):
    with afterwards(lambda: scene.host.run("systemctl start matriarch")):
        scene.host.run("systemctl stop matriarch", seconds=330)
        scene.last()


def restart_postgresql(scene):
    scene.host.as_postgres(f"matriarch restart {scene.host.name} --force")


def restart_zookeeper(scene):
    scene.host.run("systemctl restart zookeeper")


def switchover(scene):
    scene.host.as_postgres("matriarch switchover --force")


def switchover_with_frozen_subscriber(scene):
    with application.frozen_subscriber():
        switchover(scene)


def freeze_subscriber(scene):
    with application.frozen_subscriber():
        scene.last()


def reload(scene):
    scene.host.run("systemctl reload matriarch")
    scene.host.as_postgres("matriarch reload --force")


def pause_and_resume(scene):
    with afterwards(lambda: scene.host.as_postgres("matriarch resume --wait")):
        scene.host.as_postgres("matriarch pause --wait")
        scene.last()


def create_backup(scene):
    if scene.cluster.variant.has_profile:
        production_site.back_up(wait_for_primary(MEMBERS))
    else:
        scene.host.as_postgres("matriarch backup create")


@dataclasses.dataclass(frozen=True)
class Act:
    name: str
    # Whose host it hits: "leader", "standby", "store" for ZooKeeper's leader, or "any".
    target: str
    do: Callable
    bound: bounds.Bound
    # How many servers the agents may end for taking too long.
    kills: int = 0
    needs_subscriber: bool = False
    # For at least so many seconds, it takes the store away and nothing else.
    outage: float = 0


def outage(name, target, fault, seconds):
    return Act(name, target, outages.act(fault, seconds), bounds.STORE_LOST, outage=seconds)


ACTS = [
    Act("power-cut-leader", "leader", power_cut, bounds.HOST_LOST),
    Act("power-cut-leader-long", "leader", long_power_cut, bounds.HOST_LOST),
    Act("power-cut-standby", "standby", power_cut, bounds.REPLICA_LOST),
    Act("power-cut-all", "leader", power_cut_of_all, bounds.ALL_HOSTS_LOST),
    Act("power-cut-all-switched", "any", power_cut_after_switchover, bounds.ALL_HOSTS_LOST),
    Act("hang-disk-leader", "leader", hang_disk_of_leader, bounds.DISK_HANGS, kills=1),
    Act("hang-disk-standby", "standby", hang_disk_of_standby, bounds.REPLICA_DISK_HANGS),
    Act("fill-disk-leader", "leader", fill_disk_of_leader, bounds.DISK_FULL, kills=1),
    Act("fill-disk-standby", "standby", fill_disk_of_standby, bounds.REPLICA_LOST),
    Act("network-cut-leader", "leader", network_cut, bounds.HOST_CUT_OFF),
    Act("network-cut-standby", "standby", network_cut, bounds.REPLICA_LOST),
    Act("reboot-leader", "leader", reboot, bounds.LEADER_REBOOT),
    Act("reboot-standby", "standby", reboot, bounds.REPLICA_RESTART),
    Act("kill-agent-leader", "leader", kill_agent, bounds.AGENT_CRASH),
    Act("kill-agent-standby", "standby", kill_agent, bounds.REPLICA_RESTART),
    Act("kill-postmaster-leader", "leader", kill_postmaster, bounds.SERVER_CRASH),
    Act("repeated-crash", "leader", crash_repeatedly, bounds.SERVER_CRASH),
    Act("slow-promotion", "leader", promote_slowly, bounds.SLOW_PROMOTION),
    Act("kill-postmaster-standby", "standby", kill_postmaster, bounds.REPLICA_RESTART),
    Act("restart-unit-leader", "leader", restart_unit, bounds.AGENT_STOPPED),
    Act("restart-unit-standby", "standby", restart_unit, bounds.REPLICA_RESTART),
    Act("stop-unit-leader", "leader", stop_and_start_unit, bounds.AGENT_STOPPED),
    Act("stop-unit-standby", "standby", stop_and_start_unit, bounds.REPLICA_RESTART),
    Act("restart-leader", "leader", restart_postgresql, bounds.SERVER_RESTART),
    Act("restart-standby", "standby", restart_postgresql, bounds.REPLICA_RESTART),
    Act("restart-zookeeper-leader", "store", restart_zookeeper, bounds.STORE_LEADER_LOST),
    Act("restart-zookeeper", "any", restart_zookeeper, bounds.STORE_LEADER_LOST),
    outage("store-stopped", "any", outages.all_stopped, outages.SHORT),
    outage("store-stopped-long", "any", outages.all_stopped, outages.LONG),
    outage("store-frozen", "any", outages.all_frozen, outages.SHORT),
    outage("store-frozen-long", "any", outages.all_frozen, outages.LONG),
    outage("store-majority-long", "any", outages.majority_stopped, outages.LONG),
    outage("store-cut-off-long", "leader", outages.leader_cut_off, outages.LONG),
    Act("switchover", "any", switchover, bounds.SWITCHOVER),
    Act("switchover-frozen", "any", switchover_with_frozen_subscriber, bounds.HELD_SWITCHOVER, needs_subscriber=True),
    Act("freeze-subscriber", "any", freeze_subscriber, bounds.ROUTINE, needs_subscriber=True),
    Act("reload", "any", reload, bounds.ROUTINE),
    Act("pause", "any", pause_and_resume, bounds.ROUTINE),
    Act("backup", "any", create_backup, bounds.ROUTINE),
]


def catalogue(has_profile):
    return [act for act in ACTS if not (has_profile and act.needs_subscriber)]
