import ClusterModel

/// What the current store answers and reports, and the session with it.
extension HAMachine {
    mutating func handle(_ event: StoreEvent, from link: StoreLinkID) {
        if link == world.store.id { noteRefusal(in: event) }
        if case .refused(let failure) = event { return handle(failure, from: link) }
        if case .exchanged(let id, let outcome, let versions) = event {
            if link == world.store.id, !world.store.isOutdated(event), outcome.isCommitted {
                if acquiredAsCandidate(id, versions) { return }
                world.succession.released(by: id, versions)
            }
            return handle(.committed(id, outcome), from: link)
        }
        if link.store == world.store.id.store + 1 { return handle(next: event) }
        if link == world.store.change?.link { return handle(change: event) }
        // The cluster may have moved on since this was sent.
        guard link == world.store.id, !world.store.isOutdated(event) else {
            // After a change of session the store is still the same, so the outcome counts.
            if link.store == world.store.id.store, case .committed(let id, let outcome) = event,
                world.store.commits[id] != nil
            {
                committed(id, outcome)
            }
            return
        }
        switch event {
        case .sessionOpened(let id, let facts):
            if case .opening(id, _) = world.store.session { opened(facts) }
        case .sessionFailed(let id, let why):
            guard case .opening(id, _) = world.store.session else { break }
            world.store.failedToOpen(world.moment)
            trouble(why)
        case .sessionLost(let why): sessionLost(why)
        case .sessionChanged(let facts): sessionChanged(facts)
        case .changed: world.store.reads.want()
        case .connected:
            // A renewal that was lost with the last connection would delay the next term until it times out.
            if world.term == nil, world.store.trouble != nil { world.store.renewals.forget() }
            world.store.reads.forgetFailures()
            world.store.reads.want(at: world.now)
            world.store.renewals.due(at: world.now)
            world.publication.due(at: world.now)
        case .disconnected(let why):
            trouble(why)
            // By the time that the store answers again it may be in another state.
            world.store.reads.distrust(before: world.now)
            // Read again even if nothing reports that it is back.
            world.store.reads.want(notBefore: world.now + .milliseconds(500))
        case .view(let id, let view):
            world.store.reads.answered(id)
            handle(view)
        case .glimpse(let id, let glimpse):
            world.store.reads.answered(id)
            handle(glimpse)
        case .viewFailed(let id, let why):
            world.store.reads.failed(id, world.moment)
            // A read that was sent before the store last answered says nothing new.
            if world.store.reads.sentAt >= world.store.lastSeenAt { trouble(why) }
        case .committed(let id, let outcome): committed(id, outcome)
        case .exchanged, .refused: break
        case .renewed(let id, let outcome): renewed(id, outcome)
        case .released(_, let outcome): released(outcome)
        case .expiredLeader(let id, let outcome): expiredLeader(id, outcome)
        }
    }

    // MARK: - Session

    /// A session is wanted from the start, and again whenever it was lost.
    mutating func keepSession() -> Instant? {
        noteLeaving()
        if let deadlines = world.guardian.correction, let term = world.guardian.armedTerm {
            emit(.shorten(term, deadlines))
        }
        guard world.server.phase != .unknown, !world.stopping.isLeaving else { return nil }
        let deadlines = [keepFormerName(), keepOpen()]
        return world.earliest(deadlines)
    }

    private mutating func keepOpen() -> Instant? {
        // The lifetime is fixed when a session is opened. After a change of `ttl` or `retry_timeout`, a member that holds
        // nothing opens another. A leader moves its keys, see `keepSessionChange`.
        if world.store.flaw(world.settings, name: world.me) != nil, world.lease.isNone,
            !world.isLeaderKeyOurs, !world.isPaused, maySessionBeReplaced
        {
            guard world.now >= world.store.nextChangeAt else { return world.store.nextChangeAt }
            send(.closeSession(abandon: false))
            forgetSession(retryAt: world.now)
            world.store.reads.forgetOutcomes()
        }
        // No new session while a lease is held through the old one.
        guard case .none(let retryAt) = world.store.session, world.term == nil || world.failsafe.leaseLost != nil else {
            return nil
        }
        guard world.now >= retryAt else { return retryAt }
        let id = newID()
        let resumes = world.store.hasSavedSession
        world.store.open(id, for: world.settings, at: world.now)
        send(.openSession(id, lifetime: world.settings.ttl, resume: resumes))
        return nil
    }

    /// An election goes first, unless the session is of no use for it: the guard would refuse its lease. An earlier release
    /// may have left such a session.
    private var maySessionBeReplaced: Bool {
        if let facts = world.store.facts, facts.granted > LeaseDeadlines.longestLifetime { return true }
        return !world.election.isUnderWay && world.formerLeader == nil && world.view?.leader != nil
    }

    private mutating func opened(_ facts: SessionFacts) {
        if facts.isResumed, case .opening(_, let sent) = world.store.session {
            world.guardian.noteResumedSession(
                LeaseDeadlines(reconnectedAfter: sent, at: world.now, granted: facts.granted))
        }
        world.store.opened(facts, at: world.now)
        if facts.isResumed, facts.granted < world.settings.shortestLease { world.store.forgetOutage() }
        world.publication.outdate()
        world.publication.due(at: world.now)
        let plan = RenewalPlan(facts, outage: world.settings.retryTimeout)
        if plan == nil {
            record("lease.refused", .warning, LeaseDeadlines.refusal(granted: facts.granted))
            leave(1, LeaseDeadlines.refusal(granted: facts.granted))
        }
        record(
            "store.session", .action,
            facts.isResumed ? "resumed the previous session with the store" : "opened a session with the store",
            [
                Fact("session", facts.id.text), Fact("granted_ms", milliseconds: facts.granted),
                Fact("asked_ms", milliseconds: world.settings.ttl),
                Fact("renewal_ms", milliseconds: plan?.interval ?? facts.renewalInterval),
            ])
    }

    private mutating func sessionLost(_ why: String) {
        switch world.store.session {
        case .none: break
        case .opening:
            // This may concern an earlier session, or this one before we heard that it is open. The store is asked
            // later.
            world.store.doubtSession()
        case .open:
            if world.store.change?.isMoving == true { return world.store.editChange { $0.loseFormer(why) } }
            forgetSession(retryAt: world.now)
            // What was in flight ends with the session.
            world.store.reads.forgetOutcomes()
            loseLease("the session was lost: \(why)", .immediate)
        }
    }

    /// Forgets the session and everything that depends on it.
    mutating func forgetSession(retryAt: Instant) {
        world.store.forgetSession(retryAt: retryAt, at: world.now)
        world.publication.outdate()
        world.lease.keep(proof: nil)
    }

    // MARK: - Whether it answers

    /// Reports that the store does not answer: once, not at every attempt.
    mutating func trouble(_ why: String) {
        if world.store.failed(why) { record("store.unreachable", .warning, "the store does not respond: \(why)") }
    }

    mutating func storeAnswered() {
        if world.store.answered(world.moment) { record("store.reachable", .action, "the store responds again") }
    }
}
