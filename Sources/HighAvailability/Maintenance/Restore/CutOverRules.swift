import ClusterModel

/// An in-place restore up to its commit point: this member becomes the leader, stops PostgreSQL, and commits the restore.
///
/// Until then the data is untouched. Whatever goes wrong abandons the cut-over, and the other rules go on with the old history.
enum CutOverRules {
    /// How long the switchover to this member may take, with its hooks and its promotion.
    static let switchoverLimit: Duration = .seconds(300)
    /// How long the cut-over waits for the store. PostgreSQL may be down meanwhile.
    static let storeLimit: Duration = .seconds(5)

    static func steps(_ world: World) -> Verdict? {
        guard let cutOver = world.restore.cutOver, let view = world.view else { return unsettled(world) }
        if cutOver.phase == .committing { return .wait("restore.commit", committing) }
        if let fence = cutOver.term, world.term?.fence != fence { return abandon("\(world.me) has lost the lease") }
        if let why = world.store.trouble { return abandon("\(world.store.condition): \(why)") }
        guard world.isViewFresh, !world.store.isCommitting(.request), !world.store.isCommitting(.failover) else {
            // A running PostgreSQL needs the other rules meanwhile. One that was stopped must stay down.
            return cutOver.hasStoppedServer ? waitWhileDown(world, cutOver) : nil
        }
        guard let restore = world.requestedRestore, restore.id == cutOver.id else {
            return abandon("the store does not have the request")
        }
        if let why = obstacle(world, view, restore) { return abandon(why) }
        if cutOver.phase == .switching { return switching(world, view, cutOver) }
        if let why = interruption(world, view, cutOver) { return abandon(why) }
        guard let seal = cutOver.seal else {
            return Verdict(
                "restore.check", .action, "in-place restore: checking the recovered data", restore.facts,
                .startJob(.checkRestore(restore.id)))
        }
        if let why = flaw(of: seal, for: restore, view) { return abandon(why) }
        switch cutOver.phase {
        case .checking where world.term == nil:
            return Verdict(
                "restore.switchover", .action, "in-place restore: requesting a switchover to this member",
                restore.facts, .restore(.switchOver))
        case .checking, .switching: return switching(world, view, cutOver)
        case .leading:
            return Verdict(
                "restore.checkpoint", .action, checkpointing, restore.facts, .restore(.checkpoint))
        case .checkpointing(let running):
            let limit = cutOver.since + HandoverRules.checkpointLimit
            if running != nil, world.now < limit {
                return Verdict("restore.checkpoint", .action, checkpointing, restore.facts).until(limit)
            }
            return Verdict(
                "restore.stop", .action, "in-place restore: stopping PostgreSQL for the cut-over", restore.facts,
                .restore(.stop))
        case .stopping, .committing: return commit(world, view, cutOver, restore, seal)
        }
    }

    private static let checkpointing = "in-place restore: running a checkpoint before the stop"
    private static let committing = "in-place restore: committing the cut-over in the store"

    /// Why the cluster cannot be restored as it is now; nil if it can.
    static func obstacle(_ world: World, _ view: ClusterView) -> String? {
        if world.isPaused { return "the cluster is paused" }
        if world.isStandbyCluster { return "this is a standby cluster" }
        // The cut-over has a switchover of its own.
        if let why = ClusterOperation.restore.obstacle(among: world.operations, ignoring: .switchover) { return why }
        if world.rollback.loss != nil { return "the store has lost data, which is still being written again" }
        if world.failsafe.isActive { return "the leader is running in failsafe mode" }
        // Such a member would not know that it cannot be promoted after the commit point.
        return view.members.first { !$0.isMatriarch }.map { "\($0.name) runs Patroni" }
    }

    static func obstacle(_ world: World, _ view: ClusterView, _ restore: RestoreRecord) -> String? {
        guard view.isStale(restore) || world.dataTimeline ?? Timeline(0) >= restore.timeline else {
            return obstacle(world, view)
        }
        return "a promotion has overtaken the reserved timeline \(restore.timeline)"
    }

