import ClusterModel

/// Why a leader stops its PostgreSQL, or gives up the leader key, without having been asked to.
///
/// The rules `ending` and `writableWithoutLease` are asked at every event, in their place in `HAMachine.rules`. The
/// others judge the lease itself; `HAMachine.keepLease` asks them first, because they cannot wait. Independently of all
/// of them, the guard stops PostgreSQL at its own deadline.
enum DemotionRules {
    // MARK: - The lease

    /// The lease was not renewed in time. The deadline F leaves time for a fast stop before another member can lead.
    static func expired(_ world: World) -> Verdict? {
        guard let term = world.term, !term.isFrozen else { return nil }
        let deadlines = world.deadlines(of: term)
        guard world.now >= deadlines.finish else { return .later(deadlines.finish) }
        var facts = [
            Fact("fence", term.fence), Fact("late_ms", milliseconds: world.now - deadlines.finish),
            Fact("trouble", world.store.trouble),
        ]
        for (name, why) in world.failsafe.missing.sorted(by: { $0.key < $1.key }) {
            facts.append(Fact("failsafe_\(name)", why))
        }
        if world.isPaused {
            let outcome =
                world.awaitsUnfencedRecord && world.guardian.isReady
                ? "the guard stops PostgreSQL, because the store has not recorded that fencing is off"
                : "PostgreSQL keeps running"
            // If the leader key is still ours when the store answers again, the term goes on.
            return Verdict(
                "lease.expiredInPause", .warning, "PAUSE: the lease was not renewed in time; \(outcome)", facts,
                .suspendTerm)
        }
        // After a long sleep of the host, Q has passed as well, and another member may lead already.
        return Verdict(
            "lease.deadline", .warning,
            "the lease was not renewed in time: "
                + (world.server.mayAcknowledge ? "stopping PostgreSQL" : "this member is no longer the leader"), facts,
            .endTerm(world.now >= deadlines.quit ? .immediate : .fast, reason: "the lease was not renewed in time"))
    }

    /// The leader key is ours, but no renewal was confirmed within a whole lease.
    static func unproven(_ world: World) -> Verdict? {
        guard case .proving(let fence, let since) = world.lease.phase, let facts = world.store.facts else { return nil }
        if let later = world.later(since + facts.granted) { return later }
        return Verdict(
            "lease.unproven", .warning, "the lease could not be confirmed: releasing the leader key",
            [Fact("fence", fence)], .giveUpKey(fence))
    }

    /// Whether the guard enforces the lease, as far as it has to. A guard that has ended a term never takes it up
    /// again, whatever a resumed session says.
    static func isEnforced(_ world: World) -> Bool {
        guard let term = world.term, world.settings.requiresGuard, !world.isPaused else { return true }
        // The guard has stopped the server, and the leader key waits for the next agent.
        if world.guardian.hasEnded(term.fence), world.withholdsKey { return true }
        return world.guardian.armedTerm == term.fence
    }

    /// How long a lease is kept that no guard enforces. No member can lead meanwhile, so a long lease does not prolong it.
    static func patienceWithoutGuard(_ world: World, _ term: Term) -> Duration {
        if world.guardian.hasEnded(term.fence) { return .zero }
        let lease = min(term.deadlines.granted, .seconds(30))
        return world.guardian.isReady ? max(lease / 2, .seconds(1)) : max(lease, .seconds(5))
    }

    /// PostgreSQL never accepts writes under a lease that no guard enforces, so another member should lead.
    static func unguarded(_ world: World, _ term: Term) -> Verdict {
        Verdict(
            "lease.unguarded", .warning, "the guard does not accept the lease: releasing the leader key",
            [Fact("fence", term.fence), Fact("guard_ready", .bool(world.guardian.isReady))],
            .endTerm(.immediate, reason: "no guard enforces the lease"))
    }

    // MARK: - After the lease

    /// When a start as the primary that has not launched PostgreSQL yet can no longer do so, because the guard refuses it
    /// after the term's deadline. Such a job may never end: it opens the log in `state_dir`, whose disk may hang.
    static func lastStart(_ world: World) -> Instant? {
        guard world.job != nil, case .ending(let term, _) = world.lease.phase, !world.isServerUp,
            world.guardian.isReady,
            world.guardian.isWithin(term.deadlines)
        else { return nil }
        return term.deadlines.end
    }

    /// The term is over: PostgreSQL stops first, and then the leader key is released.
    static func ending(_ world: World) -> Verdict? {
        guard case .ending(let term, let reason) = world.lease.phase else { return nil }
        let facts = [Fact("fence", term.fence), Fact("reason", reason)]
        if world.server.mayAcknowledge {
            let mode: StopMode = world.now >= term.deadlines.quit ? .immediate : world.lease.endingMode
            return Verdict(
                "lease.silencing", .routine, "waiting until PostgreSQL has stopped", facts, .stopServer(mode)
            ).until(world.earliest(term.deadlines.quit))
        }
        return Verdict(
            "lease.over", .action, "this member's term has ended and PostgreSQL has stopped: releasing the leader key",
            facts, .release)
    }

