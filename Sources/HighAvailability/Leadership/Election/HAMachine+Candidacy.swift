import ClusterModel

/// A switchover, on the member that takes over.
extension HAMachine {
    /// What the leader says about a handover.
    mutating func noteHandover(_ status: PeerStatus) {
        guard world.lease.isNone, let holder = world.memory.lastHolder, holder.name == status.name else { return }
        guard let notice = status.handover, notice.candidate == world.me, notice.term == holder.fence else {
            return endCandidacy()
        }
        let now = world.now
        if world.election.candidacy?.notice.term == notice.term {
            world.election.candidacy?.hear(notice, at: now)
            return
        }
        world.election.candidacy = Candidacy(notice, from: status.name, at: now)
        record(
            "switchover.prepare", .action,
            "\(status.name) is switching over to this member: preparing for the promotion",
            [Fact("from", status.name), Fact("fence", notice.term)])
        world.store.renewals.due(at: now)
        world.store.reads.want()
        world.server.samples.hurry(at: now)
        persistGrant()
    }

    mutating func keepCandidacy() {
        guard let candidacy = world.election.candidacy else { return }
        if let attempt = candidacy.attempt, world.lease.phase != .acquiring(attempt.id) { giveUp(attempt) }
        if let leader = world.view?.leader, leader.fence != candidacy.notice.term,
            world.election.candidacy?.attempt == nil
        {
            return endCandidacy()
        }
        // The shutdown checkpoint arrives within a moment.
        if let since = candidacy.finalAt, !world.hasAllWALOfLeader, let sample = world.sample {
            let pause = max(.milliseconds(3), (world.now - since) / 4)
            world.server.samples.hurry(at: max(world.server.samples.soonest, sample.takenAt + pause))
        }
    }

    private mutating func endCandidacy() {
        guard world.isCandidate else { return }
        world.election.candidacy = nil
        if world.lease.isNone { world.lease.keep(proof: nil) }
    }

    // MARK: - The leader key

    /// Sends the transaction. The marker of the promotion goes to disk meanwhile.
    mutating func acquireAsCandidate(_ id: EffectID, _ authorization: Authorization) {
        if let leader = world.view?.leader {
            record("leader.none", .action, "the cluster has no leader", [Fact("before", leader.name)])
        }
        var attempt = Candidacy.Attempt(id: id, authorization: authorization)
        if let marker = authorization.marker {
            let writing = newID()
            // If the agent dies now, the next one cannot tell from its records that the promotion did not happen. If
            // another member is then promoted to the same number, this one can be copied needlessly.
            attempt.formerMarker = world.lineage.marker
            attempt.writing = writing
            world.lineage.mark(marker, isUsed: false)
            emit(.persistMarker(writing, marker))
        }
        world.election.candidacy?.attempt = attempt
        world.lease.acquire(id, keepsProof: true)
        send(.exchange(id, authorization.change))
    }

    /// The transaction has gone through. The term begins without a read: the store has told its number, and the key lives as
    /// long as the session, which is confirmed. Returns false if the store has to be read after all.
    mutating func acquiredAsCandidate(_ id: EffectID, _ versions: WrittenVersions) -> Bool {
        guard let candidacy = world.election.candidacy, let attempt = candidacy.attempt, attempt.id == id,
            case .acquiring(id) = world.lease.phase, let version = versions.leader, let before = world.view,
            let session = world.store.facts?.id, world.usableProof != nil,
            // A late answer must not put the view back.
            before.revision.number < version.created || before.leader?.version == version,
            world.rollback.loss == nil, before.era ?? 0 == candidacy.notice.term.era
        else { return false }
        let fence = Fence(era: before.era ?? 0, number: version.created)
        var view = before
        view.leader = ClusterView.Leader(name: world.me, session: session, version: version, fence: fence)
        for write in attempt.authorization.change.writes {
            switch write {
            case .putFailover(let request): view.failover = request
            case .putSync(let sync): view.sync = sync
            case .putStatus(let status): view.status = status
            case .putPromotions(let records): view.promotions = records
            default: break
            }
        }
        world.store.show(view)
        world.store.reads.distrust(before: world.now)
        world.upkeep.changed(at: world.now)
        noteLeader(view, before: before)
        world.lease.resolve()
        prove(fence)
        // Otherwise the promotion is prepared as after any election.
        guard let marker = attempt.authorization.marker, attempt.writing != nil || attempt.isWritten else {
            return true
        }
        world.election.candidacy?.attempt = nil
        world.lineage.name(marker.fence, in: fence)
        enterPromotion(.preparing(fence, marker.timeline, marker: attempt.writing, intent: nil))
        return true
    }

    /// The marker says again which promotion has created our timeline.
    private mutating func giveUp(_ attempt: Candidacy.Attempt) {
        world.election.candidacy?.attempt = nil
        guard let marker = attempt.authorization.marker, world.lineage.marker == marker else { return }
        guard let former = attempt.formerMarker else { return clearMarker() }
        mark(former)
    }
}
