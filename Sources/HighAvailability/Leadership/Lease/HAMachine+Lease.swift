import ClusterModel

/// Keeps the lease on the leader key: renews it, and ends the term when that fails.
extension HAMachine {
    /// Between a renewal that failed and the next attempt.
    static let renewalPause: Duration = .milliseconds(50)
    /// No renewal is given less time.
    private static let shortestRenewalLimit: Duration = .milliseconds(100)

    mutating func keepLease() -> Instant? {
        keepKilled()
        var deadlines = [keepPosture(), keepGuarded()]
        world.lease.limitSittingOut(ttl: world.settings.ttl, at: world.now)
        // A member that only holds the key may fail as this one did, and the two would take turns without a break.
        if world.now < world.lease.sitOutUntil, world.isLedByOther, BootstrapRules.isLeaderServing(world) {
            world.lease.sitOut(until: .distantPast)
        }
        if let verdict = DemotionRules.expired(world).otherwise(DemotionRules.unproven(world)) {
            if verdict.isAnswer { carryOut(verdict) }
            deadlines.append(verdict.until)
        }
        if let last = DemotionRules.lastStart(world) {
            if world.now >= last { world.server.allowWrites(false) }
            deadlines.append(last)
        }
        deadlines.append(keepRenewals())
        return world.earliest(deadlines)
    }

    /// A lease that no guard enforces is given up after a while.
    private mutating func keepGuarded() -> Instant? {
        let since = world.guardian.note(isEnforced: DemotionRules.isEnforced(world), at: world.now)
        guard world.guardian.unarmedSince != nil, let term = world.term else { return nil }
        let limit = since + DemotionRules.patienceWithoutGuard(world, term)
        guard world.now >= limit else { return limit }
        world.guardian.note(isEnforced: true, at: world.now)
        // A guard that is connected and does not answer would refuse the next term too, so the others go first.
        if world.guardian.isReady, !world.guardian.hasEnded(term.fence) {
            world.lease.sitOut(until: world.now + world.settings.ttl)
        }
        carryOut(DemotionRules.unguarded(world, term))
        return nil
    }

    // MARK: - Renewals

    mutating func keepRenewals() -> Instant? {
        if world.store.renewals.inFlight != nil { return checkLateRenewal() }
        guard let facts = world.store.facts, let kind = renewalKind else { return nil }
        let isHolding = kind == .sessionAndLeaderKey
        var due = world.store.renewals.nextAt
        if world.lacksLongLease { due = min(due, world.store.renewals.sentAt + .milliseconds(200)) }
        if isHolding, let planned = plannedRenewal(facts) { due = min(due, planned) }
        let last = lastAttempt
        if let last, world.store.renewals.sentAt < last { due = min(due, last) }
        guard isDue(due, after: world.store.renewals.sentAt) else { return due }
        // Cancelled a little before the next one is usually due: two may fail in a row, and a third is still sent before F.
        var limit = renewalLimit(facts)
        if let last, world.now < last {
            guard last - world.now >= Self.shortestRenewalLimit else { return last }
            limit = min(limit, last - world.now)
        }
        let id = newID()
        world.store.renewals.begin(.init(id: id, fence: heldFence, isHolding: isHolding), at: world.now)
        let isCandidate = !isHolding && world.isCandidate
        send(isCandidate ? .prove(id, within: limit) : .renew(id, holding: isHolding, within: limit))
        return checkLateRenewal()
    }

    /// When the leader must renew, so that its lease outlasts an outage of `retry_timeout`.
    private func plannedRenewal(_ facts: SessionFacts) -> Instant? {
        guard let term = world.term, !term.isFrozen, !world.failsafe.isActive,
            let plan = RenewalPlan(facts, outage: world.settings.retryTimeout)
        else { return nil }
        return plan.nextRenewal(after: world.store.renewals.lastSentAt, finish: term.deadlines.finish)
    }

    /// When the leader sends a renewal that can just be answered before the deadline F. Nil if the store has lately needed more time
    /// than that leaves, because the renewal in flight then has the better chance.
    private var lastAttempt: Instant? {
        guard let term = world.term, !term.isFrozen else { return nil }
        return world.store.renewals.areSlow ? nil : RenewalPlan.lastAttempt(before: world.deadlines(of: term))
    }

    /// The store's server may be frozen. A leader changes servers before the renewal has timed out, so that two more
    /// fit in before its deadline.
    private mutating func checkLateRenewal() -> Instant? {
        guard !world.store.renewals.isLate, world.term != nil,
            let facts = world.store.facts
        else { return nil }
        let patience = min(max(interval(facts) / 4, .milliseconds(100)), .seconds(1))
        let late = world.store.renewals.sentAt + patience
        guard world.now >= late else { return late }
        world.store.renewals.noteLate()
        send(.checkServer(within: patience))
        return nil
    }

