import ClusterModel
import PluginInterfaces

extension PostgresMonitor {
    /// The settings of the running server that only a start can change, and those of TLS, which may also prevent one.
    ///
    /// They come from the server itself, so it does not matter where they were set, or who started it.
    package func startSettings(within time: Duration) async throws(PostgresError) -> [ServerSetting] {
        let until = SystemClock.now() + time
        let (connection, _) = try await connected(until: until)
        let result = try await connection.query(
            """
            SELECT name, current_setting(name) FROM pg_settings
            WHERE (context = 'postmaster' OR name IN ('ssl', 'ssl_cert_file', 'ssl_key_file', 'ssl_ca_file', 'ssl_crl_file',
              'ssl_crl_dir', 'ssl_dh_params_file', 'ssl_ciphers', 'ssl_ecdh_curve'))
              AND name <> ALL ($1::text[]) ORDER BY name
            """, [Self.arrayText(Self.placesOfFiles + StandbySettings.recoverySettingNames)],
            within: until - SystemClock.now())
        return result.rows.compactMap { row in
            guard row.count == 2, let name = row[0], let value = row[1] else { return nil }
            return ServerSetting(name, value)
        }
    }

    private static let placesOfFiles = [
        "config_file", "data_directory", "external_pid_file", "hba_file", "ident_file", "hosts_file",
    ]

    /// The first lines of `pg_hba.conf` that have a mistake, from the monitoring query.
    static func faultyRules(_ text: String?) -> [String] {
        Array((text.flatMap { try? JSONValue.parse($0) }?.array ?? []).compactMap(\.string).prefix(5))
    }
}
