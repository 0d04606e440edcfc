import Glibc
import LocalCluster
import Logging
public import PluginInterfaces
import SystemServices

/// The temporary directory of one case, in which a test prepares what its method needs: a file, a script or a backup.
///
/// If the tests run as root, all programs run as the account `postgres`. Put the files that they read here.
public actor MethodSite {
    /// It is removed after the case, and the processes that work in it are ended.
    public nonisolated let directory: String
    /// Where the method is to write, for one that takes this path from its own configuration.
    public nonisolated let dataDirectory: String

    nonisolated let installation: Installation
    nonisolated let timeout: Duration
    /// Of the superuser and of the replication user.
    nonisolated let password = "password" + String(UInt64.random(in: 0 ... .max), radix: 36)
    /// The parent of the data directory.
    nonisolated let volume: String
    private let hasTablespace: Bool
    /// Removes the directory even if the tests are killed.
    private let keeper: ServerProcess
    private var starting: Task<SourceServer, any Error>?

    init(volume name: String, hasTablespace: Bool, timeout: Duration) throws {
        let installation = try Installation()
        let keeper = try ServerProcess("method", at: ServerPlace(account: installation.account))
        let volume = "\(keeper.directory)/\(name)"
        try makeDirectory(volume, account: installation.account)
        self.installation = installation
        self.keeper = keeper
        self.volume = volume
        self.hasTablespace = hasTablespace
        self.timeout = timeout
        directory = keeper.directory
        dataDirectory = "\(volume)/data"
    }

    /// The case's primary, which the first call starts.
    public func source() async throws -> SourceServer {
        let task =
            starting
            ?? Task { [hasTablespace] in
                try await SourceServer(
                    in: "\(directory)/source", password: password, hasTablespace: hasTablespace, installation,
                    within: timeout)
            }
        starting = task
        return try await task.value
    }

    /// Nil if neither the case nor the test has asked for it.
    var startedSource: SourceServer? {
        get async throws { try await starting?.value }
    }

    /// Writes a file into the directory, and returns its path.
    public nonisolated func write(_ name: String, _ text: String, isExecutable: Bool = false) throws -> String {
        let path = "\(directory)/\(name)"
        try writePrivate(text, to: path, account: installation.account)
        if isExecutable { chmod(path, 0o700) }
        return path
    }

    /// The path of one of PostgreSQL's programs.
    public nonisolated func binary(_ name: String) -> String { installation.binary(name) }

    /// Runs a command in the directory, and returns its output. Throws if it fails.
    @discardableResult
    public nonisolated func run(_ command: PluginCommand) async throws -> String {
        await installation.handOver(directory)
        return try await installation.output(of: command, in: directory)
    }

    /// Runs `pg_basebackup` on the source with these further options, and returns the backup's directory.
    public func takeBackup(_ options: String...) async throws -> String {
        let upstream = try await source().upstream
        let backup = "\(directory)/backup"
        let usual = ["--pgdata=\(backup)", "--dbname=\(upstream.connectionString)", "--checkpoint=fast", "--no-sync"]
        try await run(PluginCommand(binary("pg_basebackup"), usual + options))
        return backup
    }

    /// A context like the one that the method gets, for Swift code that prepares a backup. Its log is discarded.
    public nonisolated func context(upstream: Upstream?) -> JobContext {
        JobContext(
            scope: "demo", memberName: "member", dataDirectory: dataDirectory, binary: { self.binary($0) },
            upstream: upstream, superuser: CaseServer.superuser, superuserPasswordFile: nil,
            run: { command, onLine in
                await self.installation.handOver(self.directory)
                return await self.installation.run(command, in: self.directory) { onLine?($0) }
            },
            progress: { _ in }, logger: Logger(label: "method") { _ in SwiftLogNoOpLogHandler() })
    }

    /// Ends what runs here, and removes the directory.
    func remove() async {
        // A source that failed to start has been reported, and is ended with the other processes.
        await (try? startedSource)?.server.stop()
        await blocking { [directory, volume, keeper] in
            // With SIGQUIT, a server that the method has left releases its shared memory.
            for (signal, seconds) in [(SIGQUIT, 2.0), (SIGKILL, 10)] {
                for process in localProcesses(in: directory) { kill(process, signal) }
                try? waitUntil("the processes end", within: seconds) { localProcesses(in: directory).isEmpty }
            }
            chmod(volume, 0o700)
            keeper.stop()
        }
    }
}
