import ClusterModel

/// SIGTERM: hand the leadership over, stop PostgreSQL, exit.
enum StoppingRules {
    /// How long to wait for the first report about PostgreSQL.
    static let patience: Duration = .seconds(10)
    /// How long to wait for the store after PostgreSQL has stopped. What is left in it disappears with the session.
    static let settlingLimit: Duration = .seconds(5)
    /// How long a cancelled job has to end. One that waits for a dead disk does not.
    static let cancellingLimit: Duration = .seconds(20)
    /// How long PostgreSQL has to end once it is killed.
    static let killingLimit: Duration = .seconds(10)
    /// How long the successor has to become the primary.
    static let successorLimit: Duration = .seconds(10)

    static func stopping(_ world: World) -> Verdict? {
        guard world.stopping.isAsked else { return nil }
        if world.stopping.isLeaving { return .wait("stop.leaving", "exiting") }
        let askedAt = world.stopping.askedAt
        if world.server.phase == .unknown {
            if world.now < askedAt + patience {
                return .wait(
                    "stop.starting", "checking whether PostgreSQL is running before exiting", until: askedAt + patience)
            }
            // This is no clean end. The guard and PostgreSQL are left as they are.
            let text = "exiting without knowing whether PostgreSQL is running; nothing was stopped"
            return Verdict("stop.unknown", .warning, text, [], .exit(1, text))
        }
        if world.isPaused {
            // A guard that is not suspended yet would stop the primary.
            if world.term != nil, world.isRunningPrimary, world.guardian.isReady, !world.guardian.isSuspended,
                world.now < askedAt + settlingLimit
            {
                return .wait("stop.settle", "suspending the guard before exiting", until: askedAt + settlingLimit)
            }
            return Verdict(
                "stop.paused", .action,
                "exiting during a pause: PostgreSQL keeps running, and the leader key expires",
                [], .leaveRunning)
        }
        if let verdict = stuck(world) { return verdict }
        if let job = world.job, job.job.isDataCopy, !job.isCancelling {
            return Verdict("stop.cancelJob", .action, "cancelling: \(job.job.name)", [], .cancelJob)
        }
        if world.handover != nil { return nil }
        if let job = world.job { return waiting(world, job) }
        switch world.server.phase {
        case .up:
            if let term = world.term, world.isRunningPrimary, !world.isolation.isStopped {
                return awaitAdmission(world)
                    ?? Verdict(
                        "stop.handover", .action, "stopping: switching over to another member first",
                        [Fact("fence", term.fence)],
                        .beginHandover(candidate: nil, isLeaving: true, request: nil))
            }
            if let verdict = SynchronyRules.leaving(world) { return verdict }
            // During crash recovery a fast shutdown writes no checkpoint either, and it waits for a recovery that may hang.
            let mode: StopMode = world.term != nil && world.isRecoveringFromCrash ? .immediate : .fast
            return Verdict("stop.stop", .action, "stopping PostgreSQL", [], .startJob(.stop(mode)))
        case .unknown: return nil
        case .down:
            switch world.lease.phase {
            case .held(let term):
                return Verdict(
                    "stop.release", .action, "releasing the leader key before exiting", [Fact("fence", term.fence)],
                    .release)
            case .releasing, .acquiring, .unresolved:
                return settle(world, "waiting for a pending change of the leader key")
            case .none, .proving, .ending:
                if world.store.isCommitting(.abandonBootstrap) {
                    return settle(world, "undoing the bootstrap")
                }
                // The end of the session would remove the key too, but only if the store answers at that moment.
                if world.isLeaderKeyOurs, world.view?.leader.map({ world.isOver($0.fence) }) == true {
                    return settle(world, "releasing the leader key")
                }
                if let verdict = awaitSuccessor(world) { return verdict }
                if world.owesArchiveProof { return settle(world, "telling the leader which WAL is archived") }
                return Verdict("stop.leave", .action, "PostgreSQL is down: exiting", [], .leave)
            }
        }
    }

