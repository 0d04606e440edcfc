"""Every way in which a repaired cluster may differ from one that was never disturbed.

Each reason has patterns for the names of facts in normal.py. Anything else that differs fails the check.
"""

EXCEPTIONS = {
    "Lost writes and old data are saved for the operator.": (
        "file state_dir/diverged", "file data_dir.diverged-*"),
    "Before PostgreSQL 17, a failover leaves a warning about each logical slot until an operator dismisses it.": (
        "finding *may have received changes that were lost*", "*.slot_warnings.*"),
    "Positions, timelines, terms, times and process IDs advance.": (
        "key status.optime", "key status.slots.*", "key history", "key era", "key promotions*",
        "key status.x_matriarch.acknowledged.*",
        "status.xlog.*location", "status.xlog.replayed_timestamp", "status.timeline", "status.dcs_last_seen",
        "status.postmaster_start_time", "key status.x_matriarch.roster.at",
        "key status.x_matriarch.logical_clients.timeline", "status.x_matriarch.wal_clients.backend.pid",
        *(f"key status.x_matriarch.archive.{name}" for name in (
            "archived", "histories", "position", "presumed", "timeline")),
        *(f"status.x_matriarch.{name}" for name in (
            "position", "timeline", "term", "newest_term", "failsafe_list", "instance"))),
    "A member counts its short stalls, and how often its leader was silent.": (
        "status.x_matriarch.short_stalls.*", "status.x_matriarch.leader_silences.*"),
    "An agent writes these small records when it first has a reason, and keeps them.": tuple(
        f"file state_dir/{name}" for name in ("bootstrap", "promotion", "links", "places", "backup.pgpass")),
    "The guard starts its one reader of files when it first needs it.": ("process guard-reader",),
    "The last failover for a crash or a stall stays on record. It makes the next one wait, for ten minutes.": (
        "key status.x_matriarch.crash_failover.*", "key status.x_matriarch.stall_failovers.*"),
    "As with Patroni, a finished request leaves an empty key. `list` reports a pending one.": ("key failover",),
    "A promoted server keeps its recovery parameters, which it ignores, until its files are written again.": (
        "recovery parameter of a primary *",),
    "An agent takes a record back by emptying it.": tuple(
        f"empty record {name}" for name in ("incomplete", "forked", "twin", "complete_slots")),
    "The store names the latest backup.": (
        "key status.x_matriarch.archive.backup", "key status.x_matriarch.backup_timeline",
        "key status.x_matriarch.backups.*"),
    "An agent looks for unlogged tables only now and then.": ("status.x_matriarch.unlogged_tables",),
    "The list of members stays when failsafe mode is turned off.": ("key failsafe, unused.*",),
    "Another standby may be the synchronous one. The leader's senders show that there is one.": (
        "status.sync_standby",),
    "Logs are rotated.": (
        "file state_dir/postgres.log.*", "file state_dir/guard.log.*", "file state_dir/decisions.old"),
    "PostgreSQL leaves these files after a base backup or a rewind.": (
        "file data_dir/backup_label.old", "file data_dir/backup_manifest", "file data_dir/tablespace_map.old"),
}
