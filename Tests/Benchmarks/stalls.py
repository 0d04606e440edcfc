"""Servers that cannot commit although their agents run.

Most of the time is spent waiting for an agent, so each fault hits a new cluster of each contestant at the same time.
"""

import contextlib
import dataclasses
import itertools
import os
import random
import shutil
import signal
import time
from collections.abc import Callable

import report
from clusters import MEMBERS, Contestant, command_line, is_running, send, stat, wait_for
from writers import ACKNOWLEDGED, SENT, Writers

LIMIT = 3
PATIENCE = 40
OWN_CHECK = """\
health_check:
  command: "/bin/sh -c 'test ! -e @DIR@/sick'"
  interval: 500ms
  timeout: 1s
  failures: 2
"""

# ------------------------------------------------------------------------------------------------------------ faults


def children(pid):
    try:
        with open(f"/proc/{pid}/task/{pid}/children") as file:
            return [int(word) for word in file.read().split()]
    except OSError:
        return []


def volume(member):
    return member.directory + "/volume"


def freeze_disk(cluster, leader, disks):
    disks.ask("freeze", volume(leader))


def abort_disk(cluster, leader, disks):
    disks.ask("abort", volume(leader))


def stop_postmaster(cluster, leader, disks):
    send(leader.postmaster, signal.SIGSTOP)


def stop_server(cluster, leader, disks):
    postmaster = leader.postmaster
    send(postmaster, signal.SIGSTOP)
    for pid in children(postmaster):
        send(pid, signal.SIGSTOP)


def hang_recovery(cluster, leader, disks):
    postmaster = leader.postmaster
    rows = cluster.sql(leader, "select pid from pg_stat_activity where application_name = 'benchmark' limit 1")
    send(rows[0][0], signal.SIGKILL)
    startup = wait_for(
        "a recovery", 10, lambda: next((pid for pid in children(postmaster) if "startup" in command_line(pid)), None),
        every=0.002)
    send(startup, signal.SIGSTOP)
    wait_for("the startup process stops", 5, lambda: not is_running(startup) or (stat(startup) or (0, ""))[1] == "T")
    if not is_running(startup):
        raise RuntimeError("the recovery was over before it could be stopped")


def shut_down_smartly(cluster, leader, disks):
    send(leader.postmaster, signal.SIGTERM)


def fail_own_check(cluster, leader, disks):
    with open(leader.directory + "/sick", "w"):
        pass


def freeze_standby(cluster, leader, disks):
    (name,) = [name for name, row in cluster.view().items() if row.get("role") == "sync_standby"]
    disks.ask("freeze", volume(cluster.members[name]))


@dataclasses.dataclass
class Stall:
    name: str
    title: str
    inject: Callable
    needs_disks: bool = False
    # Open sessions go on committing, so only a client that connects for each write shows the interruption.
    spares_old_sessions: bool = False
    # The leader goes on committing until it is replaced.
    spares_leader: bool = False
    # Lines of the members' files. Patroni does not know them, and is left out.
    local: str = ""
    synchronous: str = ""


STALLS = [
    Stall("disk", "primary's file system frozen", freeze_disk, needs_disks=True),
    Stall("disk-apart", "the same, state_dir elsewhere (Matriarch only)", freeze_disk, needs_disks=True,
          local="state_dir: @DIR@/state\n"),
    Stall("read-only", "primary's file system read-only", abort_disk, needs_disks=True),
    Stall("postmaster", "postmaster stopped (new connections)", stop_postmaster, spares_old_sessions=True),
    Stall("server", "all of PostgreSQL stopped", stop_server),
    Stall("recovery", "one backend killed, recovery hangs", hang_recovery),
    Stall("smart-shutdown", "smart shutdown (new connections)", shut_down_smartly, spares_old_sessions=True),
    Stall("own-check", "own check fails (Matriarch only)", fail_own_check, spares_leader=True, local=OWN_CHECK),
    Stall("standby", "synchronous standby's file system frozen", freeze_standby, needs_disks=True, synchronous="true"),
]


def contestants(with_patroni, synchronous, local=""):
    """Both with Patroni's shortest lease, so that only the limits differ."""
    found = [Contestant(
        f"Matriarch, primary_stall_timeout {LIMIT}", "matriarch", 20, 1, 3, synchronous,
        dynamic=f"    primary_stall_timeout: {LIMIT}\n", local=local)]
    if with_patroni and not local:
        found.append(Contestant(
            f"Patroni, primary_start_timeout {LIMIT}", "patroni", 20, 1, 3, synchronous,
            dynamic=f"    primary_start_timeout: {LIMIT}\n"))
    return found


# ------------------------------------------------------------------------------------------------------- measurement


