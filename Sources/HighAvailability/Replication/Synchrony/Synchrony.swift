package import ClusterModel

/// `synchronous_standby_names` on this member's server: what was written, and what is known to be in effect.
package struct Synchrony: Hashable, Sendable {
    /// How far it is known that the value is in effect.
    enum Proof: Hashable, Sendable {
        case needed
        case running(EffectID)
        /// The value is in effect. The standbys still have to receive what was written until then.
        case position(LSN, since: Instant)
        case done
    }

    /// The value that jobs write into PostgreSQL's configuration; nil: the administrator's own.
    package private(set) var written: SynchronousNames?
    /// Whether the server's configuration has that value, in our own form.
    private(set) var isWritten = true
    package private(set) var acknowledgement = Acknowledgement.alone
    private(set) var proof = Proof.needed
    /// Since when the proof has been running; nil once its slowness has been logged.
    private var provingSince: Instant?
    /// The standbys that have everything that was acknowledged before the value was proven.
    private(set) var caughtUp: Set<String> = []
    /// What had been written when the value was proven.
    private var provenAt = LSN.zero
    private var changedAt: Instant = .distantPast
    /// Samples taken before this instant do not show the value that was written last.
    private(set) var appliedAt: Instant = .distantPast
    /// Whether this instance knows what the server's configuration says.
    private(set) var isKnown = false
    /// The value that the runtime was told, as text.
    private var told: String?
    /// When each standby had last flushed all WAL that was written by the previous sample.
    private var answered: [String: Instant] = [:]
    private var lastPosition: LSN?
    private var lastLookAt: Instant = .distantPast
    /// What was last written to `sync`, until a view shows it.
    private(set) var election: SyncState?
    /// Since when too few standbys answer for any commit to be acknowledged; nil: that is not so.
    private(set) var blockedSince: Instant?
    /// Each standby's flush position at the last sample, and when one of them last advanced. Commits complete then, however late.
    private var flushed: [String: LSN] = [:]
    private(set) var advancedAt: Instant = .distantPast
    /// Since when each standby has been behind without flushing anything.
    private var standstills: [String: Instant] = [:]
    /// When the agents of such standbys were last asked whether they are there.
    private var askedAt: Instant = .distantPast
    /// Whether the store was asked since then.
    private(set) var hasAskedStore = false
    /// When this member may give way again because of that. The pause grows, because the others may have the same trouble.
    private(set) var nextGivingWayAt: Instant = .distantPast
    private var givingWayPause: Duration = .zero
    /// Since when this standby has asked the leader not to wait for it; nil: it has not.
    private(set) var leavingSince: Instant?
    var namesakes = Namesakes()
    /// No new attempt before this.
    private(set) var nextAt: Instant = .distantPast
    private var retry = Backoff(first: .milliseconds(500), longest: .seconds(60))

    /// How long a standby may be disconnected or unresponsive before commits stop waiting for it.
    static let patience: Duration = .milliseconds(1500)
    /// How long a new primary waits for its first standby.
    static let firstPatience: Duration = .milliseconds(300)
    private(set) var promotedAt: Instant = .distantPast
    /// The checkpoint of a standby after which it is known to acknowledge nothing.
    private(set) var blocking: EffectID?
    private(set) var nextBlockingAt: Instant = .distantPast
    private var blockingRetry = Backoff(first: .seconds(5), longest: .seconds(600))

    package init() {}

    mutating func noteAskedStore(_ hasAsked: Bool) {
        hasAskedStore = hasAsked
    }

    /// Whether the value is in effect.
    var isProven: Bool { proof == .done || (written?.number ?? 0) == 0 }

    /// Whether commits are known to wait for standbys.
    var isEffective: Bool { acknowledgement.number > 0 }

    // MARK: - The value

    /// The value with which the server was found running.
    mutating func adopt(_ text: String, _ sync: SyncState, isOn: Bool) {
        if isKnown, written != nil || !isOn { return }
        isKnown = true
        proof = .needed
        caughtUp = []
        let found = SynchronousNames(text) ?? .noStandby
        // Without the mode, the administrator's own value is written again, in whatever form it is.
        let isOurs = isOn || !sync.isEmpty || found.number > 0 && found.text == text
        written = isOurs ? found : nil
        // An administrator or a Patroni may have written the same in other words.
        isWritten = found.text == text
        // An earlier instance has written `sync` only after the value was in effect.
        let inEffect = Acknowledgement(found)
        acknowledgement = !sync.standbys.isEmpty && inEffect.meets(sync) ? inEffect : .alone
    }

    /// A job writes this value. `isStart`: for a server that is down, so all of its processes begin with the value.
    mutating func write(_ names: SynchronousNames?, isStart: Bool, at now: Instant) {
        defer {
            written = names
            isKnown = true
            isWritten = true
        }
        // A checkpoint that is under way says nothing about the next value.
        if names?.isBlocking != true { blocking = nil }
        if isStart {
            acknowledgement = Acknowledgement(names ?? .noStandby)
        } else if names != written || !isKnown || !isWritten {
            acknowledgement = isKnown ? acknowledgement.changing(to: names ?? .noStandby) : .alone
        } else {
            return
        }
        changedAt = now
        proof = .needed
        caughtUp = []
    }

    /// Whether a sample shows a different value than the one that was written, although there has been time to apply it.
    func isOverridden(in sample: PostgresSample) -> Bool {
        guard let written, isWritten, isProven || acknowledgement.isBlocked,
            sample.takenAt - max(changedAt, appliedAt) > Self.patience
        else {
            return false
        }
        return sample.synchronousNames != written.text
    }

    /// Returns the text for the runtime if it does not have it yet.
    mutating func tell() -> String?? {
        let text = written.map(\.text)
        defer { told = text }
        return text == told ? nil : .some(text)
    }

    mutating func beginBlocking(_ id: EffectID) {
        blocking = id
    }

    /// Ends that checkpoint. Returns false if it was another one.
    ///
    /// - Parameter names: the value that blocks commits, if the checkpoint has proved it.
    mutating func endBlocking(_ id: EffectID, proving names: SynchronousNames?, _ moment: Moment) -> Bool {
        guard blocking == id else { return false }
        blocking = nil
        guard let names else {
            nextBlockingAt = moment.now + blockingRetry.pause(moment.random)
            return true
        }
        blockingRetry.reset()
        written = names
        isKnown = true
        isWritten = true
        acknowledgement = Acknowledgement(names)
        return true
    }

    /// A standby was promoted. A value that was in effect by then stays so.
    mutating func promoted(at now: Instant) {
        promotedAt = now
        if written?.number ?? 0 == 0 { acknowledgement = .alone }
        proof = .needed
        caughtUp = []
        answered = [:]
        standstills = [:]
        namesakes.doubts = [:]
        lastPosition = nil
    }

    /// Something else than this agent has changed the value.
    mutating func override(_ text: String, at now: Instant) {
        written = SynchronousNames(text) ?? .noStandby
        isWritten = false
        acknowledgement = .alone
        proof = .needed
        caughtUp = []
        changedAt = now
    }

    /// A job begins to write the value. Another try comes later and later, until the server has taken it up.
    mutating func tries(_ moment: Moment) {
        nextAt = moment.now + retry.pause(moment.random)
    }

    /// How often the value was written without the server taking it up.
    var failures: Int { retry.failures }

    /// A job has written the value.
    mutating func applied(at now: Instant) {
        appliedAt = now
    }

    /// The value could not be written, or has no effect.
    mutating func failed(_ moment: Moment) {
        isWritten = false
        appliedAt = moment.now
    }

    mutating func leaves(_ isLeaving: Bool, at now: Instant) {
        leavingSince = isLeaving ? leavingSince ?? now : nil
    }

    // MARK: - The proof

    mutating func prove(_ id: EffectID, at now: Instant) {
        proof = .running(id)
        provingSince = now
    }

    /// Whether the proof takes long. It says so once.
    mutating func tellsOfSlowProof(at now: Instant) -> Bool {
        guard case .running = proof, let since = provingSince, now - since > .seconds(60) else { return false }
        provingSince = nil
        return true
    }

    /// Ends the proof. `position`: what was written until then; nil if it failed. Returns whether it was this one.
    mutating func proved(_ id: EffectID, _ position: LSN?, _ moment: Moment) -> Bool {
        guard proof == .running(id) else { return false }
        if let position {
            proof = .position(position, since: moment.now)
        } else {
            proof = .needed
            failed(moment)
        }
        return true
    }

    /// Processes a sample of the running primary.
    mutating func note(_ sample: PostgresSample, at now: Instant) {
        let isTakenUp = written.map { sample.synchronousNames == $0.text }
        if isWritten, isTakenUp ?? !SynchronousNames.isBlocking(sample.synchronousNames) {
            retry.reset()
            nextAt = .distantPast
        }
        guard !sample.isInRecovery else { return }
        lastLookAt = now
        var reached: [String: LSN] = [:]
        for sender in sample.senders where sender.state == "streaming" {
            guard let position = sender.flushLSN else { continue }
            let name = SynchronousNames.fold(sender.applicationName)
            reached[name] = max(reached[name] ?? .zero, position)
            if position >= lastPosition ?? .zero { answered[name] = now }
            if position > flushed[name] ?? position { advancedAt = now }
        }
        let standing = reached.filter { $0.value < sample.position && $0.value == flushed[$0.key] }
        standstills = Dictionary(uniqueKeysWithValues: standing.keys.map { ($0, standstills[$0] ?? now) })
        flushed = reached
        lastPosition = sample.writeLSN
        answered = answered.filter { now - $0.value < .seconds(60) }
        guard let written else { return blockedSince = nil }
        let isBlocked = written.folded.count { hasAnswered($0) } < written.number
        blockedSince = isBlocked ? blockedSince ?? now : nil
        switch proof {
        case .position(let position, let since):
            let named = written.folded
            let have = named.filter { reached[$0].map { $0 >= position } == true }
            guard have.count >= min(written.number, named.count) else { return }
            // A process that serves a standby takes up the new value before it reads that standby's next answer.
            let isSettled = acknowledgement.names.allSatisfy { name in
                reached[name].map { $0 >= position } ?? true
            }
            guard isSettled || now - since >= Self.patience else { return }
            acknowledgement = Acknowledgement(written)
            caughtUp = have
            provenAt = position
            proof = .done
        case .done:
            for name in written.folded where reached[name].map({ $0 >= provenAt }) == true { caughtUp.insert(name) }
        case .needed, .running: break
        }
    }

    /// Whether a standby had answered at the last sample, or shortly before.
    func hasAnswered(_ name: String, within limit: Duration = patience) -> Bool {
        answered[SynchronousNames.fold(name)].map { lastLookAt - $0 < limit } ?? false
    }

    /// Whether a standby is connected, but flushes nothing of the WAL that it lacks, as when its disk hangs.
    func standsStill(_ name: String) -> Bool {
        standstills[SynchronousNames.fold(name)].map { lastLookAt - $0 >= Self.patience } ?? false
    }

    /// The members that commits may wait for and that have confirmed nothing since the sample before, once in this interval.
    mutating func takeStandingMembers(every interval: Duration, at now: Instant) -> Set<String> {
        guard !standstills.isEmpty, now - askedAt >= interval, let named = written?.folded else { return [] }
        askedAt = now
        return Set(standstills.keys.filter(named.contains).map(StandbyLogin.memberName))
    }

    /// Whether a standby that is waited for had not responded at the last sample.
    var isMissing: Bool {
        guard let written, written.number > 0 else { return false }
        return written.folded.contains {
            answered[$0].map { $0 < lastLookAt && lastLookAt - $0 < .seconds(5) } ?? false
        }
    }

    // MARK: - The key `sync`

    mutating func elects(_ state: SyncState) {
        election = state
    }

    mutating func settle(_ sync: SyncState) {
        if election == sync { election = nil }
    }

    mutating func gaveWay(at now: Instant) {
        let longest = Duration.seconds(300)
        givingWayPause = now > nextGivingWayAt + longest ? .seconds(20) : min(givingWayPause * 2, longest)
        nextGivingWayAt = now + givingWayPause
        blockedSince = nil
    }

    /// Since when the standbys have been waited for; nil if that is not so.
    var settlingSince: Instant? {
        if case .position(_, let since) = proof { return since }
        return nil
    }
}
