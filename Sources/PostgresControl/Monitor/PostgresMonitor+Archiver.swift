/// What `pg_stat_archiver` says.
package struct ArchiverState: Hashable, Sendable {
    package var successes: Int64
    package var lastArchived: String?
    package var failures: Int64
    package var lastFailed: String?
    /// Whether the archiver is running a command, or is about to repeat one; nil before PostgreSQL 14.
    package var isBusy: Bool?
}

extension PostgresMonitor {
    package func archiverState(within time: Duration) async throws(PostgresError) -> ArchiverState {
        let row = try await query(
            """
            SELECT archived_count, last_archived_wal, failed_count, last_failed_wal, (SELECT wait_event IS DISTINCT FROM
              'ArchiverMain' FROM pg_stat_activity WHERE backend_type = 'archiver' LIMIT 1) AS busy
            FROM pg_stat_archiver
            """, within: time)
        return ArchiverState(
            successes: row["archived_count"].flatMap { Int64($0) } ?? 0, lastArchived: row["last_archived_wal"],
            failures: row["failed_count"].flatMap { Int64($0) } ?? 0, lastFailed: row["last_failed_wal"],
            isBusy: row["busy"].map { $0 == "t" })
    }
}
