import ClusterModel

/// Changes the session of a leader; ``SessionChange`` says why there is one writer at each step.
extension HAMachine {
    private static let pause: Duration = .milliseconds(50)

    mutating func keepSessionChange() -> Instant? {
        guard let change = world.store.change else { return beginSessionChange() }
        guard let term = world.term, !term.isFrozen else {
            abandonSessionChange("the term has ended")
            return nil
        }
        if let why = SessionRules.objection(world, to: change, term) {
            cancelSessionChange(why)
            return nil
        }
        if world.now >= change.nextTryAt { takeStep(change, term) }
        return world.earliest(change.nextTryAt, change.deadline, SessionRules.lastMove(change, term))
    }

    private mutating func takeStep(_ change: SessionChange, _ term: Term) {
        switch change.phase {
        case .proving(nil): renewNew(change, holding: false)
        case .confirming(nil): renewNew(change, holding: true)
        case .aligning(isTaken: true): moveKeys(change, term)
        case .reading(nil):
            let id = newID()
            // An ended session's transaction cannot take effect any more.
            emit(.store(change.link, .read(id, change.facts == nil || change.isCommitted ? .cluster : .resolving)))
            world.store.editChange { $0.enter(.reading(id)) }
        case .opening, .proving, .aligning, .moving, .reading, .confirming: break
        }
    }

    private mutating func beginSessionChange() -> Instant? {
        guard world.term != nil, !world.store.cannotMoveKeys,
            let why = world.store.flaw(world.settings, name: world.me)
        else { return nil }
        guard world.now >= world.store.nextChangeAt else { return world.store.nextChangeAt }
        guard SessionRules.obstacle(world) == nil, SessionRules.isQuiet(world) else { return nil }
        let id = newID()
        world.store.beginChange(id, because: why, for: world.settings, at: world.now)
        guard let change = world.store.change else { return nil }
        emit(.store(change.link, .openSession(id, lifetime: change.lifetime, resume: false)))
        record("session.change", .action, "changing to another session with the store: \(why)")
        return change.deadline
    }

    private mutating func renewNew(_ change: SessionChange, holding: Bool) {
        guard let facts = change.facts else { return cancelSessionChange("the new session was lost") }
        let id = newID()
        emit(.store(change.link, .renew(id, holding: holding, within: renewalLimit(facts))))
        world.store.editChange { $0.enter(holding ? .confirming(id) : .proving(id)) }
    }

    // MARK: - Events

    mutating func handle(change event: StoreEvent) {
        guard let change = world.store.change else { return }
        if let id = event.effect, id != change.inFlight { return }
        let soon = world.now + Self.pause
        switch (event, change.phase) {
        case (.sessionOpened(_, let facts), .opening):
            world.store.editChange { $0.opened(facts) }
            if renewalInterval(facts) == nil { cancelSessionChange(LeaseDeadlines.refusal(granted: facts.granted)) }
        case (.sessionFailed(_, let why), .opening): cancelSessionChange(why)
        case (.renewed(_, let outcome), .proving):
            switch outcome {
            case .proven(let sent, let until): align(change, sent: sent, until: until)
            case .unknown: world.store.editChange { $0.retry(.proving(nil), at: soon) }
            case .gone(let why): cancelSessionChange("the new session was lost: \(why)")
            }
        case (.committed(_, let outcome), .moving):
            switch outcome {
            case .committed: world.store.editChange { $0.committed() }
            case .unknown(let why):
                world.store.editChange { $0.enter(.reading(nil)) }
                record("session.unknown", .warning, "it is unknown which session has the leader key: \(why)")
            case .refused(let why), .notSent(let why): cancelSessionChange("the store did not move the keys: \(why)")
            }
        case (.view(_, let view), .reading): settle(change, view)
        case (.viewFailed, .reading):
            world.store.editChange { $0.retry($0.isConfirmed ? .confirming(nil) : .reading(nil), at: soon) }
        case (.renewed(_, let outcome), .confirming):
            switch outcome {
            case .proven(let sent, let until): confirmed(change, sent: sent, until: until)
            case .unknown: world.store.editChange { $0.retry(.confirming(nil), at: soon) }
            case .gone: world.store.editChange { $0.retry(.reading(nil), at: soon) }
            }
        case (.sessionLost(let why), _):
            if !change.isMoving { return cancelSessionChange("the new session was lost: \(why)") }
            world.store.editChange { change in
                change.ended()
                if case .confirming = change.phase { change.enter(.reading(nil)) }
            }
        case (.sessionChanged(let facts), _):
            world.store.editChange { $0.changed(facts) }
            guard let old = change.facts, facts.granted < old.granted else { break }
            if !change.isMoving { return cancelSessionChange("the store has shortened the new session") }
            let now = world.now
            world.store.editChange { $0.shorten(to: facts.granted, at: now) }
            shortenLease(to: facts.granted)
        default: break
        }
    }

