"""The faults. Each function causes one and repairs it. A sleep is the fault's length, not a wait for its effect."""

import contextlib
import dataclasses
import json
import shutil
import signal
from collections.abc import Callable
from time import sleep

from clients import Session
from machine import Failure, shell
from members import merge
from network import request

ALL_STORES = ("zookeeper", "etcd", "consul")
# Seconds: below retry_timeout, between that and ttl, and well above ttl.
SHORT, MEDIUM, LONG = 8, 16, 50
FAILSAFE = {"failsafe_mode": True}


@dataclasses.dataclass(frozen=True)
class Setup:
    """How a fault's cluster differs from the usual one."""

    store: str
    servers: int = 1
    dynamic: dict = dataclasses.field(default_factory=dict)
    # The tags of the third member.
    last_tags: dict = dataclasses.field(default_factory=dict)
    has_archive: bool = False
    # "own" gives each member a file system, and "shared" gives one to the members and the store.
    disks: str = ""


@dataclasses.dataclass(frozen=True)
class Fault:
    name: str
    act: Callable
    arguments: tuple
    setup: Setup
    # False if chance decides whether a commit is on its way when a primary ends.
    compares_losses: bool


FAULTS = {}


def fault(name, *arguments, stores=("zookeeper",), compares_losses=True, **setup):
    def register(act):
        for store in stores:
            full_name = f"{name}-{store}" if len(stores) > 1 else name
            FAULTS[full_name] = Fault(full_name, act, arguments, Setup(store, **setup), compares_losses)
        return act

    return register


# Operators

@fault("nothing")
def nothing(_trial):
    pass


@fault("switchover", "/switchover", stores=ALL_STORES)
@fault("switchover-with-archive", "/switchover", has_archive=True)
@fault("manual-failover", "/failover")
def change_leader(trial, path):
    trial.primary.rest("POST", path, {"leader": trial.primary.name, "candidate": trial.standby.name})
    trial.await_failover()


@fault("restart-primary", "primary", "/restart")
@fault("restart-standby", "standby", "/restart")
@fault("reinitialize-standby", "standby", "/reinitialize")
def order(trial, role, path):
    getattr(trial, role).rest("POST", path, {})


@fault("reload")
def reload(trial):
    for host in trial.members:
        host.signal_agent(signal.SIGHUP)


@fault("set-ttl", {"ttl": 40}, {"ttl": 30}, stores=ALL_STORES)
@fault("set-modes", {"synchronous_mode": True, **FAILSAFE}, {"synchronous_mode": False, "failsafe_mode": False})
@fault("set-max-connections", *({"postgresql": {"parameters": {"max_connections": count}}} for count in (120, 80)))
def set_in_turn(trial, *changes):
    for change in changes:
        trial.configure(**change)
        sleep(MEDIUM)


@fault("stop-primary-agent", "primary")
@fault("stop-standby-agent", "standby")
def stop_agent(trial, role):
    host = getattr(trial, role)
    trial.end_agent(host, signal.SIGTERM)
    if host is trial.primary:
        trial.await_failover()
    host.start()


def pause(trial):
    """Only this command tells when the pause is in effect. GET /patroni reports it before the guard is suspended."""
    program, file = trial.cluster.agent_command[0], trial.primary.file
    if program.name == "patroni":
        trial.primary.require(program.with_name("patronictl"), "-c", file, "pause", "--wait")
    else:
        trial.primary.operate("pause", "--wait")


@fault("paused-agents-stopped", stores=ALL_STORES)
def stop_paused_agents(trial):
    pause(trial)
    for host in trial.members:
        trial.end_agent(host, signal.SIGTERM)
    sleep(LONG)
    for host in trial.members:
        host.start()
    sleep(MEDIUM)
    trial.configure(pause=False)


@fault("paused-store-down")
def lose_store_in_pause(trial):
    pause(trial)
    lose_store(trial)
    sleep(MEDIUM)
    trial.configure(pause=False)


