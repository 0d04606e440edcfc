import ClusterModel

/// PostgreSQL's recovery waits for a command of the administrator's, such as one that reads an archive on a dead disk.
///
/// Such a command has no deadline of its own, and PostgreSQL asks the archive once more before it ends a recovery. A member
/// that has its WAL from the stream soon goes on without the command. Otherwise another member takes over first, if one can.
enum RecoveryRules {
    /// How long a command of a member that is to lead may run before a warning is logged.
    static let patience: Duration = .seconds(5)
    /// How long a command of any other standby may run before a warning is logged.
    static let standbyPatience: Duration = .seconds(30)
    /// The least time for a command of a standby.
    static let leastLimit: Duration = .seconds(60)
    /// How long PostgreSQL has to stop, to be started without the command.
    static let stoppingLimit: Duration = .seconds(15)

    /// The pause before a command that has made a standby exit is tried again. It doubles while the replay does not get on.
    private static let firstRetry: Duration = .seconds(5)
    /// That is more than a minute.
    private static let retriesBeforeCopy = 4

    static func text(_ call: RecoveryCall) -> String {
        "PostgreSQL waits for \(call.command.rawValue) (process \(call.process)), which has not finished"
    }

    static func facts(_ world: World, _ wait: RecoveryCommands.Wait) -> [Fact] {
        [
            Fact("command", wait.call.command.rawValue), Fact("process", number: wait.call.process),
            Fact("since_ms", milliseconds: world.now - wait.since),
        ]
    }

    /// When a promotion stops waiting for a `restore_command` that writes nothing; nil if only the archive may have the last WAL.
    ///
    /// A standby that streamed until the leader was lost rarely finds more there. If it is synchronous, it finds no commit that
    /// was acknowledged.
    private static func endOfPatience(_ world: World) -> Instant? {
        guard let wait = world.server.recovery.waiting, wait.call.command == .restore,
            world.server.recovery.streamedAt + world.settings.ttl * 3 > world.promotion.since
        else { return nil }
        let sync = world.syncBeforePromotion ?? world.syncInForce
        return wait.advancedAt + .seconds(sync.hasVoter(world.me) ? 2 : 10)
    }

    /// A job promotes PostgreSQL.
    static func promotion(_ world: World) -> Verdict? {
        let recovery = world.server.recovery
        if recovery.isPending { return world.isServerUp ? stopping(world) : nil }
        guard let wait = recovery.waiting else { return nil }
        let end = endOfPatience(world)
        if let end, world.now >= end {
            return Verdict(
                "promote.leaveOut", .warning, "restore_command makes no progress: promoting without it",
                facts(world, wait), .leaveOut(.restore))
        }
        guard world.now >= wait.since + patience else { return world.later(end, wait.since + patience) }
        let limit = wait.advancedAt + Standstill.limit(world)
        guard world.now >= limit else {
            return Verdict(
                "promote.waits", .warning, "no writes are possible yet: \(text(wait.call))", facts(world, wait)
            ).until(end, limit)
        }
        return giveWay(world, wait)
            ?? Verdict(
                "promote.leaveOut", .warning,
                "\(wait.call.command.rawValue) has not finished, and no other member can take over: promoting without it",
                facts(world, wait), .leaveOut(wait.call.command))
    }

    private static func giveWay(_ world: World, _ wait: RecoveryCommands.Wait) -> Verdict? {
        guard world.term != nil, !world.isStandbyCluster else { return nil }
        return StepDown(.recoveryCommand).decide(
            "primary.giveWay", "\(wait.call.command.rawValue) has not finished", facts(world, wait), world)
    }

    private static func stopping(_ world: World) -> Verdict {
        let name = world.server.recovery.leftOutNames
        let limit = max(world.server.recovery.leftOutAt, world.promotion.since) + stoppingLimit
        if world.now >= limit {
            return Verdict(
                "promote.stuck", .warning, "PostgreSQL does not stop: releasing the leader key", [],
                .endTerm(.immediate, reason: "\(name) has not finished"))
        }
        return Verdict(
            "recovery.stopping", .action, "stopping PostgreSQL, to start it without \(name)", [], .stopServer(.fast)
        ).until(limit)
    }

