"""How long each kind of act may stop writes, and the row of docs/concepts/failures.md that this follows from.

A bound is about twice the event's usual time, and a second for the hosts that share this machine's processors.
Where the agents wait for a setting, the bound has that time as the manual gives it. No bound follows from a result.
"""

import dataclasses

import manual
import playbook
from machine import ROOT


@dataclasses.dataclass(frozen=True)
class Bound:
    seconds: float
    row: str
    # The standbys wait for `takeover_after`, and the clients get no answer from the old host.
    is_silent: bool = False


NOTHING = 1.0
# An agent that is stopped performs a switchover.
SWITCHOVER = Bound(2, "you stop the leader's agent")
AGENT_STOPPED = Bound(2, "you stop the leader's agent")
SERVER_CRASH = Bound(5, "PostgreSQL crashes on the leader")
AGENT_CRASH = Bound(NOTHING, "the leader's agent crashes and is restarted at once")
HOST_LOST = Bound(2, "the leader's host is down", is_silent=True)
HOST_CUT_OFF = Bound(2, "the leader's host is running but unreachable (a network partition)", is_silent=True)
# For so many seconds, the soak slows down the standbys' replay.
SLOW_REPLAY = 20
SLOW_PROMOTION = Bound(SLOW_REPLAY + 5, "the leader's host is down, and the standbys have much WAL to replay",
                       is_silent=True)
REPLICA_LOST = Bound(NOTHING, "a standby's host is down or unreachable")
STORE_LEADER_LOST = Bound(NOTHING, "the store's own leader is down")
STORE_LOST = Bound(NOTHING, "the whole store is down, with `failsafe_mode`")
LEADER_REBOOT = Bound(2, "the leader's host reboots")
SERVER_RESTART = Bound(4, "PostgreSQL is restarted on the leader")
HELD_SWITCHOVER = Bound(3, "a switchover while a logical subscriber does not confirm the WAL that it was sent")
REPLICA_RESTART = Bound(NOTHING, "a standby's agent, PostgreSQL or host restarts")
ROUTINE = Bound(NOTHING, "a reload, a pause or a backup")

# Disks are checked every 2 s, and may be short of space for 10 s (docs/reference/automatic-actions.md).
CHECK = 2
SHORTAGE = 10
# An election waits 2 s for a member that does not respond (docs/reference/automatic-actions.md).
ELECTION = 2 + HOST_LOST.seconds
DISK_FULL = Bound(CHECK + SHORTAGE + 5, "the leader's disk is full")
# `limits` adds primary_stall_timeout.
# The agent leaves out the check that follows a commit.
DISK_HANGS = Bound(2 * CHECK + ELECTION, "the leader's disk hangs")
REPLICA_DISK_HANGS = Bound(2 + NOTHING, "a synchronous standby's disk hangs")
# ZooKeeper gives each session its whole timeout again when it starts, and ends it at the next tick of 2 s.
ALL_HOSTS_LOST = Bound(manual.TTL + 2 + ELECTION, "all hosts lose power")

# From the end of an act until there are one leader and two standbys: a lease, a report that holds up replay (30 s), the
# wait for WAL from the archive (30 s), and 30 s to rewind and start a server.
RECOVERY = manual.TTL + 90
# For so many seconds, a takeover or a failover after a stall doubles the wait for the next one.
CAUTION = 600

# These are added if the cluster's leader and ZooKeeper's go together. The followers notice a silent leader after
# syncLimit ticks, which is 2.5 s, and then elect.
STORE_ELECTION = Bound(3, "the leader's host reboots, and ZooKeeper's leader runs on the same host")
STORE_SILENCE = Bound(5, "the leader's host goes down, and ZooKeeper's leader runs on the same host")

# What a path adds, by examples/clients/haproxy.cfg: to find the new primary, and to give up on a silent host.
# libpq then spends its connect_timeout on that host once more.
FINDING = {"direct": 0, "haproxy": 1, "pgbouncer": 1, "libpq": 1}
GIVING_UP = {"direct": 0, "haproxy": 4, "pgbouncer": 4, "libpq": 8}


def limits(bound, with_store_leader, takeovers, stalls):
    """Seconds for each path. Each of the recent `takeovers`, and of the failovers after `stalls`, doubles a wait."""
    seconds = bound.seconds
    if bound is DISK_HANGS:
        seconds += manual.STALL_TIMEOUT * min(2 ** stalls, 64)
        # HAProxy closes the sessions after a second check, 2 s later. libpq's session waits for the thaw that follows.
        return {path: seconds + extra + FINDING[path]
                for path, extra in {"direct": 0, "haproxy": 2, "pgbouncer": 2, "libpq": 2 + 2}.items()}
    if bound is ALL_HOSTS_LOST:
        return {path: seconds + GIVING_UP[path] + FINDING[path] for path in FINDING}
    if bound.is_silent:
        seconds += min(playbook.TAKEOVER_AFTER * 2 ** takeovers, manual.TTL)
        seconds += STORE_SILENCE.seconds if with_store_leader else 0
        return {path: max(seconds + (2 if path == "libpq" else 0), GIVING_UP[path]) + FINDING[path] for path in FINDING}
    if bound is LEADER_REBOOT and with_store_leader:
        seconds += STORE_ELECTION.seconds
    # libpq may try a lost replica first only when it connects, which it does not while the primary stays.
    return {path: seconds + (FINDING[path] if seconds > NOTHING else 0) for path in FINDING}


def rows_not_in_manual():
    page = (ROOT / "docs/concepts/failures.md").read_text()
    return [one.row for one in globals().values() if isinstance(one, Bound) and f"| {one.row} |" not in page]
