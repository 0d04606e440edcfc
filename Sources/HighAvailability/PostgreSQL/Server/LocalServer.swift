package import ClusterModel

/// What runs on this member's data directory.
package enum ServerPhase: Hashable, Sendable {
    /// The agent has only just started.
    case unknown
    case down(DataDirectoryFacts)
    case up(isAdopted: Bool, since: Instant)
}

/// This member's PostgreSQL, as far as it is known.
package struct LocalServer: Hashable, Sendable {
    /// What is known of one run of the server. None of it holds for the next one.
    private struct Run: Hashable, Sendable {
        var controlBeforeStart: ControlData?
        var unansweredControl: ControlData?
        var replayedAt = Instant.distantPast
        var servesSince: Instant?
        var isJustStarted = false
        var isPromoteSignalled = false
        var shutDown: ControlData?
        var shutDownAt = Instant.distantPast
        var kill = Kill.none
    }

    private enum Kill: Hashable, Sendable {
        case none
        /// The guard has killed all processes, and some have not exited yet.
        case sent
        /// The same, and the callback scripts have been told of the stop.
        case told
    }

    private struct StopRequest: Hashable, Sendable {
        var mode: StopMode
        var repeatAt: Instant
    }

    package private(set) var phase: ServerPhase = .unknown
    private var run = Run()
    /// Whether this server may accept writes. A server counts as a primary until it is known to be a standby.
    package private(set) var mayAcknowledge = false
    /// Whether the guard has reported that no process of PostgreSQL is left.
    private(set) var isGone = false
    /// What is known of a running server that another program has started; nil if it is the agent's own.
    private(set) var found: FoundServer?
    /// Since when PostgreSQL has been down; nil if it is up.
    private(set) var downSince: Instant?
    /// Whether the server was told to stop, so that its end is no crash.
    private(set) var isStopAsked = false
    private var lastStop: StopRequest?
    /// Whether this agent has stopped the last server, and not an operator or an earlier agent.
    private(set) var wasStoppedByAgent = false
    /// Whether the server was a primary when it last answered this instance of the agent.
    private(set) var hasRunAsPrimary = false
    /// Whether a server may have accepted writes since this instance of the agent started.
    private(set) var mayHaveWritten = false
    /// Whether the stopped data has got WAL without a postmaster, as in single-user mode. No standby has that WAL.
    private(set) var hasWorkedWhileDown = false
    /// Since when the stopped data is being read again; nil if it is not.
    private(set) var rereadSince: Instant?
    /// When the agent itself stopped PostgreSQL, for a handover or because a promotion failed. It starts such a server
    /// again during a pause too.
    private(set) var ownStopAt: Instant?
    /// When this server crashed as a primary within the last minute.
    private(set) var crashes: [Instant] = []
    /// Since when a crashed primary has not been back.
    private(set) var crashedSince: Instant?
    private(set) var lastExit: String?
    /// Whether the last primary was stopped to follow a remote cluster. Its last WAL segment is in the archive already, so
    /// it must not go on in it.
    private(set) var isDemoted = false
    /// Whether the running server still has old settings.
    private(set) var needsReload = false
    /// No reload before this, after one that failed.
    private(set) var nextReloadAt: Instant = .distantPast

    package internal(set) var samples = Samples()
    package internal(set) var receiving = Receiving()
    package internal(set) var recovery = RecoveryCommands()
    package internal(set) var timelineFile = TimelineFile()
    package internal(set) var startSettings = StartSettings()

    package init() {}

    package var isUp: Bool {
        if case .up = phase { return true }
        return false
    }

    /// What pg_control said before the server started, until the server itself tells.
    var controlBeforeStart: ControlData? { run.controlBeforeStart }
    /// What pg_control says of a running server that does not answer.
    var unansweredControl: ControlData? { run.unansweredControl }
    /// When the running server was last seen to go on with the replay of WAL.
    var replayedAt: Instant { run.replayedAt }
    /// When the running server was first seen to accept connections.
    var servesSince: Instant? { run.servesSince }
    /// Whether a job has seen the server accept connections, and nothing is known about it yet.
    var isJustStarted: Bool { run.isJustStarted }
    /// Whether the running server may have been told to promote. That it is in recovery now may change at any moment.
    var isPromoteSignalled: Bool { run.isPromoteSignalled }
    /// What pg_control says of a primary that has written its shutdown checkpoint and has not ended yet.
    var shutDown: ControlData? { run.shutDown }
    var shutDownAt: Instant? { run.shutDown == nil ? nil : run.shutDownAt }
    /// Whether the guard has killed all processes. They answer no client, but their writes may still reach the disk.
    package var isKilled: Bool { run.kill != .none }
    /// Whether the callback scripts were told of the stop before the last process had exited.
    var isStopTold: Bool { run.shutDown != nil || run.kill == .told }

    /// What pg_control says while nothing runs.
    package var control: ControlData? {
        if case .down(.initialized(let control)) = phase { return control }
        return nil
    }

    /// Whether the running server was started as a standby; nil if that is not known, because it ran before the agent.
    var startedAsStandby: Bool? {
        if let found { return found.isStandby }
        guard case .up(isAdopted: false, _) = phase else { return nil }
        return !mayAcknowledge
    }

    /// Whether another program has started this server, and it has not answered yet.
    var isComingUpByHand: Bool { isUp && found?.isStarting == true && samples.latest == nil }

    // MARK: - What the guard and the jobs report

    package mutating func started(isAdopted: Bool, found: FoundServer? = nil, at now: Instant) {
        // A server that was restarted by hand may be up before the end of the last one was noticed.
        if isUp { forgetRun() }
        run.controlBeforeStart = control
        phase = .up(isAdopted: isAdopted, since: now)
        self.found = found
        downSince = nil
        // An immediate restart by hand looks like a crash, and several of them like a loop of crashes.
        if found?.isStarting == true, !crashes.isEmpty { crashes.removeLast() }
        isGone = false
        run.isJustStarted = false
        isStopAsked = false
        lastStop = nil
        isDemoted = false
        hasWorkedWhileDown = false
        receiving.started()
        recovery.started()
        samples.begin(at: now)
    }

    /// PostgreSQL is down. `mayReturn`: a job may be starting it again at this very moment.
    mutating func ended(_ data: DataDirectoryFacts, exit: String?, mayReturn: Bool, at now: Instant) {
        let before = control
        phase = .down(data)
        if let before, let control, control.checkpoint > before.checkpoint { hasWorkedWhileDown = true }
        found = nil
        downSince = downSince ?? now
        if !mayReturn { mayAcknowledge = false }
        lastExit = exit
        forgetRun()
    }

    private mutating func forgetRun() {
        run = Run()
        samples.forget()
        receiving.forget()
        recovery.ended()
        timelineFile = TimelineFile(nextAt: timelineFile.nextAt)
    }

    /// What a job has left in the data directory.
    package mutating func replaceData(_ data: DataDirectoryFacts) {
        phase = .down(data)
    }

    /// Somebody may have changed the stopped data. Nil: it is known again.
    mutating func reread(since: Instant?) {
        rereadSince = since
    }

    mutating func noteEnd(isPlanned: Bool) {
        wasStoppedByAgent = isPlanned
    }

    mutating func noteGone(_ isGone: Bool) {
        self.isGone = isGone
    }

    mutating func noteKilled(at now: Instant) {
        guard isUp else { return }
        if run.kill == .none { run.kill = .sent }
        run.isJustStarted = false
        samples.forget(before: now)
    }

    mutating func noteStopTold() {
        run.kill = .told
    }

    mutating func noteCrash(at now: Instant) {
        if crashedSince == nil { crashedSince = now }
        crashes.removeAll { now - $0 > .seconds(60) }
        crashes.append(now)
        if crashes.count > 16 { crashes.removeFirst() }
    }

    /// The server has recovered or is a standby now, so `primary_start_timeout` no longer runs.
    mutating func forgetCrash() {
        crashedSince = nil
    }

    // MARK: - Settings

    /// PostgreSQL's settings have changed. A server that is down gets them when it starts.
    mutating func noteNewSettings(jobRuns: Bool) {
        needsReload = isUp || jobRuns
        startSettings.change()
    }

    /// A reload has failed: the running server still has old settings.
    mutating func repeatReload(at instant: Instant) {
        needsReload = isUp
        nextReloadAt = instant
    }

    /// A job writes the newest settings.
    mutating func writesSettings() {
        needsReload = false
    }

    mutating func demoted() {
        isDemoted = true
    }

    // MARK: - Whether it accepts writes

    package mutating func allowWrites(_ isAllowed: Bool) {
        mayAcknowledge = isAllowed
        mayHaveWritten = mayHaveWritten || isAllowed
        if isAllowed { run.shutDown = nil }
    }

    /// PostgreSQL writes its shutdown checkpoint after the last session has ended, and no WAL after it.
    mutating func noteShutDown(_ control: ControlData, at now: Instant) {
        run.shutDown = control
        run.shutDownAt = now
        mayAcknowledge = false
        samples.forget(before: now)
    }

    mutating func signalledPromotion() {
        run.isPromoteSignalled = true
    }

    mutating func noteServing(at now: Instant) {
        run.servesSince = servesSince ?? now
    }

    /// The server has answered a sample, which replaces what pg_control showed before its start.
    mutating func sampled(asPrimary: Bool, at now: Instant) {
        hasRunAsPrimary = asPrimary
        noteServing(at: now)
        run.controlBeforeStart = nil
        run.unansweredControl = nil
        run.isJustStarted = false
    }

    mutating func noteUnanswered(_ control: ControlData, isReady: Bool, at now: Instant) {
        guard isUp, samples.latest == nil else { return }
        run.unansweredControl = control
        if isReady, control.state == .inProduction { noteServing(at: now) }
        // The crash may have been before this agent's time.
        if mayAcknowledge, control.state == .inCrashRecovery { crashedSince = crashedSince ?? now }
    }

    mutating func noteReplay(at now: Instant) {
        if isUp { run.replayedAt = now }
    }

    /// A job has waited until the server accepted connections.
    mutating func accepts() {
        run.isJustStarted = isUp
    }

    // MARK: - Stopping it

    /// Notes a request to stop. Returns whether to send it: the same request is repeated after two seconds only.
    mutating func stop(_ mode: StopMode, at now: Instant) -> Bool {
        isStopAsked = true
        if let lastStop, lastStop.mode == mode, now < lastStop.repeatAt { return false }
        lastStop = StopRequest(mode: mode, repeatAt: now + .seconds(2))
        return true
    }

    /// When a request to stop that has had no effect may be sent again.
    var nextStopAt: Instant? { isStopAsked ? lastStop?.repeatAt : nil }

    mutating func expectStop(_ isExpected: Bool) {
        isStopAsked = isExpected
    }

    mutating func noteOwnStop(at now: Instant?) {
        ownStopAt = now
    }
}
