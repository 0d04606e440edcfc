import ClusterModel

/// The cluster moves from one store to another.
enum MigrationRules {
    /// How long a migration may take.
    static let limit: Duration = .seconds(60)

    /// The switch was sent. Nothing else begins until its outcome is known. The lease limits that time.
    static func cutting(_ world: World) -> Verdict? {
        if world.store.change?.isMoving == true, world.term != nil {
            return .wait("session.moving", "changing to another session with the store")
        }
        guard let migration = world.migration, migration.isCutting, world.term != nil else { return nil }
        return .wait(
            "migration.cutting", "the cluster is moving to another store: \(migration.step)",
            [Fact("migration", migration.id)])
    }

    /// The cluster has moved to a store that this member does not know.
    static func movedAway(_ world: World) -> Verdict? {
        guard let mark = world.migrations.movedAway else { return nil }
        if !world.lease.isNone { return nil }
        let facts = [Fact("migration", mark.id), Fact("store", mark.store)]
        if world.server.mayAcknowledge, world.isRunningPrimary {
            return Verdict(
                "migration.movedAway", .warning, "the cluster has moved to another store: stopping this primary", facts,
                .stopServer(.immediate))
        }
        return Verdict(
            "migration.movedAway", .warning,
            "the cluster has moved to another store (\(mark.store ?? "unknown")), but this member was not prepared for that: "
                + "change the store's section in its configuration and restart the agent", facts)
    }

    /// No member may lead in a store whose copy may still be removed.
    static func notHereYet(_ world: World) -> Verdict? {
        guard let mark = world.view?.migration, world.lease.isNone else { return nil }
        switch mark.state {
        case .arriving where mark.id != world.migrations.movedTo, .moved:
            return .wait(
                "migration.notHereYet", "not taking part in the election: the cluster has not moved to this store yet",
                [Fact("migration", mark.id)])
        case .unreadable:
            return .wait("migration.unreadable", "not taking part in the election: the key 'migration' is unreadable")
        case .leaving, .here, .arriving: return nil
        }
    }

    /// A store without keys of this cluster may be the one that it has left. The cluster is not registered there before
    /// the next store was read.
    static func elsewhere(_ world: World) -> Verdict? {
        guard let prepared = world.migrations.prepared, prepared != world.migrations.movedTo,
            !world.migrations.isNextStoreFree
        else {
            return nil
        }
        return Verdict(
            "migration.elsewhere", .warning,
            "the store does not know this cluster, which was moving to another store: checking that one first. If that store "
                + "is permanently lost, send DELETE /store/migration to this member",
            [Fact("migration", prepared), Fact("store", world.migrations.preparedStore)])
    }

    /// Whether the next store can be prepared on this member.
    static func preparation(_ world: World, _ next: NextStore) -> OperatorAnswer {
        if world.migration != nil || world.migrations.preparing != nil {
            return OperatorAnswer(.conflict, "a migration is already running")
        }
        // Until the store itself shows that the cluster is there, only our record says that the old store was left.
        guard let view = world.view, view.migration?.state != .arriving else {
            return OperatorAnswer(
                .conflict,
                "this member has not read its store yet, or the cluster has just moved there: try again in a moment")
        }
        switch next.content {
        case .missing where next.isDryRun: return OperatorAnswer(.done, "ready: the new store would be created")
        case .cluster(let identifier):
            return OperatorAnswer(
                .conditionsNotMet,
                "the new store already has a cluster with this scope (system identifier \(identifier ?? "?")). "
                    + "If an earlier migration has left these keys, remove them with `matriarch store clear`")
        case .missing, .free:
            let text = "ready: the new store is reachable and has no keys of this cluster"
            return OperatorAnswer(.done, next.isDryRun ? text : "ready")
        }
    }

    /// Whether this member can forget the store that was prepared for a migration.
    static func forgetting(_ world: World, _ id: String) -> OperatorAnswer {
        guard world.migrations.prepared == id, world.migrations.movedTo != id else {
            return OperatorAnswer(.notFound, "this member has no prepared migration with this id")
        }
        if world.migration != nil || world.view?.migration?.id == id {
            return OperatorAnswer(.conflict, "the migration is running")
        }
        return OperatorAnswer(.done, "forgotten")
    }

    /// Why a migration cannot begin now; nil if it can.
    static func objection(_ world: World, to id: String) -> String? {
        guard world.term != nil, world.isRunningPrimary, world.promotion.phase == .none else {
            return "this member is not the leader: ask the leader"
        }
        guard let view = world.view, world.isViewFresh, world.isLeaderKeyOurs, world.store.facts != nil else {
            return "this member does not have the latest state of the store: try again"
        }
        if world.migration != nil { return "a migration is under way already" }
        if world.migrations.preparing != nil { return "another migration is being prepared" }
        if world.store.change != nil { return "this member is changing its session with the store: try again" }
        if world.migrations.prepared != id { return "this member has not been told which store to move to" }
        if view.migration?.state == .leaving { return "an earlier migration is still being cancelled: try again" }
        if let reason = degraded(world) { return reason }
        if view.systemIdentifier == nil || view.configuration == nil { return "the cluster is not registered yet" }
        if let other = view.members.first(where: { !$0.isMatriarch }) {
            return
                "\(other.name) runs another agent, which cannot migrate to another store: replace it or stop it first"
        }
        return nil
    }

    /// What must not happen at the same time as a migration.
    static func degraded(_ world: World) -> String? {
        if world.isPaused { return "the cluster is paused" }
        if let why = ClusterOperation.migration.obstacle(among: world.operations) { return why }
        if world.stopping.isAsked { return "this agent is stopping" }
        if let job = world.job?.job, !job.onlyWritesSettings { return "\(job.name) is under way" }
        return failsafe(world)
    }

    /// Grants cannot replace the leases of two stores, and a store that has lost data is not a source for a copy.
    private static func failsafe(_ world: World) -> String? {
        if world.liveGrant != nil || world.failsafe.lastRound > 0 {
            return "a failsafe grant is in force: try again when the store has responded for ttl"
        }
        if world.rollback.loss != nil {
            return "the store has lost data, which is still being restored: try again in a moment"
        }
        return nil
    }
}
