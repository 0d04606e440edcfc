import ClusterModel

/// This member holds the lease, so its PostgreSQL must be the primary.
enum LeaderRules {
    static func lead(_ world: World) -> Verdict? {
        guard let term = world.term, world.handover == nil else { return nil }
        if let verdict = AcknowledgedRules.giveUp(world, term) { return verdict }
        if world.isPaused { return PauseRules.leading(world, term) }
        if world.settings.requiresGuard, !world.guardian.isReady {
            return .wait("guard.waiting", "waiting for the guard", [Fact("fence", term.fence)])
        }
        if let verdict = StandbyClusterRules.lead(world, term) { return verdict }
        if let verdict = DiskSpaceSwitchover.diskFull(world, term) { return verdict }
        switch world.server.phase {
        case .unknown: return .wait("postgres.unknown", "checking whether PostgreSQL is running")
        case .down(let facts): return restart(world, term, facts)
        case .up: break
        }
        guard let sample = world.sample else {
            if case .promoting = world.promotion.phase { return PromotionRules.waiting(world, term) }
            if let verdict = locked(world, term) { return verdict }
            return Standstill.unresponsive(world).otherwise(
                .wait("postgres.noAnswer", "PostgreSQL is running but does not respond", [Fact("fence", term.fence)]))
        }
        if !sample.isInRecovery { return primary(world, term, sample) }
        return PromotionRules.promote(world, term, sample)
    }

    /// Clients can write, so that the agent cannot log in is no reason to give way.
    private static func locked(_ world: World, _ term: Term) -> Verdict? {
        // The attempts during a slow start have failed for that reason alone.
        guard world.isPrimaryUnseen, world.now - (world.server.servesSince ?? world.now) >= .seconds(2) else {
            return nil
        }
        return Verdict(
            "primary.unseen", .warning,
            "staying the leader, although the agent has not been able to connect to PostgreSQL since it started: check that pg_hba.conf lets the agent log in, and that a connection is free",
            [Fact("fence", term.fence)])
    }

    /// PostgreSQL is down: crash recovery in place, or a start as a standby and then a promotion.
    static func restart(_ world: World, _ term: Term, _ data: DataDirectoryFacts) -> Verdict? {
        guard case .initialized(let control) = data else { return nil }
        if world.isStandbyCluster {
            return UnverifiedTimeline.gate(StandbyClusterRules.start(world, term, control), world)
        }
        if world.rejoin.isDamaged, let why = world.rejoin.needsClone {
            return Verdict(
                "primary.damaged", .warning,
                "releasing the leader key, because this member must be reinitialized: \(why)",
                [Fact("fence", term.fence)], .release)
        }
        let facts = [
            Fact("fence", term.fence), Fact("state", control.state.rawValue), Fact("timeline", control.timeline),
            Fact("exit", world.server.lastExit),
        ]
        return PrimaryStartTimeout.down(world, facts)
            .otherwise(JobRules.backoff(world, facts))
            .otherwise(start(world, term, control, facts))
    }

    private static func start(_ world: World, _ term: Term, _ control: ControlData, _ facts: [Fact]) -> Verdict {
        let timeline = world.timeline(of: control)
        let current = world.view?.currentTimeline ?? timeline
        let wasPrimary: Bool
        switch control.state {
        case .shutDown, .shuttingDown, .inCrashRecovery, .inProduction, .startingUp: wasPrimary = true
        case .shutDownInRecovery, .inArchiveRecovery, .unrecognized: wasPrimary = false
        }
        let isCurrent = timeline >= current && !world.isTwin(on: timeline)
        if isCurrent, control.state == .shutDown, isUnchecked(world), mayBeReverted(world),
            let verdict = ResumeRules.checking(world, control)
        {
            return verdict
        }
        if wasPrimary, isCurrent, !needsNewTimeline(world, control), AcknowledgedRules.mayStartAsPrimary(world, control)
        {
            if let verdict = PartnerRules.beforeWrites(world) { return verdict }
            if term.deadlines.finish <= world.now {
                return .wait("lease.tooShort", "waiting for a lease renewal before PostgreSQL is started", facts)
            }
            return Verdict(
                "primary.restartInPlace", .action,
                "starting PostgreSQL as the primary again, because this member is still the leader", facts,
                .startJob(.start(.primary(term.fence))))
        }
        if wasPrimary, !isCurrent, !world.server.isDemoted {
            return Verdict(
                "primary.stale", .warning,
                "this member's data is on an older timeline than the cluster: releasing the leader key",
                facts + [Fact("cluster_timeline", current)], .release)
        }
        return Verdict(
            "primary.startAsStandby", .action, "starting as a standby, to promote it afterwards", facts,
            .startJob(.start(.standby(nil))))
    }

    /// An agent that has not seen the server end cannot tell that from a revert to a snapshot, after which the timeline may have
    /// been continued before. In a pause, nothing is promoted.
    private static func mayBeReverted(_ world: World) -> Bool {
        !world.server.mayHaveWritten && !world.isPaused && !world.isMakingCluster
    }

    /// A promotion loses nothing that a crash has left. After a clean shutdown ``ResumeRules`` decides.
    private static func needsNewTimeline(_ world: World, _ control: ControlData) -> Bool {
        if world.server.isDemoted { return true }
        guard mayBeReverted(world) else { return false }
        return control.state != .shutDown || isUnchecked(world) && world.directStartCheck?.isPassed != true
    }

    /// Whether the leader key came without an election. No primary has run yet on the timeline of a restore that is being
    /// installed, and only a primary archives its history file.
    private static func isUnchecked(_ world: World) -> Bool {
        world.lease.isResumed && world.restoreInForce?.state != .committed
    }

    private static func primary(_ world: World, _ term: Term, _ sample: PostgresSample) -> Verdict? {
        BootstrapRules.complete(world, term)
            .otherwise(world.view?.failover.flatMap { SwitchoverRules.request(world, $0) })
            .otherwise(SynchronyRules.blocked(world, term))
            .otherwise(DiskSpaceSwitchover.move(world, term))
            .otherwise(ZoneRules.wayBack(world, term))
            .otherwise(DiskSpaceSwitchover.stay(world, term))
            .otherwise(leading(world, term, sample))
    }

    private static func leading(_ world: World, _ term: Term, _ sample: PostgresSample) -> Verdict {
        if let stall = world.health.status.stall, world.health.isLogged {
            return .wait("stall.begin", "the leader, but stalled: \(stall.reason)", [Fact("fence", term.fence)])
        }
        return .wait(
            "primary.leading", "no action. I am (\(world.me)), the leader with the lock",
            [Fact("fence", term.fence), Fact("timeline", sample.timeline)])
    }
}
