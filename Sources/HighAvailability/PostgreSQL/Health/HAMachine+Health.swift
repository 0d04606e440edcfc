import ClusterModel

/// Takes the results of the health checks, reports stalls, and records a failover for one.
extension HAMachine {
    mutating func handle(_ report: HealthReport) {
        let wasShuttingDown = world.isShuttingDownByHand
        let wasRecovering = world.isRecoveringFromCrash
        world.health.take(report, at: world.now)
        if world.isShuttingDownByHand, !wasShuttingDown {
            record(
                "postgres.shuttingDown", .warning,
                "another program is shutting PostgreSQL down: the server refuses new connections")
        }
        // A primary that has recovered must not be replaced because its next sample is late.
        if wasRecovering, !world.isRecoveringFromCrash { world.server.samples.hurry(at: world.now) }
        guard world.shouldServe, let sample = world.sample,
            report.findings.contains(where: { $0.trouble == .recovering && sample.takenAt < $0.checkedAt })
        else { return }
        // The postmaster is the same, but nothing else that the last sample shows.
        world.server.samples.begin(at: world.now)
        if !sample.isInRecovery { world.server.noteCrash(at: world.now) }
        record(
            "postgres.recovering", .warning,
            "a process of PostgreSQL has crashed: the server refuses connections until it has recovered")
    }

    mutating func ownCheckEnded(failure: String?, beganAt: Instant) {
        guard world.runsOwnCheck, world.health.takeOwnCheck(failure: failure, beganAt: beganAt) else { return }
        guard let failure else { return record("healthCheck.passed", .action, "health_check passes again") }
        record("healthCheck.failed", .warning, "health_check has failed: \(failure)")
    }

    mutating func keepHealth() -> Instant? {
        // A failure outlasts a restart of PostgreSQL, or the member would look healthy after it has given way.
        if world.settings.ownCheckFailures == nil, world.health.status.ownCheck != nil { world.health.forgetOwnCheck() }
        let stall = world.stall
        reportStall(stall)
        guard let stall else { return nil }
        let exceededAt = stall.reaches(world.reportedStallLimit)
        guard world.term != nil, !world.isPaused, world.stallLimit > .zero else { return exceededAt }
        // The positions of the standbys must be known when the limit is reached.
        let asking = world.stallLimit - StallRules.askInterval
        guard stall.lasted >= asking else { return stall.reaches(asking) }
        if world.now >= world.health.askedAt + StallRules.askInterval {
            world.health.asked(at: world.now)
            askPeers()
        }
        return world.earliest(exceededAt, world.health.askedAt + StallRules.askInterval)
    }

    private mutating func reportStall(_ stall: Stall?) {
        let shown = stall.map { stall in
            var shown = HealthStatus.Stall(
                reason: stall.reason, since: world.wall + (stall.since - world.now), lasted: stall.lasted,
                isExceeded: stall.lasted >= world.reportedStallLimit && !stall.isUnconfirmed,
                isOwnCheck: stall.isOwnCheck)
            shown.isOfTablespace = stall.isOfTablespace
            shown.isOfLogins = stall.isOfLogins
            shown.isUnconfirmed = stall.isUnconfirmed
            let isSwitchingOver = world.handover != nil || stall.isOwnCheck && world.now < world.upkeep.nextMoveAt
            if stall.lasted >= world.reportedStallLimit, world.term != nil, !isSwitchingOver,
                case .stay(let why) = StallRules.choice(world, stall)
            {
                shown.stays = why
            }
            return shown
        }
        let hasGivenWay = world.health.hasGivenWay
        let isNews = world.health.log(stall, limit: world.reportedStallLimit, at: world.now)
        let before = world.health.show(shown, at: world.wall)
        guard let shown else {
            // A stall that ends with the server is no recovery.
            guard let before, world.shouldServe || !hasGivenWay else { return }
            return record(
                "stall.end", isNews ? .action : .routine, "the stall has ended",
                [Fact("reason", before.reason), Fact("lasted_ms", milliseconds: before.lasted)])
        }
        if before == nil || isNews {
            record(
                "stall.begin", isNews ? .warning : .routine, "this member is stalled: \(shown.reason)",
                [Fact("primary_stall_timeout_ms", milliseconds: world.stallLimit)])
        }
        if let why = shown.stays, why != before?.stays {
            record(
                "stall.stays", .warning, "staying the leader although \(shown.reason): \(why)",
                [Fact("lasted_ms", milliseconds: shown.lasted)])
        }
    }

