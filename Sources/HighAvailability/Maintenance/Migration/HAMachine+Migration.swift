import ClusterModel

/// Moves the cluster to another store: the steps of the leader.
///
/// The leader copies the keys and takes the leader key in the next store. Then it changes the key `migration` of the
/// old store to `moved`, provided that the leader key there is still its own and that nothing it copied has changed.
/// That is the switch. While its outcome is unknown, only what both leases allow is allowed.
extension HAMachine {
    // MARK: - Beginning

    mutating func migrate(_ migration: String, _ id: RequestID) {
        if let why = MigrationRules.objection(world, to: migration) {
            record("migration.refused", .action, "migration refused: \(why)", [Fact("migration", migration)])
            emit(.answer(id, OperatorAnswer(.conditionsNotMet, "migration refused: \(why)")))
            return
        }
        guard let view = world.view else { return }
        let commit = putMark(world.mark(migration, .leaving), view.migrationVersion, .announceMigration)
        world.migrations.running = StoreMigration(
            id: migration, since: world.now, deadline: world.now + MigrationRules.limit, request: id,
            announcing: commit)
        record("migration.begin", .action, "moving the cluster to another store", [Fact("migration", migration)])
    }

    @discardableResult
    private mutating func putMark(
        _ mark: MigrationMark?, _ version: EntryVersion?, _ purpose: CommitPurpose
    ) -> EffectID {
        commit(ClusterChange(if: [.leaderIsOurs, .migrationVersion(version)], [.putMigration(mark)]), purpose)
    }

    mutating func enterMigration(_ phase: StoreMigration.Phase) {
        let now = world.now
        guard world.migrations.running?.enter(phase, at: now) == true, let migration = world.migration else { return }
        record("migration.step", .routine, "migration: \(migration.step)", [Fact("migration", migration.id)])
    }

    /// Starts an effect at the next store.
    mutating func sendNext(_ effect: StoreEffect) {
        emit(.store(StoreLinkID(store: world.store.id.store + 1), effect))
    }

    /// The mark is written, or its fate is unknown. The view tells, and has the version that the switch compares.
    mutating func announced(_ id: EffectID, _ outcome: ChangeOutcome) {
        guard case .announcing(id)? = world.migration?.phase else { return }
        world.store.reads.distrust(before: world.now)
        world.store.reads.want(at: world.now)
        switch outcome {
        case .committed: enterMigration(.announcing(nil))
        case .unknown:
            world.store.reads.resolve()
            enterMigration(.announcing(nil))
        case .refused(let why), .notSent(let why): cancelMigration("the old store did not accept it: \(why)")
        }
    }

    // MARK: - Next steps

    /// The leader's next step, and the other members' polling of the next store.
    mutating func keepMigration() -> Instant? {
        keepMark()
        guard let migration = world.migration else { return keepLooking() }
        if world.term == nil {
            abandonMigration("this member is no longer the leader")
        } else if !migration.isCutting, world.now >= migration.deadline {
            cancelMigration("it did not finish in time")
        } else if !migration.isCutting, world.view != nil, let why = MigrationRules.degraded(world) {
            cancelMigration(why)
        }
        // The step may make a renewal due.
        let deadlines = [takeStep(), keepNextLease(), migration.deadline, migration.nextTryAt]
        return world.earliest(deadlines)
    }

    private mutating func takeStep() -> Instant? {
        guard let migration = world.migration else { return nil }
        let mayTry = world.now >= migration.nextTryAt
        switch migration.phase {
        case .announcing(nil):
            if let view = world.view, world.isViewFresh, let mark = view.migration, mark.id == migration.id,
                mark.state == .leaving
            {
                world.migrations.running?.announced(view.migrationVersion)
                enterMigration(.opening(nil))
                return takeStep()
            } else if world.isViewFresh {
                cancelMigration("the key 'migration' in the old store belongs to another migration")
            }
        case .opening(nil):
            guard mayTry else { break }
            let id = newID()
            sendNext(.openSession(id, lifetime: world.settings.ttl, resume: false))
            enterMigration(.opening(id))
        case .looking(nil), .claiming(nil):
            guard mayTry else { break }
            let id = newID()
            sendNext(.read(id, migration.next.facts == nil ? .cluster : .resolving))
            if case .looking = migration.phase { enterMigration(.looking(id)) } else { enterMigration(.claiming(id)) }
        case .aligning: return cutWhenAligned(migration)
        case .revoking(nil):
            // A late switch must fail, so the key that it compares is removed.
            guard mayTry, !world.store.isCommitting(.revokeMigration) else { break }
            enterMigration(.revoking(putMark(nil, migration.version, .revokeMigration)))
        case .announcing, .opening, .looking, .copying, .claiming, .cutting, .unresolved, .revoking: break
        }
        return nil
    }

