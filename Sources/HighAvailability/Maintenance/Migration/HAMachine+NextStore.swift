import ClusterModel

/// What the next store says, and the change to it.
extension HAMachine {
    /// While the current store is silent, is being left, or does not know the cluster, the next one may tell that the
    /// cluster is there.
    mutating func keepLooking() -> Instant? {
        guard let prepared = world.migrations.prepared, prepared != world.migrations.movedTo, world.migration == nil,
            world.term == nil, !world.stopping.isLeaving,
            world.store.trouble != nil || world.store.facts == nil || world.view?.migration?.state == .leaving
                || world.view?.initialize == .absent
        else { return nil }
        guard world.migrations.lookInFlight == nil else { return nil }
        if world.now < world.migrations.nextLookAt { return world.migrations.nextLookAt }
        let id = newID()
        world.migrations.look(id, at: world.now)
        sendNext(.read(id, .cluster))
        return nil
    }

    mutating func handle(next event: StoreEvent) {
        switch event {
        case .sessionOpened(let id, let facts):
            guard case .opening(id)? = world.migration?.phase else { break }
            let now = world.now
            world.migrations.running?.next.opened(facts, at: now)
            if renewalInterval(facts) == nil {
                return cancelMigration(LeaseDeadlines.refusal(granted: facts.granted))
            }
            enterMigration(.looking(nil))
        case .sessionFailed(let id, let why):
            guard case .opening(id)? = world.migration?.phase else { break }
            retryMigration(.opening(nil), why)
        case .sessionLost(let why):
            guard let migration = world.migration, migration.next.facts != nil else { break }
            // If the switch turns out to have taken effect, the lease in the next store is lost.
            if migration.isCutting {
                world.migrations.running?.loseSession(why)
            } else {
                cancelMigration("the session with the new store was lost: \(why)")
            }
        case .view(let id, let view): handle(next: view, id)
        case .viewFailed(let id, let why):
            if world.migrations.endLook(id) { break }
            if case .looking(id)? = world.migration?.phase { retryMigration(.looking(nil), why) }
            if case .claiming(id)? = world.migration?.phase { retryMigration(.claiming(nil), why) }
        case .committed(let id, let outcome):
            guard case .copying(id)? = world.migration?.phase else { break }
            switch outcome {
            case .committed, .unknown: enterMigration(.claiming(nil))
            // Consul refuses a lost key to all members for a while. What is there decides.
            case .refused(let why), .notSent(let why):
                world.migrations.running?.copy(nil)
                retryMigration(.looking(nil), "the new store did not accept the copy: \(why)")
            }
        case .renewed(let id, let outcome): renewedNext(id, outcome)
        case .sessionChanged(let facts): nextSessionChanged(facts)
        case .glimpse, .exchanged, .released, .expiredLeader, .refused, .changed, .connected, .disconnected: break
        }
    }

    /// Once the switch is sent, the next store may be authoritative, and its shorter lease counts at once.
    private mutating func nextSessionChanged(_ facts: SessionFacts) {
        guard let old = world.migration?.next.facts, old.id == facts.id else { return }
        world.migrations.running?.next.changed(facts)
        guard facts.granted < old.granted else { return }
        guard world.migration?.isCutting == true else {
            return cancelMigration("the new store has shortened the session")
        }
        let now = world.now
        world.migrations.running?.shortenNext(to: facts.granted, at: now)
        if let term = world.term, let allowed = world.migration?.allowed(term.deadlines) { shortenTerm(to: allowed) }
    }

    private mutating func retryMigration(_ phase: StoreMigration.Phase, _ why: String) {
        world.migrations.running?.fail(why)
        let now = world.now
        world.migrations.running?.retry(at: now + .milliseconds(300))
        enterMigration(phase)
    }

    private mutating func handle(next view: ClusterView, _ id: EffectID) {
        if world.migrations.endLook(id) {
            world.migrations.noteFree(view.migration?.id != world.migrations.prepared)
            if let mark = view.migration, mark.state == .here, world.migrations.isFollowed(mark) {
                changeStores(mark.id)
            }
            return
        }
        guard let migration = world.migration, let session = migration.next.facts else { return }
        switch migration.phase {
        case .looking(id): copy(into: view, migration)
        case .claiming(id):
            guard let leader = view.leader, leader.name == world.me, leader.session == session.id,
                view.migration?.id == migration.id, view.migration?.state == .arriving
            else { return cancelMigration("the copy did not reach the new store") }
            let now = world.now
            world.migrations.running?.claimed(leader.fence, in: view, at: now)
            enterMigration(.aligning)
        default: break
        }
    }

