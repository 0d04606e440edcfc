import ClusterModel

/// A leader's start, restart or promotion may take as long as it makes progress. These rules end one that makes none.
enum Standstill {
    /// Replay in which no process does anything for so long will not end.
    static let least: Duration = .seconds(30)
    /// A checkpoint may have to wait for a slow disk, and a shutdown for `archive_command`.
    private static let leastForShutdown: Duration = .seconds(120)
    /// The least time for a promotion, however short `primary_stall_timeout` is.
    private static let leastForPromotion: Duration = .seconds(10)

    /// How long work may make no progress. A site that gives a crash recovery longer gives other work longer too.
    static func limit(_ world: World) -> Duration { max(world.settings.primaryStartTimeout, least) }

    // MARK: - Start and restart

    /// A job starts or restarts the primary.
    static func starting(_ world: World, _ running: RunningJob) -> Verdict? {
        let name = running.job.name
        if let asked = running.limit {
            return giveWay(
                world, .slowRestart, "\(name) takes longer than the restart's timeout", since: running.since,
                limit: asked, [Fact("timeout_ms", milliseconds: asked)])
        }
        var limit = limit(world)
        if running.progress?["file"] != nil { limit = least }
        // The end of the shutdown and the launch of the postmaster are progress too.
        var stepBegan = world.server.downSince ?? running.since
        if case .up(_, let since) = world.server.phase {
            stepBegan = since
            if since <= running.since { limit = max(limit, leastForShutdown) }
        }
        return giveWay(
            world, .standstill, "\(name) has made no progress for \(limit.milliseconds / 1000) s",
            since: max(running.progressedAt ?? running.since, stepBegan), limit: limit
        ).otherwise(PrimaryStartTimeout.recovering(world))
    }

    /// The leader's PostgreSQL has been started, and does not answer.
    static func unresponsive(_ world: World) -> Verdict? {
        let limit = limit(world)
        // The health checks show whether a server works that has once accepted connections.
        let hasServed = world.server.servesSince != nil
        let since = max(
            world.server.samples.silentSince ?? world.now, world.server.replayedAt,
            world.crashRecoveryProgressedAt ?? .distantPast,
            hasServed ? world.stall?.since ?? .distantPast : .distantPast)
        // After the crash of one backend, the postmaster recovers by itself.
        let isRecovering = world.server.mayAcknowledge && (world.isRecoveringFromCrash || !hasServed)
        return giveWay(
            world, .standstill,
            "PostgreSQL has neither responded nor made progress for \(limit.milliseconds / 1000) s",
            since: since, limit: limit
        ).otherwise(isRecovering || world.recoversBeforePromotion ? PrimaryStartTimeout.recovering(world) : nil)
    }

    private static func giveWay(
        _ world: World, _ cause: StepDown.Cause, _ what: String, since: Instant, limit: Duration, _ facts: [Fact] = []
    ) -> Verdict? {
        StepDown(cause, at: since + limit).decide(
            cause == .slowRestart ? "primary.giveWay" : "primary.hangs", what,
            [Fact("since_ms", milliseconds: world.now - since)] + facts, world)
    }

    // MARK: - Promotion

    /// A promotion in which the recovery does nothing is a stall. ``RecoveryRules`` limits the wait for a command.
    ///
    /// Without a successor, the promotion is repeated. If that does not help either, the leader key is released, because a
    /// member that is down starts only when the key is free.
    static func promoting(_ world: World, _ running: RunningJob) -> Verdict? {
        guard world.server.recovery.waiting == nil, !world.server.recovery.isPending else { return nil }
        let isAlone = world.eligibleStandbys.isEmpty
        guard !isAlone || !world.isPaused else { return nil }
        var limit =
            world.stallLimit > .zero && !world.isPaused ? max(world.stallLimit, leastForPromotion) : limit(world)
        // Work that only looks like a standstill, such as one long fsync, must get its time in the end.
        if isAlone { limit *= 1 << min(world.promotion.repetitions, 6) }
        let progressedAt = max(running.progressedAt ?? running.since, world.server.replayedAt)
        let since = max(world.promotion.waitsForWALSince ?? progressedAt, world.promotion.restartedAt ?? .distantPast)
        if let later = world.later(since + limit) { return later }
        let what = "the promotion has made no progress for \(limit.milliseconds / 1000) s"
        let facts = [Fact("since_ms", milliseconds: world.now - running.since)]
        if world.mayRepeatPromotion { return PromotionRules.repetition(because: what, facts) }
        return Verdict(
            "primary.hangs", .warning,
            "\(what): releasing the leader key", facts,
            .abandonTerm("the promotion hangs"))
    }
}