    /// Tells the next leader of this failover, so that it waits longer before the next one.
    mutating func recordStallFailover(_ term: Term) {
        guard let view = world.view else { return }
        var status = view.status ?? ClusterStatus()
        status.stallFailovers = StallFailovers(
            count: world.recentStallFailovers + 1, at: world.wall, limit: world.stallLimit)
        var writes: [ClusterWrite] = [.putStatus(status)]
        // The candidate of a switchover would lead without comparing its position.
        if view.failover?.isSwitchover == true, view.failover?.scheduledAt ?? world.wall <= world.wall {
            writes.append(.putFailover(nil))
        }
        world.store.expect(status)
        commit(ClusterChange(if: world.leaderIsOurs(term.fence), writes), .finalStatus)
        world.health.gaveWay()
    }
}

extension Stall {
    /// When it will have lasted this long; nil for a stall of the built-in checks, which grows only with their reports.
    func reaches(_ duration: Duration) -> Instant? { isOwnCheck ? since + duration : nil }
}

extension World {
    private var hasServed: Bool {
        isServerUp && server.servesSince != nil && !server.isKilled && server.shutDown == nil
    }

    /// Whether the running server has served clients, and nothing that this agent does keeps it from that now.
    package var shouldServe: Bool { hasServed && !server.isStopAsked && job?.job.stopsServer != true }

    /// Whether the server is checked. A leader's is during a stop too, because a stalled server does not obey it.
    package var checksServer: Bool { term == nil ? shouldServe : hasServed }

    package var runsOwnCheck: Bool { shouldServe && sample != nil }

    /// Whether the server refuses new connections, because it was told to shut down.
    var isShuttingDown: Bool {
        health.report.findings.contains {
            $0.trouble == .shuttingDown && $0.checkedAt >= server.servesSince ?? .distantFuture
        }
    }

    var isRecoveringFromCrash: Bool { crashRecoveryProgressedAt != nil }

    /// When the postmaster's own recovery from the crash of a process last did anything; nil if there is no such recovery.
    var crashRecoveryProgressedAt: Instant? {
        sample == nil ? health.report.findings.first { $0.trouble == .recovering }?.progressedAt : nil
    }

    var isShuttingDownByHand: Bool { isShuttingDown && shouldServe }

    /// Whether the disks are checked. The check keeps a file open, which would prevent an unmount while PostgreSQL is down.
    package var checksDisks: Bool { (isServerUp || term != nil && !isPaused) && job?.job.isDataCopy != true }

    /// How often the built-in checks run.
    package var checkInterval: Duration { min(max(reportedStallLimit / 10, .milliseconds(250)), .seconds(2)) }

    /// `primary_stall_timeout`; zero: a stall is only reported.
    var stallLimit: Duration { settings.stallTimeout ?? MachineSettings.defaultStallTimeout }

    /// After this time a stall changes the answers to load balancers.
    var reportedStallLimit: Duration { stallLimit > .zero ? stallLimit : MachineSettings.defaultStallTimeout }

    var stall: Stall? {
        guard !health.report.findings.isEmpty, checksDisks,
            let stall = health.stall(
                serverSince: checksServer ? server.servesSince : nil, isStopping: !shouldServe,
                othersLogIn: doOthersLogIn)
        else { return ownStall }
        return stall.isUnconfirmed ? ownStall ?? stall : stall
    }

    private var ownStall: Stall? {
        guard let failures = settings.ownCheckFailures else { return nil }
        // A new primary gets the whole limit: the check may depend on the role, or its cause may have been repaired.
        let from = term.map { max($0.since, server.servesSince ?? .distantFuture) } ?? .distantPast
        return health.ownStall(after: failures, from: from, at: now)
    }

    /// How many leaders in a row have just given way because of a stall.
    var recentStallFailovers: Int { view?.status?.stallFailovers?.count(limit: stallLimit, at: wall) ?? 0 }

    /// Whether the agent's query has been unanswered for so long that the last sample shows nothing about the present.
    var isSampleOld: Bool { isServerUp && server.samples.oldAt.map { now >= $0 } == true }
}