    /// No start, rewind or copy begins while a killed process may still write to the data.
    static func killed(_ world: World) -> Verdict? {
        guard world.server.isKilled, world.lease.isNone else { return nil }
        // Its term may have ended by the guard's deadline, while no agent was running.
        if world.server.mayAcknowledge, !world.isPaused {
            return Verdict(
                "lease.silencing", .routine, "waiting until PostgreSQL has stopped", [], .stopServer(.immediate))
        }
        return Verdict(
            "postgres.killed", .warning,
            "PostgreSQL was killed: waiting until its processes have exited, which they do when their disk responds")
    }

    /// Another program has started PostgreSQL on data that is being rewound or replaced.
    static func startedOnUnfinishedData(_ world: World) -> Verdict? {
        guard world.isServerUp, let job = world.job else { return nil }
        switch job.job {
        case .rewind, .clone, .installRestore: break
        default: return nil
        }
        return Verdict(
            "fence.dataInWork", .warning,
            "stopping PostgreSQL, which another program has started, because its data is being replaced: \(job.job.name)",
            [], .stopServer(.immediate))
    }

    /// A server accepts writes although no lease allows it.
    static func writableWithoutLease(_ world: World) -> Verdict? {
        guard world.server.mayAcknowledge, world.isServerUp, !world.isPaused, !world.lease.isOurs else { return nil }
        // Another program has started a former primary a moment ago. It is stopped before it accepts writes.
        let isComingUp = world.server.isComingUpByHand
        guard world.isRunningPrimary || world.server.isPromoteSignalled || isComingUp else {
            return unresponsivePrimary(world)
        }
        guard let view = world.view else {
            // It was running when the agent started, and the store does not answer. The guard's last deadline still
            // holds; without one, the server is given the time of the store's retries.
            guard world.guardian.isAdopting, case .up(_, let since) = world.server.phase else { return nil }
            if let later = world.later(since + world.settings.retryTimeout * 2) { return later }
            return Verdict(
                "fence.noLease", .warning, "stopping a primary that cannot get a lease: the store does not respond",
                [Fact("trouble", world.store.trouble)], .stopServer(.fast))
        }
        guard let leader = view.leader else {
            // It can never lead, and the others would wait for it as long as it runs.
            if let sample = world.sample, world.isRunningPrimary, world.isViewFresh, world.isTwin(on: sample.timeline) {
                return Verdict(
                    "fence.byHand", .warning,
                    "stopping the primary that another program has promoted: another promotion used the number of its timeline",
                    [],
                    .stopServer(.fast))
            }
            // Any member may take the leader key now. This one competes for it as a standby.
            guard isComingUp, view.systemIdentifier != nil else { return nil }
            return Verdict(
                "fence.byHand", .warning,
                "stopping the primary that another program has started: this member does not hold the leader key", [],
                .stopServer(.immediate))
        }
        if leader.name != world.me { return demote(leader.name, leader.fence) }
        if world.isLeaderKeyOurs, world.lease.endedTerms.contains(leader.fence) {
            // The view may be older than another member's term.
            return LeaseRules.stopWrites(leader.fence)
        }
        if world.isLeaderKeyOurs {
            return .wait(
                "lease.resuming", "resuming the lease of the previous session", [Fact("fence", leader.fence)])
        }
        return Verdict(
            "fence.foreignSession", .warning,
            "stopping the primary: the leader key has this member's name, but belongs to a session that this agent cannot renew",
            [Fact("fence", leader.fence)], .stopServer(.fast))
    }

    /// How long a server that was found running has to report its role and its cluster itself.
    private static let patienceWithFoundServer: Duration = .seconds(2)

    /// A server that was found running without `standby.signal` does not respond, and another member leads. Its clients
    /// wait until it is stopped, and it would accept their writes if it woke up.
    ///
    /// Any other server that does not respond may be a standby. If it is a primary without a term, the guard stops it.
    private static func unresponsivePrimary(_ world: World) -> Verdict? {
        guard world.sample == nil, world.server.found?.isStandby == false, let leader = world.view?.leader,
            leader.name != world.me, case .up(_, let since) = world.server.phase
        else { return nil }
        return world.later(since + patienceWithFoundServer) ?? demote(leader.name, leader.fence)
    }

    private static func demote(_ leader: String, _ fence: Fence) -> Verdict {
        Verdict(
            "follow.demote", .warning, "\(leader) is the leader: stopping this primary immediately",
            [Fact("leader", leader), Fact("fence", fence)], .stopServer(.immediate))
    }
}
