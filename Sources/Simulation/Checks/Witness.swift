package import ClusterModel
package import HighAvailability

/// What one instance of an agent was told, and what it has asked for.
///
/// Where a promise depends on what a member can know, the checks consult this record. They never ask the state machine,
/// because a machine that has forgotten something would excuse itself.
package struct Witness {
    // MARK: - What it was told

    /// The newest term in its files, in a view of the store, or of its own.
    package private(set) var newestTerm = Fence.none
    /// Whether the last configuration that it has read pauses the cluster.
    package private(set) var isPaused = false
    /// Whether the leader's member key said that it is paused, when this member last read it.
    package private(set) var isLeaderPaused = false
    /// Whether the last sample of its PostgreSQL showed a standby.
    private(set) var hasSeenStandby = false
    /// When the last grant that another member has given it expires, by its own clock.
    private(set) var grantedUntil = Instant.distantPast
    /// The leader in its last view of the store.
    package private(set) var leader: String?
    /// The timeline of the restore that is in force in that view.
    private(set) var restoredTimeline: Timeline?
    /// Whom a leader has named as its successor, until it says otherwise or another term begins.
    package private(set) var handover: (leader: String, notice: HandoverNotice)?
    /// Whether an operator has asked it to reinitialize its data.
    private(set) var wasAskedToReinitialize = false
    /// How often PostgreSQL has exited on a part of a timeline with the present data.
    package private(set) var exits = 0
    /// Whether a rewind of the present data has failed.
    private(set) var hasFailedRewind = false
    /// The failover for a crash in its last view of the store.
    private(set) var crashFailover: CrashFailover?
    /// Whether an upstream has other WAL than the present data on the same timeline.
    private(set) var hasHeardOfFork = false
    private var rewind: EffectID?
    private var start: EffectID?
    /// Whether the present data is half rewound, or the agent has logged that it gives it up.
    var hasUnusableData = false
    /// The leader's branch when the agent last found, rightly, that the present data cannot follow it.
    var divergedFrom: ModelPostgres.Branch?
    /// Whether that leader was a standby whose stream was held up.
    var wasAheadOfHeldLeader = false
    /// The run of PostgreSQL that the agent found, together with the marker of a promotion that had not happened.
    var doubtfulRun: Int?

    // MARK: - What it has asked for

    /// The term for which it has given its guard a deadline, until it ends that term.
    package private(set) var term: Fence?
    /// Whether it has asked for PostgreSQL to be stopped since that term began.
    private(set) var isStopping = false
    /// Its last transaction to take the leader key, until it gives the key up.
    package private(set) var claim: (id: EffectID, session: SessionID?, isAnswered: Bool)?
    /// The promotions that were part of that transaction.
    private(set) var announced: PromotionRecords?
    /// Its last request to renew the lease, if it was sent during the present term.
    private(set) var renewal: EffectID?
    /// The record of grants that it found at its start, or has written since.
    package private(set) var grants: GrantRecord?
    /// The store to which it has sent a cut-over, until that migration ends.
    package private(set) var cutOverFrom: Int?
    /// Whether it has logged that the key `failsafe` does not list it.
    package private(set) var hasReportedUnlisted = false
    /// Whether it has logged that it moves the leader key to another session, and no outcome since.
    private(set) var isMovingKey = false

    /// - Parameter home: the store that the member uses, as its connections number it.
    mutating func note(_ event: Event, home: Int, at now: Instant) {
        switch event {
        case .started(let start):
            if case .record(let record)? = start.grants { grants = record }
            newestTerm = max(grants?.newestFence ?? .none, start.marker?.fence ?? .none)
            isPaused = start.cachedConfiguration?["pause"]?.flag == true
            hasUnusableData = start.isHalfRewound
            hasHeardOfFork = start.isForked
        case .store(let link, .view(_, let view)) where link.store == home: note(view)
        case .store(_, .committed(let id, _)), .store(_, .exchanged(let id, _, _)):
            if claim?.id == id { claim?.isAnswered = true }
        case .sample(let sample): hasSeenStandby = sample.isInRecovery
        case .grantAnswered(_, _, .granted(let lasts?, _)): grantedUntil = max(grantedUntil, now + lasts)
        case .peer(let status) where status.handover != nil || status.name == handover?.leader:
            handover = status.handover.map { (status.name, $0) }
        case .asked(_, .reinitialize): wasAskedToReinitialize = true
        case .exitExplained(.partOfTimeline): exits += 1
        case .upstreamExamined(_, .facts(let facts)) where facts.hasOtherWAL: hasHeardOfFork = true
        case .jobEnded(_, .made):
            hasHeardOfFork = false
            exits = 0
            hasUnusableData = false
            divergedFrom = nil
            wasAheadOfHeldLeader = false
            hasFailedRewind = false
        case .jobEnded(_, .noSource), .jobEnded(_, .cancelled): break
        case .jobEnded(let id, _) where id == rewind: hasFailedRewind = true
        case .jobEnded(let id, .needsClone) where id == start: hasHeardOfFork = true
        default: break
        }
    }

    private mutating func note(_ view: ClusterView) {
        leader = view.leader?.name
        restoredTimeline = view.promotions.restoreInForce?.timeline
        crashFailover = view.status?.crashFailover
        if view.configuration != nil { isPaused = view.isPaused }
        guard let leader = view.leader else { return }
        newestTerm = max(newestTerm, leader.fence)
        if let term = handover?.notice.term, term < leader.fence { handover = nil }
        isLeaderPaused = view.member(leader.name)?.isPaused == true
    }

    /// - Parameter session: the member's session with the store that it uses.
    mutating func note(_ effect: Effect, session: SessionID?) {
        switch effect {
        case .arm(let fence, _), .succeed(let fence, _), .shorten(let fence, _):
            if term != fence {
                term = fence
                isStopping = false
                renewal = nil
            }
            newestTerm = max(newestTerm, fence)
        case .endTerm:
            term = nil
            claim = nil
        case .stopServer, .posture(.stopping): isStopping = true
        case .persistGrant(_, let record): grants = record
        case .changeStores: cutOverFrom = nil
        case .startJob(let id, .rewind): rewind = id
        case .startJob(let id, .start), .startJob(let id, .restart): start = id
        case .store(let link, let effect): note(effect, in: link.store, session: session)
        default: break
        }
    }

    private mutating func note(_ effect: StoreEffect, in store: Int, session: SessionID?) {
        switch effect {
        case .commit(let id, let change), .exchange(let id, let change):
            if change.writes.contains(.acquireLeader) {
                claim = (id, session, false)
                announced = nil
            }
            for write in change.writes {
                if case .releaseLeader = write { claim = nil }
                if case .putPromotions(let records) = write, claim?.id == id { announced = records }
                if case .putMigration(let mark?) = write, mark.state == .moved { cutOverFrom = store }
            }
        case .release: claim = nil
        case .renew(let id, let isHolding, _): if isHolding { renewal = id }
        case .closeSession: if cutOverFrom == store - 1 { cutOverFrom = nil }
        case .openSession, .read, .prove, .expireLeader, .checkServer: break
        }
    }

    mutating func note(_ decision: Decision) {
        if decision.rule == "failsafe.notListed" { hasReportedUnlisted = true }
        if ["session.moving", "session.changed", "session.kept"].contains(decision.rule) {
            isMovingKey = decision.rule == "session.moving"
        }
    }
}

extension SimulatedMember {
    /// The leader that has told this member that it is to lead next.
    var namedBy: String? { witness.handover.flatMap { $0.notice.candidate == name ? $0.leader : nil } }
}

extension SimulatedCluster {
    /// Records what a member was told and how it has reacted, before the effects begin, and judges that.
    func observe(_ member: SimulatedMember, _ event: Event, _ reaction: Reaction) {
        member.witness.note(event, home: member.home - member.firstHome, at: member.local(now))
        for effect in reaction.effects {
            member.witness.note(effect, session: member.session)
            if case .store(_, .commit(_, let change)) = effect { judgeTakeoverRequest(of: member, change) }
        }
        for decision in reaction.decisions { member.witness.note(decision) }
        switch event {
        case .store(_, .renewed(let id, .gone)) where id == member.witness.renewal: judgeLostLease(member)
        case .store(let sender, .sessionLost) where sender == link(member, member.home): judgeLostLease(member)
        default: break
        }
    }
}