    private func deadlines(_ change: SessionChange, _ sent: Instant, _ until: Instant) -> LeaseDeadlines? {
        change.facts.map {
            LeaseDeadlines(notExpiredBefore: min(until, sent + $0.granted), granted: $0.granted)
        }
    }

    /// The new session certainly lives until then. The guard's deadline must be one that both sessions allow.
    private mutating func align(_ change: SessionChange, sent: Instant, until: Instant) {
        guard let term = world.term, let next = deadlines(change, sent, until) else { return }
        world.store.editChange { $0.proved(next) }
        let allowed = LeaseDeadlines.both(term.deadlines, next)
        guard allowed.finish - world.now > SessionRules.margin(allowed) else {
            return cancelSessionChange("the new session leaves too little time")
        }
        let isTold = !world.settings.requiresGuard || world.guardian.isWithin(next)
        if isTold, next.covers(term.deadlines) {
            return world.store.editChange { $0.align(term.deadlines, isTaken: true) }
        }
        let isTaken = !world.settings.requiresGuard
        world.store.editChange { $0.align(term.deadlines, isTaken: isTaken) }
        world.lease.move(to: allowed)
        // By the shorter lease the last renewal would be overdue, and failsafe mode would cancel the change.
        world.failsafe.proved(at: sent)
        emit(.shorten(term.fence, allowed))
    }

    private mutating func moveKeys(_ change: SessionChange, _ term: Term) {
        guard let former = world.store.facts, let view = world.view, let leader = view.leader else { return }
        guard let next = change.deadlines, next.covers(term.deadlines) else {
            return cancelSessionChange("the guard has a later deadline than the new session allows")
        }
        guard SessionRules.isQuiet(world) else { return }
        let era = eraForMove(view)
        let member = world.describedMember
        let id = newID()
        let move = ClusterChange(
            if: [.leaderOwner(former.id), .leaderVersion(leader.version), .eraVersion(view.eraVersion)],
            [.putEra(era), .moveLeader, .moveMember(member, from: former.id)])
        emit(.store(change.link, .commit(id, move)))
        world.store.editChange { $0.enter(.moving(id)) }
        world.publication.write(member, nextPositionAt: world.now + world.settings.loopWait)
    }

    mutating func eraForMove(_ view: ClusterView) -> UInt32 {
        let era = world.eraForMove(view)
        world.rollback.tries(era)
        return era
    }

    // MARK: - Its end

    /// The store shows which session has the leader key.
    private mutating func settle(_ change: SessionChange, _ view: ClusterView) {
        guard let leader = view.leader, leader.name == world.me, let new = change.facts, leader.session == new.id else {
            let isOurs = view.leader?.name == world.me && view.leader?.session == world.store.facts?.id
            let why = isOurs && change.isCommitted ? "the store cannot move keys" : "the store did not move the keys"
            return cancelSessionChange(why, isFinal: isOurs && change.isCommitted)
        }
        world.store.editChange { $0.show(view) }
        finishSessionChange()
    }

    /// The new session holds the leader key, so only its deadlines count from now on.
    private mutating func confirmed(_ change: SessionChange, sent: Instant, until: Instant) {
        guard let term = world.term, let next = deadlines(change, sent, until) else { return }
        world.store.editChange { $0.confirmed(next) }
        if next.covers(term.deadlines), world.now < next.finish, let moved = world.lease.move(to: next) {
            emit(armed(moved))
        }
        if change.view != nil { finishSessionChange() }
    }