    /// A standby, or a promotion that an earlier instance of the agent began.
    static func standstill(_ world: World) -> Verdict? {
        guard world.isServerUp, world.job == nil, !world.isPaused, !world.isRunningPrimary, world.handover == nil else {
            return nil
        }
        let recovery = world.server.recovery
        if recovery.isPending, world.term != nil, !(recovery.isBlamed && world.isStandbyCluster) {
            // A server that has outlived the blame has the command, so its promotion asks the archive first.
            guard recovery.isBlamed, let sample = world.sample, sample.takenAt > recovery.leftOutAt else {
                return stopping(world)
            }
            return Verdict(
                "recovery.retry", .action, "trying \(recovery.leftOutNames) again", [],
                .retryCommands(.switchArchive(.standby(world.server.receiving.upstream.flatMap { $0 }))))
        }
        guard let wait = recovery.waiting else { return retry(world) }
        if wait.call.command == .restore, hasOnlyArchive(world) { return nil }
        let limit = max(Standstill.limit(world), world.term == nil ? leastLimit : .zero)
        return world.later(max(wait.advancedAt + limit, world.jobs.nextAt)) ?? giveWay(world, wait)
            ?? Verdict(
                "recovery.leaveOut", .warning,
                "\(wait.call.command.rawValue) has not finished: restarting PostgreSQL without it", facts(world, wait),
                .leaveOut(wait.call.command))
    }

    /// Whether a standby that serves reads, and is not being promoted, would get no WAL without `restore_command`. A restart
    /// would then only end its sessions, so it waits for the command as PostgreSQL alone does.
    private static func hasOnlyArchive(_ world: World) -> Bool {
        guard let sample = world.sample, world.term == nil || world.isStandbyCluster else { return false }
        if world.settings.tags.isNoStream, world.isLedByOther || world.settings.tags.isNoFailover { return true }
        let upstream = world.server.receiving.upstream.flatMap { $0 }
        if upstream?.remote?.servers.isEmpty == true { return true }
        switch upstream.flatMap(world.server.receiving.check.answer) {
        case .facts(let theirs)?: return theirs.hasWAL == false
        case .silent?: return world.view?.leader != nil
        // One restart shows whether it helps. An election needs it to learn this member's position.
        case .refuses?, nil: return world.server.recovery.hasHung(at: sample.position)
        }
    }

    /// A standby gets back a command that has hung, or made it exit. It may need the archive to catch up, and a promotion should ask it.
    ///
    /// The exit may have been explained only after the next start had begun. That server has the command, and keeps it if it lasts.
    private static func retry(_ world: World) -> Verdict? {
        let recovery = world.server.recovery
        let sample = world.sample
        guard !recovery.leftOut.isEmpty, world.term == nil || world.isStandbyCluster,
            let upstream = world.server.receiving.upstream
        else { return nil }
        // PostgreSQL 13 reads `restore_command` only when it starts, and then runs it at once.
        let restarts = !recovery.isPending && (sample?.serverVersion ?? 0) < 140_000
        var due = recovery.leftOutAt
        if sample?.receiver?.status == "streaming" {
            // A standby that streams does not run the command.
            if restarts, recovery.wasEverRetried || !recovery.isBlamed { return nil }
        } else {
            // The command may still hang, so an election or the stream has its chance first.
            if !recovery.isBlamed { due = max(due, world.server.receiving.upstreamSince) + standbyPatience }
            // Another exit would throw away the replay that is under way.
            if sample?.isWaitingForWAL == false, !recovery.isPending { return nil }
            if sample == nil { due = max(due, world.server.replayedAt) }
            due = due + firstRetry * (1 << min(recovery.retries(at: sample?.position), 5))
        }
        return world.later(max(due, world.jobs.nextAt))
            ?? Verdict(
                "recovery.retry", .action, "trying \(recovery.leftOutNames) again", [],
                .retryCommands(restarts ? .restart(.standby(upstream)) : .switchArchive(.standby(upstream))))
    }

    /// Whether a standby that lacks WAL waits for its `restore_command` to be tried again, rather than be reinitialized.
    static func mayStillRestore(_ world: World) -> Bool {
        let recovery = world.server.recovery
        return recovery.leftOut.contains(.restore)
            && recovery.retries(at: world.sample?.position) < retriesBeforeCopy
    }
}