@fault("paused-pg-ctl-restart")
def restart_in_pause(trial):
    pause(trial)
    trial.primary.pg_ctl("restart")
    sleep(MEDIUM)
    trial.configure(pause=False)


@fault("pg-ctl-stop-primary", "primary", "stop")
@fault("pg-ctl-promote-standby", "standby", "promote", compares_losses=False)
def use_pg_ctl(trial, role, command):
    getattr(trial, role).pg_ctl(command, "--no-wait")


@fault("smart-shutdown")
def shut_down_smartly(trial):
    """The clients keep their sessions, so the server refuses new ones and waits until a fast shutdown follows."""
    postmaster = trial.primary.postmaster()
    trial.primary.send(signal.SIGTERM, postmaster)
    sleep(LONG)
    trial.primary.send(signal.SIGINT, postmaster)


def edit_file(host, change):
    file = json.loads(host.file.read_text())
    merge(file, change)
    host.file.write_text(json.dumps(file))


@fault("rename-standby")
def rename_standby(trial):
    trial.end_agent(trial.standby, signal.SIGTERM)
    edit_file(trial.standby, {"name": "renamed"})
    trial.standby.start()


@fault("change-replication-password")
def change_password(trial):
    trial.primary.sql("alter role replicator password 'changed'")
    for host in trial.members:
        edit_file(host, {"postgresql": {"authentication": {"replication": {"password": "changed"}}}})
    reload(trial)


@fault("reload-broken-file")
def reload_broken_file(trial):
    text = trial.primary.file.read_text()
    trial.primary.file.write_text(text[:-1])
    reload(trial)
    sleep(MEDIUM)
    trial.primary.file.write_text(text)


# Processes

@fault("kill-primary-agent", "primary", 0, stores=ALL_STORES)
@fault("kill-primary-agent-long", "primary", LONG, compares_losses=False)
@fault("kill-standby-agent-long", "standby", LONG)
def kill_agent(trial, role, seconds):
    host = getattr(trial, role)
    trial.end_agent(host, signal.SIGKILL)
    sleep(seconds)
    host.start()


@fault("hang-primary-agent-short", "primary", SHORT, stores=ALL_STORES)
@fault("hang-primary-agent-medium", "primary", MEDIUM, stores=ALL_STORES, compares_losses=False)
@fault("hang-primary-agent-long", "primary", LONG, compares_losses=False)
@fault("hang-standby-agent-long", "standby", LONG)
def hang_agent(trial, role, seconds):
    host = getattr(trial, role)
    with trial.suspended(host, [host.agent_pid()]):
        sleep(seconds)


@fault("kill-primary-postmaster", "primary", None)
@fault("kill-primary-checkpointer", "primary", "checkpointer")
@fault("kill-standby-postmaster", "standby", None)
@fault("kill-standby-walreceiver", "standby", "walreceiver")
def kill_process(trial, role, title):
    host = getattr(trial, role)
    with trial.nothing_in_flight():
        host.send(signal.SIGKILL, host.running(title) if title else host.postmaster())


@fault("hang-primary-postmaster", "primary", None)
@fault("hang-primary-checkpointer", "primary", "checkpointer")
@fault("hang-primary-walsenders", "primary", "walsender")
@fault("hang-standby-walreceiver", "standby", "walreceiver")
@fault("hang-standby-replay", "standby", "startup")
def hang_process(trial, role, title):
    host = getattr(trial, role)
    with trial.suspended(host, host.running(title) if title else host.postmaster()):
        sleep(LONG)


@fault("hang-primary-server", stores=("zookeeper", "etcd"), compares_losses=False)
def hang_server(trial):
    with trial.suspended(trial.primary, trial.primary.postmaster() + trial.primary.running("postgres: ")):
        trial.await_failover()


@fault("no-connections-left")
def take_all_connections(trial):
    sessions = [Session(trial.primary) for _ in range(int(trial.primary.sql("show max_connections")))]
    sleep(LONG)
    for session in sessions:
        session.close()


# The store

