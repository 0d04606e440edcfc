import AgentConfiguration
import ClusterModel
import ConfigurationTree
import Glibc
import HighAvailability
import PluginInterfaces
import PostgresControl
import SystemServices

/// Patroni's options that check or generate a configuration, with its output streams and exit statuses.
struct PatroniCommand {
    let arguments: PatroniArguments
    let plugins: PluginRegistry
    private var terminal: CommandEnvironment { .current }

    private static let help = """
        This is Matriarch \(matriarchVersion), with the command line of Patroni \(advertisedVersion).

        USAGE: patroni [FILE]
               patroni --validate-config [-i] [-p] [FILE]
               patroni --generate-config [--dsn DSN] [FILE]
               patroni --generate-sample-config [FILE]

        Without an option, it runs the agent. FILE is a YAML file or a directory of them. Without one, the
        configuration comes from PATRONI_CONFIGURATION, or from the other PATRONI_* variables.

        OPTIONS:
          --validate-config         Check the configuration and this host.
          -i, --ignore-listen-port  Do not check whether the ports are free.
          -p, --print               Print a valid configuration, merged with the environment variables.
          --generate-config         Write a configuration for a running server to FILE or standard output.
          --dsn DSN                 How to connect to that server as a superuser (default: the PG* variables).
          --generate-sample-config  Write a configuration for a new cluster to FILE or standard output.
          --version                 Show the version of Patroni that this program replaces.
          -h, --help                Show this help.

        Exit status: 0 success, 1 failure, 2 wrong arguments. For all other commands, see `matriarch --help`.
        """

    func run() async throws {
        switch arguments.action {
        case .help, .agent: terminal.writeLine(Self.help)
        // Scripts compare the whole line, or its last word.
        case .version: terminal.writeLine("patroni \(advertisedVersion)")
        case .validate: try validate()
        case .generate: try write(await ofRunningServer())
        case .generateSample: try write(.sample)
        }
    }

    // MARK: Validation

    /// What Patroni checks on the host. Automation may provide the other files, such as certificates, after the check.
    private static let checkedOnHost = [
        "restapi.listen", "postgresql.listen", "postgresql.bin_dir", "postgresql.data_dir",
    ]

    private func validate() throws {
        let loaded = ConfigurationReading.checked(arguments.file, plugins: plugins)
        var complaints = loaded.complaints
        if let settings = loaded.settings {
            let found = DeploymentCheck.run(settings, ignoringPorts: arguments.ignoresPorts)
            for var complaint in found + settings.healthCheck.hostComplaints()
                + settings.placeholderComplaints(.warning)
            {
                if !Self.checkedOnHost.contains(complaint.path) { complaint.severity = .warning }
                complaints.append(complaint)
            }
        }
        for complaint in complaints { terminal.complain("\(complaint.severity.rawValue): \(complaint)") }
        guard let settings = loaded.settings, !complaints.containsError else {
            throw CommandFailure("the configuration is not valid")
        }
        if arguments.prints { terminal.write(YAMLText.write(settings.tree.json)) }
    }

    // MARK: Generation

    private func ofRunningServer() async throws -> GeneratedConfiguration {
        var target = try Self.target(dsn: arguments.dsn ?? "", variable: terminal.nonEmptyVariable)
        if target.login.password == nil, let typed = terminal.askSecret("The superuser's password: "), !typed.isEmpty {
            target.login.password = Password(typed)
        }
        var made = try await GeneratedConfiguration.read(from: target, dataDirectory: nil)
        made.password = target.login.password
        made.loginOptions = target.login.options.filter { Self.savedOptions.contains($0.name) }
        return made
    }

    /// The options of the connection that the agent needs too.
    private static let savedOptions = [
        "sslmode", "sslcert", "sslkey", "sslrootcert", "sslcrl", "sslcrldir", "gssencmode", "channel_binding",
    ]

    /// The server that a connection string and libpq's variables specify.
    static func target(dsn: String, variable: (String) -> String?) throws -> ConnectionTarget {
        var values = ConnectionTarget.values(in: dsn)
        // The text is not repeated, because it may contain a password.
        if values.isEmpty, !dsn.isEmpty { throw CommandFailure("--dsn is not a valid connection string") }
        for name in savedOptions + ["host", "hostaddr", "port", "user", "password", "service"] {
            values[name] = values[name] ?? variable("PG" + name.uppercased().replacing("_", with: ""))
        }
        let usualPort = values["service"] == nil ? "5432" : ""
        guard let port = Int(values.removeValue(forKey: "port") ?? usualPort) else {
            throw CommandFailure("specify the server's port as one number, in --dsn or PGPORT")
        }
        let host = values.removeValue(forKey: "host") ?? values["hostaddr"]
        let database = values.removeValue(forKey: "dbname") ?? variable("PGDATABASE") ?? "postgres"
        // libpq completes an empty name.
        var login = RoleLogin(user: values.removeValue(forKey: "user") ?? "")
        login.password = values.removeValue(forKey: "password").map { Password($0) }
        login.sslPassword = values.removeValue(forKey: "sslpassword").map { Password($0) }
        login.options = values.sorted { $0.key < $1.key }.map { ServerSetting($0.key, $0.value) }
        return ConnectionTarget(
            endpoint: ServerEndpoint(host: host, port: port), database: database, login: login,
            applicationName: "matriarch generate-config")
    }

    private func write(_ configuration: GeneratedConfiguration) throws {
        var made = configuration
        // A script may append the store's section, and a file must have only one.
        made.store = nil
        made.variables = try terminal.readConfiguration(nil)
        guard let path = arguments.file else { return terminal.write(made.text) }
        try Files.makeParents(of: AbsolutePath.of(path))
        // In place, so that an existing file keeps its owner, and a link its target.
        let descriptor = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
        defer { if descriptor >= 0 { close(descriptor) } }
        guard descriptor >= 0, SystemFiles.write(Array(made.text.utf8)[...], to: descriptor) else {
            throw CommandFailure("cannot write \(path): \(String(cString: strerror(errno)))")
        }
    }
}
