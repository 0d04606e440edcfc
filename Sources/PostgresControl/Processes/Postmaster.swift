package import ClusterModel
import Glibc
package import Logging
import PluginInterfaces
import SystemServices

/// Starts the postmaster and sends signals to it; in production the guard does this.
package protocol PostmasterControl: Sendable {
    /// Starts the server and returns its process ID.
    func start(_ command: ServerCommand) async throws(PostgresError) -> Int32
    /// Sends a signal to the running postmaster: SIGHUP, SIGTERM, SIGINT, SIGQUIT.
    func signal(_ number: Int32, to process: RunningPostmaster) async throws(PostgresError)
}

/// A running postmaster, identified by process ID and start time, because process IDs are reused.
package struct RunningPostmaster: Hashable, Sendable {
    package var processID: Int32
    /// In clock ticks since boot.
    package var startTicks: UInt64

    package init(processID: Int32, startTicks: UInt64) {
        self.processID = processID
        self.startTicks = startTicks
    }

    /// The process that has this ID now; nil if there is none.
    package init?(processID: Int32) {
        guard let facts = ProcessFacts.read(processID), !facts.isDead else { return nil }
        self.init(processID: processID, startTicks: facts.startTicks)
    }

    /// Whether it is still running; a zombie is not.
    package var isRunning: Bool {
        guard let facts = ProcessFacts.read(processID) else { return false }
        return !facts.isDead && facts.startTicks == startTicks
    }

    /// Sends a signal to its archiver, and not to the archiver's command. Returns that process. Blocks.
    package func signalArchiver(_ number: Int32) -> RunningPostmaster? {
        let archiver = ProcessFacts.children(of: processID).first {
            ServerChildren.Role(title: (try? Files.readText("/proc/\($0)/cmdline")) ?? "") == .archiver
        }
        guard let archiver, let process = RunningPostmaster(processID: archiver) else { return nil }
        // A process that somebody has stopped would not act on it.
        for number in [number, SIGCONT] { ServerChildren.signal(number, to: archiver, childOf: processID) }
        return process
    }
}

/// The result of a start.
package enum StartOutcome: Hashable, Sendable {
    /// The server accepts connections.
    case accepting
    /// The server is in recovery and does not accept connections because of its configuration.
    case acceptingNone
    /// The postmaster has ended; its log says why.
    case exited
    /// The time is up, and the server is still starting.
    case stillStarting
}

/// PostgreSQL's shutdown modes.
package enum ShutdownMode: String, Hashable, Sendable, CaseIterable {
    /// SIGTERM: waits until the clients disconnect.
    case smart
    /// SIGINT: ends all sessions and writes a checkpoint.
    case fast
    /// SIGQUIT: ends at once; the next start needs crash recovery.
    case immediate

    package var signal: Int32 {
        switch self {
        case .smart: SIGTERM
        case .fast: SIGINT
        case .immediate: SIGQUIT
        }
    }
}

/// The result of a stop.
package enum StopOutcome: Hashable, Sendable {
    /// The server was not running.
    case wasStopped
    case stopped(by: ShutdownMode)
    /// Still running after the last mode's time: only the guard's SIGKILL is left.
    case stillRunning
}

