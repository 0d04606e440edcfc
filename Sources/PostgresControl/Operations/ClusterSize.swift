import ClusterModel
import PluginInterfaces

/// The size of a server's data, which a copy of it will have.
package struct ClusterSize: Hashable, Sendable {
    /// What lies in the data directory, in bytes, without the WAL.
    package var data: UInt64
    /// The size of each tablespace, by its directory on the server.
    package var tablespaces: [String: UInt64]
    /// The OID of each tablespace, by its directory on the server.
    package var tablespaceIDs: [String: UInt32] = [:]

    package init(data: UInt64, tablespaces: [String: UInt64] = [:]) {
        self.data = data
        self.tablespaces = tablespaces
    }

    package var total: UInt64 { tablespaces.values.reduce(data) { $0.addingSaturated($1) } }

    /// Rows that begin with an OID, a directory, which is null for the data directory, and a number of units.
    init?(_ rows: [[String?]], unit: UInt64) {
        self.init(data: 0)
        for row in rows {
            guard row.count >= 3, let number = row[2].flatMap({ UInt64($0) }) else { return nil }
            let (bytes, isTooLarge) = number.multipliedReportingOverflow(by: unit)
            if isTooLarge { return nil }
            // A tablespace inside of the data directory has a relative path.
            if let place = row[1], place.hasPrefix("/") {
                tablespaces[place] = bytes
                tablespaceIDs[place] = row[0].flatMap { UInt32($0) }
            } else {
                data = data.addingSaturated(bytes)
            }
        }
    }
}

extension UInt64 {
    fileprivate func addingSaturated(_ other: UInt64) -> UInt64 {
        let (sum, isTooLarge) = addingReportingOverflow(other)
        return isTooLarge ? .max : sum
    }
}

extension RemoteServer {
    /// The size of the server's data; nil if the login for pg_rewind may not ask for it.
    package func size(within time: Duration) async -> ClusterSize? {
        let until = SystemClock.now() + time
        guard var rows = await rows(Self.sizes, [], until)?.rows, let first = rows.first else { return nil }
        if first.last == "t" { rows += await self.rows(Self.logSize, [], until)?.rows ?? [] }
        return ClusterSize(rows, unit: 1)
    }

    /// Any login may ask for the size of databases, but only some for that of each tablespace.
    private static let sizes = """
        WITH login AS (SELECT pg_has_role(current_user, 'pg_monitor', 'USAGE') AS sees_all)
        SELECT oid, pg_tablespace_location(oid), pg_tablespace_size(oid), sees_all FROM pg_tablespace, login WHERE sees_all
        UNION ALL
        SELECT NULL, NULL, sum(pg_database_size(oid))::bigint, false FROM pg_database, login
          WHERE NOT sees_all AND NOT EXISTS (SELECT FROM pg_tablespace WHERE spcname !~ '^pg_') HAVING count(*) > 0
        """

    /// pg_basebackup also copies the server's log if it is in the data directory.
    private static let logSize = """
        SELECT NULL, NULL, sum(size)::bigint FROM pg_ls_logdir()
          WHERE current_setting('logging_collector')::bool AND current_setting('log_directory') !~ '^/'
          HAVING count(*) > 0
        """

    /// Begins a backup as pg_basebackup does, and ends it when the server is about to send the data. That proves that it can
    /// serve one, and reports the size.
    package func beginBackup(isFast: Bool, within time: Duration) async throws(PostgresError) -> ClusterSize {
        let until = SystemClock.now() + time
        let target = ConnectionTarget(endpoint, of: layout, isReplication: true)
        let answer = try await PostgresConnection.with(target, within: min(time, .seconds(10))) {
            connection throws(PostgresError) in
            let label = "Matriarch looks whether a backup can be taken"
            let command =
                await connection.serverVersion >= 150_000
                ? "BASE_BACKUP (LABEL '\(label)', PROGRESS, CHECKPOINT '\(isFast ? "fast" : "spread")', WAIT false)"
                : "BASE_BACKUP LABEL '\(label)' PROGRESS \(isFast ? "FAST " : "")NOWAIT"
            return try await connection.answerBeforeCopy(to: command, within: until - SystemClock.now())
        }
        guard let size = ClusterSize(answer.rows, unit: 1024) else {
            throw PostgresError(.malformed, "the answer to BASE_BACKUP has an unknown format")
        }
        return size
    }
}
