import ClusterModel
import PostgresControl

extension PrivateServer {
    /// A database or a tablespace that the recovered data lists, but that cannot be used.
    struct Loss {
        var name: String
        /// For the operator.
        var text: String
    }

    /// What the recovery has left invalid, because it stopped inside `DROP DATABASE` or `DROP TABLESPACE`.
    func losses() async throws -> [Loss] {
        // Releases that do not mark a database as invalid only remove its files.
        let found = try await ask(
            """
            SELECT 'database', datname, xmax::text FROM pg_database WHERE datconnlimit = -2 OR pg_stat_file(
              CASE dattablespace WHEN 1663 THEN 'base/' || oid ELSE format('pg_tblspc/%s/PG_%s_%s/%s', dattablespace,
                current_setting('server_version_num')::int / 10000, (pg_control_system()).catalog_version_no, oid) END, true) IS NULL
            UNION ALL
            SELECT 'tablespace', spcname, xmax::text FROM pg_tablespace
            WHERE oid::int8 >= 16384 AND pg_stat_file('pg_tblspc/' || oid, true) IS NULL
            """)
        var losses: [Loss] = []
        for row in found.rows.map({ $0.compactMap(\.self) }) where row.count == 3 {
            var remedy = "Specify an earlier target"
            if let id = UInt32(row[2]), id != 0,
                let start = try? await startOfDrop(by: id, isOfDatabase: row[0] == "database")
            {
                remedy = "To stop before that statement, use --to-lsn \(start)"
            }
            losses.append(
                Loss(
                    name: row[1],
                    text:
                        "the \(row[0]) \(row[1]) is invalid in the recovered data, because DROP \(row[0].uppercased()) had begun "
                        + "and not ended at the target. \(remedy)"))
        }
        return losses
    }

    /// Searches the WAL that the recovery has fetched.
    private func startOfDrop(by id: UInt32, isOfDatabase: Bool) async throws -> LSN? {
        let row = try await ask(
            "SELECT pg_last_wal_replay_lsn() AS position, current_setting('recovery_target_timeline') AS timeline")
        guard let end = row["position"].flatMap({ LSN(text: $0) }),
            let timeline = row["timeline"].flatMap({ Timeline(text: $0) }),
            let history = try TimelineAncestry.read(dataDirectory: place.data, timeline: timeline)?.ancestry
        else { return nil }
        return try await WALSearch.withOwnWAL(layout, history, through: end, run: runReading) {
            isOfDatabase
                ? try await $0.invalidation(by: id, before: end) : try await $0.startOfDrop(by: id, endingAt: end)
        }
    }
}
