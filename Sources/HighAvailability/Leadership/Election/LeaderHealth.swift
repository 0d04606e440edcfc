package import ClusterModel

/// The leader's health as this member sees it, and the leaders that the standbys have deposed because of it.
///
/// Takeovers, the early start of an election and the request to a store that frees keys late all follow from this.
package struct LeaderHealth: Hashable, Sendable {
    enum State: Hashable, Sendable {
        case answering
        /// Nothing has been heard of its agent since then. Its PostgreSQL may still be there.
        case late(since: Instant, Probe)
        /// Neither its agent nor its PostgreSQL has answered for `takeover_after`.
        case unreachable(since: Instant, Outage)
    }

    /// The check whether the leader's PostgreSQL still responds.
    struct Probe: Hashable, Sendable {
        enum Step: Hashable, Sendable {
            case due
            case asked(EffectID)
            case unanswered
        }

        var step = Step.due
        /// How often it has answered in a row. It is asked less and less often.
        var answers = 0
        /// When the next check is due. If it runs much later, this member itself was delayed, and the time is counted again.
        var expectedAt: Instant?
    }

    /// What has been logged about an unreachable leader.
    struct Outage: Hashable, Sendable {
        var obstacle: String?
        /// Whether the standbys would have deposed it, had they been allowed to.
        var wasEnough = false
    }

    /// For how long a takeover doubles the effective `takeover_after`.
    private static let caution: Duration = .seconds(600)

    /// The term of the leader that is watched.
    private var term: Fence?
    private(set) var state = State.answering
    /// No other attempt to depose it before this.
    var nextTryAt: Instant = .distantPast
    var expiry = ExpiryRequest()
    package private(set) var report = SilenceReport()
    /// The last leader that was deposed, and when this member saw that.
    private(set) var deposed: Deposition?
    /// When leaders were deposed in the last minutes.
    private var takeovers: [Instant] = []

    struct Deposition: Hashable, Sendable {
        var term: Fence
        var seenAt: Instant
        /// When it has stopped PostgreSQL, if it reaches nobody and its agent works.
        var stoppedAt: Instant
    }

    package init() {}

    /// The term whose leader is unreachable; nil if there is none.
    package var unreachableTerm: Fence? {
        if case .unreachable = state { term } else { nil }
    }

    /// Watches another term. What was counted for the last one no longer matters.
    mutating func watch(_ term: Fence?) {
        guard term != self.term else { return }
        self.term = term
        state = .answering
        nextTryAt = .distantPast
    }

    /// Nothing was heard of the leader of this term since then. An earlier moment stays.
    mutating func noteLate(_ term: Fence, since: Instant) {
        watch(term)
        if state == .answering { state = .late(since: since, Probe()) }
    }

    /// Records a message from the leader. If it counted as unreachable, returns when contact was lost.
    mutating func heard() -> Instant? {
        defer { state = .answering }
        guard case .unreachable(let since, _) = state else { return nil }
        report.noteFalseAlarm()
        return since
    }

    /// Records the state of the probe, and the instant from which the timeout is measured.
    mutating func probe(_ probe: Probe, since: Instant) {
        state = .late(since: since, probe)
    }

    mutating func probeAnswered(_ id: EffectID, isThere: Bool, at now: Instant) {
        guard case .late(let since, var probe) = state, probe.step == .asked(id) else { return }
        probe.step = .unanswered
        state = isThere ? .late(since: now, Probe(answers: probe.answers + 1)) : .late(since: since, probe)
    }

    mutating func noteUnreachable(since: Instant, at wall: WallTime) {
        state = .unreachable(since: since, Outage())
        report.add(wall)
        expiry.isWanted = true
    }

    /// Notes what is in the way of a takeover, with nil that nothing is. Returns whether that is news.
    mutating func note(obstacle: String?) -> Bool {
        guard case .unreachable(let since, let told) = state else { return false }
        let outage = Outage(obstacle: obstacle ?? told.obstacle, wasEnough: told.wasEnough || obstacle == nil)
        if outage.wasEnough { report.noteReady() }
        state = .unreachable(since: since, outage)
        return outage != told
    }

    /// Since when nothing has been heard of the leader; nil if it answers.
    private var silentSince: Instant? {
        switch state {
        case .answering: nil
        case .late(let since, _), .unreachable(let since, _): since
        }
    }

    /// The store shows that the standbys have deposed a leader.
    ///
    /// - Parameter answerTime: how long after its last heartbeat it may answer clients.
    mutating func note(deposed ended: EndedTerm?, answerTime: Duration, at now: Instant) {
        takeovers.removeAll { now - $0 > Self.caution }
        guard let ended, ended.fence != deposed?.term else { return }
        let since = (term == ended.fence ? silentSince : nil) ?? now
        deposed = Deposition(term: ended.fence, seenAt: now, stoppedAt: since + answerTime)
        takeovers.append(now)
    }

    /// How long the leader must not answer until it counts as unreachable.
    func timeout(_ configured: Duration, most: Duration) -> Duration {
        min(configured * (1 << min(takeovers.count, 12)), max(configured, most))
    }
}

/// The lease expires after one lifetime of a session, but Consul may keep the leader key locked for three. Members therefore
/// ask the store to free the key of an unreachable leader. A leader that still renews its lease keeps the key.
struct ExpiryRequest: Hashable, Sendable {
    /// The store that is asked.
    var link: StoreLinkID?
    private(set) var inFlight: EffectID?
    private(set) var nextAt: Instant = .distantPast
    /// Whether a heartbeat of the leader was late. One request follows before its connection times out, which saves seconds.
    var isWanted = false
    /// A leader that answers the store but not us is asked less and less often.
    private var retry = Backoff(first: .seconds(2), longest: .seconds(60))

    mutating func begin(_ id: EffectID) {
        inFlight = id
        isWanted = false
    }

    /// Earlier false alarms no longer delay the next request.
    mutating func resetBackoff() {
        retry.reset()
        nextAt = .distantPast
        isWanted = false
    }

    /// Returns whether this was the request.
    mutating func end(_ id: EffectID, _ moment: Moment) -> Bool {
        guard inFlight == id else { return false }
        inFlight = nil
        nextAt = moment.now + retry.pause(moment.random)
        return true
    }
}