    /// The number of the leader key, while it is known to be ours.
    private var heldFence: Fence? {
        switch world.lease.phase {
        case .held(let term):
            // A leader key that was taken again has another number until it is confirmed.
            if case .proving(let fence, _) = world.failsafe.retake { fence } else { term.fence }
        case .proving(let fence, _): fence
        case .none, .acquiring, .unresolved, .ending, .releasing: nil
        }
    }

    private enum RenewalKind {
        case session
        case sessionAndLeaderKey
    }

    /// What has to be renewed; nil: nothing. A member that suspects the leader renews its session, to have a confirmed one
    /// when the leader key becomes free.
    private var renewalKind: RenewalKind? {
        let needsIdleRenewal = world.store.facts?.needsIdleRenewal == true
        switch world.lease.phase {
        case .held(let term): return renewalKind(of: term, needsIdleRenewal)
        case .proving, .unresolved: return .sessionAndLeaderKey
        case .none:
            let competes =
                (world.election.isUnderWay || world.isCandidate) && world.publication.member != nil
                && !world.settings.tags.isNoFailover
            return competes || needsIdleRenewal || world.store.isSessionDoubted ? .session : nil
        case .acquiring, .ending, .releasing: return needsIdleRenewal ? .session : nil
        }
    }

    private func renewalKind(of term: Term, _ needsIdleRenewal: Bool) -> RenewalKind? {
        // Another session may have the leader key by now.
        if world.store.change?.isMoving == true { return nil }
        guard world.failsafe.leaseLost != nil else {
            return term.isFrozen && !needsIdleRenewal && !world.sendsLastWAL ? nil : .sessionAndLeaderKey
        }
        let isKeyBack = world.isLeaderKeyOurs && world.view?.leader?.fence == term.fence && world.isViewFresh
        switch world.failsafe.retake {
        case .proving: return .sessionAndLeaderKey
        case .none where isKeyBack: return .sessionAndLeaderKey
        case .none, .committing, .unresolved: return needsIdleRenewal || world.store.isSessionDoubted ? .session : nil
        }
    }

    func interval(_ facts: SessionFacts) -> Duration {
        renewalInterval(facts) ?? facts.renewalInterval
    }

    /// How long a renewal may take.
    func renewalLimit(_ facts: SessionFacts) -> Duration {
        max(interval(facts) - Self.renewalPause, Self.shortestRenewalLimit)
    }

    /// How often to renew while nothing is held. After half of its lifetime a session has time for two more attempts. A
    /// new election needs recent renewals.
    private func idleInterval(_ facts: SessionFacts) -> Duration {
        if world.isCandidate { return min(facts.granted / 2, interval(facts)) }
        guard let began = world.election.began else { return facts.granted / 2 }
        return min(facts.granted / 2, max(interval(facts), (world.now - began) / 8))
    }

    /// How often to renew this session, unless the ``RenewalPlan`` needs more; nil if its lifetime is too short for any interval.
    func renewalInterval(_ facts: SessionFacts) -> Duration? {
        LeaseDeadlines.renewalInterval(
            granted: facts.granted, wished: facts.renewalInterval, intervalsBehind: facts.intervalsBehind)
    }

    // MARK: - Their outcomes

    mutating func renewed(_ id: EffectID, _ outcome: RenewalOutcome) {
        guard let renewal = world.store.renewals.end(id), let facts = world.store.facts else { return }
        switch outcome {
        case .proven(let sent, let notExpiredBefore):
            world.store.renewals.due(at: sent + (world.lease.isNone ? idleInterval(facts) : interval(facts)))
            world.store.renewals.proven(sent: sent, at: world.now, granted: facts.granted)
            world.store.doubtSession(false)
            storeAnswered()
            if world.term != nil, !renewal.isHolding {
                // It proves the session alone: the leader key is known to be lost, or it was sent before the term began.
                if world.failsafe.leaseLost == nil { world.store.renewals.due(at: world.now) }
                return
            }
            // The store may have shortened the session since this was sent.
            let deadlines = LeaseDeadlines(
                notExpiredBefore: min(notExpiredBefore, sent + facts.granted), granted: facts.granted)
            if let term = world.term, case .proving(let fence, _) = world.failsafe.retake {
                if renewal.fence == fence, world.now < deadlines.finish {
                    begin(retaken: fence, deadlines, after: term)
                }
                return
            }
            proved(deadlines, sent: sent)
        case .gone(let why): gone(why, renewal, facts)
        case .unknown(let why):
            let isIdle = world.lease.isNone && !world.isCandidate
            let pause = isIdle ? interval(facts) / 2 : world.store.renewals.pause(world.random)
            world.store.renewals.due(at: world.now + pause)
            guard world.term != nil else { break }
            if world.store.renewals.sentAt >= world.store.lastSeenAt { trouble(why) }
            // With grants the term may go on for long, so the store is asked less often.
            if world.failsafe.isActive { world.store.renewals.due(at: world.now + .milliseconds(500)) }
        }
    }

