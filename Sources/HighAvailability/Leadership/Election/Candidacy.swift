import ClusterModel

/// The leader has chosen this member as its successor in a switchover.
///
/// While the old primary still writes, the candidate confirms its session, reads the store and sets
/// `synchronous_standby_names`. Then one transaction takes the leader key and announces the promotion.
struct Candidacy: Hashable, Sendable {
    enum Step: Hashable, Sendable {
        /// The leader still has the key, or its report of the release has been used.
        case waiting
        /// When this member heard that the leader key is free.
        case released(at: Instant)
        case claiming(Attempt)
    }

    /// The transaction that takes the leader key, while it is under way.
    struct Attempt: Hashable, Sendable {
        var id: EffectID
        var authorization: Authorization
        /// The write of the marker, until it has ended.
        var writing: EffectID?
        var isWritten = false
        /// The marker that it has replaced.
        var formerMarker: PromotionMarker?
    }

    let leader: String
    let since: Instant
    private(set) var notice: HandoverNotice
    private(set) var step = Step.waiting
    /// Whether the store has confirmed our session since.
    private(set) var isConfirmed = false
    /// When this member heard of the shutdown checkpoint.
    private(set) var finalAt: Instant?

    init(_ notice: HandoverNotice, from leader: String, at now: Instant) {
        self.leader = leader
        since = now
        self.notice = notice
        take(notice, at: now)
    }

    var attempt: Attempt? {
        get { if case .claiming(let attempt) = step { attempt } else { nil } }
        set { step = newValue.map(Step.claiming) ?? .waiting }
    }

    /// The leader's report of its release, for as long as it is acted on.
    func release(at now: Instant) -> HandoverNotice.Release? {
        if case .released(let at) = step, now - at < .seconds(1) { notice.release } else { nil }
    }

    mutating func hear(_ notice: HandoverNotice, at now: Instant) {
        // An answer may be older than what the leader has said by itself.
        if self.notice.release == nil { take(notice, at: now) }
    }

    private mutating func take(_ notice: HandoverNotice, at now: Instant) {
        self.notice = notice
        finalAt = notice.final == nil ? nil : finalAt ?? now
        if notice.release != nil { step = .released(at: now) }
    }

    /// A renewal has succeeded. Returns whether it counts, because it was sent after the leader's notice.
    mutating func confirm(sent: Instant) -> Bool {
        if sent >= since { isConfirmed = true }
        return sent >= since
    }

    mutating func persisted(_ id: EffectID, succeeded: Bool) {
        guard var attempt, attempt.writing == id else { return }
        attempt.writing = nil
        attempt.isWritten = succeeded
        self.attempt = attempt
    }
}

extension World {
    var isCandidate: Bool { election.candidacy != nil }

    /// What this candidate tells the leader.
    var candidateReport: CandidateReport? {
        guard let candidacy = election.candidacy else { return nil }
        let waitsFor = candidacy.notice.final == nil ? awaited(by: candidacy) ?? delay(of: candidacy) : nil
        return CandidateReport(term: candidacy.notice.term, waitsFor: waitsFor, hasAllWAL: hasAllWALOfLeader)
    }

    /// What would not prevent the promotion, but delay it.
    private func delay(of candidacy: Candidacy) -> String? {
        if usableProof == nil { return "the store to confirm its session" }
        guard let sample, sample.takenAt >= candidacy.since else { return "its PostgreSQL" }
        if let replay = ReplayRules.awaited(sample, since: candidacy.since) { return replay }
        return bypass.isPending && now >= bypass.nextTryAt ? "its restore_command" : nil
    }

    private func awaited(by candidacy: Candidacy) -> String? {
        if !candidacy.isConfirmed { return "the store to confirm its session" }
        guard isViewFresh, let view, view.requestedAt >= candidacy.since else { return "an answer of the store" }
        if settings.requiresGuard, !guardian.isReady { return "its guard" }
        if stateDisk.provenAt < candidacy.since { return "a write to its state_dir" }
        if let job { return "the end of a job: \(job.job.name)" }
        guard isRunningStandby, let sample, sample.takenAt >= synchrony.appliedAt else { return "its PostgreSQL" }
        return nil
    }

    var hasAllWALOfLeader: Bool {
        guard let final = election.candidacy?.notice.final, let position else { return false }
        return position > final
    }

    /// Whether this member has prepared to follow the last leader, and nothing unusual goes on in the store.
    var isPreparedCandidate: Bool {
        guard let candidacy = election.candidacy, awaited(by: candidacy) == nil, let view, usableProof != nil else {
            return false
        }
        return (view.leader?.fence ?? memory.lastHolder?.fence) == candidacy.notice.term && !isPaused
            && !isStandbyCluster
            && eraToWrite(view) == nil && view.migration?.state != .leaving && view.sync.ended == nil
    }

    /// The marker of the promotion, if nothing has to be done between the acquisition and the promote signal.
    func markerOfCandidate(_ view: ClusterView) -> PromotionMarker? {
        guard let notice = election.candidacy?.notice, let sample, !settings.hasPrePromote,
            sample.takenAt >= synchrony.appliedAt, !needsStandbyNames(sample), !lacksSettings
        else { return nil }
        let timeline = PromotionRules.nextTimeline(self, view, after: sample.timeline, era: view.era ?? 0)
        return PromotionMarker(own: timeline, fence: notice.term)
    }
}
