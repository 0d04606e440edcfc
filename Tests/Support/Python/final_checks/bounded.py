"""Bounded: the WAL that the agents retain, state_dir and the keys stay within the bounds that this file states."""

import collections
import contextlib
import fnmatch
import json
import os
import pathlib
import re
import time

from machine import wait

from .access import MB, require_none, write_segment

# A slot moves in steps of this size, and stays so far behind its member.
STEP = 16 * MB
# For a rewind, WAL reaches back so many times max_wal_size before the redo position of the latest checkpoint.
REWIND_FACTOR = 2
# The bytes of the files in state_dir, together for each pattern. The first match counts. None: exempt, and reported.
STATE_BYTES = {
    "unarchived/*": None,
    "diverged/*": None,
    # The default log.file_size for the log and its four predecessors, and once more for the time between rotations.
    "postgres.log*": 6 * 25 * MB,
    "decisions*": MB + MB // 8,
    "guard.log*": 2 * MB,
    # One segment, while the agent compares it with its own.
    "read.back*": 16 * MB,
    "*": MB // 4,
}
STATE_FILES = 48
# Besides one key for each member.
KEYS = 14
KEY_BYTES = 8192
# As with Patroni, `history` has an entry for each timeline unless max_timelines_history is set.
HISTORY_ENTRY_BYTES = 160
DESCRIPTORS = 128

SERVER = """
select pg_is_in_recovery() as is_standby, redo_lsn - '0/0' as redo, bytes_per_wal_segment as segment,
       case when pg_is_in_recovery() then greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())
            else pg_current_wal_lsn() end - '0/0' as position,
       pg_size_bytes(current_setting('max_wal_size')) as max_wal_size,
       pg_size_bytes(current_setting('max_slot_wal_keep_size')) as slot_limit,
       (select sum(size) from pg_ls_waldir()) as pg_wal,
       (select min(substr(name, 9, 16)) from pg_ls_archive_statusdir() where name ~ '^.{24}.ready$') as unarchived,
       (select coalesce(json_object_agg(slot_name, restart_lsn - '0/0'), '{}') from pg_replication_slots
        where slot_type = 'physical' and restart_lsn is not null) as slots
from pg_control_checkpoint(), pg_control_init()"""


def archive_needs(primary):
    """The beginning of the first segment that is not archived."""
    if name := primary["unarchived"]:
        return (int(name[:8], 16) << 32) + int(name[8:], 16) * primary["segment"]
    return primary["position"] - primary["position"] % primary["segment"]


def demands(servers, uses_rewind, has_store=True):
    """The position that each slot has to reach, by server and slot. That of an absent member is exempt."""
    found = {}
    primary = next((server for server in servers.values() if not server["is_standby"]), None)
    for name, server in servers.items():
        kept = server["redo"] - REWIND_FACTOR * server["max_wal_size"] if uses_rewind else server["position"]
        needs = {other: min(kept, servers[other]["position"] - STEP) for other in servers}
        # What a member needs is not retained only for a rewind.
        needs["matriarch_rewind"] = min(needs.values())
        if server["is_standby"] and not has_store:
            # Only the store tells a standby what is archived, so the limit for unarchived WAL applies.
            if server["slot_limit"] > 0:
                needs["matriarch_archive"] = server["position"] - server["slot_limit"] * 3 // 4
        elif primary:
            needs["matriarch_archive"] = min(archive_needs(primary), server["redo"])
        found |= {(name, slot): needs[slot] - STEP for slot in server["slots"] if slot in needs}
    return found


def wal_complaints(servers, due, uses_rewind):
    for name, server in servers.items():
        for slot, start in server["slots"].items():
            if slot == "matriarch_rewind" and not uses_rewind and (name, slot) in due:
                yield f"{name} has the slot {slot}, although use_pg_rewind is false"
            elif start < due.get((name, slot), 0):
                yield (f"the slot {slot} on {name} retains {(server['position'] - start) / MB:.0f} MB, "
                       f"at least {(due[name, slot] - start) / MB:.0f} MB beyond its bound")


def by_pattern(files):
    groups = collections.defaultdict(dict)
    for path, size in files.items():
        groups[next(pattern for pattern in STATE_BYTES if fnmatch.fnmatch(path, pattern))][path] = size
    return groups


def state_complaints(name, files):
    groups = {pattern: group for pattern, group in by_pattern(files).items() if STATE_BYTES[pattern]}
    for pattern, group in groups.items():
        if (size := sum(group.values())) > STATE_BYTES[pattern]:
            yield (f"state_dir of {name} has {size} bytes in {pattern}, most in {max(group, key=group.get)}; "
                   f"the bound is {STATE_BYTES[pattern]}")
    if (count := sum(map(len, groups.values()))) > STATE_FILES:
        yield f"state_dir of {name} has {count} files; the bound is {STATE_FILES}"


