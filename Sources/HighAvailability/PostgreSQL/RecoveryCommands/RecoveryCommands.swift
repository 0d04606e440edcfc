package import ClusterModel

/// The administrator's commands that this member's PostgreSQL waits for during a recovery, and those that it does without.
package struct RecoveryCommands: Hashable, Sendable {
    package struct Wait: Hashable, Sendable {
        var call: RecoveryCall
        var since: Instant
        /// When it was last seen to have written anything.
        var advancedAt: Instant
    }

    /// The command that is running.
    package private(set) var waiting: Wait?
    /// Whether a warning about it has been logged.
    private(set) var isTold = false
    /// The commands that did not end, or that made PostgreSQL exit. PostgreSQL is started without them once, and gets them back later.
    package private(set) var leftOut: Set<RecoveryCommand> = []
    private(set) var leftOutAt: Instant = .distantPast
    /// When this standby was last seen to stream.
    private(set) var streamedAt: Instant = .distantPast
    /// Whether the running server was started without them.
    private var isInEffect = false
    /// Whether a start has begun since the last of them was left out.
    private var isInStart = false
    /// The commands that the last server ran without.
    private var lastLeftOut: Set<RecoveryCommand> = []
    /// Whether a command is left out because it made PostgreSQL exit. That may have been a single failure of the network.
    private(set) var isBlamed = false
    /// How often such a command was tried again at the same position, and that position.
    private var retries = 0
    private var retriedAt = LSN.zero
    /// Where the standby was when it got back a command that had hung, unless it has streamed since.
    private var hungAt: LSN?

    package init() {}

    /// Whether PostgreSQL has yet to be started without a command.
    package var isPending: Bool { !leftOut.isEmpty && !isInEffect }

    var wasEverRetried: Bool { retries > 0 }

    /// How often a command was tried again since the replay last got on.
    func retries(at position: LSN?) -> Int { (position ?? .zero) > retriedAt ? 0 : retries }

    /// Whether doing without a command that hung has already failed to bring the standby beyond this position.
    func hasHung(at position: LSN) -> Bool { hungAt.map { position <= $0 } ?? false }

    /// In words.
    var leftOutNames: String { leftOut.map(\.rawValue).sorted().joined(separator: " and ") }

    mutating func note(_ call: RecoveryCall?, at now: Instant) {
        if call == waiting?.call { return }
        if let call, let known = waiting, (call.command, call.process) == (known.call.command, known.call.process) {
            waiting = Wait(call: call, since: known.since, advancedAt: now)
            return
        }
        waiting = call.map { Wait(call: $0, since: now, advancedAt: now) }
        isTold = false
    }

    mutating func streams(at now: Instant) {
        streamedAt = now
        hungAt = nil
    }

    mutating func tell() {
        isTold = true
    }

    mutating func leaveOut(_ command: RecoveryCommand, at now: Instant) {
        leftOut.insert(command)
        leftOutAt = now
        isInEffect = false
        isInStart = false
    }

    /// A command has made the last server exit. Returns false if that is no news.
    mutating func blame(_ command: RecoveryCommand, at now: Instant) -> Bool {
        if leftOut.union(lastLeftOut).contains(command) { return false }
        // Otherwise two commands that both fail would take turns for ever.
        leftOut.formUnion(lastLeftOut)
        leaveOut(command, at: now)
        isBlamed = true
        return true
    }

    mutating func retry(at position: LSN?) {
        retries = retries(at: position) + 1
        retriedAt = position ?? retriedAt
        if !isBlamed { hungAt = position }
        giveBack()
    }

    /// The recovery has ended, so nothing has to be left out any more.
    mutating func promoted() {
        if isInEffect { giveBack() }
    }

    private mutating func giveBack() {
        leftOut = []
        isInEffect = false
        isBlamed = false
    }

    mutating func beginStart() {
        isInStart = true
    }

    mutating func started() {
        waiting = nil
        isInEffect = !leftOut.isEmpty && isInStart
    }

    mutating func ended() {
        waiting = nil
        lastLeftOut = isInEffect ? leftOut : []
        if isInEffect {
            leftOut = []
            isBlamed = false
        }
        isInEffect = false
    }
}

extension HAMachine {
    /// Logs which command blocks a recovery. A promotion reports that itself (``RecoveryRules``).
    mutating func keepRecovery() -> Instant? {
        let recovery = world.server.recovery
        guard let wait = recovery.waiting, !recovery.isTold, !world.isBecomingPrimary else { return nil }
        let due = wait.since + (world.term == nil ? RecoveryRules.standbyPatience : RecoveryRules.patience)
        if world.now < due { return due }
        world.server.recovery.tell()
        record(
            "recovery.waits", .warning, "WAL replay is blocked: \(RecoveryRules.text(wait.call))",
            RecoveryRules.facts(world, wait))
        return nil
    }

    /// A command does not end: PostgreSQL goes on without it.
    mutating func leaveOut(_ command: RecoveryCommand) {
        world.server.recovery.leaveOut(command, at: world.now)
        // The end of a promotion's job starts it again.
        guard world.job == nil else { return }
        let upstream = world.wantedUpstream ?? world.server.receiving.upstream.flatMap { $0 }
        start(.restart(.standby(world.term != nil && !world.isStandbyCluster ? nil : upstream)))
    }

    mutating func retryCommands(by job: Job) {
        world.server.recovery.retry(at: world.sample?.position)
        start(job)
    }

    /// A command has made PostgreSQL exit: it is started without that command.
    mutating func commandFailed(_ command: RecoveryCommand, file: String?, _ why: String) {
        guard !world.isRunningPrimary, world.server.recovery.blame(command, at: world.now) else { return }
        record(
            "recovery.commandFailed", .warning,
            "PostgreSQL exited because \(command.rawValue) failed\(file.map { " for \($0)" } ?? "") (\(why)): starting it without that command",
            [Fact("command", command.rawValue), Fact("file", file)])
    }
}

extension World {
    /// Whether PostgreSQL may be in a recovery that asks the archive.
    package var mayRunRecoveryCommands: Bool {
        isServerUp && !isRunningPrimary && (sample?.receiver?.status != "streaming" || isBecomingPrimary)
    }

    /// The timeline that a promotion under way creates.
    package var timelineToCome: Timeline? {
        if case .promoting(_, let timeline) = promotion.phase { return timeline }
        return nil
    }

    /// What an operator should know about the commands of a recovery.
    package var recoveryWarning: String? {
        guard isServerUp, !isRunningPrimary else { return nil }
        if let wait = server.recovery.waiting {
            let patience = term == nil ? RecoveryRules.standbyPatience : RecoveryRules.patience
            return now - wait.since >= patience ? RecoveryRules.text(wait.call) : nil
        }
        guard !server.recovery.leftOut.isEmpty, !server.recovery.isPending else { return nil }
        let without = "PostgreSQL runs without \(server.recovery.leftOutNames)"
        return server.recovery.isBlamed
            ? "\(without), which made it exit"
            : "\(without), which did not finish. The agent tries it again when no WAL is streamed"
    }
}
