package import ClusterModel

/// This member's attempt to replace the cluster's data, from the operator's request to the commit point.
///
/// It exists only in memory. A restarted agent abandons the cut-over, so that none happens long after it was requested.
package struct CutOver: Hashable, Sendable {
    package enum Phase: Hashable, Sendable {
        /// The request is written to the store, and the recovered data is checked.
        case checking
        /// A switchover to this member was requested.
        case switching
        /// This member leads, and checks the recovered data again.
        case leading
        /// nil: the checkpoint has ended.
        case checkpointing(EffectID?)
        case stopping
        /// The transaction of the commit point was sent.
        case committing
    }

    package let id: String
    package private(set) var phase = Phase.checking
    /// When that phase began.
    private(set) var since: Instant
    /// The term in which this member was first seen as the primary. The cut-over ends with it.
    private(set) var term: Fence?
    var seal: RestoreSeal?

    init(_ id: String, at now: Instant) {
        self.id = id
        since = now
    }

    mutating func enter(_ next: Phase, at now: Instant) {
        phase = next
        since = now
    }

    /// A switchover takes time, in which the recovered data may have changed.
    mutating func lead(in fence: Fence) {
        term = fence
        seal = nil
    }

    var hasStoppedServer: Bool { phase == .stopping || phase == .committing }
}

/// What this member knows about an in-place restore besides the record in the store.
package struct RestoreState: Hashable, Sendable {
    package internal(set) var cutOver: CutOver?
    /// Why the last cut-over was abandoned; nil if this instance has abandoned none.
    var reason: String?
    /// Whether the transaction of a commit point may have been applied, or may still be. A new instance does not know.
    var mayBeCommitted = true
    /// The timeline of the recovered data that this instance has installed, or has seen running.
    var installed: Timeline?
    /// The timeline of the last committed restore that this instance has read.
    var seen: Timeline?
    /// The ``World/timelineAfterRestore`` for which PostgreSQL was last started with the primary's history.
    var startedFor: Timeline?
    /// The change of the key `promotions` that is in flight.
    var write: ClusterChange?
    /// The earliest time of the next one, after a failure.
    var nextWriteAt = Instant.distantPast

    package init() {}
}

/// What a rule wants to be done for a restore.
package enum RestoreStep: Hashable, Sendable {
    case switchOver
    case lead(Fence)
    case checkpoint
    case stop
    case commit(ClusterChange)
    case abandon(String)
}

extension World {
    /// The newest restore from which the cluster's data descends. A store that has gone back may have lost it.
    var restoreInForce: RestoreRecord? {
        guard let view else { return nil }
        let promotions = rollback.loss.flatMap { lostPromotions($0, view) } ?? view.promotions
        return promotions.restores.isEmpty || isStandbyCluster ? nil : promotions.restoreInForce
    }

    /// That restore, if this member's data is from before it.
    var missedRestore: RestoreRecord? {
        guard let restore = restoreInForce, let timeline = dataTimeline else { return nil }
        return timeline < restore.timeline ? restore : nil
    }

    /// The restore that a failover has revoked, if this member's data is from before both.
    var revokedRestore: RestoreRecord? {
        guard missedRestore == nil, !isStandbyCluster, let own = dataTimeline, let restores = view?.promotions.restores,
            !restores.isEmpty
        else { return nil }
        return restores.values.filter { $0.state == .revoked && $0.timeline > own }.max { $0.timeline < $1.timeline }
    }

    /// The lowest timeline that the cluster's primary can have, if a restore or its revocation lies ahead of this member's data.
    ///
    /// PostgreSQL follows the newest timeline that it finds, which is then the wrong one until it is given the primary's history.
    var timelineAfterRestore: Timeline? { missedRestore?.timeline ?? revokedRestore?.timeline.next }

    /// That primary, once it runs and the store has its history.
    package var restoredPrimary: UpstreamTarget? {
        guard let lowest = timelineAfterRestore, let leader = leaderTarget, let theirs = leaderTimeline,
            theirs >= lowest,
            view?.currentTimeline == theirs
        else { return nil }
        return missedRestore?.state != .committed || peers[leader.name]?.isAccepting == true ? leader : nil
    }

    /// Whether an operator has ordered a failover to this member, whose data is from before the restore.
    var returnsToFormerHistory: Bool { isOrderedToLead && missedRestore != nil }

    /// The later timelines of the former history, newest first, if this member starts in order to lead on that history.
    package var formerTimelines: [Timeline]? {
        guard returnsToFormerHistory || !isLedByOther && revokedRestore != nil, let own = dataTimeline,
            let promotions = view?.promotions
        else { return nil }
        // The failover revokes all restores that this data lacks. The timelines after an earlier revocation are the cluster's.
        let restored = promotions.restores.values.filter { $0.isCommitted && $0.timeline > own }.map(\.timeline).min()
        return promotions.records.filter { $0.value.isMade && $0.key > own && $0.key < restored ?? Timeline(.max) }.keys
            .sorted(by: >)
    }

    /// The newest timeline that such a member must not follow.
    package var unwantedTimeline: Timeline? { (missedRestore ?? revokedRestore)?.timeline }

    /// The restore whose cut-over the store shows as requested from this member.
    var requestedRestore: RestoreRecord? {
        guard let restore = view?.promotions.restore, restore.state == .requested, restore.member == me else {
            return nil
        }
        return restoreInForce?.timeline == restore.timeline ? nil : restore
    }

    /// Whether a member must become the leader for the cut-over of a restore.
    func isCuttingOver(_ name: String) -> Bool {
        view?.promotions.restore.map { $0.state == .requested && $0.member == name } ?? false
    }
}