    /// Writes the permanent keys and takes the leader key in one transaction, into a store without keys of this
    /// cluster.
    private mutating func copy(into next: ClusterView, _ migration: StoreMigration) {
        guard let view = world.view, world.isViewFresh, view.systemIdentifier != nil, view.configuration != nil
        else { return retryMigration(.looking(nil), "this member does not have the latest state of the old store") }
        // The next instance must not continue this term with failsafe grants: it would not know of the switch.
        guard world.grants.record.leadership == nil, world.grants.isOnDisk else {
            return retryMigration(.looking(nil), "state_dir has not been written yet")
        }
        if let mark = next.migration, mark.state == .arriving {
            // A cancelled migration left this. The session of its leader may live for another moment.
            if next.leader != nil || next.member(world.me) != nil {
                return retryMigration(.looking(nil), "the leader key of an earlier attempt has not expired yet")
            }
        } else if next.initialize != .absent || next.migration != nil || next.leader != nil
            || next.configurationVersion != nil || next.historyVersion != nil || next.failsafeVersion != nil
        {
            let whose = next.systemIdentifier.map { "cluster \($0)" } ?? "something"
            return cancelMigration("the new store is not empty: it already holds \(whose) for this scope")
        }
        let era = Fence.era(
            after: max(
                view.revision.era, next.revision.era, world.memory.newestFence.era, world.rollback.triedEra))
        var mark = world.mark(migration.id, .arriving)
        mark.era = era
        let verdict = Claim(.migrating(mark, into: next)).authorize(
            Verdict(
                "migration.copy", .action, "copying the cluster's keys into the new store",
                [Fact("migration", migration.id), Fact("era", number: era)]), world)
        guard case .elect(.acquire(let authorization)) = verdict.intention else {
            return retryMigration(.looking(nil), verdict.text)
        }
        let id = newID()
        sendNext(.commit(id, authorization.change))
        world.migrations.running?.copy(view)
        enterMigration(.copying(id))
        record(verdict)
    }

    private mutating func renewedNext(_ id: EffectID, _ outcome: RenewalOutcome) {
        guard let migration = world.migration, let facts = migration.next.facts,
            world.migrations.running?.next.renewals.end(id) != nil
        else { return }
        let interval = interval(facts)
        switch outcome {
        case .proven(let sent, let notExpiredBefore):
            let now = world.now
            world.migrations.running?.next.renewals.due(at: max(sent + interval, now + .milliseconds(10)))
            world.migrations.running?.next.renewals.proven(sent: sent, at: now, granted: facts.granted)
            guard migration.fence != nil else { return }
            let deadlines = LeaseDeadlines(
                notExpiredBefore: min(notExpiredBefore, sent + facts.granted), granted: facts.granted)
            if world.migrations.running?.proved(deadlines) == true { extendByBoth() }
        case .unknown(let why):
            world.migrations.running?.fail("the new store: \(why)")
            let now = world.now
            world.migrations.running?.next.renewals.due(at: now + Self.renewalPause)
        case .gone(let why):
            let now = world.now
            world.migrations.running?.next.renewals.due(at: now + interval)
            if !migration.isCutting { cancelMigration("lost the leader key in the new store: \(why)") }
        }
    }

    /// Both stores have confirmed a later end, so the guard may be told.
    private mutating func extendByBoth() {
        guard let term = world.term, !term.isFrozen, let migration = world.migration, let old = migration.heldBack,
            world.now < term.deadlines.finish
        else { return }
        let deadlines = migration.allowed(old)
        guard deadlines.end > term.deadlines.end, deadlines.covers(term.deadlines) else { return }
        if let moved = world.lease.move(to: deadlines) { emit(armed(moved)) }
    }

    // MARK: - The switch

    /// The outcome of the transaction that switches over.
    mutating func cutOver(_ outcome: ChangeOutcome) {
        world.store.reads.want()
        switch outcome {
        case .committed: completeCut()
        case .refused(let why), .notSent(let why): cancelMigration("the old store refused the switch: \(why)")
        case .unknown(let why):
            enterMigration(.unresolved)
            world.store.reads.resolve()
            world.store.reads.distrust(before: world.now)
            world.store.reads.want(at: world.now)
            record("migration.unknown", .warning, "it is unknown whether the cluster has moved: \(why)")
        }
    }

    /// The outcome of the change that makes a late switch impossible.
    mutating func revoked(_ outcome: ChangeOutcome) {
        world.store.reads.distrust(before: world.now)
        world.store.reads.want(at: world.now)
        switch outcome {
        case .committed: forgetMigration(world.migration?.failure ?? "the switch did not take effect")
        case .refused, .unknown:
            enterMigration(.unresolved)
            world.store.reads.resolve()
        case .notSent:
            let now = world.now
            world.migrations.running?.retry(at: now + .milliseconds(50))
            enterMigration(.revoking(nil))
        }
    }

