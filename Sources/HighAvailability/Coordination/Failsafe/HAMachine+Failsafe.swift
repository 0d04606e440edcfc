import ClusterModel

/// Failsafe mode on the leader: a term goes on without the store while enough members agree that no other can lead.
extension HAMachine {
    /// Asks all members each quarter of a lease while the store does not confirm the lease.
    mutating func keepFailsafe() -> Instant? {
        let grants = keepGrants()
        saveLeadership()
        let rounds = keepTerm()
        return world.earliest(grants, rounds)
    }

    private mutating func keepTerm() -> Instant? {
        guard let term = world.term else { return keepInheritedTerm() }
        // During the switch to another store, it is not settled which store's lease the grants would replace.
        guard !term.isFrozen, !world.isPaused, world.isFailsafeOn,
            world.server.mayAcknowledge || world.isolation.isStopped, world.migration?.isCutting != true
        else {
            world.failsafe.cancelRound()
            return nil
        }
        // During a migration the deadlines may be those of the next store, whose lease says nothing about this one's renewals.
        let deadlines = world.migration?.heldBack ?? term.deadlines
        let lease = deadlines.granted
        let unconfirmed = world.failsafe.provenAt + roundInterval(lease) * 3 / 2
        // Through a ZooKeeper follower, renewals can be confirmed without extending the lease, even the last attempt.
        let nearEnd = max(deadlines.finish, term.deadlines.finish) - RenewalPlan.timeForLastAttempt(in: lease) / 2
        let isConfirmed = world.failsafe.leaseLost == nil && world.store.trouble == nil && world.now < unconfirmed
        return keepRounds(term.fence, isConfirmed ? narrowed(lease) : lease, overdue: min(unconfirmed, nearEnd))
    }

    /// A store that has returned with much shorter sessions never promises as much as grants of the former length.
    /// Grants of half the length still extend the term, so each round comes closer to the store's lease.
    private func narrowed(_ lease: Duration) -> Duration {
        guard world.failsafe.isActive, let granted = world.store.facts?.granted else { return lease }
        return min(lease, max(granted, lease / 2))
    }

    /// A new instance asks for grants if the store does not answer it, because the guard's deadline is running.
    private mutating func keepInheritedTerm() -> Instant? {
        guard let saved = world.inheritedLeadership, case .up(_, let since) = world.server.phase else {
            // A grant that nobody needs would keep its member out of the next election.
            if case .ending(let term, _) = world.lease.phase, !world.server.mayAcknowledge {
                endFailsafe("this member's term has ended", of: term.fence)
            }
            world.failsafe.reset()
            return nil
        }
        return keepRounds(saved.fence, saved.lease, overdue: since + saved.lease / (world.view == nil ? 10 : 3))
    }

    /// Keeps term and lists on disk for the next instance.
    mutating func saveLeadership() {
        if let saved = world.grants.inherited {
            let isShown = world.view.map { $0.leader?.fence == saved.fence && $0.leader?.name == world.me } ?? true
            if world.term == nil, isShown, !world.isPaused { return }
            world.grants.dropInherited()
        }
        guard world.view != nil else { return }
        var wanted: SavedLeadership?
        if let term = world.term, !term.isFrozen, world.isFailsafeOn, world.migration == nil {
            wanted = SavedLeadership(fence: term.fence, lease: term.deadlines.granted, lists: world.failsafeLists)
        }
        guard wanted != world.grants.record.leadership else { return }
        world.grants.remember(leadership: wanted)
        persistGrant()
    }

    private mutating func keepRounds(_ fence: Fence, _ lease: Duration, overdue: Instant) -> Instant? {
        if let round = world.failsafe.round {
            if world.now < round.until { return round.until }
            world.failsafe.expire(at: world.now)
        }
        guard world.failsafe.leaseLost != nil || world.store.trouble != nil || world.now >= overdue else {
            return overdue
        }
        if world.now < world.failsafe.nextRoundAt { return world.failsafe.nextRoundAt }
        guard let peers = world.failsafePeers else { return nil }
        cancelMigration("the old store does not respond, so the leader needs failsafe mode")
        return beginRound(fence, lease, peers)
    }

    private func roundInterval(_ lease: Duration) -> Duration {
        LeaseDeadlines.renewalInterval(granted: lease, wished: lease / 4) ?? lease / 4
    }

