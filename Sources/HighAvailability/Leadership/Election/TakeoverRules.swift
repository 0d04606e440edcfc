import ClusterModel

/// `takeover_after`: the standbys depose an unreachable leader before its lease expires.
///
/// A synchronous primary cannot complete a commit once its standbys have left it. So they may delete its leader key, and the
/// ordinary election follows: they leave its stream, vote, and the best one leads.
enum TakeoverRules {
    /// The default of `takeover_after`. Unless the site sets it, a takeover is only logged.
    static let observed: Duration = .seconds(1)
    /// Without a majority of the members, the leader must be unreachable for so much longer. A leader that lives has replaced
    /// its standbys by then, and so changed `sync`.
    static let withoutMajority = 2.5

    static func depose(_ leader: ClusterView.Leader, _ world: World, _ view: ClusterView) -> Verdict? {
        guard case .unreachable(let since, _) = world.leaderHealth.state,
            world.leaderHealth.unreachableTerm == leader.fence,
            world.mayTakeOver, !world.store.isCommitting(.takeover), world.now >= world.leaderHealth.nextTryAt,
            obstacle(world, leader) == nil
        else { return nil }
        return Verdict(
            "takeover.end", .warning,
            "deleting the leader key of \(leader.name), which is unreachable, so that a standby can be promoted",
            leader.facts + [Fact("silent_ms", milliseconds: world.now - since), Fact("agree", reached(world, view))],
            .elect(.depose(leader)))
    }

    /// Why this unreachable leader is not deposed now; nil if nothing is in the way.
    static func obstacle(_ world: World, _ leader: ClusterView.Leader) -> String? {
        guard let view = world.view else { return "the store does not respond" }
        return TakeoverReadiness.obstacles(in: view, world.syncInForce).first ?? unsafety(world, view, leader)
            ?? ownObstacle(world, view) ?? disagreement(world, view, leader)
    }

    /// Whether the standbys agree to depose this leader, and the election will need this member's vote.
    static func awaitsThisMember(_ leader: ClusterView.Leader, _ world: World, _ view: ClusterView) -> Bool {
        world.mayTakeOver && world.leaderHealth.unreachableTerm == leader.fence && view.sync.hasVoter(world.me)
            && TakeoverReadiness.obstacles(in: view, world.syncInForce).isEmpty && unsafety(world, view, leader) == nil
            && disagreement(world, view, leader) == nil
    }

    /// Why the leader might go on although it is deposed.
    private static func unsafety(_ world: World, _ view: ClusterView, _ leader: ClusterView.Leader) -> String? {
        if world.isChangingStores { return "the cluster is moving to another store" }
        if world.rollback.loss != nil || world.isOld(leader.fence) { return "the store has lost data" }
        if world.liveGrant != nil || world.heardGrant != nil {
            return world.liveGrant?.holder.isEmpty == true
                ? "this member may have given a failsafe grant before its agent restarted"
                : "the leader is running in failsafe mode"
        }
        guard world.memory.lastHolder?.name == leader.name, world.memory.lastHolder?.guardCoverage == .guarded else {
            return "no guard would stop the leader"
        }
        // The leader may have been cut off before it could record a new subscription in its member key.
        return world.sample?.locallyCommittingSubscription.map(TakeoverReadiness.obstacle(localCommits:))
    }

    /// What keeps this member from leading after it.
    private static func ownObstacle(_ world: World, _ view: ClusterView) -> String? {
        guard view.sync.hasVoter(world.me) else { return "this member is not a synchronous standby" }
        guard world.isRunningStandby, world.job == nil, !world.lacksSettings else {
            return "PostgreSQL on this member is not ready to be promoted"
        }
        guard world.store.facts != nil, world.store.trouble == nil else { return world.store.condition }
        guard world.isViewFresh else { return "the store has to be read again first" }
        return world.ownObjections.first { !$0.concernsPosition }.map { "this member cannot be promoted: \($0.text)" }
    }

    /// Who else must find the leader unreachable.
    private static func disagreement(_ world: World, _ view: ClusterView, _ leader: ClusterView.Leader) -> String? {
        let reached = reached(world, view)
        if let other = reached.first(where: { world.peers[$0]?.silentTerm != leader.fence }) {
            return "\(other) has not reported the leader unreachable"
        }
        if let why = TakeoverReadiness.shortage(of: reached, view, world.settings.synchronous) { return why }
        let timeout = TakeoverReadiness.timeout(world.takeoverTimeout, standbys: reached.count + 1, view)
        guard timeout > world.takeoverTimeout, case .unreachable(let since, _) = world.leaderHealth.state,
            world.now < since + timeout
        else { return nil }
        return "no majority of the members responds, so the leader must be unreachable for longer"
    }

    /// The members that this one hears, besides the leader.
    private static func reached(_ world: World, _ view: ClusterView) -> [String] {
        view.members.map(\.name).filter {
            $0 != world.me && $0 != view.leader?.name && world.peers.lateSince($0) == nil
        }
    }
}

