import AgentConfiguration
import ClusterModel
import ClusterReports
import Glibc
import PostgresControl

extension GeneratedConfiguration {
    /// Describes a server that runs on this host.
    ///
    /// - Parameter dataDirectory: nil to ask the server for it, which only a superuser may.
    static func read(from target: ConnectionTarget, dataDirectory: String?) async throws -> GeneratedConfiguration {
        let connection = try await PostgresConnection.connect(target, within: .seconds(10))
        // This session keeps the site's defaults, because it reports them. But a standby refuses serializable transactions.
        _ = try await connection.simpleQuery(
            "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL ROLE NONE", within: .seconds(10))
        let session = try await connection.query(sessionQuery, within: .seconds(10)).rows.first ?? []
        guard session.count == 2, let user = session[0], let data = dataDirectory ?? session[1] else {
            throw CommandFailure("the role is not a superuser: specify one in --dsn or PGUSER")
        }
        let server = try server(in: data)
        var made = GeneratedConfiguration(dataDirectory: data, port: server.port, superuser: user, host: hostName)
        made.hasSocket = server.socketDirectory != nil
        made.settings = try await connection.query(settingsQuery, within: .seconds(10)).rows.compactMap { row in
            guard row.count == 3, let name = row[0], let value = row[1] else { return nil }
            return Setting(name: name, value: RestoreFilter.removed(from: value), isSet: row[2] == "t")
        }
        do {
            made.roles = try await connection.query(rolesQuery, within: .seconds(10)).rows.compactMap { row in
                guard row.count == 3, let name = row[0] else { return nil }
                return Role(name: name, isSuperuser: row[1] == "t", password: row[2] ?? "")
            }
        } catch {
            CommandEnvironment.current.complain("warning: the roles that may replicate are not known: \(error)")
        }
        await connection.close()
        made.programs = Files.linkTarget("/proc/\(server.processID)/exe").map(Files.parent)
        if let path = made.settings.first(where: { $0.name == "hba_file" })?.value {
            made.rules = try rules(in: path)
        }
        return made
    }

    /// The server that runs on a data directory.
    static func server(in data: String) throws -> (processID: Int32, port: Int, socketDirectory: String?) {
        guard let server = Postmaster.running(dataDirectory: data),
            let file = PostmasterFile.read(dataDirectory: data), let port = file.port
        else {
            throw CommandFailure(
                "no PostgreSQL server is running on \(data), or this user may not see it (sudo -u postgres)")
        }
        return (server.processID, port, file.socketDirectory)
    }

    /// The configuration of a new cluster.
    static var sample: GeneratedConfiguration {
        var made = GeneratedConfiguration(dataDirectory: blank, port: 5432, superuser: "postgres", host: hostName)
        made.isSample = true
        made.apiPassword = (0..<3).map { _ in String(UInt64.random(in: 0 ... .max), radix: 36) }.joined()
        made.roles = [Role(name: "replicator", isSuperuser: false, password: "SCR")]
        made.rules = ["local all all peer", "host all all all scram-sha-256"]
        return made
    }

    /// The session's role and, for a superuser, the data directory.
    private static let sessionQuery = """
        SELECT session_user, (SELECT setting FROM pg_settings
          WHERE name = 'data_directory' AND current_setting('is_superuser') = 'on')
        """

    /// Selects the settings from configuration files and the command line, and a few others that the generated file needs.
    /// While `archive_mode` is off, PostgreSQL shows `(disabled)` in place of `archive_command`.
    private static let settingsQuery = """
        SELECT name, CASE name WHEN 'archive_command' THEN reset_val ELSE current_setting(name) END,
          source IN ('configuration file', 'command line') FROM pg_settings
        WHERE source IN ('configuration file', 'command line') OR name IN ('cluster_name', 'listen_addresses',
          'hba_file', 'ident_file', 'hosts_file', 'config_file', 'wal_level', 'max_wal_senders', 'password_encryption')
        ORDER BY name
        """

    /// The roles that may replicate. Of their passwords only the kind matters.
    private static let rolesQuery = """
        SELECT rolname, rolsuper, left(rolpassword, 3) FROM pg_authid
        WHERE rolcanlogin AND (rolsuper OR rolreplication) ORDER BY rolname
        """

    /// The lines of pg_hba.conf, without comments; nil if there is none.
    private static func rules(in path: String) throws -> [String]? {
        guard let text = try Files.readText(path) else { return nil }
        let lines = text.split(separator: "\n").map(\.trimmed).filter { !$0.isEmpty && !$0.hasPrefix("#") }
        if let line = lines.first(where: { $0.unicodeScalars.contains("\u{FFFD}") }) {
            throw CommandFailure("\(path) is not UTF-8, so this line cannot be copied: \(line)")
        }
        return lines
    }

    private static var hostName: String {
        var name = [CChar](repeating: 0, count: 256)
        guard gethostname(&name, name.count - 1) == 0 else { return "pg1" }
        return String(decoding: name.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }
}
