import ClusterModel

/// The transactions that make a restored history the cluster's, and that take it back.
extension World {
    /// Replaces everything in the store that describes the old history.
    ///
    /// An election or a takeover that was decided from an older view compares `status` or `sync`, and is refused. ZooKeeper
    /// notifies the other members of `sync` and `failover`, so both are written even if they stay the same.
    func commitPoint(of restore: RestoreRecord, _ seal: RestoreSeal, in fence: Fence, _ view: ClusterView)
        -> ClusterChange
    {
        var committed = restore
        committed.state = .committed
        var promotions = view.promotions.with(committed)
        promotions.records[restore.timeline] = .init(leader: me, fence: fence, isMade: true)
        return ClusterChange(
            if: leaderIsOurs(fence) + [
                .promotionsVersion(view.promotionsVersion), .failoverVersion(view.failoverVersion),
                .configurationVersion(view.configurationVersion),
            ],
            [
                .putPromotions(promotions), .putHistory(history(of: seal, view)), .putStatus(status(of: seal, view)),
                .putSync(isSynchronous ? SyncState(leader: me) : SyncState()), .putFailover(nil),
            ])
    }

    /// The ancestors of the restored timeline. All other timelines become orphans.
    private func history(of seal: RestoreSeal, _ view: ClusterView) -> TimelineHistory {
        var rows = seal.ancestry.steps.map { step in
            view.history?.rows.first { $0.timeline == step.timeline && $0.switchLSN == step.switchpoint }
                ?? TimelineHistory.Row(timeline: step.timeline, switchLSN: step.switchpoint, reason: step.reason)
        }
        if let last = rows.indices.last {
            rows[last].timestamp = wall.iso8601()
            rows[last].newLeader = me
        }
        let limit = settings.maxTimelinesHistory
        return TimelineHistory(rows: limit > 0 ? Array(rows.suffix(limit)) : rows)
    }

    /// No position is beyond the start of the restored timeline.
    private func status(of seal: RestoreSeal, _ view: ClusterView) -> ClusterStatus {
        let fork = seal.ancestry.steps.last?.switchpoint ?? .zero
        var status = view.status ?? ClusterStatus()
        status.optime = fork
        // A logical slot stays listed. Otherwise it would be created again, and its client would not notice the restore.
        let logical = settings.slots.reserved.union(settings.slots.permanentLogical.map(\.name))
        status.slots = status.slots.filter { logical.contains($0.key) }.mapValues { min($0, fork) }
        status.failoverSlots = []
        status.logicalClients?.isBeforeRestore = true
        status.acknowledged =
            isSynchronous
            ? AcknowledgedPosition(
                systemIdentifier: seal.systemIdentifier, timeline: seal.ancestry.timeline, position: fork) : nil
        return status
    }

    /// The records without the restores that this member's data lacks, for a failover that an operator has ordered to it; nil
    /// if it lacks none.
    func revokingRestores(in promotions: PromotionRecords) -> PromotionRecords? {
        guard returnsToFormerHistory, let own = dataTimeline else { return nil }
        return promotions.revokingRestores(after: own)
    }
}
