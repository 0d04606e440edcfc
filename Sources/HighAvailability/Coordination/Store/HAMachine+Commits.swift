import ClusterModel

/// Changes of the store, and what follows from their outcomes.
extension HAMachine {
    @discardableResult
    mutating func commit(_ change: ClusterChange, _ purpose: CommitPurpose) -> EffectID {
        let id = newID()
        world.store.begin(id, purpose)
        send(.commit(id, change))
        return id
    }

    mutating func committed(_ id: EffectID, _ outcome: ChangeOutcome) {
        if retaken(id, outcome) { return }
        let purpose = world.store.end(id)
        if case .unknown = outcome, world.isSynchronous || world.managesStandbySlots {
            switch purpose {
            // A write of `/sync` that arrives late would let a member lead that lacks commits.
            case .record(.sync)?, .promotionIntent?, .releaseWithWrites?, .takeover?: world.store.reads.resolve()
            default: break
            }
        }
        // A write of `status` that arrives late could erase the record of an unfenced leader.
        if case .unknown = outcome, purpose == .record(.status) || purpose == .unfenced { world.store.reads.resolve() }
        if case .acquiring(id) = world.lease.phase { return acquired(outcome) }
        switch purpose {
        case .cutOver: return cutOver(outcome)
        case .revokeMigration: return revoked(outcome)
        case .announceMigration: announced(id, outcome)
        case .restore: return restoreWritten(outcome)
        case .rename: return renamed(outcome)
        case .takeover: return deposed(outcome)
        case .member: return memberWritten(outcome)
        case .promotionIntent: if announcedPromotion(id, outcome) { return }
        case .initialize: return initialized(outcome)
        case .releaseWithWrites:
            guard case .releasing = world.lease.phase else { break }
            switch outcome {
            case .committed, .unknown: released(outcome)
            // The candidate needs votes then.
            case .refused, .notSent: releaseAlone()
            }
        case .lastRelease: released(outcome)
        case .abandonBootstrap:
            if let why = world.bootstrap.takeExit() { return leave(1, why) }
        case .record(.status) where outcome.isCommitted:
            // The view shows what we wrote already.
            return settleRemovals()
        case .failover, .finalStatus, .request, .unfenced, .formerSync:
            world.store.reads.distrust(before: world.now)
        case .removeMember, .registerBootstrap, .record, .clearMigration, nil: break
        }
        settleRequests(commit: id, outcome)
        if !outcome.isCommitted { world.upkeep.wait(until: world.now + .milliseconds(500)) }
        world.upkeep.changed(at: world.now)
        world.store.reads.want()
    }

    /// The key `initialize` was created, or another member was faster.
    private mutating func initialized(_ outcome: ChangeOutcome) {
        world.store.reads.distrust(before: world.now)
        world.bootstrap.giveUpClaim()
        switch outcome {
        case .committed: world.bootstrap.claim()
        case .unknown:
            // A key that is found there counts as ours. If it is another member's, the commit that ends the bootstrap
            // lets only the first of the two through.
            world.bootstrap.claim()
            world.store.reads.resolve()
        case .notSent(let why):
            world.jobs.wait(until: world.now + .milliseconds(500))
            trouble(why)
        case .refused: break
        }
    }
}

extension ChangeOutcome {
    var isCommitted: Bool {
        if case .committed = self { return true }
        return false
    }
}

extension World {
    /// The condition that we hold the leader key, in this very term. Without the version, a late write of an earlier
    /// term with the same session would still go through.
    func leaderIsOurs(_ fence: Fence?) -> [ClusterCondition] {
        guard let fence, let leader = view?.leader, isLeaderKeyOurs, leader.fence == fence else {
            return [.leaderIsOurs]
        }
        return [.leaderIsOurs, .leaderVersion(leader.version)]
    }
}
