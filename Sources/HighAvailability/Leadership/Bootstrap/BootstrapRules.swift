import ClusterModel

/// There is no data yet: bootstrap the cluster, or copy it.
enum BootstrapRules {
    static func noData(_ world: World) -> Verdict? {
        guard let view = world.view, world.dataDirectory == .empty else { return nil }
        if world.term != nil {
            return Verdict(
                "primary.dataVanished", .warning, "the data directory is empty: releasing the leader key", [],
                .release)
        }
        if world.isPaused {
            return .wait("bootstrap.paused", "there is no data, and the agent does not create any during a pause")
        }
        if let verdict = JobRules.backoff(world) { return verdict }
        if let leader = view.leader {
            guard leader.name != world.me else { return nil }
            guard let target = cloneSource(world) else {
                return .wait(
                    "clone.wait", "waiting until a base backup can be taken from \(leader.name)",
                    [Fact("leader", leader.name)])
            }
            if let verdict = copyHindrance(world, target) { return verdict }
            return Verdict(
                "clone.begin", .action, "copying the data of \(target.name)",
                [Fact("source", target.name), Fact("leader", leader.name)],
                .startJob(.clone(target, removesOld: false)))
        }
        // Our own last attempt outdated the view. Another one now would outdate the next view too, and so on.
        guard world.isViewFresh else { return .wait("bootstrap.reading", "reading the store again") }
        switch view.initialize {
        case .absent where world.hasStoreForgottenTerm:
            return Verdict(
                "bootstrap.storeLost", .warning,
                "the store has lost its data, but this member remembers the cluster: waiting for a member that has the database; "
                    + "to create a new cluster instead, stop this agent, remove the file 'grants' from state_dir, and start it again"
            )
        case .absent where world.rollback.loss?.before.systemIdentifier != nil:
            // The store was emptied, but the cluster exists. Its primary writes the keys again.
            return .wait(
                "bootstrap.storeLost",
                "the store has lost this cluster's keys: waiting for the primary to restore them; to create a new cluster instead, restart this agent"
            )
        case .absent:
            if let other = view.members.first(where: { $0.name != world.me && $0.showsData }) {
                return Verdict(
                    "bootstrap.besideData", .warning,
                    "not bootstrapping a new cluster, because \(other.name) has a database: waiting until the cluster is registered; "
                        + "to create a new cluster instead, stop the agent of \(other.name)",
                    [Fact("member", other.name)])
            }
            guard world.settings.bootstrapConfiguration != nil else {
                return .wait("bootstrap.notAllowed", "waiting for a leader: no bootstrap section is configured here")
            }
            if let setting = world.settings.placeholder {
                return Verdict(
                    "bootstrap.placeholder", .warning,
                    "not bootstrapping a new cluster, because \(setting) is still a placeholder: set a real password, and reload the agent"
                )
            }
            if world.settings.tags.isNoFailover {
                return .wait(
                    "bootstrap.noFailover",
                    "waiting for a leader: this member's tags forbid a promotion, so it does not bootstrap a cluster")
            }
            // It reports first whether the watchdog can be used.
            if world.settings.requiresWatchdog, !world.guardian.isReady {
                return .wait("guard.waiting", "waiting for the guard")
            }
            if let obstacle = world.strictObstacle {
                return Verdict("bootstrap.obstacle", .warning, "not bootstrapping a new cluster: \(obstacle.text)")
            }
            if let refusal = copyHindrance(world, nil) { return refusal }
            if let verdict = ScriptBackoff.verdict(after: world.scripts.bootstrap, world) { return verdict }
            return Verdict("bootstrap.race", .action, "trying to bootstrap a new cluster", [], .beginInitialize)
        case .inProgress(let version):
            if version == world.bootstrap.version {
                guard world.guardian.isReady else { return .wait("guard.waiting", "waiting for the guard") }
                if world.isStandbyCluster {
                    guard let target = world.remoteTarget, let remote = target.remote else {
                        return .wait(
                            "bootstrap.noSettings",
                            "standby_cluster in bootstrap.dcs is not in effect: check the log for errors")
                    }
                    if let verdict = copyHindrance(world, target) { return verdict }
                    return Verdict(
                        "bootstrap.standbyCluster", .action, "copying the data of the remote cluster (\(remote.text))",
                        [],
                        .startJob(.clone(target, removesOld: false)))
                }
                return Verdict("bootstrap.begin", .action, "bootstrapping a new cluster", [], .startJob(.bootstrap))
            }
            return .wait(
                "bootstrap.wait",
                "waiting for another member to finish the bootstrap; if that member has failed, delete the key 'initialize' in the store"
            )
        case .identifier(let identifier, _):
            if world.settings.copiesWithoutLeader {
                if let verdict = copyHindrance(world, nil) { return verdict }
                return Verdict(
                    "clone.withoutLeader", .action,
                    "the cluster has no leader: creating the data directory with the replica methods that need no leader",
                    [Fact("system_identifier", identifier)], .startJob(.clone(nil, removesOld: false)))
            }
            let facts = [Fact("system_identifier", identifier)]
            if world.otherMembers.contains(where: \.showsData) {
                return .wait("clone.waitForLeader", "waiting for a leader to copy from", facts)
            }
            return Verdict(
                "clone.noData", .warning,
                "the cluster exists in the store, but no running member has a database: start a member that has one. If the data is "
                    + "lost everywhere, stop all agents, run `matriarch remove \(world.identity.scope)`, and start them again: that "
                    + "restores a backup if bootstrap.method names one, and otherwise creates an empty cluster", facts)
        case .invalid:
            return .wait("bootstrap.invalid", "waiting: the key 'initialize' does not hold a system identifier")
        }
    }