    private mutating func proved(_ deadlines: LeaseDeadlines, sent: Instant) {
        switch world.lease.phase {
        case .held(let term): extend(term, to: deadlines, sent: sent)
        case .unresolved: world.lease.keep(proof: deadlines)
        case .proving(let fence, _):
            // Through a ZooKeeper follower a renewal proves an earlier one, which is old after a long time without a leader.
            // A term that began with it would end before the next renewal.
            guard world.now < deadlines.finish, let facts = world.store.facts else { return }
            let outlastsNextRenewal = sent + interval(facts) * 3 / 2 < deadlines.finish
            guard outlastsNextRenewal else { return }
            begin(Term(fence: fence, deadlines: deadlines, since: world.now))
        case .none, .acquiring:
            guard world.isCandidate else { break }
            world.lease.keep(proof: deadlines)
            // One that was under way when the leader named this member may have been a mere heartbeat.
            if world.election.candidacy?.confirm(sent: sent) == false { world.store.renewals.due(at: world.now) }
        case .ending, .releasing: break
        }
    }

    /// Moves the deadlines of the present term, and tells the guard.
    private mutating func extend(_ term: Term, to deadlines: LeaseDeadlines, sent: Instant) {
        if term.isFrozen, !world.sendsLastWAL || world.now >= term.deadlines.finish { return }
        // A renewal that was sent after F, or answered after Q, never counts.
        let known = world.deadlines(of: term)
        if sent > known.finish || world.now > known.quit {
            record(
                "lease.tooLate", .warning, "the lease was renewed too late: it has expired",
                [Fact("fence", term.fence)])
            return end(term, "the lease was renewed too late", .immediate)
        }
        leaveFailsafe(for: deadlines, sent: sent)
        // While the leader key moves to another store or session, the earlier of both leases counts.
        world.migrations.running?.holdBack(deadlines)
        world.store.editChange { $0.holdBack(deadlines) }
        let deadlines = world.migration?.allowed(deadlines) ?? world.store.change?.allowed(deadlines) ?? deadlines
        guard deadlines.end > term.deadlines.end, deadlines.covers(term.deadlines),
            let moved = world.lease.move(to: deadlines)
        else { return }
        emit(armed(moved))
    }

    /// The store has confirmed the lease, so grants may no longer be needed.
    private mutating func leaveFailsafe(for deadlines: LeaseDeadlines, sent: Instant) {
        world.failsafe.proved(at: sent)
        let hasReadSinceOutage =
            world.isViewFresh && world.view.map { $0.requestedAt >= world.failsafe.activeSince } ?? false
        if world.failsafe.isActive, !hasReadSinceOutage {
            // A store that has gone back renews the session as well, with the leader key of an older term. It answers, so
            // the pause after failed reads is over.
            world.store.reads.want(at: world.now)
        } else if world.failsafe.lastRound > 0, world.failsafe.isReplaced(by: deadlines) {
            endFailsafe("the store responds, and this member holds the leader key")
        } else if world.failsafe.isActive {
            world.failsafe.regain()
        }
    }

    /// The store says that the session or the leader key is gone.
    private mutating func gone(_ why: String, _ renewal: Renewals.Renewal, _ facts: SessionFacts) {
        world.store.renewals.due(at: world.now + interval(facts))
        world.store.reads.want()
        if world.store.change?.isMoving == true { return }
        // It concerns an earlier term, not this one.
        if let fence = heldFence, fence != renewal.fence { return }
        if !renewal.isHolding, world.failsafe.leaseLost != nil || world.lease.phase == .none {
            // The session itself is gone, or another instance has taken it over and keeps it.
            record("store.sessionUnusable", .warning, "the session with the store is no longer usable: \(why)")
            send(.closeSession(abandon: true))
            return forgetSession(retryAt: world.now + .seconds(1))
        }
        // The leader key is lost. Whether the session is too is found out once nothing is held.
        world.store.doubtSession()
        world.store.renewals.due(at: world.now + Self.renewalPause)
        loseLease("the store reports that this member does not hold the leader key: \(why)", .immediate)
    }
}
