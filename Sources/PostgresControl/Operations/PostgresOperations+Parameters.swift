package import ClusterModel
import SystemServices

extension PostgresOperations {
    /// The parameters of the running server that do not have their default values, except for those of a standby's recovery.
    package func parameters(within time: Duration) async throws(PostgresError) -> [ServerParameter] {
        let until = SystemClock.now() + time
        let rows = try await onConnection(until: until) { connection throws(PostgresError) in
            try await run(connection, Self.parametersStatement, until).rows
        }
        return rows.compactMap { row in
            guard row.count == 5, let name = row[0], !StandbySettings.recoverySettingNames.contains(name) else {
                return nil
            }
            let isShown = row[2] != "string" || Self.harmlessTexts.contains(name.lowercased())
            var source = Self.source(file: row[3], layout)
            if source == .agent, name == "max_standby_archive_delay", row[4] == "on" { source = .catchUp }
            return ServerParameter(name: name, value: isShown ? row[1] : nil, source: source)
        }
    }

    /// Those of the names that the running server does not know. Names with a dot belong to extensions, and are always accepted.
    package func unknownParameters(among names: [String], within time: Duration) async throws(PostgresError) -> Set<
        String
    > {
        let until = SystemClock.now() + time
        let statement = """
            SELECT name FROM unnest(string_to_array($1, ' ')) AS name WHERE strpos(name, '.') = 0 AND current_setting(name, true) IS NULL
            """
        let rows = try await onConnection(until: until) { connection throws(PostgresError) in
            try await connection.query(statement, [names.joined(separator: " ")], within: until - SystemClock.now())
                .rows
        }
        return Set(rows.joined().compactMap(\.self))
    }

    /// What an operator has to know of the configured parameters that `ALTER SYSTEM` overrides with another value. Blocks.
    package func overridden(among parameters: [ServerParameter]) -> [String] {
        let altered = SiteConfiguration.altered(dataDirectory: layout.dataDirectory)
        return parameters.filter { $0.source == .alterSystem }.compactMap { parameter in
            let name = parameter.name
            guard let configured = layout.parameter(name), let other = altered[name.lowercased()],
                ![other, parameter.value ?? other].contains(where: { SettingText.same(configured, $0) })
            else { return nil }
            let values = parameter.value.map { "\(configured) with \($0)" } ?? "the configured value"
            return "postgresql.parameters.\(name): ALTER SYSTEM overrides \(values); on this member, run "
                + "`ALTER SYSTEM RESET \(name)` and `SELECT pg_reload_conf()`"
        }
    }

    private static func source(file: String?, _ layout: PostgresLayout) -> ServerParameter.Source {
        // Only the agent's command line has no file.
        guard let name = file?.split(separator: "/").last else { return .agent }
        if name == "postgresql.auto.conf" { return .alterSystem }
        return name == layout.configBaseName + ".conf" ? .agent : .file
    }

    /// Commands, connection strings and the parameters of extensions may contain passwords.
    private static let harmlessTexts: Set<String> = [
        "datestyle", "default_text_search_config", "lc_messages", "lc_monetary", "lc_numeric", "lc_time",
        "log_destination", "log_directory", "log_filename", "log_line_prefix", "log_timezone", "search_path",
        "session_preload_libraries", "shared_preload_libraries", "timezone",
    ]

    /// A setting of the agent's own session hides the server's value, and then the files tell it. They also tell what
    /// `ALTER SYSTEM` has set for the next start.
    private static let parametersStatement = """
        SELECT s.name, CASE WHEN own THEN f.setting ELSE current_setting(s.name) END, s.vartype,
          CASE WHEN own THEN f.sourcefile WHEN s.source = 'configuration file' THEN s.sourcefile END,
          current_setting('\(StandbySettings.delaySetting)', true)
        FROM pg_settings s
          LEFT JOIN (SELECT DISTINCT ON (lower(name)) lower(name) AS name, setting, sourcefile FROM pg_file_settings
            ORDER BY lower(name), seqno DESC) f ON f.name = lower(s.name),
          LATERAL (SELECT s.source IN ('global', 'database', 'user', 'database user', 'client', 'session')
            OR s.pending_restart AND s.source <> 'command line' AND f.sourcefile LIKE '%/postgresql.auto.conf' AS own) o
        WHERE CASE WHEN own THEN f.name IS NOT NULL ELSE s.source IN ('configuration file', 'command line') END
        ORDER BY lower(s.name)
        """
}
