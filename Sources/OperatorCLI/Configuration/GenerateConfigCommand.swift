import AgentConfiguration
package import ArgumentParser
import ClusterModel
import ClusterReports
import Glibc
import PostgresControl

/// `matriarch generate-config`: a configuration for a server that runs without an agent.
package struct GenerateConfigCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "generate-config",
        abstract: "Write a configuration file for a PostgreSQL server that is running on this host.",
        discussion: """
            Run it as PostgreSQL's user. It copies the server's settings and pg_hba.conf rules, and adds what other \
            members need to join. A comment at the top of the file lists the remaining steps. The agent then adopts \
            the running server without a restart.

            Example: sudo -u postgres matriarch generate-config /var/lib/postgresql/15/main > pg1.yml
            """)

    @Argument(help: ArgumentHelp("The data directory of the running server.", valueName: "directory"))
    var directory: String

    @Option(help: ArgumentHelp("The cluster's name (default: cluster_name).", valueName: "name")) var scope: String?

    @Option(help: ArgumentHelp("This member's name (default: the host's).", valueName: "name")) var name: String?

    @Option(help: ArgumentHelp("The store's section: zookeeper, etcd3 or consul.", valueName: "store"))
    var store = "zookeeper"

    @Option(help: ArgumentHelp("A superuser (default: $PGUSER, or your own name).", valueName: "role")) var user:
        String?

    package init() {}

    package func run() async throws {
        let terminal = CommandEnvironment.current
        let data = DataDirectory(directory).path
        guard let server = Postmaster.running(dataDirectory: data),
            let file = PostmasterFile.read(dataDirectory: data), let port = file.port
        else {
            throw CommandFailure(
                "no PostgreSQL server is running on \(data), or this user may not see it (sudo -u postgres)")
        }
        let role =
            user ?? terminal.variable("PGUSER") ?? getpwuid(geteuid()).map { String(cString: $0.pointee.pw_name) }
        let target = ConnectionTarget(
            endpoint: ServerEndpoint(host: file.socketDirectory ?? "127.0.0.1", port: port),
            login: RoleLogin(
                user: role ?? "postgres", password: terminal.variable("PGPASSWORD").map { Password($0) }),
            applicationName: "matriarch generate-config")
        let connection = try await PostgresConnection.connect(target, within: .seconds(10))
        // This session keeps the site's defaults, because it reports them. But a standby refuses serializable transactions.
        _ = try await connection.simpleQuery(
            "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL ROLE NONE", within: .seconds(10))
        var made = GeneratedConfiguration(
            dataDirectory: data, port: port, superuser: role ?? "postgres", host: Self.hostName)
        made.scope = scope
        made.name = name
        made.store = store
        made.hasSocket = file.socketDirectory != nil
        made.settings = try await connection.query(Self.settings, within: .seconds(10)).rows.compactMap { row in
            guard row.count == 3, let name = row[0], let value = row[1] else { return nil }
            return GeneratedConfiguration.Setting(name: name, value: value, isSet: row[2] == "t")
        }
        do {
            made.roles = try await connection.query(Self.roles, within: .seconds(10)).rows.compactMap { row in
                guard row.count == 3, let name = row[0] else { return nil }
                return GeneratedConfiguration.Role(name: name, isSuperuser: row[1] == "t", password: row[2] ?? "")
            }
        } catch {
            terminal.complain("warning: the roles that may replicate are not known: \(error)")
        }
        await connection.close()
        made.programs = Files.linkTarget("/proc/\(server.processID)/exe").map(Files.parent)
        if let path = made.settings.first(where: { $0.name == "hba_file" })?.value {
            made.rules = try Self.rules(path)
        }
        let steps = made.steps.enumerated().map { "# \($0.offset + 1). \($0.element)\n" }.joined()
        terminal.write(
            """
            # For the server in \(data). What is left to do:
            \(steps)# The file will have passwords: it must belong to PostgreSQL's user, with mode 0600.

            """ + YAMLText.write(.object(made.document)))
    }

    /// Selects the settings from configuration files, and a few others that the generated file needs.
    private static let settings = """
        SELECT name, current_setting(name), source = 'configuration file' FROM pg_settings
        WHERE source = 'configuration file' OR name IN ('cluster_name', 'listen_addresses', 'hba_file', 'config_file',
          'wal_level', 'max_wal_senders', 'password_encryption')
        ORDER BY name
        """

    /// The roles that may replicate. Of their passwords only the kind matters.
    private static let roles = """
        SELECT rolname, rolsuper, left(rolpassword, 3) FROM pg_authid
        WHERE rolcanlogin AND (rolsuper OR rolreplication) ORDER BY rolname
        """

    /// The lines of pg_hba.conf, without comments; nil if there is none.
    private static func rules(_ path: String) throws -> [String]? {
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