/// The postmaster of a data directory: finds, starts and stops it.
package struct Postmaster: Sendable {
    /// How long an immediate shutdown may take. After five seconds PostgreSQL kills those of its processes that do not end.
    package static let immediateLimit: Duration = .seconds(7)

    package var layout: PostgresLayout
    package var control: any PostmasterControl
    package var logger: Logger

    package init(layout: PostgresLayout, control: any PostmasterControl, logger: Logger) {
        self.layout = layout
        self.control = control
        self.logger = logger
    }

    /// The postmaster that runs on the data directory; nil if there is none.
    ///
    /// Also checks the process, because the file remains after a crash, and its process ID may belong to another
    /// process by now.
    package static func running(dataDirectory: String) -> RunningPostmaster? {
        running(dataDirectory: dataDirectory, includesSingleUser: false)
    }

    static func running(dataDirectory: String, includesSingleUser: Bool) -> RunningPostmaster? {
        guard let file = PostmasterFile.read(dataDirectory: dataDirectory), includesSingleUser || !file.isSingleUser,
            let facts = ProcessFacts.read(file.processID), !facts.isDead, file.processID != getpid()
        else { return nil }
        let process = RunningPostmaster(processID: file.processID, startTicks: facts.startTicks)
        if let mine = Files.facts(dataDirectory), let theirs = Files.facts("/proc/\(file.processID)/cwd") {
            return mine.device == theirs.device && mine.inode == theirs.inode ? process : nil
        }
        guard let start = facts.startTime else { return nil }
        return abs(start - file.startTime) <= 3 ? process : nil
    }

    /// The postmaster of this layout's data directory.
    package func running() -> RunningPostmaster? { Self.running(dataDirectory: layout.dataDirectory) }

    /// Starts the server. Throws if another one is running on the data directory.
    package func start(
        scope: ListeningScope = .configured, asStandby: Bool, logFile: String? = nil
    ) async throws(PostgresError) -> RunningPostmaster {
        if let other = running() {
            throw PostgresError(
                .refused, "a postmaster (process \(other.processID)) is already running on \(layout.dataDirectory)")
        }
        var control: ControlData?
        do throws(PostgresError) {
            control = try await ControlFile.load(dataDirectory: layout.dataDirectory)?.data
        } catch {
            // The server will report a damaged file. Here it only provides the minimum settings of a standby.
            logger.warning("cannot read the control file before the start: \(error)")
        }
        let isBaseBackup = await blocking { [layout] in Files.exists(layout.dataDirectory + "/backup_label") }
        var command = ServerCommand.start(
            layout, scope: scope, asStandby: asStandby, control: control, isBaseBackup: isBaseBackup)
        command.logFile = logFile
        if let stale = PostmasterFile.read(dataDirectory: layout.dataDirectory),
            Files.facts("/proc/\(stale.processID)/cwd") != nil || ProcessFacts.read(stale.processID)?.isDead == true
        {
            // The process ID in the file of a crashed server may now belong to another process of this user (often in
            // containers), or to a zombie. The server then refuses to start, unless it is told that this process is
            // its ancestor.
            command.environment["PG_GRANDPARENT_PID"] = String(stale.processID)
        }
        let processID = try await self.control.start(command)
        guard let process = RunningPostmaster(processID: processID) else {
            throw PostgresError(.program, "\(command.executable) exited immediately after its start")
        }
        return process
    }

    /// Waits until `postmaster.pid` says that the server accepts connections; notices it within milliseconds.
    package func waitUntilAccepting(
        _ process: RunningPostmaster, within time: Duration
    ) async throws(PostgresError) -> StartOutcome {
        let begun = SystemClock.now()
        let until = begun + time
        let directory = layout.dataDirectory
        while true {
            let read = try await blocking { () throws(PostgresError) in
                PostmasterFile.read(dataDirectory: directory)
            }
            if let file = read, file.processID == process.processID {
                if file.status == .ready { return .accepting }
                if file.status == .standby { return .acceptingNone }
            }
            if !process.isRunning { return .exited }
            if SystemClock.now() >= until { return .stillStarting }
            try await Self.pause(since: begun)
        }
    }

    /// Stops the server: tries each mode in order, with its time limit.
    ///
    package func stop(
        _ process: RunningPostmaster, plan: [(mode: ShutdownMode, time: Duration)]
    ) async throws(PostgresError) -> StopOutcome {
        guard process.isRunning else { return .wasStopped }
        for (mode, time) in plan {
            do throws(PostgresError) {
                try await control.signal(mode.signal, to: process)
            } catch {
                if !process.isRunning { return .stopped(by: mode) }
                logger.warning("cannot send the signal for a \(mode.rawValue) shutdown: \(error)")
            }
            if try await Self.waitForExit(of: process, within: time) { return .stopped(by: mode) }
            logger.warning("PostgreSQL did not stop within \(time) of a \(mode.rawValue) shutdown")
        }
        return .stillRunning
    }

    /// The usual stop: fast shutdown, and immediate shutdown after the given time.
    ///
    /// After its last checkpoint, a primary waits for its standbys and its archiver, up to `wal_sender_timeout` for a
    /// standby that is disconnected. `lingering` limits this part only. `checkpointed` is called when that part begins,
    /// and it goes on beyond `lingering` for as long as `isAwaited` says so. A running `archive_command` then has the time
    /// `archiving` to finish, because one that is killed may leave a torn file in the archive.
    package func stopFast(
        _ process: RunningPostmaster, within time: Duration, lingering: Duration? = nil, archiving: Duration = .zero,
        thenImmediate last: Duration = Postmaster.immediateLimit, isAwaited: () async -> Bool = { false },
        checkpointed: () async -> Void = {}
    ) async throws(PostgresError) -> StopOutcome {
        guard let lingering else { return try await stop(process, plan: [(.fast, time), (.immediate, last)]) }
        guard process.isRunning else { return .wasStopped }
        let until = SystemClock.now() + time
        do throws(PostgresError) {
            try await control.signal(ShutdownMode.fast.signal, to: process)
        } catch {
            if !process.isRunning { return .stopped(by: .fast) }
            throw error
        }
        let done = try await waitForControlState(
            [.shutDown, .shutDownInRecovery, .inCrashRecovery], process: process, within: until - SystemClock.now())
        // A fast shutdown that meets the recovery after a crash of one process writes no checkpoint, and may never end.
        if done?.state == .inCrashRecovery { return try await stop(process, plan: [(.immediate, last)]) }
        if done != nil { await checkpointed() }
        let left = max(.zero, min(until - SystemClock.now(), done == nil ? .zero : lingering))
        if try await Self.waitForExit(of: process, within: left) { return .stopped(by: .fast) }
        while done != nil, SystemClock.now() < until, await isAwaited() {
            if try await Self.waitForExit(of: process, within: .milliseconds(20)) { return .stopped(by: .fast) }
        }
        // After SIGTERM, the archiver finishes its file and begins no other.
        if done != nil, let archiver = await blocking({ process.signalArchiver(SIGTERM) }) {
            let limit = min(archiving, until - SystemClock.now())
            if try await !Self.waitForExit(of: archiver, within: limit) {
                let directory = layout.dataDirectory
                let file = await blocking {
                    try? UnarchivedWAL.files(dataDirectory: directory, includesLast: false).first
                }
                logger.warning(
                    "archive_command has not finished \(file ?? "its file") within \(max(0, limit.components.seconds)) s: killing it. The archive may have a torn copy"
                )
            } else if try await Self.waitForExit(of: process, within: .milliseconds(100)) {
                return .stopped(by: .fast)
            }
        }
        return try await stop(process, plan: [(.immediate, last)])
    }

    /// Makes the server reload its configuration.
    package func reload(_ process: RunningPostmaster) async throws(PostgresError) {
        try await control.signal(SIGHUP, to: process)
    }

    /// Waits until the process has exited; false if it is still running after the timeout.
    package static func waitForExit(
        of process: RunningPostmaster, within time: Duration
    ) async throws(PostgresError) -> Bool {
        let begun = SystemClock.now()
        let until = begun + time
        while process.isRunning {
            if SystemClock.now() >= until { return false }
            try await pause(since: begun)
        }
        return true
    }

    /// Waits until the control file has the given state, such as "shut down" while a primary still waits for its
    /// archiver and standbys. Returns the data; nil if the time is up or the process ended in another state.
    package func waitForControlState(
        _ states: Set<ControlData.State>, process: RunningPostmaster?, within time: Duration
    ) async throws(PostgresError) -> ControlData? {
        let begun = SystemClock.now()
        let until = begun + time
        while true {
            let isGone = process.map { !$0.isRunning } ?? false
            let control = try await ControlFile.load(dataDirectory: layout.dataDirectory)?.data
            if let control, states.contains(control.state) { return control }
            if isGone || SystemClock.now() >= until { return nil }
            try await Self.pause(since: begun)
        }
    }

    /// The pause between two checks. It grows with time, to save work on a host that starts many servers at once.
    static func pause(since begun: Instant) async throws(PostgresError) {
        try await pause(min(.milliseconds(200), max(.milliseconds(4), (SystemClock.now() - begun) / 50)))
    }

    static func pause(_ time: Duration) async throws(PostgresError) {
        do {
            try await Task.sleep(for: time, tolerance: .milliseconds(1))
        } catch {
            throw PostgresError(.cancelled, "cancelled while waiting for PostgreSQL")
        }
    }
}
