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
    package private(set) var phase: ServerPhase = .unknown
    /// What pg_control said before the server started, until the server itself tells.
    private(set) var controlBeforeStart: ControlData?
    /// Whether this server may accept writes. A server counts as a primary until it is known to be a standby.
    package private(set) var mayAcknowledge = false
    /// What pg_control says of a primary that has written its shutdown checkpoint and has not ended yet.
    private(set) var shutDown: ControlData?
    /// Whether the guard has reported that no process of PostgreSQL is left.
    private(set) var isGone = false
    /// Whether the guard has killed all processes. They answer no client, but their writes may still reach the disk.
    package private(set) var isKilled = false
    /// Whether the callback scripts were told of the stop before the last process had exited.
    private(set) var isStopTold = false
    /// When the running server was first seen to accept connections.
    private(set) var servesSince: Instant?
    /// Whether the running server may have been told to promote. That it is in recovery now may change at any moment.
    private(set) var isPromoteSignalled = false
    /// Whether a job has seen the server accept connections, and nothing is known about it yet.
    private(set) var isJustStarted = false
    /// What is known of a running server that another program has started; nil if it is the agent's own.
    private(set) var found: FoundServer?
    /// Since when PostgreSQL has been down; nil if it is up.
    private(set) var downSince: Instant?
    /// Whether the server was told to stop, so that its end is no crash.
    private(set) var isStopAsked = false
    /// The last request to stop.
    private var stopMode: StopMode?
    private var stoppedAt: Instant = .distantPast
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
        controlBeforeStart = control
        phase = .up(isAdopted: isAdopted, since: now)
        self.found = found
        downSince = nil
        // An immediate restart by hand looks like a crash, and several of them like a loop of crashes.
        if found?.isStarting == true, !crashes.isEmpty { crashes.removeLast() }
        isGone = false
        isJustStarted = false
        isStopAsked = false
        stopMode = nil
        isDemoted = false
        receiving.started()
        recovery.started()
        samples.begin(at: now)
    }

    /// PostgreSQL is down. `mayReturn`: a job may be starting it again at this very moment.
    mutating func ended(_ data: DataDirectoryFacts, exit: String?, mayReturn: Bool, at now: Instant) {
        phase = .down(data)
        found = nil
        downSince = downSince ?? now
        if !mayReturn { mayAcknowledge = false }
        lastExit = exit
        forgetRun()
    }

    /// What was known of the last server does not hold for the next one.
    private mutating func forgetRun() {
        controlBeforeStart = nil
        shutDown = nil
        (isKilled, isStopTold, servesSince) = (false, false, nil)
        isJustStarted = false
        isPromoteSignalled = false
        samples.forget()
        receiving.forget()
        recovery.ended()
        timelineFile = TimelineFile(nextAt: timelineFile.nextAt)
    }

    /// What a job has left in the data directory.
    package mutating func replaceData(_ data: DataDirectoryFacts) {
        phase = .down(data)
    }

    mutating func noteGone(_ isGone: Bool) {
        self.isGone = isGone
    }

    mutating func noteKilled(at now: Instant) {
        guard isUp else { return }
        isKilled = true
        isJustStarted = false
        samples.forget(before: now)
    }

    mutating func noteStopTold() {
        isStopTold = true
    }

    mutating func noteCrash(at now: Instant) {
        if crashedSince == nil { crashedSince = now }
        crashes.removeAll { now - $0 > .seconds(60) }
        crashes.append(now)
        if crashes.count > 16 { crashes.removeFirst() }
    }

    /// A primary did not start.
    mutating func noteFailedStart(at now: Instant) {
        if crashedSince == nil { crashedSince = now }
    }

    /// Back, or a standby now: no crash is waited out any more.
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
        if isAllowed { shutDown = nil }
    }

    /// PostgreSQL writes its shutdown checkpoint after the last session has ended, and no WAL after it.
    mutating func noteShutDown(_ control: ControlData, at now: Instant) {
        shutDown = control
        mayAcknowledge = false
        samples.forget(before: now)
    }

    mutating func signalledPromotion() {
        isPromoteSignalled = true
    }

    mutating func noteServing(at now: Instant) {
        servesSince = servesSince ?? now
    }

    /// The server has told itself what it is.
    mutating func sampled(at now: Instant) {
        noteServing(at: now)
        controlBeforeStart = nil
        isJustStarted = false
    }

    /// A job has waited until the server accepted connections.
    mutating func accepts() {
        isJustStarted = isUp
    }

    // MARK: - Stopping it

    /// Notes a request to stop. Returns whether to send it: the same request is repeated after two seconds only.
    mutating func stop(_ mode: StopMode, at now: Instant) -> Bool {
        isStopAsked = true
        guard stopMode != mode || now - stoppedAt > .seconds(2) else { return false }
        stopMode = mode
        stoppedAt = now
        return true
    }

    mutating func expectStop(_ isExpected: Bool) {
        isStopAsked = isExpected
    }

    mutating func noteOwnStop(at now: Instant?) {
        ownStopAt = now
    }
}

/// What the running standby streams from.
package struct Receiving: Hashable, Sendable {
    /// What the standby was told to follow; nil if that is not known.
    package private(set) var upstream: UpstreamTarget??
    /// When it was told.
    package private(set) var upstreamSince: Instant = .distantPast
    /// Since when it has no live WAL receiver; nil if it streams.
    private(set) var notStreamingSince: Instant?
    /// Since when it has streamed; nil if it does not.
    private(set) var streamingSince: Instant?
    /// When the standby last got WAL, from its upstream or from an archive.
    private(set) var movedAt: Instant = .distantPast
    private var position = LSN.zero
    /// A member that lacks the WAL which this standby needs, although the tag `replicatefrom` names it.
    private var shunned: String?
    private var shunnedUnder: Fence?
    var calls = ReceiverCalls()
    var check = UpstreamCheck()

    package init() {}

    package mutating func follow(_ upstream: UpstreamTarget?, at now: Instant) {
        self.upstream = .some(upstream)
        upstreamSince = now
    }

    /// Streams from the leader instead of this member, until another one leads.
    mutating func shun(_ name: String, under leader: Fence?) {
        shunned = name
        shunnedUnder = leader
    }

    func shuns(_ name: String, under leader: Fence?) -> Bool { shunned == name && shunnedUnder == leader }

    mutating func started() {
        notStreamingSince = nil
        streamingSince = nil
    }

    mutating func forget() {
        upstream = nil
    }

    mutating func note(isStreaming: Bool, position: LSN, at now: Instant) {
        notStreamingSince = isStreaming ? nil : notStreamingSince ?? now
        streamingSince = isStreaming ? streamingSince ?? now : nil
        if position != self.position { movedAt = now }
        self.position = position
    }

    /// Whether WAL has arrived from a living upstream within this time.
    func isAdvancing(within time: Duration, at now: Instant) -> Bool { streamingSince != nil && now - movedAt < time }
}

/// The history file of the running server's own timeline.
package struct TimelineFile: Hashable, Sendable {
    private(set) var history: TimelineHistory?
    private(set) var inFlight: EffectID?
    /// No reading before this.
    private(set) var nextAt: Instant

    package init(nextAt: Instant = .distantPast) {
        self.nextAt = nextAt
    }

    mutating func read(_ id: EffectID) {
        inFlight = id
    }

    mutating func answered(_ id: EffectID, _ history: TimelineHistory?, at now: Instant) {
        guard inFlight == id else { return }
        inFlight = nil
        nextAt = now + .seconds(1)
        self.history = history
    }

    mutating func forget() {
        history = nil
    }
}
