package import Glibc

/// A PostgreSQL server on a free port of 127.0.0.1, which also listens on a socket in its directory.
///
/// Tests whose subject is to start PostgreSQL do that themselves, and use the static members alone.
package final class PostgresServer: Sendable {
    /// The directory with PostgreSQL's programs.
    package static let programs = environmentVariable("MATRIARCH_PG_BIN") ?? "/usr/lib/postgresql/15/bin"
    package static var isInstalled: Bool { access("\(programs)/postgres", X_OK) == 0 }

    /// The major version of these programs; 0 if they do not tell it.
    package static let majorVersion: Int = {
        // `postgres (PostgreSQL) 15.18 (Debian 15.18-0+deb12u1)`
        let answer = try? CommandResult.run(["\(programs)/postgres", "--version"], directory: "/tmp", within: 10)
        let number = answer?.output.drop { !$0.isNumber }.prefix { $0.isNumber }
        return number.flatMap { Int($0) } ?? 0
    }()

    /// The account that runs PostgreSQL, which refuses root; nil: the tests' own.
    package static let account: String? = geteuid() == 0 ? "postgres" : nil

    /// The words to put before a command so that this account runs it.
    package static let asAccount: [String] =
        account.map { ["/usr/bin/setpriv", "--reuid=\($0)", "--regid=\($0)", "--init-groups"] } ?? []

    /// Makes a data directory with the superuser `postgres`. Its parent must belong to the account.
    ///
    /// - Parameter options: further options of `initdb`.
    package static func initialize(_ data: String, options: [String] = ["-A", "trust"]) throws {
        let command = ["\(programs)/initdb", "-D", data, "-U", "postgres", "-N", "--no-locale", "-E", "UTF8"] + options
        let result = try CommandResult.run(command, account: account, directory: "/tmp", within: 60)
        try check(result.status == 0, "initdb ended with \(result.status): \(result.output)")
    }

    package let port: Int
    package let dataDirectory: String
    private let process: ServerProcess
    private let settings: [String]

    /// - Parameters:
    ///   - data: a data directory that exists already; nil: a new one is made, which trusts local users.
    ///   - settings: `name=value`.
    package init(data: String? = nil, settings: [String] = [], at place: ServerPlace = ServerPlace()) throws {
        var place = place
        place.account = place.account ?? Self.account
        port = try LocalPorts.take()
        process = try ServerProcess("postgres", at: place)
        dataDirectory = data ?? "\(process.directory)/data"
        self.settings = settings
        if data == nil { try Self.initialize(dataDirectory) }
    }

    package var directory: String { process.directory }
    package var pid: pid_t? { process.pid }
    package var log: String { process.log }

    /// Starts it, and waits until it accepts connections.
    package func start(within seconds: Double = 60, environment: [String: String] = [:]) throws {
        let own = ["listen_addresses=127.0.0.1", "port=\(port)", "unix_socket_directories=\(directory)", "fsync=off"]
        try process.start(
            ["\(Self.programs)/postgres", "-D", dataDirectory] + (own + settings).flatMap { ["-c", $0] },
            environment: environment)
        try waitUntil("PostgreSQL accepts connections", within: seconds, every: 0.1) {
            guard pid != nil else { throw SystemFailure("it has ended: \(log)") }
            let probe = ["\(Self.programs)/pg_isready", "-q", "-h", "127.0.0.1", "-p", "\(port)"]
            return try CommandResult.run(probe, directory: "/tmp", within: 10).status == 0
        }
    }

    /// Ends it at once, without a checkpoint.
    package func stop() {
        process.send(SIGQUIT)
        try? process.waitForEnd(within: 10)
        process.stop()
    }
}
