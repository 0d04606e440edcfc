import ClusterModel

/// The candidate's side of a handover.
///
/// While the old primary still writes, the candidate confirms its session, reads the store and sets
/// `synchronous_standby_names`. Then one transaction takes the leader key and announces the promotion. Whatever is not as
/// expected leads to the ordinary race.
enum CandidacyRules {
    /// How long the leader's word about its release is acted on.
    static let wordLimit: Duration = .seconds(1)

    /// How long the others wait for a candidate that the leader has chosen.
    static let headStart: Duration = .milliseconds(500)

    /// The store may tell the others of the free key before the leader tells its candidate. They have not prepared, and may lack
    /// the last WAL.
    static func headStart(_ world: World, _ free: Instant) -> Verdict? {
        guard world.now - free < headStart, let holder = world.memory.lastHolder,
            let notice = world.peers[holder.name]?.handover, notice.term == holder.fence, notice.candidate != world.me,
            !world.peers.isUnreachable(notice.candidate)
        else { return nil }
        return .wait(
            "race.holdBack", "leaving the leader key to \(notice.candidate)", [Fact("candidate", notice.candidate)])
    }

    /// The leader says that it has released its key. The transaction compares all that the view could be wrong about.
    static func released(_ world: World) -> Verdict? {
        guard let call = world.candidacy.call, let release = call.notice.release, let at = call.releasedAt,
            world.now - at < wordLimit, world.lease.isNone, world.isPreparedCandidate, world.hasAllWALOfLeader,
            world.now >= world.lease.nextTryAt, let view = world.view, let sample = world.sample,
            // The release has rewritten that list.
            view.majorityLeader == nil,
            RaceRules.unfit(world, sample, view) == nil, HostRules.refusal(world) == nil,
            RestartRules.raised(world) == nil
        else { return nil }
        return Verdict(
            "race.handedOver", .action, "taking the leader key, which \(call.leader) has released for this member",
            [Fact("candidate", world.me), Fact("position", sample.position)], .inherit(release))
    }

    /// The marker of the promotion, if nothing has to be done between the acquisition and the promote signal.
    static func marker(_ world: World, _ view: ClusterView) -> PromotionMarker? {
        guard let call = world.candidacy.call, let sample = world.sample, !world.settings.hasPrePromote,
            sample.takenAt >= world.synchrony.appliedAt, !world.needsStandbyNames(sample),
            RestartRules.raised(world) == nil
        else { return nil }
        let timeline = PromotionRules.nextTimeline(world, view, after: sample.timeline, era: view.era ?? 0)
        return PromotionMarker(timeline: timeline, fence: call.notice.term)
    }
}

extension World {
    /// What this candidate tells the leader.
    var candidateReport: CandidateReport? {
        guard let call = candidacy.call else { return nil }
        let waitsFor = call.notice.final == nil ? awaitedByCandidate ?? delayOfCandidate : nil
        return CandidateReport(term: call.notice.term, waitsFor: waitsFor, hasAllWAL: hasAllWALOfLeader)
    }

    /// What would not prevent the promotion, but delay it.
    private var delayOfCandidate: String? {
        guard let call = candidacy.call else { return nil }
        if usableProof == nil { return "the store to confirm its session" }
        guard let sample, sample.takenAt >= call.since else { return "its PostgreSQL" }
        if let replay = ReplayRules.awaited(sample, since: call.since) { return replay }
        return bypass.isPending && now >= bypass.nextTryAt ? "its restore_command" : nil
    }

    private var awaitedByCandidate: String? {
        guard let call = candidacy.call else { return nil }
        if !call.isConfirmed { return "the store to confirm its session" }
        guard isViewFresh, let view, view.requestedAt >= call.since else { return "an answer of the store" }
        if settings.requiresGuard, !guardian.isReady { return "its guard" }
        if stateDisk.provenAt < call.since { return "a write to its state_dir" }
        if let job { return "the end of a job: \(job.job.name)" }
        guard isRunningStandby, let sample, sample.takenAt >= synchrony.appliedAt else { return "its PostgreSQL" }
        return nil
    }

    var hasAllWALOfLeader: Bool {
        guard let final = candidacy.call?.notice.final, let position else { return false }
        return position > final
    }

    /// Whether this member has prepared to follow the last leader, and nothing unusual goes on in the store.
    var isPreparedCandidate: Bool {
        guard let call = candidacy.call, awaitedByCandidate == nil, let view, usableProof != nil else { return false }
        return (view.leader?.fence ?? memory.lastHolder?.fence) == call.notice.term && !isPaused && !isStandbyCluster
            && eraToWrite(view) == nil && view.migration?.state != .leaving && view.sync.ended == nil
    }
}
