import ClusterModel

/// A promotion that fails leaves the cluster as able to elect as it was before.
///
/// Before a promotion, `sync` names the new leader alone. The record of the promotion keeps the former value. If PostgreSQL
/// never leaves recovery it has acknowledged nothing, so that value is as safe as it was, and this member restores it: together
/// with the release of the leader key, or later if the key has expired.
extension HAMachine {
    mutating func keepFormerSync() -> Instant? {
        guard let view = world.view, view.leader == nil, world.lease.isNone, world.store.facts != nil,
            world.isViewFresh, !world.stopping.isLeaving, !world.store.isCommitting(.formerSync),
            let former = world.syncToRestore
        else { return nil }
        guard world.now >= world.upkeep.nextAt else { return world.upkeep.nextAt }
        noteRestoring(former)
        commit(ClusterChange(if: [.leaderAbsent, .syncVersion(view.syncVersion)], [.putSync(former)]), .formerSync)
        return nil
    }

    mutating func noteRestoring(_ former: SyncState) {
        record(
            "sync.restored", .action,
            "this member was not promoted: restoring /sync, so that the previously eligible members can be promoted again",
            [
                Fact("sync_leader", former.leader), Fact("quorum", number: former.quorum),
                Fact("sync_standby", former.standbys),
            ])
    }
}

extension World {
    /// The `sync` that this member has replaced for a promotion which has not happened so far.
    var syncBeforePromotion: SyncState? {
        guard let view, view.sync.leader == me, view.sync == SyncState(leader: me), syncInForce == view.sync,
            let (timeline, record) = view.promotions.records.max(by: { $0.key < $1.key }), record.leader == me,
            !record.isMade, let own = dataTimeline, own < timeline, !isRunningPrimary
        else { return nil }
        return record.formerSync
    }

    /// The same once it is certain that the promotion does not happen any more.
    var syncToRestore: SyncState? {
        // The guard reports a promote signal that an earlier agent has given.
        guard let former = syncBeforePromotion, !server.mayAcknowledge, guardian.isReady || !isServerUp else {
            return nil
        }
        return isRunningStandby || control?.isStandby == true ? former : nil
    }
}
