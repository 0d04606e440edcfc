/// The query that takes a sample.
extension PostgresMonitor {
    /// The same text in every session.
    static let startTime =
        "to_char(pg_postmaster_start_time() AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS.US') || '+00:00'"

    /// The server's value. A setting for the agent's own role or database hides it, and then the files tell it.
    private static let synchronousCommitStatement = """
        SELECT CASE WHEN s.source IN ('database', 'user', 'database user', 'client', 'session') THEN (SELECT f.setting
          FROM pg_file_settings f WHERE lower(f.name) = s.name ORDER BY f.seqno DESC LIMIT 1) ELSE s.setting END
        FROM pg_settings s WHERE s.name = 'synchronous_commit'
        """

    /// The catalog is shared by all databases, and is readable on a standby.
    private static let subscriptionsStatement = """
        SELECT json_agg(u) FROM (SELECT quote_ident(s.subname) AS name, quote_ident(d.datname) AS database,
          s.subsynccommit AS synchronous_commit FROM pg_subscription s JOIN pg_database d ON d.oid = s.subdbid
          WHERE s.subenabled ORDER BY lower(s.subsynccommit) NOT IN ('off', 'local', 'false', 'no', '0'), s.oid LIMIT 100) u
        """

    /// The WAL receiver once it has a connection. Only PostgreSQL 19 and later show it before that. One that waits until its
    /// upstream has caught up with it does not count either, although its status is `streaming` before 19.
    static let connectedReceiver = """
        (SELECT * FROM pg_stat_wal_receiver w WHERE (status <> 'connecting' OR conninfo <> '') AND NOT EXISTS
          (SELECT 1 FROM pg_stat_get_activity(w.pid) WHERE lower(wait_event) = 'walreceiverupstreamcatchup'))
        """

