import ClusterModel

/// What a pause changes.
///
/// During a pause the agent starts, stops and promotes nothing unless an operator asks for it. The lease is renewed,
/// but PostgreSQL goes on when it expires (`DemotionRules.expired`), and the guard enforces nothing
/// (`HAMachine.keepPosture`). Some other rules look at `World.isPaused` too, each for its own answer.
enum PauseRules {
    /// This member leads.
    static func leading(_ world: World, _ term: Term) -> Verdict? {
        if case .promoting = world.promotion.phase { return PromotionRules.waiting(world, term) }
        if world.isRunningPrimary || world.isStandbyLeader, let request = world.view?.failover,
            request.candidate != nil,
            request.scheduledAt == nil, let verdict = SwitchoverRules.request(world, request)
        {
            // An operator has named the candidate, so it is done in a pause too.
            return verdict
        }
        if world.isRunningPrimary || (world.isServerUp && world.sample == nil) {
            return .wait("pause.leading", "PAUSE: no action. I am (\(world.me)), the leader with the lock")
        }
        if world.isStandbyLeader {
            return .wait("pause.leading", "PAUSE: no action. I am (\(world.me)), the standby leader with the lock")
        }
        if world.promotion.phase != .none, world.isServerUp {
            return PromotionRules.steps(world, term, world.sample?.timeline ?? Timeline(0))
        }
        if world.isRunningStandby, let request = world.view?.failover, request.candidate == world.me {
            return PromotionRules.steps(world, term, world.sample?.timeline ?? Timeline(0))
        }
        if case .down(let data) = world.server.phase, RestartRules.wantsStart(world) || world.server.ownStopAt != nil {
            guard world.guardian.isReady else { return .wait("guard.waiting", "waiting for the guard") }
            return LeaderRules.restart(world, term, data)
        }
        if let since = world.server.downSince, world.now - since < returnLimit, world.view?.failover?.candidate == nil {
            return .wait(
                "pause.mayReturn",
                "PAUSE: PostgreSQL is down; keeping the leader key for now, in case it is being restarted manually",
                [Fact("fence", term.fence)], until: since + returnLimit)
        }
        return Verdict(
            "pause.releaseLead", .action,
            "PAUSE: releasing the leader key, because PostgreSQL is not running as the primary",
            [Fact("fence", term.fence)], .release)
    }

    /// No member leads, and none is elected.
    static func noLeader(_ world: World, _ view: ClusterView) -> Verdict? {
        if world.isRunningPrimary {
            if let candidate = view.failover?.candidate, candidate != world.me {
                return .wait("pause.otherCandidate", "PAUSE: leaving the leader key to \(candidate)")
            }
            // The last leader has the acknowledged commits. Whichever primary loses this race is rewound after the pause.
            if let last = world.memory.lastHolder?.name ?? view.status?.unfenced?.name, view.failover?.candidate == nil,
                last != world.deposedLeader, !world.peers.isUnreachable(last),
                world.peers[last]?.mayBeRunningPrimary == true
            {
                return Verdict(
                    "pause.secondPrimary", .warning,
                    "PAUSE: leaving the leader key to \(last), which was the leader and is still running as a primary",
                    [Fact("leader", last)])
            }
            return Claim(.primary, registering: view.systemIdentifier == nil ? world.systemIdentifier : nil).authorize(
                Verdict(
                    "pause.primaryLeads", .action,
                    "PAUSE: taking the free leader key, because this is a running primary"), world)
        }
        if let request = view.failover, request.candidate == world.me, request.scheduledAt == nil,
            world.isRunningStandby, world.now >= world.lease.sitOutUntil
        {
            return Claim(.ordered, settling: request).authorize(
                Verdict("pause.candidate", .action, "PAUSE: taking the leader key as requested"), world)
        }
        if RestartRules.wantsStart(world) || startsAgain(world), let control = world.control {
            return startInPause(world, view, control)
        }
        return .wait(
            "pause.noLeader", "PAUSE: the cluster has no leader, and the agent elects none during a pause",
            until: world.earliest(world.lease.sitOutUntil, world.server.ownStopAt.map { $0 + returnLimit }))
    }

    /// A standby that somebody has stopped during the pause.
    static func staysDown(_ world: World) -> Verdict? {
        guard world.isPaused, world.server.ownStopAt == nil, !world.rejoin.stopsForClone,
            !RestartRules.wantsStart(world)
        else { return nil }
        return .wait("pause.down", "PostgreSQL is down, and the agent does not start it during a pause")
    }

    /// How long a primary that was stopped for a handover waits, during a pause, before it takes the leader key back; and
    /// how long one keeps the key that an operator has stopped, and may start again.
    static let returnLimit: Duration = .seconds(10)

    /// Whether the agent stopped PostgreSQL itself, for a switchover that failed.
    private static func startsAgain(_ world: World) -> Bool {
        guard let stopped = world.server.ownStopAt else { return false }
        return !world.wasPrimary || world.now - stopped >= returnLimit
    }

    /// PostgreSQL has to be started during a pause while no member leads. A former primary becomes the primary again,
    /// and needs the lease for that.
    private static func startInPause(_ world: World, _ view: ClusterView, _ control: ControlData) -> Verdict {
        guard world.guardian.isReady else { return .wait("guard.waiting", "waiting for the guard") }
        if world.rejoin.isDamaged, let why = world.rejoin.needsClone {
            return .wait(
                "pause.damaged", "PAUSE: not starting PostgreSQL, because this member must be reinitialized: \(why)")
        }
        let timeline = world.timeline(of: control)
        let facts = [Fact("timeline", timeline), Fact("state", control.state.rawValue)]
        let isCurrent = timeline >= view.currentTimeline ?? timeline && !world.isTwin(on: timeline)
        if world.wasPrimary, isCurrent, world.rejoin.needsClone == nil,
            AcknowledgedRules.mayStartAsPrimary(world, control)
        {
            let verdict = Claim(.primary, settling: view.failover).authorize(
                Verdict(
                    "pause.startPrimary", .action,
                    "PAUSE: taking the free leader key to start PostgreSQL as the primary again", facts), world)
            // A primary that another member has replaced can still serve reads.
            if verdict.rule != "pause.replaced" { return verdict }
        }
        return Verdict(
            "pause.startStandby", .action, "PAUSE: starting PostgreSQL again, as a standby", facts,
            .startJob(.start(.standby(nil))))
    }
}
