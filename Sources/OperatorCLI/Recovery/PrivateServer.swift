import ClusterModel
import Glibc
import PluginInterfaces
import PostgresControl

/// A PostgreSQL server that recovers beside the running cluster. It listens only on a socket in a private directory, archives
/// nothing, and outlives the command that has started it.
struct PrivateServer: Sendable {
    let host: RecoveryHost
    let place: TrialPlace

    private var log: String { place.directory + "/postgres.log" }
    var isRunning: Bool { Postmaster.running(dataDirectory: place.data) != nil }
    /// The directory of its socket.
    var sockets: String? { PostmasterFile.read(dataDirectory: place.data)?.socketDirectory }

    // MARK: - Starting and stopping

    /// Starts the server, and waits until it has paused at its target or accepts writes.
    ///
    /// - Parameter end: up to where the WAL is replayed at most, for the progress.
    func run(_ configuration: PrivateConfiguration, until end: LSN? = nil) async throws -> RecoveryPoint {
        var configuration = configuration
        var mayChangeLibraries = configuration.libraries != nil
        while true {
            try await stop()
            try await configuration.raiseLimits(toThoseOf: place.data)
            let sockets = try await start(configuration)
            if let point = try await wait(configuration, end) { return point }
            let lines = try await logTail()
            try await stop()
            Self.remove(sockets)
            // The WAL has raised a setting that a hot standby must follow, or creates a tablespace.
            if try await configuration.isTooSmall(for: place.data) || place.mounts?.areIncomplete == true { continue }
            if lines.contains(where: { $0.contains("is before consistent recovery point") }) {
                throw CommandFailure("the restored backup ends after the target. \(BackupCheck.remedy)")
            }
            // Libraries are loaded before the server's first message. Without them, it does not know their WAL records.
            let isAboutLibraries =
                configuration.loadsLibraries
                ? lines.count < Self.tailLength && !lines.contains { $0.contains("starting PostgreSQL") }
                : lines.contains { $0.contains("resource manager with ID") }
            guard mayChangeLibraries, isAboutLibraries else {
                throw CommandFailure("the recovery has failed:\n  " + lines.joined(separator: "\n  "))
            }
            mayChangeLibraries = false
            configuration.loadsLibraries.toggle()
            CommandEnvironment.current.writeLine(
                configuration.loadsLibraries
                    ? "the WAL requires shared_preload_libraries: starting again with them"
                    : "PostgreSQL does not start with shared_preload_libraries: starting again without them")
        }
    }

    /// Returns the directory of the socket.
    private func start(_ configuration: PrivateConfiguration) async throws -> String {
        try place.restore?.requireSeparate()
        let mounting = try await place.mounts?.enter() ?? []
        let sockets = try Files.temporaryDirectory("matriarch-recovery")
        let file = try configuration.write(to: place.directory, sockets: sockets)
        try Files.remove(place.data + "/recovery.signal")
        if configuration.restoreCommand != nil {
            try Files.replace(place.data + "/recovery.signal", with: [], mode: 0o600)
        }
        try Files.remove(log)
        // If memory runs out, the kernel is to kill this server and not the cluster's.
        let script = #"{ echo 1000 >/proc/self/oom_score_adj; } 2>/dev/null; exec "$@""#
        try await runProgram(
            "/bin/sh",
            ["-c", script, "sh"] + mounting + [
                host.layout.program("pg_ctl"), "start", "-W", "-s", "-D", place.data, "-l", log,
                "-o", "-c " + ArchiveCommandLine.quoted("config_file=" + file),
            ], in: "/", limit: .seconds(60))
        // pg_ctl does not wait until the server has noted its process. Nor is the wait cancelled, or the caller could not stop it.
        try await Task {
            let until = SystemClock.now() + .seconds(30)
            while !isRunning, SystemClock.now() < until, try Files.readText(log)?.contains("FATAL") != true {
                try await Task.sleep(for: .milliseconds(20))
            }
        }.value
        return sockets
    }

    /// Shuts the server down, if it is running. That also happens if the caller's task is cancelled.
    func stop(_ mode: ShutdownMode = .fast) async throws {
        if let process = Postmaster.running(dataDirectory: place.data) {
            let sockets = sockets
            kill(process.processID, mode.signal)
            guard
                try await Task(operation: { try await Postmaster.waitForExit(of: process, within: .seconds(3600)) })
                    .value
            else { throw CommandFailure("the server in \(place.data) does not stop: see \(log)") }
            if let sockets { Self.remove(sockets) }
        }
        try place.mounts?.leave()
    }

    private static func remove(_ sockets: String) {
        for name in [".s.PGSQL.5432", ".s.PGSQL.5432.lock"] { unlink("\(sockets)/\(name)") }
        rmdir(sockets)
    }

    // MARK: - Waiting

