import ClusterModel

/// Takes the leader key, from the transaction to the first confirmed renewal.
extension HAMachine {
    mutating func acquire(settling request: FailoverRequest?, systemIdentifier: String?) {
        guard let view = world.view, world.store.facts != nil, world.lease.isNone else { return }
        if systemIdentifier == nil, world.isPreparedCandidate { return inherit(view, settling: request) }
        let id = newID()
        world.lease.acquire(id)
        send(.commit(id, acquisition(view, settling: request, systemIdentifier: systemIdentifier)))
    }

    /// The transaction that takes the leader key, provided that the other keys are still as in this view.
    mutating func acquisition(
        _ view: ClusterView, settling request: FailoverRequest?, systemIdentifier: String?
    ) -> ClusterChange {
        // The position in the store must be the one that this member compared itself with. The view may be older than
        // another member's whole term.
        var conditions: [ClusterCondition] = [
            .leaderAbsent, .statusVersion(view.statusVersion), .migrationVersion(view.migrationVersion),
        ]
        var writes: [ClusterWrite] = [.acquireLeader]
        // A migration of the last leader ends with its lease. Its switch compares this key.
        if view.migration?.state == .leaving { writes.append(.putMigration(nil)) }
        if view.syncVersion != nil { conditions.append(.syncVersion(view.syncVersion)) }
        if let request, view.failover == request {
            conditions.append(.failoverVersion(view.failoverVersion))
            // During a pause the request is the reason for the promotion, and is removed after it.
            let staysUntilPromoted = world.isPaused && request.candidate == world.me
            writes.append(.putFailover(staysUntilPromoted ? FailoverRequest(candidate: request.candidate) : nil))
        }
        // A new leader registers a cluster that the store has lost.
        let isLost = view.initialize == .absent && world.rollback.loss != nil
        if let systemIdentifier = systemIdentifier ?? (isLost ? world.systemIdentifier : nil) {
            if case .absent = view.initialize { conditions.append(.initializeAbsent) }
            writes.append(.putInitialize(systemIdentifier))
            if view.configuration == nil, let configuration = world.firstConfiguration {
                conditions.append(.configurationVersion(view.configurationVersion))
                writes.append(.putConfiguration(configuration))
            }
            if let sync = world.syncToRegister(view) {
                if view.syncVersion == nil { conditions.append(.syncVersion(nil)) }
                writes.append(.putSync(sync))
            }
        }
        // The version of `/sync` is the ballot: votes of an earlier vacancy name another one.
        if view.syncVersion != nil, !writes.contains(where: { if case .putSync = $0 { true } else { false } }) {
            var sync = world.isSynchronous ? world.syncInForce : view.sync
            // The old leader leads again.
            if sync.leader == world.me { sync.ended = nil }
            writes.append(.putSync(sync))
        }
        var status = view.status ?? ClusterStatus()
        status.acknowledged = AcknowledgedRules.afterElection(world)
        if world.mayBeUnfenced { status.unfenced = world.ownUnfencedRecord }
        if status != view.status ?? ClusterStatus() { writes.append(.putStatus(status)) }
        // Who had to turn away from the last leader follows from this list, and their answers count for this version.
        if view.failsafeVersion != nil || world.isFailsafeOn {
            conditions.append(.failsafeVersion(view.failsafeVersion))
        }
        if let list = view.failsafeList, list.majorityLeader != nil {
            // A leader that takes its key again still relies on its majority.
            writes.append(.putFailsafe((world.term == nil ? list.unanimous : list).stored))
        }
        writeEra(view, &conditions, &writes)
        // The records of timelines return with the leader key. This agent may end before it could write them
        // afterwards, and no other member may remember them.
        if let loss = world.rollback.loss, let promotions = world.lostPromotions(loss, view) {
            writes.append(.putPromotions(promotions))
        }
        return ClusterChange(if: conditions, writes)
    }

    /// The outcome of the transaction. The number of the leader key is not part of it, so the key is read.
    mutating func acquired(_ outcome: ChangeOutcome) {
        switch outcome {
        case .committed, .unknown:
            world.lease.resolve()
            world.store.reads.distrust(before: world.now)
            world.store.reads.want(at: world.now)
            world.store.renewals.due(at: world.now)
            if case .unknown(let why) = outcome {
                world.store.reads.resolve()
                record("lease.unknown", .warning, "it is unknown whether we got the leader key: \(why)")
            }
        case .refused(let why):
            world.lease.refuse(world.moment)
            world.store.reads.distrust(before: world.now)
            record("lease.refused", .action, "could not take the leader key: \(why)")
        case .notSent(let why):
            world.lease.refuse(world.moment)
            trouble(why)
        }
    }

