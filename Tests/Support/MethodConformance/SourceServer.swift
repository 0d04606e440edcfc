import LocalCluster
public import PluginInterfaces

/// The primary that a method copies, or of which it restores a backup. Each case has its own.
///
/// It keeps its WAL. It runs with `archive_mode=on`, so `ALTER SYSTEM` can give it the `archive_command` of a backup tool.
public struct SourceServer: Sendable {
    /// How to connect for replication, which requires the password in ``Upstream/passfile``.
    public let upstream: Upstream
    public let dataDirectory: String
    public let systemIdentifier: String
    /// The directories of its tablespaces.
    public let tablespaces: [String]
    let server: CaseServer

    static let settings = ["listen_addresses": "127.0.0.1", "archive_mode": "on", "wal_keep_size": "1GB"]
    /// True on a server that has all rows with which the source began.
    static let hasAllRows = "SELECT count(*) = 10000 AND bool_and(digest = md5(id::text)) FROM conformance_rows"

    /// The directory of its socket, through which ``superuser`` connects without a password.
    public var socketDirectory: String { server.socketDirectory }
    public var superuser: String { CaseServer.superuser }

    /// Runs each statement as the superuser. Returns the rows as `psql --no-align --tuples-only` prints them.
    @discardableResult
    public func query(_ statements: String...) async throws -> String { try await server.query(statements) }

    /// A data directory from which all sources are copied, because `initdb` would take most of a case's time. It is removed
    /// when the tests end.
    private static let template = Task { () throws -> ServerProcess in
        let installation = try Installation()
        let place = try ServerProcess("template", at: ServerPlace(account: installation.account))
        let options = [
            "-D", "data", "-U", CaseServer.superuser, "-A", "reject", "-E", "UTF8", "--no-locale", "--no-sync",
        ]
        try await installation.output(of: PluginCommand(installation.binary("initdb"), options), in: place.directory)
        return place
    }

    /// Creates one in a directory, and starts it.
    init(
        in directory: String, password: String, hasTablespace: Bool, _ installation: Installation,
        within limit: Duration
    )
        async throws
    {
        dataDirectory = "\(directory)/data"
        server = try CaseServer(data: dataDirectory, directory: directory, installation)
        let template = try await Self.template.value.directory + "/data"
        try await installation.output(of: PluginCommand("cp", ["-a", template, dataDirectory]), in: directory)
        try await server.start(Self.settings, within: limit)
        var statements = [
            "ALTER SYSTEM SET archive_command = 'true'", "SELECT FROM pg_reload_conf()",
            "SET password_encryption = 'scram-sha-256'",
            "CREATE ROLE replicator LOGIN REPLICATION PASSWORD '\(password)'",
            "CREATE TABLE conformance_marks (id serial)",
        ]
        tablespaces = hasTablespace ? ["\(directory)/tablespace"] : []
        for place in tablespaces {
            try makeDirectory(place, account: installation.account)
            statements += ["CREATE TABLESPACE outside LOCATION '\(place)'", "SET default_tablespace = outside"]
        }
        statements.append(
            "CREATE TABLE conformance_rows AS SELECT id, md5(id::text) AS digest FROM generate_series(1, 10000) id")
        try await server.query(statements)
        systemIdentifier = try await server.query(["SELECT system_identifier FROM pg_control_system()"])
        let passfile = "\(directory)/pgpass"
        try writePrivate("*:*:*:replicator:\(password)\n", to: passfile, account: installation.account)
        upstream = Upstream(
            name: "source", host: "127.0.0.1", port: server.port,
            connectionString:
                "host=127.0.0.1 port=\(server.port) user=replicator passfile='\(passfile)' dbname=postgres",
            passfile: passfile, isLeader: true)
    }
}