@fault("hang-store-short", SHORT, stores=ALL_STORES)
@fault("hang-store-medium", MEDIUM, stores=ALL_STORES)
@fault("hang-store-long", LONG, stores=ALL_STORES)
@fault("failsafe-hang-store-long", LONG, stores=ALL_STORES, dynamic=FAILSAFE)
def hang_store(trial, seconds):
    with trial.suspended(trial.store, [trial.store.agent_pid()]):
        sleep(seconds)


@fault("restart-store", stores=ALL_STORES)
def restart_store(trial):
    for server in trial.servers:
        server.cut_power()
        server.power_on()
        server.await_service()


@fault("store-down")
@fault("failsafe-store-down", stores=ALL_STORES, dynamic=FAILSAFE)
def lose_store(trial):
    with trial.powered_off(trial.store):
        sleep(LONG)
    trial.store.await_service()


@fault("store-emptied", stores=ALL_STORES)
@fault("failsafe-store-emptied", stores=ALL_STORES, dynamic=FAILSAFE)
def empty_store(trial):
    with trial.powered_off(trial.store):
        shutil.rmtree(trial.store.data)


@fault("store-set-back", stores=ALL_STORES)
@fault("failsafe-store-set-back", stores=ALL_STORES, dynamic=FAILSAFE)
def set_store_back(trial):
    data = trial.store.data
    with trial.suspended(trial.store, [trial.store.agent_pid()]):
        shell(f"cp -a {data} {data}.old")
    trial.configure(maximum_lag_on_failover=2 << 20)
    sleep(MEDIUM)
    with trial.powered_off(trial.store):
        shell(f"rm -r {data}; mv {data}.old {data}")


@fault("etcd-revokes-leases", stores=("etcd",), compares_losses=False)
@fault("failsafe-etcd-revokes-leases", stores=("etcd",), dynamic=FAILSAFE, compares_losses=False)
def revoke_leases(trial):
    """Old releases of etcd can do this by themselves, when a leader resumes after it was replaced."""
    url = f"http://{trial.store.endpoint}/v3/lease"
    for lease in json.loads(request("POST", f"{url}/leases", {}))["leases"]:
        request("POST", f"{url}/revoke", lease)


@fault("store-leader-lost", stores=("zookeeper", "etcd"), servers=3)
def lose_store_leader(trial):
    with trial.powered_off(next(server for server in trial.servers if server.leads())):
        sleep(LONG)


@fault("agent-starts-without-store", "primary", compares_losses=False)
@fault("failsafe-agent-starts-without-store", "primary", dynamic=FAILSAFE, compares_losses=False)
@fault("failsafe-standby-agent-starts-without-store", "standby", dynamic=FAILSAFE)
def restart_agent_without_store(trial, role):
    with trial.powered_off(trial.store):
        kill_agent(trial, role, 0)
        sleep(LONG)


# The network

@fault("isolate-primary-short", SHORT, stores=ALL_STORES)
def isolate_primary_for(trial, seconds):
    with trial.cut([trial.primary]):
        sleep(seconds)


@fault("isolate-primary", True, stores=ALL_STORES)
@fault("isolate-primary-without-rewind", True, dynamic={"postgresql": {"use_pg_rewind": False}})
@fault("deaf-primary", False)
def isolate_primary(trial, both_ways):
    with trial.cut([trial.primary], both_ways=both_ways):
        trial.await_failover()


@fault("cut-primary-from-store", "primary", "servers", stores=ALL_STORES)
@fault("failsafe-cut-primary-from-store", "primary", "servers", dynamic=FAILSAFE)
@fault("cut-standbys-from-store", "standbys", "servers", stores=ALL_STORES)
@fault("cut-members-from-each-other", "members", "members")
@fault("isolate-standby", "standby", None)
@fault("isolate-all", "members", None)
def cut(trial, these, those):
    hosts = getattr(trial, these)
    with trial.cut(hosts if isinstance(hosts, list) else [hosts], those and getattr(trial, those)):
        sleep(LONG)