extension HAMachine {
    /// Frees the leader key, provided that nothing has changed. `sync` says that the old leader may still be alive.
    mutating func depose(_ leader: ClusterView.Leader) {
        guard let view = world.view else { return }
        var sync = view.sync
        sync.ended = EndedTerm(leader.fence, lease: max(view.member(leader.name)?.lease ?? .zero, world.settings.ttl))
        commit(
            ClusterChange(
                if: [
                    .leaderVersion(leader.version), .syncVersion(view.syncVersion),
                    .configurationVersion(view.configurationVersion), .migrationVersion(view.migrationVersion),
                ], [.putSync(sync), .releaseLeader, .removeMember(leader.name)]), .takeover)
    }

    mutating func deposed(_ outcome: ChangeOutcome) {
        world.store.reads.distrust(before: world.now)
        world.store.reads.want(at: world.now)
        switch outcome {
        case .committed: record("takeover.ended", .action, "deleted the leader key of the unreachable leader")
        case .refused(let why):
            world.leaderHealth.nextTryAt = world.now + .milliseconds(50)
            record("takeover.refused", .routine, "the leader key of the unreachable leader was not deleted: \(why)")
        case .notSent(let why), .unknown(let why):
            world.leaderHealth.nextTryAt = world.now + .milliseconds(200)
            trouble(why)
        }
    }
}

extension World {
    /// Whether the store in use may not be the one that decides who leads.
    var isChangingStores: Bool { view?.migration?.isUnderWay == true || migrations.movedAway != nil }

    /// Whether the standbys of this cluster may depose a leader.
    var mayTakeOver: Bool { settings.takeoverAfter.map { $0 > .zero } ?? false }

    /// How long the leader may send nothing before it counts as unreachable; nil if this member does not watch for that.
    private var observedTimeout: Duration? {
        let limit = settings.takeoverAfter ?? TakeoverRules.observed
        return limit > .zero ? limit : nil
    }

    /// The takeover timeout in effect: it doubles with each takeover of the last ten minutes.
    var takeoverTimeout: Duration {
        leaderHealth.timeout(observedTimeout ?? TakeoverRules.observed, most: settings.ttl)
    }

    /// How long a change of the store may take. etcd drops a write that it has passed to its own lost leader, and reports
    /// that only many seconds after it has elected another.
    package var commitLimit: Duration {
        store.isCommitting(.takeover)
            ? min(settings.retryTimeout, max(takeoverTimeout, .seconds(2))) : settings.retryTimeout
    }

    /// The leader that could be deposed: one that has synchronous standbys.
    var watchedLeader: ClusterView.Leader? {
        guard observedTimeout != nil, lease.isNone, !isPaused, isSynchronous, let leader = view?.leader,
            leader.name != me, !syncInForce.standbys.isEmpty, migrations.movedAway == nil, !stopping.isAsked
        else { return nil }
        return leader
    }

    /// How often the others want to hear from this member. Where takeovers are allowed, the leader also replaces standbys that
    /// it does not hear, and members that were lost with it are not waited for.
    var beatsEvery: Duration? {
        guard observedTimeout != nil, isSynchronous, !syncInForce.standbys.isEmpty, term != nil || mayTakeOver else {
            return nil
        }
        return heartbeatInterval
    }

    var heartbeatInterval: Duration { TakeoverReadiness.heartbeatInterval(timeout: observedTimeout ?? .zero) }

    /// From when the silence of a member counts. It may send heartbeats more often than ``heartbeatInterval`` asks for, so
    /// never before its last word. If it sends them less often, it may have been cut off long after that word.
    func silenceBegan(lastWordAt: Instant) -> Instant { max(lastWordAt, now - (observedTimeout ?? .zero) / 2) }

    /// Whether a leader must replace this synchronous standby: cut off from the others, it may soon depose the leader.
    func isMissed(_ name: String) -> Bool {
        guard mayTakeOver, let since = peers.lateSince(name) else { return false }
        return now - since >= takeoverTimeout
    }

    /// The leader that the standbys have deposed, until another one leads. It may be alive.
    var deposedLeader: String? {
        guard let view, view.leader == nil, view.sync.ended != nil else { return nil }
        return view.sync.leader
    }

    /// Until when the deposed leader may have its lease, unless it has reported that it has stopped. Members that `/sync` has
    /// elected need not wait for that.
    var deposedLeaseUntil: Instant? {
        guard let view, let ended = view.sync.ended, let deposed = leaderHealth.deposed, deposed.term == ended.fence,
            now < deposed.seenAt + ended.lease
        else { return nil }
        if let name = view.sync.leader, let peer = peers[name], peer.acceptsNoWrites, peer.askedAt >= deposed.seenAt {
            return nil
        }
        return deposed.seenAt + ended.lease
    }
}
