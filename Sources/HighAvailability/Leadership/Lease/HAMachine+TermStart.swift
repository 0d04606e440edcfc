import ClusterModel

/// The start of a term, from the outcome of a ``Claim`` to the first confirmed renewal.
extension HAMachine {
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
                record(
                    "lease.unknown", .warning, "it is unknown whether this member has acquired the leader key: \(why)")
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
            world.publication.nameCheck.forgetPredecessor()
            record(
                "lease.refused", .action, "another member was faster: this member did not acquire the leader key",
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
                "lease.resumed", .action, "this member still holds the leader key through the resumed session",
                [Fact("fence", leader.fence)])
            world.lease.resume()
            prove(leader.fence)
        // A release waits for the store's response. Otherwise a delayed release could delete a key that was acquired later.
        case .acquiring, .releasing, .proving, .held, .ending: break
        }
    }

    mutating func prove(_ fence: Fence) {
        world.election.end()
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
        world.election.end()
        world.server.noteGone(false)
        // An earlier instance may have told the guard a later deadline, when the session lived longer.
        emit(world.guardian.armedTerm == term.fence ? .shorten(term.fence, term.deadlines) : armed(term))
        record(
            "lease.acquired", .action, "this member is the leader: the lease is confirmed",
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
            world.migrations.movedTo != nil || world.store.id.session > 0 || world.store.facts?.isResumed == true
        {
            return .succeed(term.fence, term.deadlines)
        }
        return .arm(term.fence, term.deadlines)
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
        case .none: return isCandidate && lease.earlyProof != nil && usableProof == nil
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
}
