package import ClusterModel
import SystemServices

/// What the running server says about the things that it would need after a change of its role.
package struct ServerSurvey: Hashable, Sendable {
    /// The values of ``names``, as far as this version has them.
    package var settings: [String: String] = [:]
    package var libraries: LibraryPath
    /// The output plugin of each logical replication slot, by the slot's name.
    package var slotPlugins: [String: String] = [:]
    /// The values of `output_plugin_libraries` that are set for a role or a database.
    package var pluginListsOfRoles: [String] = []
    /// The agent's roles whose passwords have expired, or do so within two weeks: `rewinder expires on 2030-01-31`.
    package var expiringRoles: [String] = []
    package var isInRecovery = false
    package var freeSenders = 1
    package var freeSlots = 1
    /// Changes with the agent's roles, their memberships and their privileges.
    package var roles = ""
    /// The files in which it would find its settings now.
    package var configurationFiles: [String] = []
    /// When the server last read its configuration files.
    package var loadedAt = WallTime(seconds: 0)

    package init(libraries: LibraryPath) {
        self.libraries = libraries
    }

    /// Nil if the setting is empty.
    package subscript(name: String) -> String? {
        settings[name].flatMap { ["", "(disabled)"].contains($0) ? nil : $0 }
    }

    static let names = [
        "archive_cleanup_command", "archive_command", "archive_library", "archive_mode", "data_checksums",
        "full_page_writes", "hba_file", "hosts_file", "ident_file", "output_plugin_libraries", "recovery_end_command",
        "restore_command", "shared_preload_libraries", "ssl", "ssl_ca_file", "ssl_cert_file", "ssl_crl_file",
        "ssl_key_file", "ssl_passphrase_command", "ssl_sni", "wal_log_hints",
    ]
}

extension PostgresOperations {
    package func survey(within time: Duration) async throws(PostgresError) -> ServerSurvey {
        let until = SystemClock.now() + time
        return try await onConnection(until: until) { connection throws(PostgresError) in
            let row = try await connection.query(
                Self.surveyStatement, [layout.replication.user, layout.rewindLogin.user],
                within: until - SystemClock.now())
            let names = ServerSurvey.names.map(Quoting.literal).joined(separator: ", ")
            // Of the libraries, those count that the next start would load.
            let statement = """
                SELECT name, coalesce((SELECT f.setting FROM pg_file_settings f WHERE s.name = 'shared_preload_libraries'
                  AND lower(f.name) = s.name ORDER BY seqno DESC LIMIT 1), setting) FROM pg_settings s WHERE name IN (\(names))
                """
            let settings = try await run(connection, statement, until)
            let plugins = try await run(
                connection, "SELECT slot_name, plugin FROM pg_replication_slots", until)
            let files = try await run(connection, "SELECT DISTINCT sourcefile FROM pg_file_settings ORDER BY 1", until)
            let lists = try await run(connection, Self.pluginListsStatement, until)
            let expiring = try await connection.query(
                Self.expiringStatement, [layout.superuser, layout.replication, layout.rewindLogin].map(\.user),
                within: until - SystemClock.now())
            var survey = ServerSurvey(libraries: LibraryPath(own: row["libdir"] ?? "", path: row["path"] ?? ""))
            for row in settings.rows where row.count == 2 { survey.settings[row[0] ?? ""] = row[1] }
            survey.settings["restore_command"] = survey.settings["restore_command"].map(RestoreFilter.removed)
            for row in plugins.rows where row.count == 2 { survey.slotPlugins[row[0] ?? ""] = row[1] }
            survey.pluginListsOfRoles = lists.rows.joined().compactMap(\.self)
            survey.configurationFiles = files.rows.joined().compactMap(\.self)
            survey.expiringRoles = expiring.rows.joined().compactMap(\.self)
            survey.isInRecovery = row["recovery"] == "t"
            survey.freeSenders = row["senders"].flatMap { Int($0) } ?? 1
            survey.freeSlots = row["slots"].flatMap { Int($0) } ?? 1
            survey.roles = row["roles"] ?? ""
            survey.loadedAt = WallTime(seconds: row["loaded"].flatMap { Int64($0) } ?? 0)
            return survey
        }
    }

    private static let pluginListsStatement = """
        SELECT split_part(entry, '=', 2) FROM pg_db_role_setting, unnest(setconfig) AS entry
          WHERE split_part(entry, '=', 1) = 'output_plugin_libraries' ORDER BY 1
        """

    private static let expiringStatement = """
        SELECT format('%I %s on %s', rolname, CASE WHEN rolvaliduntil < now() THEN 'expired' ELSE 'expires' END,
          rolvaliduntil::date) FROM pg_authid WHERE rolname IN ($1, $2, $3)
          AND rolpassword IS NOT NULL AND rolvaliduntil < now() + interval '14 days' ORDER BY 1
        """

    /// A row's `xmin` changes with the row, and reveals nothing about a password.
    private static let surveyStatement = """
        WITH ours AS (SELECT oid, xmin::text AS version FROM pg_authid WHERE rolname IN ($1, $2))
        SELECT libraries.*, pg_is_in_recovery() AS recovery,
          current_setting('max_wal_senders')::int - (SELECT count(*) FROM pg_stat_replication) AS senders,
          current_setting('max_replication_slots')::int - (SELECT count(*) FROM pg_replication_slots) AS slots,
          concat_ws(' ', (SELECT array_agg(version ORDER BY oid) FROM ours),
            (SELECT array_agg(roleid ORDER BY roleid) FROM pg_auth_members WHERE member IN (SELECT oid FROM ours)),
            (SELECT datacl FROM pg_database WHERE datname = current_database()),
            (SELECT array_agg(proacl::text ORDER BY oid) FROM pg_proc
              WHERE proname IN ('pg_ls_dir', 'pg_stat_file', 'pg_read_binary_file'))) AS roles,
          floor(extract(epoch FROM pg_conf_load_time()))::bigint AS loaded
        FROM (SELECT \(LibraryPath.columns)) AS libraries (libdir, path)
        """
}