class Trial:
    """One fault on one cluster."""

    def __init__(self, stall, cluster, disks):
        self.stall, self.cluster, self.disks = stall, cluster, disks
        self.volumes, self.clients = [], []
        self.leader = self.offsets = self.wall = self.begun = self.injected = self.result = None

    def start_leader(self):
        for member in self.cluster.members.values():
            if self.stall.needs_disks:
                os.makedirs(member.directory, mode=0o700)
                os.mkdir(volume(member))
                self.disks.ask("mount", volume(member))
                self.volumes.append(volume(member))
                member.data = volume(member) + "/data"
            member.configure(self.cluster.store)
        self.cluster.members[MEMBERS[0]].start()

    def start_standbys(self):
        wait_for(f"{self.cluster.contestant.name}: a first leader", 120, self.cluster.leader_name)
        for name in MEMBERS[1:]:
            self.cluster.members[name].start()

    def start_clients(self):
        """The last of the clients are those that are measured."""
        cluster = self.cluster
        self.leader = cluster.wait_until_whole(180)
        cluster.sql(self.leader, "create table benchmark (member text, number bigint)")
        ports = {one.name: one.port for one in cluster.members.values()}
        self.clients.append(Writers(cluster.directory, ports, cluster.password, pause=0.02))
        if self.stall.spares_old_sessions:
            self.clients.append(Writers(cluster.directory, ports, cluster.password, pause=0.1, reconnects=True))
        for writers in self.clients:
            writers.start()
        for writers in self.clients:
            wait_for("the clients write", 20, lambda writers=writers: writers.acknowledged_since(0, {}))

    def inject(self):
        writers = self.clients[-1]
        self.offsets, now = writers.size(), time.monotonic()
        # The interruption is counted from this acknowledgement or a later one.
        wait_for("the clients write", 20, lambda: writers.acknowledged_since(now, self.offsets), every=0.02)
        self.wall, self.begun = time.time(), time.monotonic()
        self.stall.inject(self.cluster, self.leader, self.disks)
        self.injected = time.monotonic()

    def acknowledgements(self):
        """(when, when sent, member) of the measured clients, in order."""
        found = []
        for member in self.cluster.members:
            sent = None
            for kind, at in self.clients[-1].read(member, self.offsets[member]):
                if kind == SENT:
                    sent = at
                elif kind == ACKNOWLEDGED and sent is not None:
                    found.append((at, sent, member))
        return sorted(found)

    def is_over(self):
        """Notes the result as soon as there is one. Its gap is None if no write was acknowledged in time."""
        if self.result:
            return True
        found = self.acknowledgements()
        # A write that was on its way while the fault began does not show that it is over.
        after = [
            (at, member) for at, sent, member in found
            if sent > self.injected + 0.5 and not (self.stall.spares_leader and member == self.leader.name)]
        if after:
            end, member = after[0]
            times = [at for at, _, _ in found if at <= end]
            gap = max(later - earlier for earlier, later in itertools.pairwise(times) if later > self.begun)
            self.result = {"gap": gap * 1000, "from": self.leader.name, "to": member}
        elif time.monotonic() > self.begun + PATIENCE:
            self.result = {"gap": None, "from": self.leader.name, "to": None}
        else:
            return False
        self.stop_clients()
        if self.cluster.contestant.is_matriarch:
            self.result["decisions"] = [(round(at * 1000), *rest) for at, *rest in self.cluster.decisions(self.wall)]
        return True

    def stop_clients(self):
        for writers in self.clients:
            writers.stop()

    def end(self, save):
        with contextlib.ExitStack() as steps:
            # In reverse order, and each even if the one before has failed. Nothing ends while it waits for a disk.
            for member in self.cluster.members.values():
                steps.callback(shutil.rmtree, member.data, ignore_errors=True)
            for path in self.volumes:
                steps.callback(self.disks.ask, "unmount", path)
            steps.callback(save, self.cluster.directory)
            steps.callback(self.cluster.kill)
            for path in self.volumes:
                steps.callback(self.disks.ask, "thaw", path)
            steps.callback(self.stop_clients)


def measure(stall, clusters, disks, save):
    """Does a fault to new clusters, and ends them. Returns the result of each."""
    trials = [Trial(stall, cluster, disks) for cluster in clusters]
    with contextlib.ExitStack() as ends:
        for trial in trials:
            ends.callback(trial.end, save)
        for step in (Trial.start_leader, Trial.start_standbys, Trial.start_clients):
            for trial in trials:
                step(trial)
        # Anywhere in the agents' loops, after they have seen their servers run.
        time.sleep(2 + random.random())
        for trial in trials:
            trial.inject()
        while [trial for trial in trials if not trial.is_over()]:
            time.sleep(0.25)
    return [trial.result for trial in trials]


def cell(gaps):
    """The figures of one contestant's rounds."""
    known = [gap for gap in gaps if gap is not None]
    if len(known) == len(gaps):
        return report.milliseconds(known)
    none = f"none in {PATIENCE} s"
    return f"{report.milliseconds(known)}; {none} in {len(gaps) - len(known)} of {len(gaps)}" if known else none