    /// A view shows whether we have the leader key.
    mutating func settleAcquisition(_ view: ClusterView) {
        switch world.lease.phase {
        case .unresolved:
            if world.isLeaderKeyOurs, let leader = view.leader, !world.lease.endedTerms.contains(leader.fence) {
                return prove(leader.fence)
            }
            world.lease.leave()
            record(
                "lease.refused", .action, "another member was faster: we did not get the leader key",
                [Fact("leader", view.leader?.name)])
        case .none:
            // A resumed session still holds the leader key: this instance continues the term of the earlier one.
            guard world.isLeaderKeyOurs, let leader = view.leader, !world.isOver(leader.fence),
                !world.isOld(leader.fence), world.liveGrant == nil,
                world.sitsOutLostGrants == nil || world.server.mayAcknowledge,
                view.member(world.me)?.session == world.store.facts?.id, world.publication.member != nil,
                !clearsMarkFirst(view)
            else { return }
            record(
                "lease.resumed", .action, "we still hold the leader key through the resumed session",
                [Fact("fence", leader.fence)])
            prove(leader.fence)
        // A release ends with its own answer. If that is late, it must not meet a key that we have taken since.
        case .acquiring, .releasing, .proving, .held, .ending: break
        }
    }

    mutating func prove(_ fence: Fence) {
        world.succession.endRace()
        if let deadlines = world.usableProof {
            // Confirmed while the key was being read. That proof may be old already, so the next one is due now.
            begin(Term(fence: fence, deadlines: deadlines, since: world.now))
            return world.store.renewals.due(at: world.now)
        }
        world.lease.prove(fence, at: world.now)
        world.store.renewals.due(at: world.now)
    }

    mutating func begin(_ term: Term) {
        world.lease.begin(term)
        world.succession.endRace()
        world.server.noteGone(false)
        // An earlier instance may have told the guard a later deadline, when the session lived longer.
        emit(world.guardian.armedTerm == term.fence ? .shorten(term.fence, term.deadlines) : armed(term))
        record(
            "lease.acquired", .action, "we are the leader: the lease is confirmed",
            [
                Fact("fence", term.fence), Fact("granted_ms", milliseconds: term.deadlines.granted),
                Fact("left_ms", milliseconds: term.deadlines.end - world.now),
            ])
        world.failsafe.proved(at: world.now)
        world.memory.heard(of: term.fence)
        forgetGrant()
        world.server.samples.due(at: min(world.server.samples.nextAt, world.now + .milliseconds(20)))
    }

    /// Moves the guard's deadline, to another number if the same leadership goes on in another store or session. In failsafe mode
    /// the guard accepts the number of a leader key that was taken again.
    func armed(_ term: Term) -> Effect {
        if let known = world.guardian.armedTerm, known != term.fence, known.era < term.fence.era,
            world.server.mayAcknowledge, world.guardian.posture != .failsafe,
            // An earlier instance may have changed the session, and ended before it could tell the guard.
            world.moves.movedTo != nil || world.store.id.session > 0 || world.store.facts?.isResumed == true
        {
            return .succeed(term.fence, term.deadlines)
        }
        return .arm(term.fence, term.deadlines)
    }

    /// The leader may be gone. This member confirms its session and learns the positions of the others before the key
    /// expires.
    mutating func suspect(_ cause: String) {
        guard let leader = world.view?.leader, leader.name != world.me else { return }
        world.succession.suspect(cause, at: world.now)
        world.store.renewals.due(at: world.now)
        world.server.samples.due(at: world.now)
        world.store.reads.want()
        record("leader.suspected", .action, cause, [Fact("leader", leader.name)])
        askPeers()
    }
}

extension World {
    /// A renewal from before the term with which the term may begin: there is time left for the next one, and for a promotion.
    var usableProof: LeaseDeadlines? {
        guard let proof = lease.earlyProof, let facts = store.facts else { return nil }
        // Through a ZooKeeper follower, to which a session can move at any time, a renewal that is sent at once may not
        // extend the lease.
        let needed = proof.neededForPromotion(renewalInterval: facts.renewalInterval)
        return now + facts.renewalInterval * 3 / 2 < proof.finish && now + needed < proof.end ? proof : nil
    }

    /// Whether this member is to lead, and waits for a renewal that leaves it enough time.
    var lacksLongLease: Bool {
        switch lease.phase {
        case .proving: return true
        case .none: return candidacy.call != nil && lease.earlyProof != nil && usableProof == nil
        case .held(let term):
            guard isRunningStandby, !isStandbyCluster, let facts = store.facts else { return false }
            return term.deadlines.end - now <= term.deadlines.neededForPromotion(renewalInterval: facts.renewalInterval)
        case .acquiring, .unresolved, .ending, .releasing: return false
        }
    }

    /// Whether this member does not take up this term again, although it may still hold the leader key.
    func isOver(_ fence: Fence) -> Bool {
        lease.endedTerms.contains(fence) || !isPaused && settings.requiresGuard && guardian.hasEnded(fence)
    }

    /// The dynamic configuration with which a cluster begins: the last one that was seen, or `bootstrap.dcs`.
    var firstConfiguration: JSONObject? { memory.configuration ?? settings.bootstrapConfiguration }

    /// The `/sync` that returns together with the leader key, if the store has lost it; nil: none is needed, or none is
    /// known. Without it, members that have started since could lead without what a former primary has acknowledged.
    func syncToRegister(_ view: ClusterView) -> SyncState? {
        guard isSynchronous, view.sync.isEmpty else { return nil }
        if !syncInForce.isEmpty { return syncInForce }
        // No member knows any more which standbys have everything. The former primary has it.
        return RaceRules.wasPrimary(self) ? SyncState(leader: me) : nil
    }
}
