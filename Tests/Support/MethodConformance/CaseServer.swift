import ClusterModel
import Glibc
import LocalCluster
import PluginInterfaces
import SystemServices

/// A PostgreSQL server of a case. The tests connect to it through a socket in its private directory.
final class CaseServer: Sendable {
    /// Not `postgres`, so that a method must use `JobContext.superuser`.
    static let superuser = "dba"

    let port: Int
    private let installation: Installation
    private let process: ServerProcess
    private let dataDirectory: String

    /// - Parameter directory: for its socket and its log.
    init(data: String, directory: String, _ installation: Installation) throws {
        self.installation = installation
        dataDirectory = data
        port = try LocalPorts.take()
        process = try ServerProcess("postgres", at: ServerPlace(directory: directory, account: installation.account))
        let rules = """
            local all all trust
            host all all 127.0.0.1/32 scram-sha-256
            host replication all 127.0.0.1/32 scram-sha-256

            """
        try writePrivate(rules, to: "\(directory)/pg_hba.conf", account: installation.account)
    }

    var socketDirectory: String { process.directory }

    /// Starts it, and waits until it accepts connections. Without `listen_addresses`, it has only its socket.
    func start(_ settings: [String: String], within limit: Duration) async throws {
        let usual = [
            "listen_addresses": "", "port": "\(port)", "unix_socket_directories": socketDirectory,
            "hba_file": "\(socketDirectory)/pg_hba.conf", "fsync": "off", "shared_buffers": "16MB",
            "logging_collector": "off", "archive_mode": "off", "hot_standby": "on",
        ]
        let options = settings.merging(usual) { given, _ in given }.flatMap { ["-c", "\($0.key)=\($0.value)"] }
        try process.start([installation.binary("postgres"), "-D", dataDirectory] + options)
        let probe = PluginCommand(installation.binary("pg_isready"), connection)
        try await wait("PostgreSQL does not start", within: limit) {
            await installation.run(probe, in: socketDirectory) { _ in }.isSuccess
        }
    }

    /// Ends it without a checkpoint.
    func stop() async {
        process.send(SIGQUIT)
        // If it does not end by itself, it is killed next.
        _ = try? await onThread { [process] in try process.waitForEnd(within: 30) }
        await blocking { [process] in process.kill() }
    }

    @discardableResult
    func query(_ statements: [String]) async throws -> String {
        let arguments = ["-XAtqw", "-v", "ON_ERROR_STOP=1"] + connection + statements.flatMap { ["-c", $0] }
        return try await installation.output(
            of: PluginCommand(installation.binary("psql"), arguments), in: socketDirectory)
    }

    /// Waits until a query returns true.
    func wait(for condition: String, otherwise problem: String, within limit: Duration) async throws {
        try await wait(problem, within: limit) { try await query([condition]) == "t" }
    }

    private var connection: [String] {
        ["-h", socketDirectory, "-p", "\(port)", "-U", Self.superuser, "-d", "postgres"]
    }

    private func wait(_ problem: String, within limit: Duration, until isDone: () async throws -> Bool) async throws {
        let deadline = SystemClock.now() + limit
        while try await !isDone() {
            guard process.pid != nil, SystemClock.now() < deadline else {
                let log = process.log.split(separator: "\n").suffix(10).joined(separator: "\n")
                throw SystemFailure("\(problem). The end of its log:\n\(log)")
            }
            try await Task.sleep(for: .milliseconds(50))
        }
    }
}
