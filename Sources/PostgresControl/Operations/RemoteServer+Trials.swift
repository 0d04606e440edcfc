import ClusterModel
import SystemServices

/// The logins of a failover, tried beforehand. Each uses only the configured password, as PostgreSQL's programs do.
extension RemoteServer {
    /// Logs in as a standby does. Returns the server's system identifier, and its agent's REST API if it reports that.
    package func tryReplication(
        within time: Duration
    ) async throws(PostgresError) -> (systemIdentifier: String?, apiURL: String?) {
        let until = SystemClock.now() + time
        var target = ConnectionTarget(endpoint, of: layout, isReplication: true)
        target.login.older = []
        return try await PostgresConnection.with(target, within: time) { connection throws(PostgresError) in
            let identity = try await connection.simpleQuery("IDENTIFY_SYSTEM", within: until - SystemClock.now())
            let api = try? await connection.simpleQuery(
                "SHOW \(PostgresLayout.apiSetting)", within: until - SystemClock.now())
            return (identity["systemid"], api?.value)
        }
    }

    /// Logs in as pg_rewind does. Returns the statements that would give the role the privileges that it lacks.
    package func tryRewind(within time: Duration) async throws(PostgresError) -> [String] {
        let until = SystemClock.now() + time
        var target = ConnectionTarget(endpoint, of: layout)
        target.login.older = []
        if target.login.password == nil { target.login.options.append(ServerSetting("passfile", layout.passfile)) }
        let functions = Self.rewindFunctions.map(Quoting.literal).joined(separator: ", ")
        // Before version 14, pg_rewind creates a temporary table on the source.
        let statement = """
            SELECT format('GRANT EXECUTE ON FUNCTION %s TO %I', string_agg(name, ', '), current_user)
            FROM unnest(ARRAY[\(functions)]) AS name WHERE NOT has_function_privilege(name, 'EXECUTE') HAVING count(*) > 0
            UNION ALL
            SELECT format('GRANT TEMPORARY ON DATABASE %I TO %I', current_database(), current_user)
            WHERE current_setting('server_version_num')::int < 140000 AND NOT has_database_privilege(current_database(), 'TEMP')
            """
        return try await PostgresConnection.with(target, within: time) { connection throws(PostgresError) in
            try await connection.simpleQuery(statement, within: until - SystemClock.now()).rows.joined().compactMap(
                \.self)
        }
    }

    /// What pg_rewind calls on its source.
    static let rewindFunctions = [
        "pg_ls_dir(text, boolean, boolean)", "pg_stat_file(text, boolean)", "pg_read_binary_file(text)",
        "pg_read_binary_file(text, bigint, bigint, boolean)",
    ]
}