    /// Once this leader has stopped, no member can admit a standby that has only just started to the key `sync`.
    private static func awaitAdmission(_ world: World) -> Verdict? {
        let limit = min(world.stopping.askedAt + HandoverRules.catchUpLimit, world.endOfWaitsBeforeStop)
        guard world.isSynchronous, world.syncInForce.standbys.isEmpty, world.now < limit else { return nil }
        let isJoining = world.peers.all.contains { peer in
            [.starting, .restarting, .running].contains(peer.state) && !peer.tags.isNoSync && !peer.tags.isNoFailover
                && !world.peers.isUnreachable(peer.name)
        }
        guard isJoining else { return nil }
        return .wait("switchover.catchingUp", "waiting until a standby is synchronous before stopping", until: limit)
    }

    /// In a reboot, a server of the store on this host stops next, and the successor would have to wait for the store's election.
    static func awaitSuccessor(_ world: World) -> Verdict? {
        let limit = min(world.succession.handedOverAt + successorLimit, world.endOfWaitsAfterStop)
        guard world.now < limit, !world.isLeaderKeyOurs, world.otherPrimary == nil else { return nil }
        // The other agents have exited too.
        if let view = world.view, view.members.allSatisfy({ $0.name == world.me }) { return nil }
        return .wait("stop.successor", "waiting until another member is the primary before exiting", until: limit)
    }

    private static func waiting(_ world: World, _ running: RunningJob) -> Verdict {
        let name = running.job.name
        if let since = running.cancelledAt {
            let limit = since + cancellingLimit
            if world.now < limit { return .wait("stop.cancelling", "cancelling: \(name)", until: limit) }
            return Verdict(
                "stop.abandonJob", .warning, "not waiting any longer for a job that has not finished: \(name)", [],
                .abandonJob
            )
        }
        guard let patience = patience(running.job) else { return .wait("stop.stopping", "stopping PostgreSQL") }
        let limit = max(running.since, world.stopping.askedAt) + patience
        if world.now < limit { return .wait("stop.waitJob", "waiting for: \(name)", until: limit) }
        return Verdict("stop.cancelJob", .action, "cancelling: \(name)", [], .cancelJob)
    }

    /// How long a job may go on; nil: it stops PostgreSQL, and limits itself.
    private static func patience(_ job: Job) -> Duration? {
        switch job {
        case .stop: nil
        case .start, .restart, .prePromote, .postBootstrap, .bootstrap, .clone, .rewind, .checkRestore: .zero
        // Usually they take a moment. A promotion may wait for an archive that does not answer.
        case .promote, .follow, .reload, .nameStandbys, .switchArchive: .seconds(5)
        // The next instance of the agent archives what is left.
        case .demote, .discardBootstrap, .installRestore: .seconds(30)
        }
    }

    /// Whether PostgreSQL goes on although a job has done everything to stop it.
    static func isStuck(_ world: World) -> Bool {
        world.isServerUp && world.job == nil && world.jobs.failedState == .stopFailed
    }

    private static func stuck(_ world: World) -> Verdict? {
        guard isStuck(world) else { return nil }
        let limit = (world.stopping.stuckSince ?? world.now) + killingLimit
        if world.now < limit {
            return Verdict(
                "stop.kill", .warning, "PostgreSQL did not stop: killing it", [], .stopServer(.immediate)
            ).until(limit)
        }
        let text =
            "exiting without having stopped PostgreSQL: its processes cannot be killed, as when a disk does not respond. "
            + "The guard keeps trying"
        return Verdict("stop.stuck", .warning, text, [], .exit(1, text))
    }

    /// Whether the store has had its time to respond.
    static func hasWaitedInVain(_ world: World) -> Bool {
        world.stopping.settlingSince.map { world.now >= $0 + settlingLimit } ?? false
    }

    private static func settle(_ world: World, _ what: String) -> Verdict {
        let limit = (world.stopping.settlingSince ?? world.now) + settlingLimit
        if world.now < limit { return .wait("stop.settle", "\(what) before exiting", until: limit) }
        return Verdict(
            "stop.unsettled", .warning, "PostgreSQL is down: exiting without waiting longer for the store",
            [Fact("for", what), Fact("trouble", world.store.trouble)], .leave)
    }
}
