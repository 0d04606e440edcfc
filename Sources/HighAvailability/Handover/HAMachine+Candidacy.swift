import ClusterModel

/// A planned change of leader, carried out by the one that takes over.
extension HAMachine {
    /// What the leader says about a handover.
    mutating func noteHandover(_ status: PeerStatus) {
        guard world.lease.isNone, let holder = world.memory.lastHolder, holder.name == status.name else { return }
        guard let notice = status.handover, notice.candidate == world.me, notice.term == holder.fence else {
            return endCandidacy()
        }
        guard world.candidacy.hear(notice, from: status.name, at: world.now) else { return }
        record(
            "switchover.prepare", .action, "\(status.name) hands over to this member: preparing",
            [Fact("from", status.name), Fact("fence", notice.term)])
        world.store.renewals.due(at: world.now)
        world.store.reads.want()
        world.server.samples.hurry(at: world.now)
        persistGrant()
    }

    mutating func keepCandidacy() {
        if let attempt = world.candidacy.attempt, world.lease.phase != .acquiring(attempt.id) { giveUp(attempt) }
        guard let call = world.candidacy.call else { return }
        if let leader = world.view?.leader, leader.fence != call.notice.term, world.candidacy.attempt == nil {
            return endCandidacy()
        }
        // The shutdown checkpoint arrives within a moment.
        if call.notice.final != nil, !world.hasAllWALOfLeader, let sample = world.sample {
            world.server.samples.hurry(at: max(world.server.samples.soonest, sample.takenAt + pauseForWAL(call)))
        }
    }

    private func pauseForWAL(_ call: Candidacy.Call) -> Duration {
        max(.milliseconds(3), (world.now - (call.finalAt ?? world.now)) / 4)
    }

    private mutating func endCandidacy() {
        guard world.candidacy.call != nil else { return }
        world.candidacy.end()
        if world.lease.isNone { world.lease.keep(proof: nil) }
    }

    // MARK: - The leader key

    /// Takes the leader key on the leader's word.
    mutating func inherit(after release: HandoverNotice.Release) -> Bool {
        guard var view = world.view else { return false }
        if let leader = view.leader {
            record("leader.none", .action, "the cluster has no leader", [Fact("before", leader.name)])
        }
        world.callbacks.leads(because: reason)
        view.statusVersion = release.statusVersion
        (view.sync, view.syncVersion) = (release.sync, release.syncVersion)
        let request = view.failover.flatMap { $0.scheduledAt.map { $0 > world.wall } == true ? nil : $0 }
        inherit(view, settling: request)
        return false
    }

    /// One transaction takes the leader key and announces the promotion. The marker goes to disk meanwhile.
    mutating func inherit(_ view: ClusterView, settling request: FailoverRequest?) {
        var change = acquisition(view, settling: request, systemIdentifier: nil)
        change.conditions += [
            .failoverVersion(view.failoverVersion), .promotionsVersion(view.promotionsVersion),
            .configurationVersion(view.configurationVersion),
        ]
        let marker = CandidacyRules.marker(world, view)
        let isAlone = marker != nil && world.leadsAloneFirst(after: view.sync)
        change.writes.removeAll { if case .putSync = $0 { true } else { false } }
        if isAlone || view.syncVersion != nil {
            change.conditions.append(.syncVersion(view.syncVersion))
            change.writes.append(.putSync(isAlone ? SyncState(leader: world.me) : view.sync))
        }
        var attempt = Candidacy.Attempt(id: newID(), change: change, marker: marker)
        if let marker {
            attempt.change.writes.append(
                .putPromotions(
                    world.promotions(
                        announcing: marker.timeline, as: marker.fence, replacing: isAlone ? view.sync : nil)))
            attempt.formerMarker = world.lineage.marker
            let writing = newID()
            attempt.writing = writing
            world.lineage.mark(marker, isUsed: false)
            emit(.persistMarker(writing, marker))
        }
        world.candidacy.begin(attempt)
        world.lease.acquire(attempt.id, keepsProof: true)
        send(.exchange(attempt.id, attempt.change))
    }

    /// The transaction has gone through. The term begins without a read: the store has told its number, and the key lives as
    /// long as the session, which is confirmed. Returns false if the store has to be read after all.
    mutating func inherited(_ id: EffectID, _ versions: WrittenVersions) -> Bool {
        guard let attempt = world.candidacy.attempt, attempt.id == id, case .acquiring(id) = world.lease.phase,
            let version = versions.leader, let before = world.view, let session = world.store.facts?.id,
            world.usableProof != nil,
            // A late answer must not put the view back.
            before.revision.number < version.created || before.leader?.version == version,
            world.rollback.loss == nil, before.era ?? 0 == world.candidacy.call?.notice.term.era
        else { return false }
        let fence = Fence(era: before.era ?? 0, number: version.created)
        var view = before
        view.leader = ClusterView.Leader(name: world.me, session: session, version: version, fence: fence)
        for write in attempt.change.writes {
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
        // Otherwise the promotion is prepared as after any race.
        guard let marker = attempt.marker, attempt.writing != nil || attempt.isWritten else { return true }
        world.candidacy.endAttempt()
        world.lineage.name(marker.fence, in: fence)
        enterPromotion(.preparing(fence, marker.timeline, marker: attempt.writing, intent: nil))
        return true
    }

    /// The marker says again which promotion has created our timeline.
    private mutating func giveUp(_ attempt: Candidacy.Attempt) {
        world.candidacy.endAttempt()
        guard let marker = attempt.marker, world.lineage.marker == marker else { return }
        guard let former = attempt.formerMarker else { return clearMarker() }
        mark(former)
    }
}
