extension SettingsTable {
    /// The dynamic configuration, which all members share.
    static let cluster: [SettingRow] = [
        // Time.
        SettingRow(
            "ttl", .seconds, default: 30, least: 2, most: year,
            "The lifetime of the leader's lease. If the leader's host fails, another member can be promoted after the lease expires. Values above 3600 are treated as 3600."
        ),
        SettingRow(
            "loop_wait", .seconds, default: 10, least: 1, most: year,
            "The longest interval between two checks of the cluster while nothing changes."),
        SettingRow(
            "retry_timeout", .seconds, default: 10, least: 1, most: year,
            "How long a failing operation is retried. loop_wait + 2 * retry_timeout must not exceed ttl."),
        SettingRow(
            "primary_start_timeout", .duration, default: 300, least: 0, most: year, formerly: ["master_start_timeout"],
            "How long a crashed primary may take to recover before another member takes over; 0: fail over immediately if possible. After such a failover, a crashed primary recovers in place for 10 minutes."
        ),
        SettingRow(
            "primary_stall_timeout", .duration, default: 20, least: 0, most: year, ours: true,
            "How long a primary may be unable to commit or to accept connections before a healthy standby takes over; 0: only warn. "
                + "Values below 2s are treated as 2s. If it is not set, an asynchronous primary steps down only for a standby that has all its WAL."
        ),
        SettingRow(
            "primary_stop_timeout", .duration, default: 0, least: 0, most: year, formerly: ["master_stop_timeout"],
            "With synchronous_mode: how long PostgreSQL on the leader may take to stop before it is killed; 0: no limit."
        ),
        SettingRow(
            "primary_race_backoff", .duration, default: 0, least: 0, most: year,
            "How long standbys that still receive WAL delay the election, in case the last leader's agent is only slow."
        ),

        // Who may lead.
        SettingRow(
            "maximum_lag_on_failover", .size, default: 1_048_576,
            "A replica with more replication lag than this cannot be promoted. With synchronous_mode, that applies only if some commits do not wait for a standby."
        ),
        SettingRow(
            "check_timeline", .flag, default: false,
            "Do not promote a member whose timeline is older than the cluster's."),
        SettingRow(
            "minimum_free_space", .size, default: 268_435_456, ours: true,
            "A leader with less free disk space than this switches over to a member that has more; 0: never."),
        SettingRow(
            "failsafe_mode", .flag, default: false, isRemembered: false,
            "Keep the leader running during a store outage, as long as all other members confirm it."),
        SettingRow(
            "failsafe_majority", .flag, default: false, ours: true, isRemembered: false,
            "Turn failsafe_mode on, and require confirmation from only a majority of the members. A new leader then needs the consent of half of the members."
        ),
        SettingRow(
            "pause", .flag, default: false, isRemembered: false,
            "Maintenance mode: no failover, and PostgreSQL is neither started nor stopped."),
        SettingRow(
            "max_timelines_history", .number, default: 0, least: 0,
            "How many failovers and switchovers the timeline history keeps; 0: all."),

        SettingRow(
            "takeover_after", .duration, least: 0, most: 3600, ours: true, substitute: 0,
            "With synchronous_mode: how long the leader may be unresponsive before the standbys replace it, regardless of ttl; 0: never. "
                + "If it is not set, they only record when they would have done so after 1s. Values below 50ms are treated as 50ms."
        ),
        SettingRow("preferred_zone", .text, ours: true, "The zone (site or tags.zone) in which the leader should be."),
        SettingRow(
            "preferred_zone_after", .duration, default: 300, least: 0, most: year, ours: true, substitute: 0,
            "How long a member in preferred_zone must have been healthy before the leader switches over to it; 0: never."
        ),

        // Synchronous replication. A wrong value must not let commits go unprotected.
        SettingRow(
            "synchronous_mode", .word(["on", "off", "quorum"], synonyms: yesAndNo), default: "off", substitute: "on",
            "Make commits wait for a synchronous standby, so that a failover loses no acknowledged commit. With quorum, commits wait for any synchronous_node_count of the standbys. "
                + "If it is not set, the leader sets it to quorum: in a new cluster at once, and in an existing one after ten minutes. If you remove it, the leader sets it to false."
        ),
        SettingRow(
            "synchronous_mode_strict", .flag, default: false,
            "Make commits wait even if no synchronous standby is available. Otherwise the leader continues without one."
        ),
        SettingRow(
            "synchronous_zone_strict", .flag, default: false, ours: true,
            "Turn synchronous_mode_strict on, and make commits wait while no standby outside the leader's zone is streaming."
        ),
        SettingRow(
            "synchronous_cross_site",
            .word(["any", "balanced", "prefer_remote", "remote_only", "prefer_local", "local_only"]),
            "In which zones the leader chooses synchronous standbys. If it is not set, each commit reaches another zone whenever that is possible."
        ),
        SettingRow(
            "synchronous_node_count", .number, default: 1, least: 0, most: 10_000,
            "The number of synchronous standbys that a commit waits for."),
        SettingRow(
            "maximum_lag_on_syncnode", .size, default: -1,
            "A synchronous standby with more replication lag than this is replaced by another standby; 0 or less: never."
        ),

        // Replication slots.
        SettingRow(
            "postgresql.use_slots", .flag, default: true,
            "Let standbys stream through replication slots, which keep WAL for them."
        ),
        SettingRow(
            "member_slots_ttl", .duration, default: 1800, least: 0, most: year,
            "How long the replication slot of an absent member is kept; 0: not at all."),
        SettingRow(
            "slots", .mapping, formerly: ["permanent_slots", "permanent_replication_slots"],
            "Permanent replication slots by name, which every member has. An entry without a value is a physical slot."),
        SettingRow(
            "slots.*.type", .word(["physical", "logical"]), default: "physical", "What kind of slot it is."),
        SettingRow("slots.*.database", .text, "The database of a logical slot."),
        SettingRow("slots.*.plugin", .text, "The output plugin of a logical slot, such as pgoutput."),
        SettingRow(
            "slots.*.cluster_type", .word(["primary", "standby"]),
            "Keep the slot only while the cluster is a primary cluster (primary), or only while it is a standby cluster (standby)."
        ),
        SettingRow(
            "manage_synchronized_standby_slots", .flag,
            "From PostgreSQL 17 on, make logical replication clients wait for the standbys that can be promoted. "
                + "By default it is on in the synchronous modes, unless you set synchronized_standby_slots yourself."),
        SettingRow(
            "ignore_slots", .list,
            "Slots that the agent leaves alone, each as {name, type, database, plugin}; a missing field matches all."),

        // Another cluster that this one follows.
        SettingRow(
            "standby_cluster.host", .text,
            "The host of the remote cluster that this standby cluster follows. Separate several hosts with commas."),
        SettingRow(
            "standby_cluster.port", .text, "The PostgreSQL port of the remote cluster, or one port for each host."),
        SettingRow(
            "standby_cluster.application_name", .text,
            "The name under which the standby leader logs in to the remote cluster. The default is NAME/standby_leader@SCOPE."
        ),
        SettingRow(
            "standby_cluster.primary_slot_name", .text,
            "The replication slot of the remote cluster from which this cluster streams."
        ),
        SettingRow(
            "standby_cluster.restore_command", .text, "The command that restores WAL from the remote cluster's archive."
        ),
        SettingRow(
            "standby_cluster.archive_cleanup_command", .text, "The command that removes WAL that is no longer needed."),
        SettingRow(
            "standby_cluster.recovery_min_apply_delay", .text, "How long WAL waits before it is replayed, such as 1h."),
        SettingRow(
            "standby_cluster.create_replica_methods", .list, "How the first member copies the other cluster."),

        // The other site.
        SettingRow(
            "partner.urls", .list, ours: true,
            "The REST APIs of the members of the partner site. A swap of two sites makes them partners without this setting."
        ),
        SettingRow(
            "partner.wait_at_start", .flag, default: false, ours: true,
            "After all members of this site were down, accept no writes until the partner site has responded."),
        SettingRow(
            "partner.accept", .word(["nothing", "loss", "replacement", "independence"]), ours: true,
            "What is accepted for the change of standby_cluster in the same request. The leader removes it afterwards."),
        SettingRow(
            "partner.pending", .mapping, ours: true,
            "A standby_cluster that was written directly to the store, while the leader checks the demotion."),
        SettingRow(
            "partner.state", .mapping, ours: true, "The agents' record of the two sites. Do not change it."),

        // Backups.
        SettingRow(
            "backup.schedule", .text, ours: true,
            "When base backups are taken, in cron syntax and in UTC, such as 0 3 * * *."),
        SettingRow(
            "backup.command", .text, ours: true,
            "The command that takes these backups on one member. Without it, they are taken into wal_archive."),
        SettingRow(
            "backup.run_on", backupPlaces, default: "leader", ours: true,
            "Where backups run. With standby, the leader runs them only if no standby is streaming. For wal_archive, the default is standby."
        ),
        SettingRow(
            "backup.timeout", .duration, default: 86_400, least: 1, most: year, ours: true,
            "After this time, a scheduled backup or rehearsal is terminated and counts as failed."),
        SettingRow("backup.jobs", .mapping, ours: true, "Further schedules, each with a name of your choice."),
        SettingRow("backup.jobs.*.schedule", .text, ours: true, "When the job runs, in cron syntax and in UTC."),
        SettingRow("backup.jobs.*.command", .text, ours: true, "The job's command."),
        SettingRow(
            "backup.jobs.*.run_on", backupPlaces, ours: true,
            "Where the job runs. The default is backup.run_on, or standby for a rehearsal."),
        SettingRow(
            "backup.jobs.*.rehearsal", .flag, default: false, ours: true,
            "The job does not count as a backup. Without a command, it runs matriarch backup rehearse."),
        SettingRow(
            "backup.keep", .number, least: 1, most: 100_000, ours: true,
            "How many of the newest backups are kept in wal_archive."),
        SettingRow(
            "backup.keep_for", .duration, least: 0, most: year, ours: true,
            "How far back point-in-time recovery (PITR) must remain possible."),
    ]

    private static let backupPlaces = SettingRow.Kind.word(
        ["leader", "standby"], synonyms: ["primary": "leader", "replica": "standby"])
    private static let yesAndNo = ["true": "on", "yes": "on", "1": "on", "false": "off", "no": "off", "0": "off"]
}