    /// Works with PostgreSQL 13 to 19. Uses functions only in the role where they exist, and runs the most expensive
    /// part only after a reload of the configuration.
    ///
    /// A primary maintains the slot `pg_conflict_detection` itself, for subscriptions with `retain_dead_tuples`.
    static let statement = """
        WITH here AS (SELECT pg_is_in_recovery() AS recovering)
        SELECT recovering,
          \(startTime) AS started,
          (SELECT system_identifier FROM pg_control_system())::text AS system,
          CASE WHEN NOT recovering THEN pg_current_wal_flush_lsn()::text END AS written,
          CASE WHEN recovering THEN pg_last_wal_receive_lsn()::text END AS received,
          CASE WHEN recovering THEN pg_last_wal_replay_lsn()::text END AS replayed,
          CASE WHEN recovering THEN to_char(pg_last_xact_replay_timestamp() AT TIME ZONE 'UTC',
            'YYYY-MM-DD HH24:MI:SS.US') || '+00:00' END AS replay_time,
          CASE WHEN recovering THEN pg_is_wal_replay_paused() END AS paused,
          CASE WHEN NOT recovering THEN substr(pg_walfile_name(pg_current_wal_insert_lsn()), 1, 8) END AS own_timeline,
          c.timeline_id AS checkpoint_timeline, c.checkpoint_lsn::text AS checkpoint, c.redo_lsn::text AS redo,
          CASE WHEN recovering THEN (SELECT min_recovery_end_timeline FROM pg_control_recovery()) END
            AS recovery_timeline,
          CASE WHEN recovering THEN (SELECT json_build_object('status', r.status, 'timeline', r.received_tli, 'host',
            r.sender_host, 'port', r.sender_port, 'slot', r.slot_name, 'end', r.latest_end_lsn, 'written',
            r.written_lsn, 'flushed', r.flushed_lsn, 'start', r.receive_start_lsn) FROM \(connectedReceiver) r) END AS receiver,
          (SELECT json_agg(json_build_object('application', s.application_name, 'user', s.usename, 'address',
            host(s.client_addr), 'state', s.state, 'sync', s.sync_state, 'priority', s.sync_priority, 'sent', s.sent_lsn,
            'flushed', coalesce(s.flush_lsn, l.confirmed_flush_lsn), 'replayed', s.replay_lsn, 'pid', s.pid, 'slot',
            l.slot_name, 'written', s.write_lsn)) FROM pg_stat_replication s LEFT JOIN (SELECT DISTINCT ON (active_pid) *
            FROM pg_replication_slots WHERE slot_type = 'logical') l ON l.active_pid = s.pid) AS senders,
          CASE WHEN recovering THEN (\(replayWaitStatement)) END AS replay_wait,
          CASE WHEN recovering THEN (\(conflictLimitStatement)) END AS conflict_limit,
          (SELECT json_agg(json_build_object('name', l.slot_name, 'type', l.slot_type, 'active', l.active, 'restart',
            l.restart_lsn, 'xmin', l.xmin, 'wal', l.wal_status, 'database', l.database, 'plugin', l.plugin, 'confirmed',
            l.confirmed_flush_lsn, 'catalog_xmin', l.catalog_xmin, 'failover', to_jsonb(l)->'failover', 'synced',
            to_jsonb(l)->'synced', 'aging', (to_jsonb(l)->>'inactive_since')::timestamptz < now()
              - nullif(current_setting('idle_replication_slot_timeout', true), '0')::interval / 10))
            FROM pg_replication_slots l
            WHERE NOT l.temporary AND (recovering OR l.slot_name <> 'pg_conflict_detection')) AS slots,
          pg_size_bytes(current_setting('max_slot_wal_keep_size')) AS slot_limit,
          pg_size_bytes(current_setting('max_wal_size')) AS max_wal_size,
          current_setting('max_replication_slots') AS slot_capacity,
          recovering AND current_setting('recovery_target_timeline') <> 'latest' AS fixed_timeline,
          current_setting('archive_mode') AS archive_mode,
          CASE WHEN recovering THEN current_setting('restore_command', true) END AS restore_command,
          CASE WHEN recovering THEN current_setting('primary_conninfo', true) END AS conninfo,
          CASE WHEN recovering AND NOT EXISTS (SELECT 1 FROM \(connectedReceiver) r) THEN (SELECT a.wait_event IN ('RecoveryWalStream',
            'RecoveryRetrieveRetryInterval') FROM pg_stat_activity a WHERE a.backend_type = 'startup') END AS all_read,
          current_setting('synchronous_standby_names') AS synchronous_names,
          current_setting('\(StandbySlotsValue.name)', true) AS standby_slots,
          current_setting('\(StandbySettings.bypassSetting)', true) AS bypass,
          current_setting('\(StandbySettings.crashSetting)', true) AS recovered,
          current_setting('\(StandbySettings.delaySetting)', true) AS delay_suspended,
          CASE WHEN pg_conf_load_time()::text IS DISTINCT FROM $2 THEN (\(synchronousCommitStatement)) END
            AS synchronous_commit,
          (\(subscriptionsStatement)) AS subscriptions,
          (SELECT json_agg(DISTINCT split_part(v, '=', 2)) FROM pg_db_role_setting r, unnest(r.setconfig) AS v
            WHERE starts_with(v, 'synchronous_commit=')) AS other_commits,
          current_setting('recovery_min_apply_delay') <> '0' AS has_delay,
          pg_conf_load_time()::text AS loaded,
          CASE WHEN pg_conf_load_time()::text IS DISTINCT FROM $2 THEN
            (SELECT json_object_agg(s.name, json_build_object('old_value', current_setting(s.name, true), 'new_value',
            coalesce((SELECT f.setting FROM pg_file_settings f WHERE f.name = s.name ORDER BY f.seqno DESC LIMIT 1), '?')))
            FROM pg_settings s WHERE s.pending_restart AND (recovering OR s.name <> 'recovery_target_timeline')) END AS pending,
          CASE WHEN pg_conf_load_time()::text IS DISTINCT FROM $2 THEN
            (SELECT json_agg('line ' || h.line_number || ': ' || h.error) FROM pg_hba_file_rules h WHERE h.error IS NOT NULL)
            END AS rules,
          (SELECT json_object_agg(n, current_setting(n, true)) FROM unnest($1::text[]) AS n) AS controlled
        FROM here, pg_control_checkpoint() c
        """

    /// Changes whenever a primary's answer to ``statement`` would, and costs a fraction of it. The catalogs change only with the WAL,
    /// and the settings with a reload. Only an inactive slot can age with the time alone.
    static let pulse = """
        SELECT pg_current_wal_insert_lsn(), pg_current_wal_flush_lsn(), pg_conf_load_time(), c.checkpoint_lsn,
          ARRAY(SELECT (pid, state, sent_lsn, write_lsn, flush_lsn, replay_lsn, sync_priority, sync_state)
            FROM pg_stat_get_wal_senders()),
          ARRAY(SELECT (s, CASE WHEN NOT s.active AND current_setting('idle_replication_slot_timeout', true) <> '0' THEN now() END)
            FROM pg_get_replication_slots() s)
        FROM pg_control_checkpoint() c
        """

    /// Adds the positions that the clients of the logical slots have requested.
    static let statementWithSlotUse = """
        SELECT sample.*, (SELECT json_object_agg(l.slot_name,
            (SELECT substring(a.query FROM '(?i)^ *START_REPLICATION +SLOT +[^ ]+ +LOGICAL +([0-9A-F]+/[0-9A-F]+)')
              FROM pg_stat_get_activity(l.active_pid) a WHERE l.active))
          FROM pg_replication_slots l WHERE l.slot_type = 'logical' AND NOT l.temporary) AS slot_use
        FROM (\(statement)) AS sample
        """
}