    /// Why no copy begins now: there is no room, the last one has just failed, or the configured methods would restore the same
    /// useless backup. A copy that the leader itself makes is no backup.
    static func copyHindrance(_ world: World, _ source: UpstreamTarget?) -> Verdict? {
        let isReleased =
            world.rejoin.lackOfRoom?.oldDataNeed == .asVoter && !world.syncInForce.hasVoter(world.me)
        if !isReleased, let lack = world.rejoin.lackOfRoom, world.now < lack.nextAt {
            return .wait(
                "clone.noRoom", "waiting for disk space (matriarch reinit checks again immediately): \(lack.text)",
                until: lack.nextAt)
        }
        guard let why = world.jobs.uselessBackup, source?.isCopiedDirectly != true else {
            return ScriptBackoff.verdict(after: world.scripts.replicaMethod, world)
        }
        return .wait("restore.useless", "not restoring the same backup again (reload this agent to try again): \(why)")
    }

    /// The bootstrap has created the data. One transaction registers the cluster and takes the leader key.
    static func finish(_ world: World) -> Verdict? {
        guard let made = world.bootstrap.made, let view = world.view, world.lease.isNone else { return nil }
        guard world.isViewFresh, world.now >= world.lease.nextTryAt else {
            return .wait(
                "store.stale", "waiting for a fresh view of the store", until: world.earliest(world.lease.nextTryAt))
        }
        switch view.initialize {
        case .inProgress(let version) where version == world.bootstrap.version && view.leader == nil:
            return Claim(.bootstrapped(made)).authorize(
                Verdict(
                    "bootstrap.finish", .action,
                    world.bootstrap.needsScript
                        ? "taking the leader key of the new cluster" : "registering the new cluster",
                    [Fact("system_identifier", made.systemIdentifier)]), world)
        case .identifier(let identifier, _) where identifier == made.systemIdentifier:
            return nil
        case .absent where view.leader == nil && world.bootstrap.needsScript:
            return Verdict(
                "bootstrap.race", .action, "the key 'initialize' has disappeared: creating it again", [],
                .beginInitialize)
        case .absent where view.leader == nil:
            // The member that was first has given up, so our data can be registered like any other primary's.
            return nil
        default:
            guard let target = cloneSource(world) else {
                return .wait(
                    "bootstrap.lost", "another member has bootstrapped the cluster: waiting to copy its leader's data")
            }
            return ScriptBackoff.verdict(after: world.scripts.replicaMethod, world)
                ?? Verdict(
                    "bootstrap.lost", .warning,
                    "another member has bootstrapped the cluster: copying its data, and moving this member's data aside",
                    [Fact("source", target.name)], .startJob(.clone(target, removesOld: world.settings.removesOldData)))
        }
    }

    /// The new cluster's primary holds the lease: `post_bootstrap` runs on it, and then the cluster is registered.
    static func complete(_ world: World, _ term: Term) -> Verdict? {
        guard world.isMakingCluster, let made = world.bootstrap.made else { return nil }
        let facts = [Fact("fence", term.fence), Fact("system_identifier", made.systemIdentifier)]
        if world.bootstrap.needsScript {
            return Verdict("bootstrap.script", .action, "running post_bootstrap", facts, .startJob(.postBootstrap))
        }
        guard world.isViewFresh else { return .wait("store.stale", "waiting for a fresh view of the store") }
        return Verdict("bootstrap.register", .action, "registering the new cluster", facts, .registerBootstrap(made))
    }

