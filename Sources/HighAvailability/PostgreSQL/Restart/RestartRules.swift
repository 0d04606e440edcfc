import ClusterModel

/// A restart that an operator asked for, now, at a set time, or as a step of a rolling restart.
enum RestartRules {
    static func restart(_ world: World) -> Verdict? {
        guard !world.isPaused || world.requests.pending.contains(where: \.isWaitingForRestart) else { return nil }
        let request = due(world)
        let file = otherFile(world)
        guard request != nil || file != nil, world.isServerUp, world.job == nil, world.handover == nil else {
            return nil
        }
        if request == nil, let later = world.later(world.jobs.nextAt) { return later }
        let role: StartRole
        let unseen = world.isLockedOut ? world.server.startedAsStandby : nil
        if world.isPromotedInStandbyCluster {
            // A pause leaves that primary alone, but the agent starts none.
            role = .standby(nil)
        } else if let term = world.term, world.isRunningPrimary || unseen == false && !world.isStandbyCluster {
            // The guard would hold the start to this term, and the key that is being taken again has another number.
            guard case .none = world.failsafe.retake else { return nil }
            role = .primary(term.fence)
        } else if world.isRunningStandby || unseen == true {
            if let verdict = SynchronyRules.leaving(world) { return verdict }
            role = .standby(world.wantedUpstream ?? world.server.receiving.upstream.flatMap { $0 })
        } else {
            return nil
        }
        if request == nil, let file {
            return Verdict(
                "restart.otherFile", .warning,
                "restarting PostgreSQL with the agent's settings, because another program has started it with \(file)",
                [],
                .startJob(.restart(role)))
        }
        return Verdict(
            "restart.begin", .action, "restarting PostgreSQL as requested",
            [Fact("scheduled", .bool(request?.scheduledAt != nil))], .startJob(.restart(role)))
    }

    /// The configuration file of a server that another program has started, if it is not the one that the agent writes.
    /// Such a server ignores, for example, which standbys a commit has to wait for.
    ///
    /// One that ran before the agent began to manage it is left for an operator to restart.
    private static func otherFile(_ world: World) -> String? {
        guard world.server.found?.isStarting == true else { return nil }
        return world.sample?.pendingRestart?["config_file"]?["old_value"]?.string
    }

    /// Someone has raised a setting on the primary and restarted it first. The standby takes the primary's value when it
    /// starts.
    static func raised(_ world: World) -> Verdict? {
        guard world.lacksSettings, let sample = world.sample else { return nil }
        if let verdict = JobRules.backoff(world) { return verdict }
        if let verdict = SynchronyRules.leaving(world) { return verdict }
        return Verdict(
            "restart.raised", .action,
            "restarting this standby, because replay is paused until it has the primary's value of "
                + sample.lowSettings.joined(separator: ", "), [],
            .startJob(.restart(.standby(world.wantedUpstream ?? world.server.receiving.upstream.flatMap { $0 }))))
    }

    /// A checkpointer that has worked during a crash recovery may never advance the minimum recovery point again, until the server
    /// is restarted. pg_rewind takes that point for the end of the data, and would leave later changes in place.
    static func afterCrashRecovery(_ world: World) -> Verdict? {
        guard let upstream = upstreamAfterCrash(world) else { return nil }
        return JobRules.backoff(world) ?? SynchronyRules.leaving(world)
            ?? Verdict(
                "restart.afterCrash", .action,
                "restarting this standby once, because it has recovered from a crash as the primary", [],
                .startJob(.restart(.standby(upstream))))
    }

    /// Nil unless that restart is due.
    private static func upstreamAfterCrash(_ world: World) -> UpstreamTarget? {
        guard world.sample?.hasRecoveredAsStandby == true, world.server.receiving.streamingSince != nil,
            !world.isPaused, !world.isCandidate
        else { return nil }
        return world.wantedUpstream
    }

    /// Whether any of these rules wants a restart. A synchronous standby's wait for its leader begins and ends only by this.
    static func isWanted(_ world: World) -> Bool {
        if due(world) != nil || world.lacksSettings || upstreamAfterCrash(world) != nil { return true }
        return !world.isPaused && otherFile(world) != nil
    }

    /// Whether an operator restarts this member although its PostgreSQL is down. It is started then, in a pause too.
    static func wantsStart(_ world: World) -> Bool {
        world.control != nil && world.requests.pending.contains(where: \.isWaitingForRestart)
    }

    static func due(_ world: World) -> RestartRequest? {
        for pending in world.requests.pending {
            if case .restart(let request) = pending.request, pending.job == nil { return request }
        }
        if world.hasRollingTurn { return RestartRequest() }
        guard let scheduled = world.requests.restart, let at = scheduled.scheduledAt, at <= world.wall else {
            return nil
        }
        guard !isStale(scheduled, world),
            conditions(scheduled, world) == nil
        else { return nil }
        return scheduled
    }

    /// Whether a scheduled restart has become pointless: its time has passed, or the server for which it was meant is
    /// gone.
    static func isStale(_ request: RestartRequest, _ world: World) -> Bool {
        guard let at = request.scheduledAt else { return false }
        if let start = world.requests.restartOf, let sample = world.sample, sample.postmasterStartTime != start {
            return true
        }
        if at <= world.wall, world.sample != nil, conditions(request, world) != nil { return true }
        // The leader is asked to let a synchronous standby go first.
        if world.synchrony.leavingSince != nil { return false }
        return world.wall - at >= longestDelay(world)
    }

    /// How long after its time a scheduled restart may still begin.
    static func longestDelay(_ world: World) -> Duration { world.settings.loopWait * 3 / 2 + .seconds(1) }

    /// Why the conditions of a restart are not met; nil if they are.
    static func conditions(_ request: RestartRequest, _ world: World) -> String? {
        if let role = request.role {
            let ours = world.wasPrimary ? .primary : world.standbyRole
            if role != ours { return "the role is \(ours.rawValue), not \(role.rawValue)" }
        }
        if request.onlyPending, world.sample?.pendingRestart == nil { return "no restart is pending" }
        if let wanted = request.postgresVersion, let version = world.sample?.serverVersion {
            let parts = wanted.split(separator: ".").compactMap { Int($0) }
            let number = (parts.first ?? 0) * 10_000 + (parts.count > 1 ? parts[1] : 0)
            if version >= number { return "the server's version is not lower than \(wanted)" }
        }
        return nil
    }
}

extension World {
    /// Whether the running server does not let this agent log in, because access rules lack its roles. An operator may restart
    /// it all the same, if its role is known.
    var isLockedOut: Bool {
        isServerUp && sample == nil && job == nil && server.samples.refusals >= 3 && server.startedAsStandby != nil
    }

    /// Whether this standby has to restart, to go on replaying.
    var lacksSettings: Bool {
        isRunningStandby && !isPaused && job == nil && sample?.lowSettings.isEmpty == false
    }
}