    /// Nil if the server has exited, or must be restarted with higher limits. A recovery takes as long as its WAL requires, so
    /// the operator sees the progress instead of a timeout.
    private func wait(_ configuration: PrivateConfiguration, _ end: LSN?) async throws -> RecoveryPoint? {
        var reportedAt = SystemClock.now()
        var failures = 0
        while let process = Postmaster.running(dataDirectory: place.data) {
            var state: State?
            if PostmasterFile.read(dataDirectory: place.data)?.status == .ready {
                do {
                    state = try await self.state()
                } catch {
                    // A server that is about to exit refuses connections too.
                    failures += 1
                    if failures > 100 { throw CommandFailure("cannot query the recovered data: \(error)") }
                }
            }
            // After the query, because PostgreSQL also pauses when its limits are too low.
            if try await configuration.isTooSmall(for: place.data) { return nil }
            if let state, state.isPaused || !state.isInRecovery {
                guard configuration.purpose != .inspection || state.isPaused else {
                    throw CommandFailure(
                        "PostgreSQL could not pause at the target, because it did not accept connections yet: specify an "
                            + "older backup or a later target")
                }
                return state.point
            }
            if SystemClock.now() - reportedAt >= .seconds(10) {
                reportedAt = SystemClock.now()
                try await report(process, state, end)
            }
            try await Task.sleep(for: .milliseconds(100))
        }
        return nil
    }

    private func report(_ process: RunningPostmaster, _ state: State?, _ end: LSN?) async throws {
        guard let file = RecoveryProgress.read(postmaster: process.processID).file else { return }
        var text = "replaying \(file)"
        if let time = state?.point.lastCommit {
            text += ", at \(TypedTime.local.words(WallTime(seconds: time.seconds)))"
        }
        if let end, let size = try await ControlFile.load(dataDirectory: place.data)?.geometry.walSegmentSize,
            let segment = WALSegment(named: file, size: UInt64(size))
        {
            text += "; at most \(FreeSpace.size(end.bytes(aheadOf: segment.start))) of WAL left"
        }
        CommandEnvironment.current.writeLine(text)
    }

    private static let tailLength = 10

    private func logTail() async throws -> [String] {
        try await runProgram("tail", ["-n", "\(Self.tailLength)", "--", log], limit: .seconds(30))
    }

    // MARK: - Queries

    struct State {
        var isInRecovery: Bool
        var isPaused: Bool
        var point: RecoveryPoint
    }

    /// The member's layout, changed so that it leads to this server.
    var layout: PostgresLayout {
        var layout = host.layout
        layout.dataDirectory = place.data
        layout.port = PrivateConfiguration.port
        // Options such as channel_binding do not fit a socket without authentication.
        layout.superuser.options = []
        return layout
    }

    func state() async throws -> State {
        let row = try await ask(Self.stateQuery)
        let point = RecoveryPoint(
            position: row["position"].flatMap { LSN(text: $0) } ?? .zero,
            lastCommit: row["last_commit"].flatMap(WallTime.parse)?.time)
        return State(isInRecovery: row["paused"] != nil, isPaused: row["paused"] == "t", point: point)
    }

    func ask(_ statement: String) async throws -> QueryResult {
        let target = ConnectionTarget(local: layout, scope: .privateSocket(directory: try requireSockets()))
        return try await PostgresConnection.with(target, within: .seconds(30)) { connection throws(PostgresError) in
            try await connection.simpleQuery(statement, within: .seconds(30))
        }
    }

    /// The pause is read first, so that the position is final if it is true.
    private static let stateQuery = """
        SELECT CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused() END AS paused,
          pg_last_wal_replay_lsn() AS position, pg_last_xact_replay_timestamp() AS last_commit
        """

    /// The arguments with which psql or pg_dump connects to the server.
    func connectionArguments(database: String) throws -> [String] {
        [
            "-h", try requireSockets(), "-p", "\(PrivateConfiguration.port)", "-U", host.layout.superuser.user, "-d",
            database,
        ]
    }

    /// A command line for the operator.
    func commandLine(_ program: String, database: String) throws -> String {
        ([host.layout.program(program)] + (try connectionArguments(database: database))).map(Self.shellWord)
            .joined(separator: " ")
    }

    /// A word for a command line, quoted only if necessary.
    static func shellWord(_ word: String) -> String {
        word.allSatisfy { $0.isLetter || $0.isNumber || "/._-".contains($0) } ? word : ArchiveCommandLine.quoted(word)
    }

    /// Runs a statement with psql, and prints the result.
    func query(_ statement: String, database: String) async throws {
        let arguments = try ["-X"] + connectionArguments(database: database) + ["-c", statement]
        try await runProgram(host.layout.program("psql"), arguments, echoes: true, echoesErrors: false)
    }

    func requireSockets() throws -> String {
        guard isRunning, let sockets else { throw CommandFailure("no server is running on the data in \(place.data)") }
        return sockets
    }
}
