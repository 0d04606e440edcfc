import ClusterModel

/// `primary_start_timeout`: how long a leader without a primary keeps the leader key while another member could lead.
enum PrimaryStartTimeout {
    /// The least time for a promotion, or for a start that follows no crash. `primary_start_timeout: 0` means not to
    /// wait for crash recovery; if a promotion gave way at once, the next one would do the same.
    static let leastPatience: Duration = .seconds(10)

    /// Replay in which no process does anything for so long will not end. Before and after it, PostgreSQL may wait for the
    /// disk for minutes.
    static let idleLimit: Duration = .seconds(30)

    /// A primary that takes longer than `primary_start_timeout` to return, or hangs, gives way if another member can take
    /// over.
    static func starting(_ world: World, _ running: RunningJob) -> Verdict? {
        // Only a start after a crash counts from the crash. A crash before this member became a standby does not matter
        // here.
        var crashed = world.server.crashedSince
        if case .promote = running.job { crashed = nil }
        let began = crashed ?? running.since
        var limit = world.settings.primaryStartTimeout
        if crashed == nil { limit = max(limit, leastPatience) }
        if let asked = running.limit { limit = asked }
        let (setting, fact) =
            running.limit == nil
            ? ("primary_start_timeout", "primary_start_timeout_ms") : ("the restart's timeout", "timeout_ms")
        let replayedAt = crashed != nil && running.progress?["file"] != nil ? running.progressedAt : nil
        if let seen = replayedAt, world.now - seen >= idleLimit,
            let successor = world.likelySuccessor
        {
            return Verdict(
                "primary.hangs", .warning,
                "\(running.job.name) hangs: no process of PostgreSQL has done anything for "
                    + "\((world.now - seen).milliseconds / 1000) s: stepping down in favor of \(successor)",
                [Fact("since_ms", milliseconds: world.now - began)],
                .endTerm(.immediate, reason: "the recovery hangs"))
        }
        if world.now - began >= limit, let successor = world.likelySuccessor {
            return Verdict(
                "primary.giveWay", .warning,
                "\(running.job.name) takes longer than \(setting): stepping down in favor of \(successor)",
                [Fact("since_ms", milliseconds: world.now - began), Fact(fact, milliseconds: limit)],
                .endTerm(.immediate, reason: setting))
        }
        return standstill(world, running)
            .otherwise(RecoveryRules.promotion(world, running, limit: limit))
            .otherwise(.wait("job.running", "in progress: \(running.job.name)"))?
            .until(world.earliest(began + limit, replayedAt.map { $0 + idleLimit }))
    }

    /// A promotion in which the recovery does nothing is a stall. `RecoveryRules` limits the wait for a command.
    private static func standstill(_ world: World, _ running: RunningJob) -> Verdict? {
        guard case .promote = running.job, world.server.recovery.waiting == nil, !world.server.recovery.isPending,
            world.stallLimit > .zero, !world.isPaused, let successor = world.likelySuccessor
        else { return nil }
        let since = running.progressedAt ?? running.since
        return world.later(since + max(world.stallLimit, leastPatience))
            ?? Verdict(
                "primary.hangs", .warning,
                "the promotion has made no progress for \((world.now - since).milliseconds / 1000) s: stepping down in favor of \(successor)",
                [Fact("since_ms", milliseconds: world.now - running.since)], .stepDown("the promotion hangs"))
    }

    /// The leader's PostgreSQL has been started, and does not answer.
    static func silent(_ world: World, _ term: Term) -> Verdict {
        let facts = [Fact("fence", term.fence)]
        // After the crash of one backend, the postmaster recovers by itself.
        let crashed = world.server.servesSince == nil ? nil : world.server.crashedSince
        let limit = max(world.settings.primaryStartTimeout, crashed == nil ? leastPatience : .zero)
        let since = crashed ?? world.server.samples.silentSince
        if let since, world.now - since >= limit,
            let successor = world.likelySuccessor
        {
            return Verdict(
                "primary.giveWay", .warning,
                "PostgreSQL has not responded for longer than primary_start_timeout: stepping down in favor of \(successor)",
                facts + [Fact("since_ms", milliseconds: world.now - since)],
                .endTerm(.immediate, reason: "primary_start_timeout"))
        }
        return .wait(
            "postgres.noAnswer", "PostgreSQL is running but does not respond", facts,
            until: world.earliest(since.map { $0 + limit }))
    }

    /// PostgreSQL has crashed, or has not come back since.
    static func crashed(_ world: World, _ facts: [Fact]) -> Verdict? {
        let successor = world.likelySuccessor
        if world.settings.primaryStartTimeout == .zero, world.server.crashedSince != nil, let successor {
            return Verdict(
                "primary.giveWay", .warning,
                "PostgreSQL crashed and primary_start_timeout is 0: stepping down in favor of \(successor)",
                facts + [Fact("successor", successor)], .release)
        }
        if let crashed = world.server.crashedSince, let successor {
            let spent = world.now - crashed
            if spent >= world.settings.primaryStartTimeout {
                return Verdict(
                    "primary.giveWay", .warning,
                    "PostgreSQL did not come back within primary_start_timeout: stepping down in favor of \(successor)",
                    facts + [Fact("since_ms", milliseconds: spent), Fact("successor", successor)], .release)
            }
            // If a restart does not cure the crash, there is no reason to wait for the timeout while others could lead.
            if world.server.crashes.count >= 4 {
                return Verdict(
                    "primary.crashLoop", .warning,
                    "PostgreSQL crashed \(world.server.crashes.count) times within a minute: stepping down in favor of \(successor)",
                    facts + [Fact("crashes", number: world.server.crashes.count), Fact("successor", successor)],
                    .release)
            }
        }
        // A standby that does not start has not crashed, and keeps the cluster without a primary all the same.
        if world.jobs.failures >= 3, world.server.crashedSince != nil || world.jobs.failedState == .startFailed,
            let successor
        {
            return Verdict(
                "primary.crashLoop", .warning,
                "PostgreSQL failed to start \(world.jobs.failures) times: stepping down in favor of \(successor)",
                facts + [Fact("failure", world.jobs.lastFailure), Fact("successor", successor)], .release)
        }
        return world.later(world.server.crashedSince.map { $0 + world.settings.primaryStartTimeout })
    }
}
