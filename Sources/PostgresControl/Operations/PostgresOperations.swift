package import ClusterModel
import Glibc
package import Logging
import PluginInterfaces

/// Statements that the agent runs on its own server, each on a new connection and with a deadline.
package struct PostgresOperations: Sendable {
    package var layout: PostgresLayout
    package var scope: ListeningScope
    package var logger: Logger

    package init(layout: PostgresLayout, scope: ListeningScope = .configured, logger: Logger) {
        self.layout = layout
        self.scope = scope
        self.logger = logger
    }

    /// Creates or alters the superuser, the replication role and, if separate, the rewind role with its privileges.
    ///
    /// Sends passwords only in encrypted form, keeps the statements out of the server's log, and does not wait for
    /// synchronous standbys.
    package func createRoles(onlySuperuser: Bool = false, within time: Duration) async throws(PostgresError) {
        let until = SystemClock.now() + time
        try await onConnection(until: until, timeout: nil) { connection throws(PostgresError) in
            for setting in Self.quietly { try await run(connection, setting, until) }
            let algorithm = try await run(connection, "SHOW password_encryption", until).value ?? "scram-sha-256"
            func clause(_ login: RoleLogin) async throws(PostgresError) -> String {
                guard let password = login.password else { return "" }
                // Version 13 still has `on` for md5.
                let name = algorithm == "scram-sha-256" ? "scram-sha-256" : "md5"
                guard let verifier = await connection.encrypted(password, user: login.user, algorithm: name) else {
                    throw PostgresError(.refused, "the password of \(login.user) cannot be encrypted by \(name)")
                }
                return " PASSWORD \(Quoting.literal(verifier))"
            }
            func ensure(_ login: RoleLogin, _ attributes: String) async throws(PostgresError) {
                let exists =
                    try await connection.query(
                        "SELECT 1 FROM pg_roles WHERE rolname = $1", [login.user], within: until - SystemClock.now()
                    ).value != nil
                let verb = exists ? "ALTER" : "CREATE"
                let statement =
                    try await "\(verb) ROLE \(Quoting.identifier(login.user)) WITH LOGIN\(attributes)\(clause(login))"
                try await run(connection, statement, until)
            }
            try await ensure(layout.superuser, " SUPERUSER")
            if onlySuperuser { return }
            if layout.replication.user != layout.superuser.user {
                try await ensure(layout.replication, " REPLICATION")
            }
            if let rewind = layout.rewind, rewind.user != layout.superuser.user {
                if rewind.user != layout.replication.user { try await ensure(rewind, "") }
                for function in [
                    "pg_ls_dir(text, boolean, boolean)", "pg_stat_file(text, boolean)", "pg_read_binary_file(text)",
                    "pg_read_binary_file(text, bigint, bigint, boolean)",
                ] {
                    try await run(
                        connection,
                        "GRANT EXECUTE ON FUNCTION pg_catalog.\(function) TO \(Quoting.identifier(rewind.user))", until)
                }
            }
        }
    }

    /// Logs in and out.
    package func logIn(within time: Duration) async throws(PostgresError) {
        try await onConnection(until: SystemClock.now() + time) { _ throws(PostgresError) in }
    }

    /// Why the server refuses the replication role's password; nil if it does not, or admits no such connection from this host.
    package func replicationPasswordRefusal(within time: Duration) async -> PostgresError? {
        let target = ConnectionTarget(
            ServerEndpoint(host: layout.connectHost, port: layout.connectPort), of: layout,
            isReplication: true)
        do throws(PostgresError) {
            try await PostgresConnection.with(target, within: time) { _ throws(PostgresError) in }
            return nil
        } catch {
            return error.isOfPassword ? error : nil
        }
    }

    /// Writes a checkpoint, within the time limit.
    package func checkpoint(within time: Duration) async throws(PostgresError) {
        let until = SystemClock.now() + time
        try await onConnection(until: until, timeout: nil) { connection throws(PostgresError) in
            // A shutdown would otherwise have to write the unlogged tables.
            let statement = await connection.serverVersion >= 190_000 ? "CHECKPOINT (FLUSH_UNLOGGED)" : "CHECKPOINT"
            try await run(connection, statement, until)
        }
    }

    /// Waits until the server goes by this value of `synchronous_standby_names`. Returns the position up to which WAL had
    /// been written by then.
    ///
    /// - Parameter isFirst: until now commits waited for no standby. They begin to wait only after the checkpointer has
    ///   read the new value, which it does not do during a checkpoint. Either a session is seen that waits, or a whole
    ///   checkpoint shows that it has.
    package func proveSynchronous(
        _ names: String, isFirst: Bool, within time: Duration = .seconds(3600)
    ) async throws(PostgresError) -> LSN {
        let until = SystemClock.now() + time
        let limit = SystemClock.now() + .seconds(3)
        while true {
            let position = try await onConnection(until: until, timeout: nil) {
                connection throws(PostgresError) -> LSN? in
                let shown = try await run(connection, "SHOW synchronous_standby_names", until).value
                guard shown == names else { return nil }
                if isFirst, try await !waitingIsSeen(connection, until) {
                    try await run(connection, "CHECKPOINT", until)
                }
                // So that there is WAL for the standbys to confirm, on an idle server too.
                try await run(connection, "SET synchronous_commit TO local", until)
                try await run(
                    connection, "SELECT pg_logical_emit_message(true, 'matriarch', 'synchronous_standby_names')", until)
                return try await run(connection, "SELECT pg_current_wal_flush_lsn()::text", until).value
                    .flatMap { LSN(text: $0) }
            }
            if let position { return position }
            guard SystemClock.now() < limit else {
                throw PostgresError(
                    .refused,
                    "PostgreSQL has not applied the change: look for errors in its log and its configuration files")
            }
            try await Postmaster.pause(.milliseconds(10))
        }
    }

    /// Whether a session begins to wait for a synchronous standby within a moment.
    private func waitingIsSeen(_ connection: PostgresConnection, _ until: Instant) async throws(PostgresError) -> Bool {
        let began = try await run(connection, "SELECT clock_timestamp()::text", until).value
        for _ in 0..<15 {
            let seen = try await connection.query(
                "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query_start > $1::timestamptz LIMIT 1",
                [began], within: until - SystemClock.now())
            if seen.value != nil { return true }
            try await Postmaster.pause(.milliseconds(20))
        }
        return false
    }

    /// The roles and databases whose sessions do not wait until a synchronous standby has a commit on its disk, each
    /// with its setting.
    package func weakerCommits(within time: Duration) async throws(PostgresError) -> [String] {
        try await query(Self.weakerCommits, within: time).rows.compactMap { $0.first ?? nil }
    }

    private static let weakerCommits = """
        SELECT concat_ws(' in ', 'role ' || r.rolname, 'database ' || d.datname) || ': ' || c
        FROM pg_db_role_setting s CROSS JOIN unnest(s.setconfig) AS c LEFT JOIN pg_roles r ON r.oid = s.setrole
          LEFT JOIN pg_database d ON d.oid = s.setdatabase
        WHERE c ~* '^synchronous_commit=(off|local|remote_write|false|no|0)$' ORDER BY 1
        """

    /// The lines of its configuration files that the server refuses, each with the reason.
    package func refusedSettings(within time: Duration) async throws(PostgresError) -> [String] {
        try await query(Self.refusedSettings, within: time).rows.compactMap { $0.first ?? nil }
    }

    /// What only waits for a restart has an error there, too, without a file if the line was removed.
    private static let refusedSettings = """
        SELECT format('%s, line %s: %s', sourcefile, sourceline, concat_ws(': ', name, error)) FROM pg_file_settings f
        WHERE error IS NOT NULL AND sourcefile IS NOT NULL AND NOT EXISTS (SELECT 1 FROM pg_settings s WHERE s.name = f.name AND s.pending_restart)
        ORDER BY seqno LIMIT 5
        """

    /// A replication slot, and the bytes of WAL that it keeps.
    package struct KeptWAL: Hashable, Sendable {
        package var slot: String
        package var isActive: Bool
        package var bytes: UInt64
    }

    /// What the replication slots keep, the most first. See `PostgresSample.extraWALKept(by:)`.
    package func walKeptBySlots(within time: Duration) async throws(PostgresError) -> [KeptWAL] {
        try await query(Self.keptWAL, within: time).rows.compactMap { row in
            guard row.count == 3, let name = row[0], let bytes = row[2].flatMap({ UInt64($0) }) else { return nil }
            return KeptWAL(slot: name, isActive: row[1] == "t", bytes: bytes)
        }
    }

    private static let keptWAL = """
        SELECT slot_name, active, greatest(0, CASE
          WHEN slot_type = 'physical' AND NOT active THEN (SELECT redo_lsn FROM pg_control_checkpoint())
          WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END - restart_lsn)::bigint AS kept
        FROM pg_replication_slots WHERE restart_lsn IS NOT NULL ORDER BY kept DESC LIMIT 100
        """

    /// How a server archives its WAL.
    package enum Archiving: Hashable, Sendable {
        case off
        /// No command is set, and WAL is kept until there is one.
        case paused
        /// Standbys archive too (`archive_mode = always`).
        case always(String)
        case command(String)
        case library(String)

        /// `archive_command`, if there is one.
        package var command: String? {
            switch self {
            case .always(let line), .command(let line): line
            case .off, .paused, .library: nil
            }
        }
    }

    /// The file of the last attempt of PostgreSQL's archiver; nil unless that has failed.
    package func archiverFailure(within time: Duration) async throws(PostgresError) -> (file: String, ago: Duration)? {
        let row = try await query(
            "SELECT CASE WHEN last_failed_time > greatest(last_archived_time, pg_postmaster_start_time()) THEN last_failed_wal "
                + "END AS file, (extract(epoch FROM now() - last_failed_time) * 1000)::bigint AS ago FROM pg_stat_archiver",
            within: time)
        return row["file"].map { ($0, .milliseconds(max(0, row["ago"].flatMap { Int64($0) } ?? 0))) }
    }

    package func switchWAL(within time: Duration) async throws(PostgresError) {
        _ = try await query("SELECT pg_switch_wal()", within: time)
    }

    /// The command with which the running server would get WAL from the archive; nil if there is none.
    package func restoreCommand(within time: Duration) async throws(PostgresError) -> String? {
        let row = try await query("SELECT current_setting('restore_command') AS command", within: time)
        return row["command"].flatMap { $0.isEmpty ? nil : RestoreFilter.removed(from: $0) }
    }

    /// The databases that an unfinished `DROP DATABASE` has left.
    package func invalidDatabases(within time: Duration) async throws(PostgresError) -> [String] {
        try await query("SELECT datname FROM pg_database WHERE datconnlimit = -2", within: time).rows.joined()
            .compactMap(\.self)
    }

    /// How the running server archives its WAL.
    package func archiving(within time: Duration) async throws(PostgresError) -> Archiving {
        let row = try await query(
            "SELECT current_setting('archive_mode') AS mode, current_setting('archive_command') AS command, "
                + "current_setting('archive_library', true) AS library", within: time)
        if row["mode"] == "off" { return .off }
        if let library = row["library"], !library.isEmpty { return .library(library) }
        guard let command = row["command"], !command.isEmpty, command != "(disabled)" else { return .paused }
        return row["mode"] == "always" ? .always(command) : .command(command)
    }

    private func query(_ statement: String, within time: Duration) async throws(PostgresError) -> QueryResult {
        let until = SystemClock.now() + time
        return try await onConnection(until: until) { connection throws(PostgresError) in
            try await run(connection, statement, until)
        }
    }

    /// Keeps statements about roles out of the server's log, and does not wait for synchronous standbys.
    private static let quietly = [
        "SET synchronous_commit TO local", "SET log_statement TO none", "SET log_min_duration_statement TO -1",
        "SET log_min_error_statement TO panic", "SET log_min_messages TO log",
        "SET log_min_duration_sample TO -1",
    ]

    @discardableResult
    func onConnection<Value: Sendable>(
        until: Instant, timeout: Duration? = .seconds(30), database: String? = nil,
        _ body: (PostgresConnection) async throws(PostgresError) -> Value
    ) async throws(PostgresError) -> Value {
        let layout = try await layout.reachable()
        var target = ConnectionTarget(local: layout, scope: scope, statementTimeout: timeout ?? .zero)
        if let database { target.database = database }
        return try await PostgresConnection.with(target, within: until - SystemClock.now(), body)
    }

    @discardableResult
    func run(
        _ connection: PostgresConnection, _ statement: String, _ until: Instant
    ) async throws(PostgresError) -> QueryResult {
        try await connection.simpleQuery(statement, within: until - SystemClock.now())
    }
}
