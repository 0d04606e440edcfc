import ClusterModel
import PluginInterfaces

/// What holds up the recovery of a standby.
extension PostgresMonitor {
    /// The startup process's wait as the JSON of a ``ReplayWait``, or no row.
    ///
    /// The holders of a lock are in `pg_locks`; `pg_blocking_pids` does not know the startup process. For any other conflict,
    /// the sessions with the oldest snapshots come first.
    static let replayWaitStatement = """
        SELECT json_build_object('cause', w.cause, 'startup', w.pid, 'backends', (SELECT json_agg(b) FROM (
            SELECT a.pid, a.usename AS "user", a.application_name AS application, a.state = 'active' AS active
            FROM pg_stat_activity a
            WHERE a.pid <> pg_backend_pid() AND CASE w.cause
              WHEN 'lock' THEN a.pid = ANY (w.holders)
              WHEN 'slot_worker' THEN a.backend_type = 'slotsync worker'
              WHEN 'conflict' THEN a.datid IS NOT NULL
                AND a.backend_type NOT IN ('walsender', 'parallel worker', 'slotsync worker')
                AND (a.backend_xmin IS NOT NULL OR a.xact_start IS NOT NULL AND w.wait_event <> 'RecoveryConflictSnapshot')
              END
            ORDER BY age(a.backend_xmin) DESC NULLS LAST, a.xact_start LIMIT \(ReplayWait.mostBackends)) b))
          FROM (SELECT s.pid, s.wait_event,
              CASE WHEN s.wait_event_type = 'Lock' THEN (SELECT array_agg(h.pid) FROM pg_locks l
                JOIN pg_locks h USING (locktype, database, relation) WHERE l.pid = s.pid AND NOT l.granted AND h.granted
                AND h.pid <> s.pid) END AS holders,
              CASE WHEN s.wait_event_type = 'Lock' THEN 'lock'
                WHEN s.wait_event IN ('BufferPin', 'BufferCleanup', 'RecoveryConflictSnapshot', 'RecoveryConflictTablespace')
                  THEN 'conflict'
                WHEN s.wait_event = 'ReplicationSlotsyncShutdown' THEN 'slot_worker'
                WHEN s.wait_event = 'RecoveryApplyDelay' THEN 'delay' END AS cause
            FROM pg_stat_activity s WHERE s.backend_type = 'startup' OFFSET 0) w
          WHERE w.cause IS NOT NULL LIMIT 1
        """

    /// ``PostgresSample/conflictLimit`` in milliseconds, or null.
    static let conflictLimitStatement = """
        SELECT CASE WHEN min(ms) >= 0 THEN max(ms) END FROM (SELECT (1000 * extract(epoch FROM current_setting(name)::interval))::int
          FROM unnest(ARRAY['max_standby_streaming_delay', 'max_standby_archive_delay']) AS name) AS delays (ms)
        """

    /// Ends a pause that `pg_wal_replay_pause` has begun.
    package func resumeReplay(within time: Duration) async throws(PostgresError) {
        _ = try await query("SELECT pg_wal_replay_resume()", within: time)
    }

    /// The slot synchronization worker, if it has outlived a change of `primary_conninfo`. It exits when it reads the
    /// configuration, but does not while it waits for a host that is unreachable.
    package func staleSlotWorker(olderThan age: Duration, within time: Duration) async throws(PostgresError) -> Int32? {
        try await query(
            """
            SELECT pid FROM pg_stat_activity WHERE backend_type = 'slotsync worker'
              AND backend_start < clock_timestamp() - \(age.milliseconds) * interval '1 millisecond'
            """, within: time
        ).value.flatMap { Int32($0) }
    }

    func query(_ statement: String, within time: Duration) async throws(PostgresError) -> QueryResult {
        let until = SystemClock.now() + time
        return try await connected(until: until).0.simpleQuery(statement, within: until - SystemClock.now())
    }
}