    /// Both leader keys are ours. The switch waits until the new lease lasts as long as the guard was told.
    private mutating func cutWhenAligned(_ migration: StoreMigration) -> Instant? {
        guard let term = world.term, let next = migration.deadlines, let view = world.view else { return nil }
        // The shorter lease tells how fast its store is trusted to be: Consul's is shorter than the others'.
        let margin = max(min(term.deadlines.granted, next.granted) / 8, .milliseconds(300))
        let renewalLimit = max(next.finish - margin / 2, migration.phaseSince + margin)
        if world.now >= renewalLimit {
            cancelMigration("the new store does not renew the lease in time")
            return nil
        }
        let lastCut = term.deadlines.finish - margin
        let isEnforced = world.guardian.armedTerm == term.fence && world.guardian.isWithin(next)
        guard next.covers(term.deadlines), isEnforced || !world.settings.requiresGuard else {
            if world.now >= lastCut {
                cancelMigration("the new store's lease is too short compared with the old store's")
                return nil
            }
            // A renewal that is sent from then on would do, so it does not wait for its turn.
            let renewals = migration.next.renewals
            let useful = max(renewals.sentAt + .milliseconds(100), term.deadlines.end - next.granted * 49 / 50)
            if renewals.inFlight == nil, world.now >= useful { world.migrations.running?.next.renewals.due(at: useful) }
            return world.earliest(renewalLimit, lastCut, useful)
        }
        guard world.now < lastCut, world.isViewFresh else { return renewalLimit }
        // No grant can help a leader that has sent the switch, so it is not sent to a store that may be hanging already.
        if world.isFailsafeOn, world.now - world.store.lastSeenAt > .milliseconds(100) {
            world.store.reads.want()
            return world.earliest(renewalLimit, lastCut)
        }
        if let copied = migration.copied, copied.otherKeys != view.otherKeys {
            cancelMigration("another program has changed a key since it was copied: try again")
            return nil
        }
        // All keys that were copied are compared, because a change since then would be lost. The members that still use
        // the old store change nothing afterwards: the versions that they know are gone. To Patroni it looks paused.
        var left = view.configuration ?? JSONObject()
        left["pause"] = true
        let copied = migration.copied
        let conditions: [ClusterCondition] = [
            .leaderIsOurs, .migrationVersion(migration.version), .configurationVersion(copied?.configurationVersion),
            .failoverVersion(copied?.failoverVersion), .historyVersion(copied?.historyVersion),
            .syncVersion(copied?.syncVersion), .failsafeVersion(copied?.failsafeVersion),
            .rollingRestartVersion(copied?.rollingRestartVersion),
        ]
        let mark = world.mark(migration.id, .moved)
        let cut = commit(
            ClusterChange(if: conditions, [.putMigration(mark), .putConfiguration(left), .putFailover(nil)]), .cutOver)
        enterMigration(.cutting(cut))
        record(
            "migration.cut", .action, "this member holds the leader key in both stores: switching to the new store",
            [
                Fact("migration", migration.id), Fact("fence", term.fence),
                Fact("left_ms", milliseconds: term.deadlines.finish - world.now),
            ])
        return nil
    }

    /// Renews the lease in the next store.
    private mutating func keepNextLease() -> Instant? {
        guard let migration = world.migration, let facts = migration.next.facts,
            migration.next.renewals.inFlight == nil, migration.fence != nil || facts.needsIdleRenewal
        else { return nil }
        let due = migration.next.renewals.nextAt
        guard world.now >= due else { return due }
        let id = newID()
        let isHolding = migration.fence != nil
        let now = world.now
        world.migrations.running?.next.renewals.begin(
            .init(id: id, fence: migration.fence, isHolding: isHolding), at: now)
        sendNext(.renew(id, holding: isHolding, within: renewalLimit(facts)))
        return nil
    }

    // MARK: - Cancelling