def key_complaints(keys, members):
    if len(keys) > KEYS + members:
        yield f"the store has {len(keys)} keys; the bound is {KEYS + members}"
    for key, text in keys.items():
        bound = KEY_BYTES
        if key == "history":
            bound += HISTORY_ENTRY_BYTES * len({entry[0] for entry in json.loads(text)})
        if len(text or "") > bound:
            yield f"the key {key} has {len(text)} bytes; the bound is {bound}"


def agent_usage(member):
    """The resident bytes and the descriptors of a member's agent; None if it has none."""
    for pid, program in member.programs().items():
        process = pathlib.Path(f"/proc/{pid}")
        with contextlib.suppress(OSError):
            if program == "matriarch" and b"\0run\0" in (process / "cmdline").read_bytes():
                pages = int((process / "statm").read_text().split()[1])
                return pages * os.sysconf("SC_PAGESIZE"), len(os.listdir(process / "fd"))
    return None


class Watch:
    """Looks at a cluster repeatedly. A slot has `grace` seconds to reach what was demanded of it, so load can go on."""

    def __init__(self, site, grace=0):
        self.site, self.grace = site, grace
        self.pending, self.due = collections.deque(), {}
        self.peaks = collections.Counter()

    def note(self, what, value):
        self.peaks[what] = max(self.peaks[what], value)

    def look(self, absent=(), has_store=True, uses_rewind=True):
        """Returns what is beyond its bound. `absent` names the members that are down."""
        members = [member for member in self.site.hosts if member.name not in absent]
        complaints = self.look_at_wal(members, uses_rewind, has_store)
        for member in members:
            complaints += self.look_at_host(member)
        if has_store:
            keys = self.site.keys()
            self.note("keys {:.0f} bytes", sum(len(text or "") for text in keys.values()))
            complaints += key_complaints(keys, len(self.site.hosts))
        return complaints

    def look_at_wal(self, members, uses_rewind, has_store=True):
        servers = {member.name: member.rows(SERVER)[0] for member in members}
        now, demanded = time.monotonic(), demands(servers, uses_rewind, has_store)
        self.pending.append((now + self.grace, demanded))
        while self.pending and self.pending[0][0] <= now:
            self.due = self.pending.popleft()[1]
        for name, server in servers.items():
            self.note("pg_wal {:.0f} MB", server["pg_wal"] / MB)
            for slot, start in server["slots"].items():
                kind = slot if slot.startswith("matriarch_") else "a member's slot"
                if (name, slot) not in demanded:
                    kind = f"exempt: the slot {slot}"
                self.note(kind + " {:.0f} MB", (server["position"] - start) / MB)
        return list(wal_complaints(servers, self.due, uses_rewind))

    def look_at_host(self, member):
        files = member.state_files()
        sizes = {pattern: sum(group.values()) for pattern, group in by_pattern(files).items()}
        self.note("state_dir {:.1f} MB", sum(size for pattern, size in sizes.items() if STATE_BYTES[pattern]) / MB)
        for pattern, size in sizes.items():
            if not STATE_BYTES[pattern]:
                self.note(f"exempt: {pattern} {{:.0f}} MB", size / MB)
        if old := [name for name in os.listdir(member.data.parent) if re.search(r"\.(diverged|failed)-", name)]:
            self.note("exempt: {:.0f} directories of old data", len(old))
        yield from state_complaints(member.name, files)
        if usage := agent_usage(member):
            self.note("agent {:.0f} MB", usage[0] / MB)
            self.note("agent {:.0f} descriptors", usage[1])
            if usage[1] > DESCRIPTORS:
                yield f"the agent of {member.name} has {usage[1]} descriptors; the bound is {DESCRIPTORS}"

    def summary(self):
        return "at most: " + ", ".join(what.format(value) for what, value in sorted(self.peaks.items()))


def check(site, seconds=120):
    """Judges a cluster at rest, and returns its figures."""
    def figures():
        watch = Watch(site)
        return require_none(watch.look()) and watch.summary()

    return wait("everything is within its bound", figures, seconds, every=1)


def check_after_checkpoints(site):
    """First writes more WAL than the bound for the smallest max_wal_size, so that a slot that has stopped shows."""
    leader = site.wait_for_leader()
    segment = leader.rows(SERVER)[0]["segment"]
    for member in site.hosts:
        member.sql(f"alter system set max_wal_size = '{2 * segment // MB}MB'", "select pg_reload_conf()")
    try:
        for _ in range(2 * REWIND_FACTOR + 4 * STEP // segment):
            write_segment(leader, "checkpoint")
        end = leader.sql("select pg_current_wal_flush_lsn()::text")
        for member in site.hosts:
            wait(f"{member.name} has replayed the checkpoints", lambda member=member: member is leader or member.rows(
                f"select 1 where pg_last_wal_replay_lsn() >= '{end}'"))
            member.sql("checkpoint")
        return check(site)
    finally:
        for member in site.hosts:
            member.sql("alter system reset max_wal_size", "select pg_reload_conf()")
