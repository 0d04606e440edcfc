import CLibPQ
import ClusterModel
package import PluginInterfaces

/// The server, role and options of a connection.
package struct ConnectionTarget: Hashable, Sendable {
    package var endpoint: ServerEndpoint
    package var database: String
    package var login: RoleLogin
    package var applicationName: String
    /// Settings for the session, such as `statement_timeout`.
    package var sessionSettings: [ServerSetting]
    /// Whether to use the replication protocol instead of SQL.
    package var isReplication: Bool
    /// Whether the session uses `SessionDefaults`. A session that runs a user's statements does not.
    var overridesSiteDefaults = false
    /// Whether the message of a failed login keeps the SQLSTATE of each error in it.
    var showsSQLState = false
    /// Whether the session accepts replication commands too. `pg_hba.conf` treats it like any other in its database.
    var isDatabaseReplication = false
    /// Whether a statement that misses its deadline runs on until `statement_timeout`, instead of being cancelled. The connection
    /// is closed.
    var leavesLateStatement = false

    package init(
        endpoint: ServerEndpoint, database: String = "postgres", login: RoleLogin, applicationName: String,
        sessionSettings: [ServerSetting] = [], isReplication: Bool = false
    ) {
        self.endpoint = endpoint
        self.database = database
        self.login = login
        self.applicationName = applicationName
        self.sessionSettings = sessionSettings
        self.isReplication = isReplication
    }

    /// The local server, as the superuser.
    package init(local layout: PostgresLayout, scope: ListeningScope = .configured, statementTimeout: Duration? = nil) {
        var settings: [ServerSetting] = []
        if let statementTimeout {
            // Zero means no timeout, for statements that only the caller's deadline limits.
            let milliseconds = statementTimeout == .zero ? 0 : max(1, statementTimeout.milliseconds)
            settings.append(ServerSetting("statement_timeout", String(milliseconds)))
        }
        self.init(
            endpoint: layout.endpoint(scope), database: layout.database, login: layout.superuser,
            applicationName: "Matriarch \(layout.memberName)", sessionSettings: settings)
        overridesSiteDefaults = true
    }

    /// A server of the cluster: with the replication protocol and its login, or with SQL and the login for pg_rewind.
    package init(_ endpoint: ServerEndpoint, of layout: PostgresLayout, isReplication: Bool = false) {
        self.init(
            endpoint: endpoint, database: layout.database,
            login: isReplication ? layout.replication : layout.rewindLogin,
            applicationName: "Matriarch \(layout.memberName)", isReplication: isReplication)
        overridesSiteDefaults = true
    }

    /// libpq's keywords and values, including the password: never print them.
    func keywords(hostAddresses: String? = nil) -> [(String, String)] {
        var pairs: [(String, String)] = []
        if let host = endpoint.host {
            // libpq needs one host for each address; the name is used to verify the certificate.
            let count = hostAddresses.map { $0.split(separator: ",").count } ?? 1
            pairs.append(("host", repeatElement(host, count: count).joined(separator: ",")))
        }
        if let hostAddresses { pairs.append(("hostaddr", hostAddresses)) }
        pairs.append(("port", String(endpoint.port)))
        pairs.append(("user", login.user))
        pairs.append(("dbname", isReplication ? "replication" : database))
        if isReplication { pairs.append(("replication", "true")) }
        if isDatabaseReplication { pairs.append(("replication", "database")) }
        pairs.append(("application_name", applicationName))
        // Messages in English and texts in UTF-8, whatever the agent's locale is.
        pairs.append(("client_encoding", "UTF8"))
        pairs += login.options.map { ($0.name, $0.value) }
        if let password = login.password { pairs.append(("password", password.reveal())) }
        if let password = login.sslPassword { pairs.append(("sslpassword", password.reveal())) }
        let settings = (overridesSiteDefaults ? SessionDefaults.settings() : []) + sessionSettings
        if !settings.isEmpty { pairs.append(("options", SessionDefaults.options(settings))) }
        // The kernel detects a frozen peer too, not only the deadlines.
        pairs += [("keepalives_idle", "10"), ("keepalives_interval", "3"), ("keepalives_count", "3")]
        return pairs
    }

    /// The server that a connection string names; nil if there is none that can be compared.
    static func upstream(in text: String) -> PostgresSample.Upstream? {
        let values = values(in: text)
        guard let host = values["host"] ?? values["hostaddr"], let port = Int(values["port"] ?? "5432") else {
            return nil
        }
        return PostgresSample.Upstream(host: host, port: port)
    }

    /// The options of a connection string; empty if it is invalid.
    package static func values(in text: String) -> [String: String] {
        guard !text.isEmpty, let options = PQconninfoParse(text, nil) else { return [:] }
        defer { PQconninfoFree(options) }
        var values: [String: String] = [:]
        var option = options
        while let keyword = option.pointee.keyword {
            if let value = option.pointee.val { values[String(cString: keyword)] = String(cString: value) }
            option += 1
        }
        return values
    }

    /// This server as the source of a base backup.
    package func backupSource(name: String, passfile: String?, isLeader: Bool, majorVersion: Int?) -> Upstream {
        var source = Upstream(
            name: name, host: endpoint.host ?? "", port: endpoint.port,
            // Without the keepalives, the backup would wait for hours for a host that is down.
            connectionString: connectionString(passfile: passfile)
                + " keepalives_idle=10 keepalives_interval=5 keepalives_count=4",
            passfile: passfile, isLeader: isLeader)
        source.sessionOptions = SessionDefaults.programOptions(majorVersion: majorVersion)
        return source
    }

    /// A connection string without passwords, for programs and for `primary_conninfo`.
    package func connectionString(passfile: String?) -> String {
        var pairs: [(String, String)] = []
        if let host = endpoint.host { pairs.append(("host", host)) }
        pairs.append(("port", endpoint.ports ?? String(endpoint.port)))
        pairs.append(("user", login.user))
        if let passfile { pairs.append(("passfile", passfile)) }
        pairs.append(("application_name", applicationName))
        var options = login.options
        if !options.contains(where: { $0.name == "sslmode" }) { options.append(ServerSetting("sslmode", "prefer")) }
        pairs += options.map { ($0.name, $0.value) }
        if !isReplication || !database.isEmpty { pairs.append(("dbname", database)) }
        return pairs.map { "\($0.0)=\(Quoting.connectionValue($0.1))" }.joined(separator: " ")
    }
}
