"""What the soak does to the cluster. Each act undoes its own fault; all else is left to the agents."""

import contextlib
import dataclasses
import time
from collections.abc import Callable

import application
import bounds
import manual
from hosts import wait
from ledger import PATHS


@dataclasses.dataclass(frozen=True)
class Scene:
    """What an act is given: the host that it hits, the writers' notes, and how long a fault lasts at least."""

    host: object
    ledger: object
    seconds: float

    def last(self):
        """Waits until that time is over, and all paths take writes in spite of the fault."""
        start = time.monotonic()
        wait("writes while the fault lasts", lambda: time.monotonic() > start + self.seconds and all(
            self.ledger.has_written(path, start) for path in PATHS), 3 * manual.TTL)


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
    scene.host.as_postgres("matriarch backup create")


@dataclasses.dataclass(frozen=True)
class Act:
    name: str
    # Whose host it hits: "leader", "standby", "store" for ZooKeeper's leader, or "any".
    target: str
    do: Callable
    bound: bounds.Bound


ACTS = [
    Act("power-cut-leader", "leader", power_cut, bounds.HOST_LOST),
    Act("power-cut-standby", "standby", power_cut, bounds.REPLICA_LOST),
    Act("network-cut-leader", "leader", network_cut, bounds.HOST_CUT_OFF),
    Act("network-cut-standby", "standby", network_cut, bounds.REPLICA_LOST),
    Act("reboot-leader", "leader", reboot, bounds.LEADER_REBOOT),
    Act("reboot-standby", "standby", reboot, bounds.REPLICA_RESTART),
    Act("kill-agent-leader", "leader", kill_agent, bounds.AGENT_CRASH),
    Act("kill-agent-standby", "standby", kill_agent, bounds.REPLICA_RESTART),
    Act("kill-postmaster-leader", "leader", kill_postmaster, bounds.SERVER_CRASH),
    Act("kill-postmaster-standby", "standby", kill_postmaster, bounds.REPLICA_RESTART),
    Act("restart-unit-leader", "leader", restart_unit, bounds.AGENT_STOPPED),
    Act("restart-unit-standby", "standby", restart_unit, bounds.REPLICA_RESTART),
    Act("stop-unit-leader", "leader", stop_and_start_unit, bounds.AGENT_STOPPED),
    Act("stop-unit-standby", "standby", stop_and_start_unit, bounds.REPLICA_RESTART),
    Act("restart-leader", "leader", restart_postgresql, bounds.SERVER_RESTART),
    Act("restart-standby", "standby", restart_postgresql, bounds.REPLICA_RESTART),
    Act("restart-zookeeper-leader", "store", restart_zookeeper, bounds.STORE_LEADER_LOST),
    Act("restart-zookeeper", "any", restart_zookeeper, bounds.STORE_LEADER_LOST),
    Act("switchover", "any", switchover, bounds.SWITCHOVER),
    Act("switchover-frozen", "any", switchover_with_frozen_subscriber, bounds.HELD_SWITCHOVER),
    Act("freeze-subscriber", "any", freeze_subscriber, bounds.ROUTINE),
    Act("reload", "any", reload, bounds.ROUTINE),
    Act("pause", "any", pause_and_resume, bounds.ROUTINE),
    Act("backup", "any", create_backup, bounds.ROUTINE),
]