@fault("flapping-primary")
def flap(trial):
    for _ in range(6):
        isolate_primary_for(trial, 4)
        sleep(5)


# Hosts

@fault("primary-host-lost", stores=ALL_STORES)
@fault("primary-host-lost-with-archive", has_archive=True)
def lose_primary(trial):
    with trial.nothing_in_flight():
        trial.primary.cut_power()
    with trial.powered_off(trial.primary):
        trial.await_failover()


@fault("reboot-primary", 0)
@fault("reboot-standby", 1)
@fault("reboot-primary-and-standby", 0, 1)
@fault("reboot-all", 0, 1, 2)
def reboot(trial, *numbers):
    hosts = [trial.members[number] for number in numbers]
    with trial.nothing_in_flight(), trial.powered_off(*hosts):
        sleep(SHORT)


@fault("reboot-all-and-store", stores=ALL_STORES)
def reboot_everything(trial):
    with trial.nothing_in_flight(), trial.powered_off(*trial.members, trial.store):
        sleep(SHORT)


@fault("hang-primary-host", compares_losses=False)
def hang_host(trial):
    with trial.cut([trial.primary]), trial.suspended(trial.primary, trial.primary.running()):
        trial.await_failover()


@fault("primary-host-lost-one-standby-behind")
def lose_primary_with_one_behind(trial):
    with trial.cut([trial.standby], [trial.primary]):
        sleep(SHORT)
        with trial.nothing_in_flight(trial.standbys[1]):
            trial.primary.cut_power()
        trial.await_failover()
    trial.primary.power_on()


@fault("primary-host-lost-both-far-behind")
def lose_primary_with_both_behind(trial):
    """The standbys lack more than maximum_lag_on_failover, so only the primary's return keeps the commits."""
    with trial.cut(trial.standbys, [trial.primary]):
        trial.write_wal(4)
        sleep(MEDIUM)
        trial.primary.cut_power()
        sleep(LONG)
    trial.primary.power_on()


# Disks

@fault("hang-primary-disk-short", SHORT, 0, disks="own")
@fault("hang-primary-disk-long", LONG, 0, disks="own", compares_losses=False)
@fault("hang-standby-disk-long", LONG, 1, disks="own")
@fault("hang-all-disks-long", LONG, 0, 1, 2, disks="own")
@fault("failsafe-hang-shared-disk", LONG, 0, disks="shared", dynamic=FAILSAFE)
def hang_disks(trial, seconds, *numbers):
    with trial.frozen(*(trial.members[number] for number in numbers)):
        sleep(seconds)


@fault("primary-disk-nearly-full", "primary", 8, 0, disks="own")
@fault("primary-disk-full", "primary", 2, 8, disks="own", compares_losses=False)
@fault("standby-disk-full", "standby", 2, 8, disks="own")
def fill_disk(trial, role, free_megabytes, written_megabytes):
    with trial.filled(getattr(trial, role), leaves=free_megabytes << 20):
        trial.write_wal(written_megabytes)
        sleep(LONG)


# The WAL archive

@fault("hang-archive", has_archive=True)
@fault("hang-archive-of-nostream-standby", has_archive=True, last_tags={"nostream": True, "nofailover": True},
       dynamic={"primary_start_timeout": 15})
def hang_archive(trial):
    with trial.hanging_archive():
        trial.write_wal(3)
        sleep(90)


@fault("hang-archive-in-switchover", has_archive=True)
def switch_over_with_hanging_archive(trial):
    with trial.hanging_archive():
        trial.write_wal(3)
        # The answer may be that the outcome is not known yet.
        with contextlib.suppress(Failure):
            trial.primary.rest("POST", "/switchover", {"leader": trial.primary.name, "candidate": trial.standby.name})
        sleep(LONG)


@fault("hang-archive-in-failover", has_archive=True)
def fail_over_with_hanging_archive(trial):
    with trial.hanging_archive():
        with trial.nothing_in_flight():
            trial.primary.cut_power()
        sleep(90)
    trial.primary.power_on()