    /// The term goes on with the new session.
    private mutating func finishSessionChange() {
        guard let change = world.store.change, let old = world.term, let facts = change.facts, var view = change.view,
            let leader = view.leader, let next = change.deadlines
        else { return }
        // Members may have granted later deadlines while the store was silent. They are given back.
        guard change.isConfirmed, world.now < next.finish else {
            return world.store.editChange { $0.enter(.confirming(nil)) }
        }
        view.requestedAt = min(view.requestedAt, world.now)
        if leader.fence != old.fence { world.lease.noteEnded(old.fence) }
        world.store.takeOver(change, facts, view, at: world.now)
        emit(.changeSessions(change.link))
        world.lease.hold(Term(fence: leader.fence, deadlines: next, since: world.now))
        world.memory.heard(of: leader.fence)
        if world.failsafe.lastRound > 0 { endFailsafe("the store responds, and this member holds the leader key") }
        world.failsafe.proved(at: world.now)
        if let term = world.term { emit(armed(term)) }
        record(
            "session.changed", .action, "the leader key belongs to the new session",
            [
                Fact("session", facts.id.text), Fact("granted_ms", milliseconds: facts.granted),
                Fact("fence", leader.fence), Fact("before", old.fence),
                Fact("took_ms", milliseconds: world.now - change.since),
            ])
    }

    /// The former session has the keys, or the new one certainly has none and gets none.
    private mutating func cancelSessionChange(_ why: String, isFinal: Bool = false) {
        guard let change = world.store.change else { return }
        record(
            "session.kept", .warning, "keeping the present session with the store: \(why)",
            [Fact("reason", change.reason)])
        emit(.store(change.link, .closeSession(abandon: false)))
        world.store.endChange(world.moment, isFinal: isFinal)
        world.store.reads.want()
        world.store.renewals.due(at: world.now)
        if let term = world.term, !term.isFrozen, let old = change.heldBack, old.covers(term.deadlines),
            world.now < term.deadlines.finish, let moved = world.lease.move(to: old)
        {
            emit(armed(moved))
        }
        if let lost = change.formerLost { handle(.sessionLost(lost), from: world.store.id) }
    }

    /// The term has ended during the change. If the new session may have the leader key, it is left to expire: no member
    /// may lead before our PostgreSQL has stopped.
    private mutating func abandonSessionChange(_ why: String) {
        guard let change = world.store.change else { return }
        record("session.abandoned", .warning, "the change of the session has ended: \(why)")
        emit(.store(change.link, .closeSession(abandon: change.isMoving)))
        world.store.endChange(world.moment)
        world.store.reads.want()
        if let lost = change.formerLost { handle(.sessionLost(lost), from: world.store.id) }
    }

    // MARK: - A session whose lifetime changes

    /// Reads the session's facts again, because a store may change them at any connection.
    mutating func sessionChanged(_ facts: SessionFacts) {
        guard let old = world.store.facts, old.id == facts.id, old != facts else { return }
        world.store.changed(facts)
        guard facts.granted != old.granted else { return }
        record(
            "store.lifetime", .warning, "the store has changed the lifetime of this member's session",
            [Fact("before_ms", milliseconds: old.granted), Fact("granted_ms", milliseconds: facts.granted)])
        if renewalInterval(facts) == nil {
            record("lease.refused", .warning, LeaseDeadlines.refusal(granted: facts.granted))
        }
        if facts.granted < old.granted { shortenLease(to: facts.granted) }
        world.store.renewals.due(at: world.now)
    }

    /// The guard hears at once that the lease may end earlier.
    private mutating func shortenLease(to lifetime: Duration) {
        world.lease.keep(proof: nil)
        let now = world.now
        world.store.editChange { change in
            if let old = change.heldBack { change.holdBack(old.shortened(to: lifetime, at: now)) }
        }
        if let old = world.migration?.heldBack {
            world.migrations.running?.holdBack(old.shortened(to: lifetime, at: now))
        }
        if let term = world.term { shortenTerm(to: term.deadlines.shortened(to: lifetime, at: now)) }
    }

    mutating func shortenTerm(to earlier: LeaseDeadlines) {
        guard let term = world.term, !term.isFrozen, !world.failsafe.isActive, !earlier.covers(term.deadlines) else {
            return
        }
        world.lease.move(to: earlier)
        emit(.shorten(term.fence, earlier))
    }
}

extension World {
    /// Some stores give a leader key that is moved another number. In a later era it is above the present one in all of
    /// them, and the guard knows that the term goes on.
    func eraForMove(_ view: ClusterView) -> UInt32 {
        Fence.era(after: max(view.era ?? 0, memory.newestFence.era, rollback.triedEra))
    }
}