    /// The old store stays authoritative, and the copy in the next one is removed.
    mutating func cancelMigration(_ why: String) {
        guard let migration = world.migration else { return }
        var facts = [
            Fact("migration", migration.id), Fact("step", migration.step), Fact("failure", migration.failure),
        ]
        if let term = world.term {
            facts.append(Fact("left_ms", milliseconds: term.deadlines.end - world.now))
            facts.append(Fact("fence", term.fence))
        }
        if let next = migration.deadlines {
            facts.append(Fact("other_left_ms", milliseconds: next.end - world.now))
        }
        record("migration.back", .warning, "cancelled the migration: \(why)", facts)
        forgetMigration(why)
    }

    /// The switch has not taken effect, and no longer can.
    mutating func forgetMigration(_ why: String) {
        guard let migration = world.migration else { return }
        if migration.next.facts != nil {
            if let version = migration.next.view?.migrationVersion {
                // If this fails, the copy stays marked as one that never arrived, and the next migration writes over
                // it.
                let others = migration.copied?.otherKeys.keys.sorted() ?? []
                let removals: [ClusterWrite] = [.removeCopy] + others.map { .putOther(key: $0, nil) }
                sendNext(.commit(newID(), ClusterChange(if: [.migrationVersion(version)], removals)))
            }
            sendNext(.closeSession(abandon: false))
        }
        world.migrations.running = nil
        world.store.reads.want()
        if let term = world.term, !term.isFrozen, let old = migration.heldBack, old.covers(term.deadlines),
            world.now < term.deadlines.finish, let moved = world.lease.move(to: old)
        {
            emit(armed(moved))
        }
        if let request = migration.request {
            let more = migration.failure.flatMap { $0 == why ? nil : " (last error: \($0))" } ?? ""
            emit(.answer(request, OperatorAnswer(.conditionsNotMet, "migration cancelled: \(why)\(more)")))
        }
    }

    /// The term has ended during the migration. Our leader key in the next store is left to expire: if the switch took
    /// effect, no member may lead there before we have stopped.
    mutating func abandonMigration(_ why: String) {
        guard let migration = world.migration else { return }
        world.migrations.running = nil
        sendNext(.closeSession(abandon: true))
        record(
            "migration.abandoned", .warning, "the migration ended: \(why)",
            [Fact("migration", migration.id), Fact("step", migration.step)])
        guard let request = migration.request else { return }
        let text =
            migration.isCutting
            ? "this member lost the leader key during the switch: check in a moment whether the cluster has moved"
            : "migration cancelled: \(why)"
        emit(.answer(request, OperatorAnswer(.unavailable, text)))
    }

    // MARK: - Marks of earlier migrations

    /// The leader removes what a cancelled migration left, and confirms that the cluster has arrived.
    private mutating func keepMark() {
        guard world.term != nil, world.migration == nil, world.isLeaderKeyOurs, world.isViewFresh,
            let view = world.view, let mark = view.migration, !world.store.isCommitting(.clearMigration),
            view.requestedAt >= world.upkeep.viewsCountFrom
        else { return }
        switch mark.state {
        case .leaving, .unreadable:
            putMark(nil, view.migrationVersion, .clearMigration)
            record(
                "migration.cleared", .action, "removing what an earlier migration left behind", [Fact("id", mark.id)])
        case .arriving where mark.id == world.migrations.movedTo:
            putMark(world.mark(mark.id, .here), view.migrationVersion, .clearMigration)
        case .arriving, .moved, .here: break
        }
    }

    /// An earlier instance was migrating when it ended, and its switch may still arrive. It is not known what the next
    /// store would then allow, so its mark is removed before this member takes up the leader key. Returns true if it
    /// must wait for that.
    mutating func clearsMarkFirst(_ view: ClusterView) -> Bool {
        guard let mark = view.migration, mark.state == .leaving || mark.state == .unreadable else { return false }
        if !world.store.isCommitting(.clearMigration) { putMark(nil, view.migrationVersion, .clearMigration) }
        return true
    }
}

extension World {
    func mark(_ id: String, _ state: MigrationMark.State) -> MigrationMark {
        let present = view?.revision.era ?? 0
        let era = state == .here ? present : Fence.era(after: present)
        return MigrationMark(id: id, state: state, member: me, era: era, store: migrations.preparedStore)
    }
}