    /// A failed bootstrap is undone step by step: the lease, PostgreSQL, the data, and last of all `initialize`, which
    /// keeps the other members away until then.
    static func undo(_ world: World) -> Verdict? {
        guard world.bootstrap.undoing != nil else { return interrupted(world) }
        if let job = world.job {
            if job.isCancelling || job.job == .discardBootstrap {
                return .wait("bootstrap.undo", "undoing the bootstrap: \(job.job.name)")
            }
            return Verdict("bootstrap.undo", .action, "cancelling: \(job.job.name)", [], .cancelJob)
        }
        switch world.lease.phase {
        case .held:
            return Verdict(
                "bootstrap.undo", .action, "undoing the bootstrap: stepping down", [],
                .endTerm(.immediate, reason: "the bootstrap is being undone"))
        case .acquiring, .unresolved, .proving, .ending, .releasing:
            // A member that was asked to stop does not wait for its store for ever.
            return world.stopping.isAsked
                ? nil : .wait("bootstrap.undo", "undoing the bootstrap: waiting for a pending change of the leader key")
        case .none: break
        }
        if world.isServerUp {
            return Verdict(
                "bootstrap.undo", .action, "undoing the bootstrap: stopping PostgreSQL", [], .stopServer(.immediate)
            )
        }
        if world.isLeaderKeyOurs, !world.stopping.isAsked {
            guard world.isViewFresh, world.now >= world.lease.nextTryAt else {
                return .wait(
                    "bootstrap.undo", "undoing the bootstrap: reading the store again",
                    until: world.earliest(world.lease.nextTryAt))
            }
            return Verdict(
                "bootstrap.undo", .action, "undoing the bootstrap: releasing the leader key", [], .release)
        }
        return Verdict(
            "bootstrap.discard", .action, "moving the incomplete data of the bootstrap aside", [],
            .startJob(.discardBootstrap))
    }

    /// `initialize` still belongs to an earlier instance of this agent, and there is data. It is not known how much
    /// of the bootstrap was done.
    private static func interrupted(_ world: World) -> Verdict? {
        guard let version = world.bootstrap.version, world.bootstrap.made == nil, world.job == nil, world.isViewFresh,
            world.view?.initialize == .inProgress(version), world.server.phase != .unknown,
            world.dataDirectory != .empty
        else { return nil }
        return Verdict(
            "bootstrap.interrupted", .warning,
            "the agent exited during a bootstrap: moving the incomplete data aside and bootstrapping again",
            [], .undoBootstrap(.interrupted))
    }

    /// The member to copy from: a running one with the tag `clonefrom`, or else the leader once it is a primary. Those in
    /// this member's zone come first.
    static func cloneSource(_ world: World) -> UpstreamTarget? {
        guard let view = world.view, let leader = view.leader else { return nil }
        var offering = view.members.filter { member in
            member.name != world.me && member.name != leader.name && member.tags.isCloneSource
                && member.state == .running && member.connURL != nil && !world.mayHaveDisownedTimeline(member)
        }
        // After several failures, the other zones are tried as well.
        if let zone = world.settings.tags.zone, world.jobs.failures <= 3 {
            let near = offering.filter { $0.tags.zone == zone }
            let isLeaderNear = view.member(leader.name)?.tags.zone == zone && isLeaderServing(world)
            if !near.isEmpty || isLeaderNear { offering = near }
        }
        // After a restore, the newest backup and the other standbys may have the abandoned history.
        let needsLeader = world.rejoin.copiesFromLeader || world.abandoningRestore != nil
        let isCopiedDirectly = needsLeader || world.rejoin.isUntriedCopy && !world.isStandbyCluster
        // Those members may be unreachable from here, so after several failures the leader is tried as well.
        let triesLeader = world.jobs.failures > 3 && isLeaderServing(world) && (world.random >> 32) % 2 == 0
        if !offering.isEmpty, !needsLeader, !triesLeader {
            let chosen = offering[Int(world.random % UInt64(offering.count))]
            var target = UpstreamTarget(name: chosen.name, connURL: chosen.connURL ?? "", fence: leader.fence)
            target.isCopiedDirectly = isCopiedDirectly
            return target
        }
        guard var target = world.leaderTarget, isLeaderServing(world) else { return nil }
        target.isCopiedDirectly = isCopiedDirectly
        return target
    }

    /// Whether the leader runs as a primary, or as the leader of a standby cluster.
    static func isLeaderServing(_ world: World) -> Bool {
        guard let view = world.view, let leader = view.leader else { return false }
        // Its connection or its member key, whichever says so first. The copy itself finds out whether it is true.
        let peer = world.peers[leader.name]
        let member = view.member(leader.name)
        let isPrimary =
            peer?.isInRecovery == false && peer?.state == .running
            || member?.role == .primary && member?.state == .running
        // The leader of a standby cluster, a Patroni: its data is as good as a primary's.
        let isStandbyLeader = member?.role == .standbyLeader && member?.state == .running
        return isPrimary || isStandbyLeader
    }
}

extension Member {
    /// Whether the key shows that the member has a database, running or not.
    fileprivate var showsData: Bool { timeline != nil || role.map { $0 != .uninitialized } == true }
}
