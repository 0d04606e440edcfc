import AgentConfiguration
package import ArgumentParser
import ClusterModel
import ClusterReports
import HighAvailability
import PostgresControl

/// `matriarch query`: runs SQL on a member.
package struct QueryCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "query",
        abstract: "Run SQL on a member: on the leader, or on one that you choose.",
        discussion: """
            The role, its password and the database come from the options, else from libpq's environment variables \
            (PGUSER, PGPASSWORD, PGDATABASE) and ~/.pgpass. If the server refuses that login, the command uses the \
            credentials in the agent's configuration file: those of the role that you specify, or else the superuser's.

            As with patronictl, -c specifies the SQL. If the SQL is also given, a -c value that is the path of a file \
            specifies the agent's configuration file, as in the other commands.

            Examples:
              matriarch query -c /etc/matriarch.yml -U postgres -c 'select now()'
              matriarch -c /etc/matriarch.yml query -r replica -c 'select pg_last_wal_replay_lsn()'
            """)

    @OptionGroup var connection: LongConnectionOptions

    @Argument(help: ArgumentHelp("The cluster's name (optional).", valueName: "cluster"))
    var cluster: String?

    @Option(name: .shortAndLong, help: ArgumentHelp("The SQL to run, or the file of an agent.", valueName: "sql"))
    var command: [String] = []

    @Option(name: .shortAndLong, help: ArgumentHelp("A file with the SQL (- for standard input).", valueName: "file"))
    var file: String?

    @OptionGroup var choice: OneMemberOptions

    @Option(name: [.customShort("U"), .long], help: "The role to log in as.")
    var username: String?

    @Option(name: .shortAndLong, help: "The database.")
    var dbname: [String] = []

    @Flag(help: "Ask for the password.")
    var password = false

    @Option(help: "Output format: tsv, table, json or yaml.")
    var format = OutputFormat.tsv

    @Option(help: "What separates the columns of tsv (default: a tab).")
    var delimiter = "\t"

    @OptionGroup var watch: WatchOptions

    /// For the connection.
    private static let patience = Duration.seconds(5)
    /// For the statement.
    private static let longest = Duration.seconds(86_400)

    package init() {}

    /// What the values of `-c` are: the SQL, and the file of an agent.
    var words: (sql: String?, configuration: String?) {
        // Elsewhere on the line, the file has been named already.
        guard connection.config == nil else { return (command.last, nil) }
        func isYAML(_ word: String) -> Bool {
            let name = word.lowercased()
            return !name.contains(where: \.isWhitespace) && (name.hasSuffix(".yml") || name.hasSuffix(".yaml"))
        }
        // A file may also be named like a statement, so other names count only if there is more SQL.
        let hasMore = command.count > 1 || file != nil
        let isFile = CommandEnvironment.current.fileExists
        let found = command.firstIndex(where: isYAML) ?? (hasMore ? command.firstIndex(where: isFile) : nil)
        return Self.parted(command, at: found)
    }

    /// What the values of `-d` are: the database, and the store, as everywhere else.
    var places: (database: String?, store: String?) {
        guard connection.storeURL == nil else { return (dbname.last, nil) }
        return Self.parted(dbname, at: dbname.firstIndex { $0.contains("://") && !$0.hasPrefix("postgres") })
    }

    /// The last of the other words, and the word at the index.
    private static func parted(_ words: [String], at index: Int?) -> (String?, String?) {
        guard let index else { return (words.last, nil) }
        var others = words
        let found = others.remove(at: index)
        return (others.last, found)
    }

    package func validate() throws {
        if (words.sql == nil) == (file == nil) {
            throw ValidationError("give the SQL with --command or with --file")
        }
    }

    package mutating func run() async throws {
        let environment = CommandEnvironment.current
        let words = words
        // Before the options change, because they decide how the values are read.
        let (database, store) = places
        connection.config = connection.config ?? words.configuration
        connection.storeURL = connection.storeURL ?? store
        let sql = try words.sql ?? environment.readFile(file ?? "-")
        var secret: Password?
        if password {
            guard let answer = environment.askSecret("Password: ") else {
                throw CommandFailure("no password was given")
            }
            secret = Password(answer)
        }
        let login = RoleLogin(user: username ?? "", password: secret)
        try await watch.show { try await text(of: sql, login, database) }
    }

    private func text(of sql: String, _ login: RoleLogin, _ database: String?) async throws -> String {
        let report = try await ClusterAccess.with(connection, cluster: cluster) { try await $0.report() }
        let server = try choice.choose(report)
        // What is empty here, libpq completes from the environment.
        let target = ConnectionTarget(
            endpoint: ServerEndpoint(host: server.host, port: server.port), database: database ?? "", login: login,
            applicationName: "Matriarch ctl")
        do {
            let connection = try await connect(target, scope: report.scope)
            try await check(connection, server.member.name)
            let result = try await connection.simpleQuery(sql, within: Self.longest)
            await connection.close()
            return text(of: result)
        } catch let error as PostgresError {
            throw CommandFailure("\(server.member.name): \(error)")
        }
    }

    /// Connects as libpq would, or else with the credentials in the agent's configuration file.
    private func connect(_ target: ConnectionTarget, scope: String?) async throws(PostgresError) -> PostgresConnection {
        do throws(PostgresError) {
            return try await PostgresConnection.connect(target, within: Self.patience)
        } catch {
            let environment = CommandEnvironment.current
            // The passwords of one cluster are not sent to another, which may have the same name elsewhere.
            guard error.kind == .notAuthorized, !password, environment.nonEmptyVariable("PGPASSWORD") == nil,
                connection.urls.isEmpty, connection.storeURL == nil,
                let file = try? connection.resolve(cluster: cluster).selection.file,
                let settings = try? environment.readSettings(file), settings.scope == scope
            else { throw error }
            let layout = HostLook.layout(settings)
            let role = username ?? environment.nonEmptyVariable("PGUSER") ?? layout.superuser.user
            guard let login = [layout.superuser, layout.replication].first(where: { $0.user == role }) else {
                throw error
            }
            var configured = target
            configured.login = login
            if target.database.isEmpty {
                configured.database = environment.nonEmptyVariable("PGDATABASE") ?? layout.database
            }
            return try await PostgresConnection.connect(configured, within: Self.patience)
        }
    }

    /// The role in the list may be out of date, so the server is asked too.
    private func check(_ connection: PostgresConnection, _ name: String) async throws {
        guard let role = choice.role, role != .any, role != .leader else { return }
        let answer = try await connection.simpleQuery(
            // A standby refuses serializable transactions, which may be the default.
            "set transaction isolation level read committed; select pg_catalog.pg_is_in_recovery()",
            within: Self.patience)
        guard (answer.value == "f") == (role == .primary) else {
            throw CommandFailure("\(name) is \(answer.value == "f" ? "a primary" : "a standby") now; try again")
        }
    }

    func text(of result: QueryResult) -> String {
        switch format {
        case .json: return Self.document(result).serializedPretty() + "\n"
        case .yaml, .yml: return YAMLText.write(Self.document(result))
        case _ where result.columns.isEmpty: return ""
        case .tsv:
            return ([result.columns] + result.rows.map { $0.map { $0 ?? "" } })
                .map { $0.joined(separator: delimiter) + "\n" }.joined()
        case .table, .pretty:
            return Listing(
                columns: result.columns.map { .init(name: $0) },
                rows: result.rows.map { $0.map { $0.map(JSONValue.string) ?? .null } }
            ).text(.table, width: CommandEnvironment.current.width())
        }
    }

    private static func document(_ result: QueryResult) -> JSONValue {
        .array(
            result.rows.map { row in
                var object = JSONObject()
                for (index, value) in row.enumerated() where index < result.columns.count {
                    let type = index < result.types.count ? result.types[index] : 0
                    object[result.columns[index]] = value.map { Self.value($0, type) } ?? .null
                }
                return .object(object)
            })
    }

    /// Booleans, numbers and JSON keep their kind; everything else is text.
    private static func value(_ text: String, _ type: UInt32) -> JSONValue {
        switch type {
        case 16: .bool(text == "t")
        case 20, 21, 23, 26: Int64(text).map(JSONValue.integer) ?? .string(text)
        case 700, 701:
            Double(text).flatMap { $0.isFinite ? .number($0) : nil } ?? .string(text)
        case 114, 3802: (try? JSONValue.parse(text)) ?? .string(text)
        default: .string(text)
        }
    }
}
