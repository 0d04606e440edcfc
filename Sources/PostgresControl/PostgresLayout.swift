import Glibc
import SystemServices

/// A text that is never printed: its description and mirror are hidden.
package struct Password: Hashable, Sendable, CustomStringConvertible, CustomDebugStringConvertible, CustomReflectable {
    private let text: String

    package init(_ text: String) {
        self.text = text
    }

    /// The text itself; use it only where it is needed.
    package func reveal() -> String { text }

    package var description: String { "<hidden>" }
    package var debugDescription: String { "<hidden>" }
    package var customMirror: Mirror { Mirror(self, children: EmptyCollection<Mirror.Child>()) }
}

/// A PostgreSQL setting or libpq connection option.
package struct ServerSetting: Hashable, Sendable {
    package var name: String
    package var value: String

    package init(_ name: String, _ value: String) {
        self.name = name
        self.value = value
    }

    /// The connection option with which libpq refuses a server that does not accept writes.
    static let writableServer = ServerSetting("target_session_attrs", "read-write")
}

/// How a role connects.
package struct RoleLogin: Hashable, Sendable {
    package var user: String
    package var password: Password?
    /// libpq's options, such as `sslmode` and `sslcert`, without passwords.
    package var options: [ServerSetting]
    package var sslPassword: Password?
    /// The logins that were configured before, the newest first. They are used while the server refuses this one: an operator
    /// changes a password in PostgreSQL and in each member's file, one after the other.
    package var older: [RoleLogin] = []

    package init(
        user: String, password: Password? = nil, options: [ServerSetting] = [], sslPassword: Password? = nil
    ) {
        self.user = user
        self.password = password
        self.options = options
        self.sslPassword = sslPassword
    }

    /// The logins before this one, when it replaces another.
    fileprivate func kept(from before: RoleLogin) -> [RoleLogin] {
        var own = self
        var last = before
        own.older = []
        last.older = []
        return Array(([last] + before.older).filter { $0 != own }.prefix(3))
    }
}

/// Where a server listens.
package enum ListeningScope: Hashable, Sendable {
    /// As configured.
    case configured
    /// Only on a Unix socket in a private directory (mode 0700) with its own `pg_hba.conf`, so that no other user can
    /// connect.
    case privateSocket(directory: String)
}