    /// Follows the key `migration` of the current store. Returns true if this member uses another store now; the view
    /// does not count then.
    mutating func followMark(in view: ClusterView) -> Bool {
        guard let mark = view.migration else {
            world.migrations.noteMovedAway(nil)
            if case .unresolved? = world.migration?.phase { forgetMigration("the switch did not take effect") }
            return false
        }
        guard mark.state == .moved else {
            world.migrations.noteMovedAway(nil)
            if case .unresolved? = world.migration?.phase { enterMigration(.revoking(nil)) }
            return false
        }
        if let migration = world.migration, migration.id == mark.id, migration.isCutting, world.term != nil {
            completeCut()
        } else if world.migrations.isFollowed(mark), mark.id != world.migrations.movedTo {
            changeStores(mark.id)
        } else {
            world.migrations.noteMovedAway(mark)
            // Nothing that was begun for a leader key of this store matters any more.
            switch world.lease.phase {
            case .acquiring, .unresolved, .proving: world.lease.leave()
            case .none, .held, .ending, .releasing: break
            }
            return false
        }
        return true
    }

    /// The next store is authoritative, and our leader key there has been confirmed. The term goes on under its number there.
    private mutating func completeCut() {
        guard let migration = world.migration, let old = world.term, migration.next.facts != nil,
            let fence = migration.fence, let deadlines = migration.deadlines, var view = migration.next.view
        else { return abandonMigration("this member does not know the new store") }
        world.lease.noteEnded(old.fence)
        view.requestedAt = min(view.requestedAt, world.now)
        let followers = world.view?.members.filter { $0.name != world.me } ?? []
        world.memory.returning.expectInNewStore(followers, at: world.now)
        leaveStore(migration.id, for: migration.next)
        emit(.changeStores(migration.id, keepingSession: true))
        world.store.show(view)
        world.store.renewals.belong(to: fence)
        world.lease.hold(Term(fence: fence, deadlines: deadlines, since: world.now))
        world.memory.heard(of: fence)
        world.memory.noteNewLeader(at: world.now)
        world.failsafe.reset()
        world.failsafe.proved(at: world.now)
        world.migrations.running = nil
        world.upkeep.startOver(at: world.now)
        if let term = world.term { emit(armed(term)) }
        record(
            "migration.done", .action, "the cluster has moved to the new store",
            [
                Fact("migration", migration.id), Fact("fence", fence), Fact("before", old.fence),
                Fact("took_ms", milliseconds: world.now - migration.since),
            ])
        if let request = migration.request {
            emit(.answer(request, OperatorAnswer(.done, "the cluster has moved to the new store (\(fence))")))
        }
        if let lost = migration.sessionLost { handle(.sessionLost(lost), from: world.store.id) }
    }

    /// The cluster uses the next store. This member follows; whatever it had begun at the current one no longer
    /// matters.
    private mutating func changeStores(_ id: String) {
        guard let prepared = world.migrations.prepared, world.migrations.movedTo != id else { return }
        switch world.lease.phase {
        case .none: break
        case .acquiring, .unresolved, .proving: world.lease.leave()
        case .held(let term):
            // Only we can have switched over. If another member did all the same, we must not accept writes.
            end(term, "the cluster has moved to another store")
            return world.store.reads.want(at: world.now + .milliseconds(100))
        case .ending, .releasing:
            return world.store.reads.want(at: world.now + .milliseconds(100))
        }
        if let migration = world.migration { abandonMigration("the cluster has moved: \(migration.id)") }
        send(.closeSession(abandon: false))
        leaveStore(id, for: nil)
        emit(.changeStores(prepared, keepingSession: false))
        world.migrations.follow(id)
        forgetSession(retryAt: world.now)
        world.store.rememberSession(true)
        world.store.show(nil)
        record(
            "migration.follow", .action, "the cluster has moved to another store: following it", [Fact("migration", id)]
        )
    }

    /// Nothing that was sent to the old store counts any more.
    private mutating func leaveStore(_ id: String, for next: StoreLink?) {
        world.store.move(to: next, lifetime: world.settings.ttl, last: lastEffect, at: world.now)
        world.migrations.moved(by: id)
        world.publication.outdate()
        world.publication.due(at: .distantPast)
        world.election.end()
        world.lease.keep(proof: nil)
        world.rollback.changedStores()
        world.bootstrap.giveUpClaim()
        for pending in world.requests.pending where pending.commit != nil {
            answer(
                pending.id,
                OperatorAnswer(.unavailable, "\(pending.request.name): the cluster moved to another store: try again"))
        }
    }
}