    private mutating func beginRound(_ fence: Fence, _ lease: Duration, _ peers: [PeerAddress]) -> Instant? {
        let id = newID()
        let interval = roundInterval(lease)
        // Cancelled a little before the next one is due: two may fail, and a third still begins before F.
        let within = max(interval - Self.renewalPause, .milliseconds(100))
        let round = FailsafeRound(
            id: id, sent: world.now, waiting: Set(peers.map(\.name)), asked: lease, lasts: lease,
            until: world.now + within)
        world.failsafe.begin(round, next: world.now + interval)
        if peers.isEmpty {
            // No other member may lead, so there is no member to ask, and the guard hears of failsafe mode at once.
            judgeRound()
            let posture = keepPosture()
            return world.earliest(posture, world.failsafe.nextRoundAt)
        }
        var request = grantRequest(
            lasts: lease, fence, round: id.number, slots: world.sample.map(world.slotPositions) ?? [:])
        request.isByMajority = world.leadsByMajority
        emit(.requestGrants(id, peers, request, within: within))
        return round.until
    }

    private func grantRequest(
        lasts: Duration, _ fence: Fence?, round: UInt64, slots: [String: LSN] = [:]
    ) -> GrantRequest {
        GrantRequest(
            name: world.me, connURL: world.connURL, apiURL: world.identity.apiURL, lasts: lasts, fence: fence,
            round: round, instance: world.identity.nonce, slots: slots)
    }

    mutating func handle(_ answer: GrantAnswer, toRound id: EffectID, from name: String) {
        guard let round = world.failsafe.round, round.id == id, round.waiting.contains(name) else { return }
        if case .granted(let lasts, _) = answer {
            world.failsafe.granted(by: name, lasts: lasts, ttl: world.settings.ttl)
        } else if let why = answer.objection, world.failsafe.missed(name, why, isRefusal: answer.isRefusal) {
            record(
                "failsafe.missing", .warning, "\(name) does not agree to failsafe mode: \(why)", [Fact("member", name)])
        }
        judgeRound()
    }

    /// Goes on as soon as enough members have granted, and gives the round up as soon as too few are left.
    private mutating func judgeRound() {
        guard let round = world.failsafe.round else { return }
        if !round.isComplete {
            guard world.isEnough(round.granted.union(round.waiting)) else {
                return world.failsafe.endIncomplete(at: world.now)
            }
            guard world.isEnough(round.granted) else { return }
            world.failsafe.complete()
            if let saved = world.inheritedLeadership { inherit(saved, round) }
            if let term = world.term { complete(round, term) }
        }
        if round.waiting.isEmpty { world.failsafe.cancelRound() }
    }

    /// Takes up the term of the previous instance. Only grants count until the store has shown the leader key.
    private mutating func inherit(_ saved: SavedLeadership, _ round: FailsafeRound) {
        let deadlines = LeaseDeadlines(notExpiredBefore: round.sent + round.lasts, granted: saved.lease)
        guard world.now < deadlines.finish else { return }
        record(
            "failsafe.inherited", .action,
            "continuing as the leader in failsafe mode after a restart of the agent, without the store",
            [Fact("fence", saved.fence)])
        if let sample = world.sample { adoptNames(sample) }
        begin(Term(fence: saved.fence, deadlines: deadlines, since: world.now))
        _ = world.failsafe.lose("the store has not confirmed the lease since this agent started", at: world.now)
    }

    private mutating func complete(_ round: FailsafeRound, _ term: Term) {
        let known = world.deadlines(of: term)
        // As with renewals: a round that began after F, or was answered after Q, never counts.
        guard round.sent <= known.finish, world.now <= known.quit else { return }
        let deadlines = LeaseDeadlines(
            notExpiredBefore: round.sent + round.lasts, granted: min(term.deadlines.granted, round.asked))
        guard deadlines.end > world.failsafe.deadlines?.end ?? .distantPast, world.now < deadlines.finish else {
            return
        }
        if world.failsafe.extend(to: deadlines, at: world.now) {
            world.publication.outdate()
            record(
                "failsafe.active", .warning,
                "FAILSAFE: the store is unreachable or does not extend the lease, and \(world.leadsByMajority ? "a majority" : "every member") agrees that this member stays the leader",
                [
                    Fact("fence", term.fence), Fact("trouble", world.failsafe.leaseLost ?? world.store.trouble),
                    Fact("members", round.granted.sorted()),
                    Fact("left_ms", milliseconds: deadlines.end - world.now),
                ])
        }
        if deadlines.end > term.deadlines.end, let moved = world.lease.move(to: deadlines) { emit(armed(moved)) }
    }

    /// Gives the grants back, because the store confirms the lease, or PostgreSQL has stopped for good.
    mutating func endFailsafe(_ why: String, of endedTerm: Fence? = nil) {
        // Patroni does not know that a grant can be given back, and would take the message for another request.
        let ours = world.failsafe.grantors.union(world.otherMembers.filter(\.isMatriarch).map(\.name))
        let asked = (world.failsafePeers ?? []).filter { ours.contains($0.name) }
        let round = world.failsafe.lastRound
        let wasActive = world.failsafe.isActive
        world.failsafe.end()
        guard round > 0 else { return }
        if !asked.isEmpty {
            let request = grantRequest(lasts: .zero, endedTerm ?? world.term?.fence, round: round)
            emit(.requestGrants(newID(), asked, request, within: .seconds(2)))
        }
        if wasActive {
            world.publication.outdate()
            record("failsafe.end", .action, "failsafe mode has ended: \(why)", [])
        }
    }