    /// What has happened beside the cut-over, and takes precedence over it.
    private static func interruption(_ world: World, _ view: ClusterView, _ cutOver: CutOver) -> String? {
        if view.failover != nil || world.handover != nil { return "a switchover or failover is requested or scheduled" }
        if view.leader == nil { return "the cluster has no leader" }
        if !world.isServerUp, !cutOver.hasStoppedServer { return "PostgreSQL is not running on \(world.me)" }
        return nil
    }

    private static func flaw(of seal: RestoreSeal, for restore: RestoreRecord, _ view: ClusterView) -> String? {
        if seal.systemIdentifier != view.systemIdentifier {
            return "the recovered data belongs to another cluster (system identifier \(seal.systemIdentifier))"
        }
        guard seal.id == restore.id, seal.ancestry.timeline == restore.timeline, !seal.ancestry.steps.isEmpty else {
            return "the recovered data was not sealed for this restore and its timeline \(restore.timeline)"
        }
        return nil
    }

    /// The rules of a switchover and of a promotion do the work. The former data then has every commit.
    private static func switching(_ world: World, _ view: ClusterView, _ cutOver: CutOver) -> Verdict {
        // The other members need the record of this member's timeline, in case the cut-over is abandoned.
        if let term = world.term, world.isRunningPrimary, view.currentTimeline == world.sample?.timeline {
            return Verdict(
                "restore.leading", .routine, "in-place restore: this member is the primary", [],
                .restore(.lead(term.fence)))
        }
        if let leader = view.leader?.name, leader != world.me, view.failover?.candidate != world.me {
            let why = world.peers[leader]?.refusedSwitchover ?? "see the log of \(leader)"
            return abandon("the switchover to \(world.me) has failed: \(why)")
        }
        return world.later(cutOver.since + switchoverLimit) ?? abandon("\(world.me) has not become the primary in time")
    }

    private static func commit(
        _ world: World, _ view: ClusterView, _ cutOver: CutOver, _ restore: RestoreRecord, _ seal: RestoreSeal
    ) -> Verdict {
        guard let term = world.term, let control = world.control, control.state == .shutDown else {
            return abandon("PostgreSQL did not stop cleanly")
        }
        // A write about the old history must not arrive after the commit point.
        guard world.store.commits.values.allSatisfy({ $0 == .member }) else { return waitWhileDown(world, cutOver) }
        return Verdict(
            "restore.commit", .action, committing, restore.facts + [Fact("former_end", control.checkpoint)],
            .restore(.commit(world.commitPoint(of: restore, seal, in: term.fence, view))))
    }

    private static func waitWhileDown(_ world: World, _ cutOver: CutOver) -> Verdict {
        let limit = (world.server.downSince ?? cutOver.since) + storeLimit
        if world.now >= limit { return abandon("the store does not respond") }
        return .wait("restore.waitStore", "in-place restore: waiting for the store", until: limit)
    }

    /// The old data does not start as the primary while the commit point may have been passed. Recording that the cut-over is
    /// abandoned settles that, because only one of the two transactions can succeed.
    private static func unsettled(_ world: World) -> Verdict? {
        guard world.restore.mayBeCommitted, world.term != nil, !world.isServerUp, let restore = world.requestedRestore
        else { return nil }
        return Verdict(
            "restore.unknown", .warning,
            "not starting PostgreSQL until the store confirms whether the cut-over of the in-place restore was committed",
            restore.facts)
    }

    private static func abandon(_ why: String) -> Verdict {
        Verdict(
            "restore.abandoned", .warning, "abandoning the in-place restore, and keeping the current data: \(why)", [],
            .restore(.abandon(why)))
    }
}

extension RestoreRecord {
    var facts: [Fact] { [Fact("restore", id), Fact("restore_member", member), Fact("restore_timeline", timeline)] }
}