/// The configuration of a PostgreSQL server, as far as this module needs it.
package struct PostgresLayout: Hashable, Sendable {
    package var dataDirectory: String
    /// The directory of `postgresql.conf` and related files; by default the data directory.
    package var configDirectory: String
    /// If nil, programs are found in PATH.
    package var binDirectory: String?
    /// Alternative names of programs, by their usual name.
    package var binaryNames: [String: String] = [:]
    /// The value of `listen_addresses`.
    package var listenAddresses = "127.0.0.1"
    package var port = 5432
    /// The address published to other members.
    package var connectHost = "127.0.0.1"
    package var connectPort = 5432
    package var useUnixSocket = false
    /// The same for connections with the replication protocol.
    package var useUnixSocketForReplication = false
    /// The parameter `unix_socket_directories`, if set.
    package var unixSocketDirectories: String?
    package var database = "postgres"
    /// The scope, which becomes `cluster_name`.
    package var clusterName: String
    package var memberName: String
    /// The agent's REST API. The server reports it as a setting, so that another site can find this one's agents.
    package var apiURL: String?
    static let apiSetting = "matriarch.api_url"
    package var stateDirectory: String
    /// libpq's password file, in which this module keeps the passwords of its roles.
    package var passfile: String
    /// The other servers to which this member may have to log in with that file.
    package var otherServers: [ServerEndpoint] = []
    package var superuser = RoleLogin(user: "postgres")
    package var replication = RoleLogin(user: "replicator")
    /// If nil, the superuser is used.
    package var rewind: RoleLogin?
    /// The effective parameters for all roles, without the controlled ones.
    package var parameters: [ServerSetting] = []
    /// What applies if neither the included file nor the configuration sets it.
    package var defaults: [ServerSetting] = []
    /// What differs by role (`parameters_primary`, `pg_hba_replica` and the like).
    package struct Overrides: Hashable, Sendable {
        /// They take precedence over those for all roles.
        package var parameters: [ServerSetting] = []
        /// They replace those for all roles.
        package var hbaLines: [String]?
        package var identLines: [String]?

        package init() {}
    }
    package var asPrimary: Overrides?
    package var asReplica: Overrides?
    package var asStandbyLeader: Overrides?
    /// Parameters that are also passed on the command line, such as `max_connections`. Without `listen_addresses`,
    /// `port` and `cluster_name`, which follow from the fields above.
    package var controlledParameters: [ServerSetting] = []
    /// The whole content of pg_hba.conf; if nil, the file is not changed.
    package var hbaLines: [String]?
    package var identLines: [String]?
    package var hostsLines: [String]?
    /// The file to include instead of `<base>.base.conf`.
    package var customConf: String?
    package var configBaseName = "postgresql"
    /// The user's settings for standbys (`restore_command`, `recovery_min_apply_delay`).
    package var recoveryConf: [ServerSetting] = []
    /// Whether standbys keep copies of logical slots. The primary then has to know which old rows the copies need.
    package var copiesLogicalSlots = false
    /// What the next start gets on its command line, where it counts more than any file.
    package var startOverrides: [ServerSetting] = []
    package var usePgRewind = false
    package var pgCtlTimeout: Duration = .seconds(60)

    package init(dataDirectory: String, stateDirectory: String, clusterName: String, memberName: String) {
        self.dataDirectory = dataDirectory
        self.configDirectory = dataDirectory
        self.clusterName = clusterName
        self.memberName = memberName
        self.stateDirectory = stateDirectory
        self.passfile = stateDirectory + "/pgpass"
    }

    /// The password file that no other agent uses.
    var ownPassfile: String { stateDirectory + "/pgpass" }

    /// The servers that need lines of their own in a password file that other clusters use too, each once and always in the
    /// same order. The first ones are this server's names for programs on its host.
    var knownServers: [ServerEndpoint] {
        var own = [localAddress, endpoint().host ?? "localhost"].map { ServerEndpoint(host: $0, port: port) }
        // libpq calls its default socket so, too.
        if endpoint().isSocket || listensOnLocalhost || localAddress == "::1" {
            own.append(ServerEndpoint(host: "localhost", port: port))
        }
        own.append(ServerEndpoint(host: connectHost, port: connectPort))
        var seen: Set<ServerEndpoint> = []
        let others = Set(otherServers).sorted { ($0.host ?? "", $0.port) < ($1.host ?? "", $1.port) }
        return (own + others.prefix(Self.mostServers)).filter { seen.insert($0).inserted }
    }

    /// More than the members of any cluster.
    private static let mostServers = 200

    /// Keeps the logins that a change of the configuration replaces, for servers that do not accept the new ones yet.
    package mutating func keepLogins(of before: PostgresLayout) {
        superuser.older = superuser.kept(from: before.superuser)
        replication.older = replication.kept(from: before.replication)
        if let old = before.rewind, let logins = rewind?.kept(from: old) { rewind?.older = logins }
    }

    /// The path or name that starts a program: `program("pg_rewind")`.
    package func program(_ name: String) -> String {
        let file = binaryNames[name] ?? name
        guard let binDirectory, !file.contains("/") else { return file }
        return binDirectory.hasSuffix("/") ? binDirectory + file : binDirectory + "/" + file
    }

    /// The program's absolute path, from PATH if no directory is configured; nil if it does not exist.
    package func programPath(_ name: String) -> String? {
        let file = program(name)
        if file.contains("/") { return access(file, X_OK) == 0 ? file : nil }
        let path = getenv("PATH").map { String(cString: $0) } ?? "/usr/local/bin:/usr/bin:/bin"
        for directory in path.split(separator: ":") where access("\(directory)/\(file)", X_OK) == 0 {
            return "\(directory)/\(file)"
        }
        return nil
    }

    /// How to connect to the local server while it listens in the given way.
    package func endpoint(_ scope: ListeningScope = .configured, isReplication: Bool = false) -> ServerEndpoint {
        if case .privateSocket(let directory) = scope { return ServerEndpoint(host: directory, port: port) }
        var endpoint = ServerEndpoint(host: localAddress, port: port)
        if isReplication ? useUnixSocketForReplication : useUnixSocket {
            let directory = unixSocketDirectories?.split(separator: ",").map { String($0.trimmed) }
                .first { $0.hasPrefix("/") }
            if directory != nil || unixSocketDirectories == nil {
                endpoint = ServerEndpoint(host: directory, port: port, fallbackHost: localAddress)
            }
        }
        if listensOnLocalhost, localAddress.lowercased() != "localhost" { endpoint.alias = "localhost" }
        return endpoint
    }

    /// The same server with the addresses at which it listens now.
    ///
    /// PostgreSQL takes another port, other addresses and other socket directories only when it starts. Until then it is
    /// reached at the old ones, whatever is configured.
    package func listening(as running: PostmasterFile?) -> PostgresLayout {
        guard let running, let port = running.port else { return self }
        var layout = self
        layout.port = port
        // The file has only the first address.
        if let address = running.listenAddress {
            layout.listenAddresses = ([address] + addresses.filter { $0 != address }).joined(separator: ",")
        }
        // Only this agent's own jobs use the private socket of a server that is not ready for anybody else.
        if let directory = running.socketDirectory, directory.hasPrefix("/"),
            !directory.hasPrefix(stateDirectory + "/")
        {
            layout.unixSocketDirectories = directory
        }
        return layout
    }

    /// The same, as the server's own file tells. Without one, as configured.
    func reachable() async throws(PostgresError) -> PostgresLayout {
        let layout = self
        return try await blocking { () throws(PostgresError) in
            layout.listening(as: PostmasterFile.read(dataDirectory: layout.dataDirectory))
        }
    }

    private var addresses: [String] { listenAddresses.split(separator: ",").map { String($0.trimmed) } }

    /// Whether Patroni would connect to `localhost`. Sites have written their rules and certificates for that.
    private var listensOnLocalhost: Bool {
        addresses.contains { ["*", "0.0.0.0", "127.0.0.1", "localhost"].contains($0.lowercased()) }
    }

    /// The first listen address that can be connected to.
    private var localAddress: String {
        guard let first = addresses.first, !first.isEmpty else { return connectHost }
        switch first {
        case "*", "0.0.0.0": return "127.0.0.1"
        case "::": return "::1"
        default: return first
        }
    }

    package var mainConfigFile: String { configDirectory + "/" + configBaseName + ".conf" }
    package var baseConfigFile: String { configDirectory + "/" + configBaseName + ".base.conf" }

    /// The role that pg_rewind uses. If that is one of the other two, its password need not be repeated.
    package var rewindLogin: RoleLogin {
        guard var login = rewind else { return superuser }
        if login.password == nil {
            login.password = [superuser, replication].first { $0.user == login.user }?.password
        }
        return login
    }

    /// The parameters that operators have configured, for all roles. A name may occur several times.
    package var configuredParameters: [ServerSetting] {
        let overrides = [asPrimary, asReplica, asStandbyLeader].flatMap { $0?.parameters ?? [] }
        return parameters + overrides + recoveryConf + controlledParameters
    }

    /// The effective value of a parameter, wherever it is configured.
    package func parameter(_ name: String) -> String? {
        (parameters + controlledParameters).last { $0.name.lowercased() == name.lowercased() }?.value
    }
}

extension StringProtocol {
    /// The text without white space at both ends.
    var trimmed: SubSequence {
        func isSpace(_ character: Character) -> Bool {
            character == " " || character == "\t" || character == "\n" || character == "\r" || character == "\r\n"
        }
        guard let first = firstIndex(where: { !isSpace($0) }), let last = lastIndex(where: { !isSpace($0) }) else {
            return self[startIndex..<startIndex]
        }
        return self[first...last]
    }
}