    // MARK: - A lost leader key

    /// Whether the term survives the loss of the lease in the store, because of the grants.
    mutating func survives(lossOf term: Term, _ reason: String) -> Bool {
        guard !term.isFrozen, !world.isPaused, world.handover == nil, world.server.mayAcknowledge, world.isGranted,
            world.migration == nil
        else { return false }
        if world.failsafe.lose(reason, at: world.now) {
            record(
                "failsafe.leaseGone", .warning,
                "the store has lost the leader key, but no other member can take it: this member stays the leader in failsafe mode",
                [Fact("fence", term.fence), Fact("why", reason)])
        }
        world.store.reads.want()
        return true
    }

    /// Judges what a view says about the leader key while this member leads.
    mutating func judgeOwnKey(_ view: ClusterView) {
        guard let term = world.term else { return }
        guard let leader = view.leader else {
            world.failsafe.note(oldKey: false, at: world.now)
            if case .unresolved = world.failsafe.retake { world.failsafe.retake(.none) }
            if view.requestedAt >= term.since { loseLease("the leader key has disappeared from the store", .immediate) }
            return
        }
        let isOurs = leader.name == world.me && leader.session == world.store.facts?.id
        if isOurs, leader.fence == term.fence {
            world.failsafe.note(oldKey: false, at: world.now)
            // The next renewal ends it.
            if world.failsafe.isActive { world.store.renewals.due(at: world.now) }
            return
        }
        guard view.requestedAt >= term.since else { return }
        if isOurs, world.failsafe.leaseLost != nil, leader.fence > term.fence { return retakenKey(leader.fence) }
        let since = world.failsafe.note(oldKey: true, at: world.now)
        let isPast = leader.fence <= term.fence && world.failsafe.isActive && world.isGranted
        let isAlive =
            leader.name != world.me
            && (world.peers[leader.name].map { $0.isInRecovery == false && $0.askedAt >= since } ?? false)
        guard isPast, !isAlive, world.now - since < term.deadlines.granted * FailsafeRules.oldKeyLeases else {
            return lose(term, "another member holds the leader key", .immediate)
        }
        // The store went back, and shows a leader key whose session expires soon.
        loseLease("the store shows a leader key from the older term \(leader.fence)", .immediate)
        if isOurs { giveUpOldKey(leader.fence) }
    }

    /// One of our old sessions was restored together with its leader key, and lives. Only the end of that session makes
    /// room for the leader key of this term. The grants hold meanwhile.
    private mutating func giveUpOldKey(_ fence: Fence) {
        guard let term = world.term, world.failsafe.leaseLost != nil, world.store.facts != nil else { return }
        record(
            "failsafe.oldEntry", .action,
            "the store shows this member's leader key from an older term: closing the session that holds it",
            [Fact("entry_fence", fence), Fact("fence", term.fence)])
        send(.closeSession(abandon: false))
        forgetSession(retryAt: world.now)
        world.store.reads.forgetOutcomes()
    }

    // MARK: - Taking it again

    /// Takes the outcome of a commit. Returns false if it was not the one that takes the leader key again.
    mutating func retaken(_ id: EffectID, _ outcome: ChangeOutcome) -> Bool {
        guard case .committing(id) = world.failsafe.retake else { return false }
        switch outcome {
        case .committed, .unknown:
            world.failsafe.retake(.unresolved)
            world.store.reads.distrust(before: world.now)
            world.store.reads.want(at: world.now)
            if case .unknown = outcome { world.store.reads.resolve() }
        case .refused(let why):
            world.failsafe.retake(.none)
            world.store.reads.distrust(before: world.now)
            world.lease.wait(until: world.now + .milliseconds(200))
            record("lease.refused", .action, "could not take the leader key: \(why)")
        case .notSent(let why):
            world.failsafe.retake(.none)
            world.lease.wait(until: world.now + .milliseconds(200))
            trouble(why)
        }
        world.store.reads.want()
        return true
    }

    /// A view shows the leader key that was taken again.
    private mutating func retakenKey(_ fence: Fence) {
        switch world.failsafe.retake {
        case .unresolved, .none:
            world.failsafe.retake(.proving(fence, since: world.now))
            world.store.renewals.due(at: world.now)
        case .committing, .proving: break
        }
    }

    /// The leader key that was taken again is confirmed. It begins a term of its own, without a gap.
    mutating func begin(retaken fence: Fence, _ deadlines: LeaseDeadlines, after term: Term) {
        world.lease.noteEnded(term.fence)
        endFailsafe("this member holds the leader key again")
        begin(Term(fence: fence, deadlines: deadlines, since: world.now))
    }
}
