import ClusterModel

/// The long jobs of this member, and what follows from their ends.
extension HAMachine {
    mutating func start(_ job: Job) {
        guard world.job == nil else { return }
        let id = newID()
        var running = RunningJob(id: id, job: job, since: world.now)
        if case .restart = job { running.limit = RestartRules.due(world)?.timeout }
        world.jobs.start(running)
        world.callbacks.begins(because: reason)
        switch job {
        case .start(.primary), .promote, .restart(.primary): world.server.allowWrites(true)
        case .start(.standby), .restart(.standby):
            if world.publication.role != .uninitialized { world.publication.become(.replica) }
            if world.wasPrimary, !world.isLedByOther, !world.isStandbyCluster {
                world.logicalSlots.note(areOriginals: true)
            }
            world.restore.startedFor = world.restoredPrimary == nil ? nil : world.timelineAfterRestore
        case .clone: world.publication.become(.uninitialized)
        default: break
        }
        switch job {
        case .start, .restart:
            world.server.writesSettings()
            world.server.recovery.beginStart()
        case .reload: world.server.writesSettings()
        default: break
        }
        if let areUsed = world.server.startSettings.begin(job) { emit(.useLastSettings(areUsed)) }
        noteNames(for: job)
        world.bypass.jobBegins(job)
        world.server.receiving.jobBegins(job)
        if job.replacesMembersData { noteIncomplete(true) }
        emit(.startJob(id, job))
    }

    mutating func cancelJob() {
        guard let job = world.job, !job.isCancelling else { return }
        world.jobs.cancel(at: world.now)
        emit(.cancelJob(job.id))
    }

    mutating func handle(_ end: JobEnd, ofJob id: EffectID) {
        guard let running = world.jobs.end(id) else { return }
        world.server.samples.due(at: world.now)
        world.bypass.jobEnded(isDone: end == .done, at: world.now)
        // An answer removes its request from the list, so the loop needs its own copy.
        for waiting in world.requests.pending.filter({ $0.job == id }) {
            answer(
                waiting.id,
                end.isSuccess
                    ? OperatorAnswer(.done, "restarted successfully") : OperatorAnswer(.unavailable, "restart failed"))
        }
        let name = running.job.name
        let took = Fact("took_ms", milliseconds: world.now - running.since)
        if running.job.onlyWritesSettings { return finishReload(running.job, end, took) }
        if isBegunAnew(running.job, end) { return world.jobs.succeeded() }
        func fail(_ why: String) {
            world.jobs.failed(why, longestPause: world.settings.loopWait, world.moment)
            record("job.failed", .warning, "failed: \(name): \(why)", [took])
        }
        switch end {
        case .done, .made, .sealed:
            world.jobs.succeeded()
            record("job.done", .action, "done: \(name)", [took])
        case .cancelled: record("job.cancelled", .action, "cancelled: \(name)", [took])
        case .overtaken:
            record(
                "job.overtaken", .action, "abandoned, because another program has started PostgreSQL: \(name)", [took])
        case .failed(let why), .needsClone(let why):
            fail(why)
            if case .rewind = running.job, world.needsSpaceToRejoin { world.jobs.excuseFailure() }
        case .damaged(let why), .useless(let why): fail(why)
        case .noSource(let why):
            fail(why)
            world.jobs.excuseFailure()
        case .noCopy(let failure): fail(failure.text)
        case .notStarted(let failure): fail(failure.text)
        }
        finish(running.job, end)
    }

    private mutating func finish(_ job: Job, _ end: JobEnd) {
        let failure = world.jobs.lastFailure ?? "cancelled"
        switch job {
        case .start(let role): finishStart(role, end, isRestart: false)
        case .restart(let role): finishStart(role, end, isRestart: true)
        case .bootstrap, .postBootstrap: finishBootstrap(job, end, failure)
        case .discardBootstrap:
            if end == .done {
                world.server.replaceData(.empty)
                return abandonBootstrap()
            }
            // `initialize` stays: without it, the data that lies there would pass for that of an existing cluster.
            leave(1, "the bootstrap failed, and its incomplete data could not be moved aside: \(failure)")
        case .clone, .rewind: finishCopy(job, end)
        case .checkRestore: finishRestoreCheck(end, failure)
        case .installRestore(_, let timeline): finishRestoreInstall(timeline, end)
        case .follow(let upstream):
            if end == .done {
                world.server.receiving.follow(upstream, at: world.now)
                world.synchrony.applied(at: world.now)
            } else {
                // It may have been written, or not.
                world.server.receiving.forget()
            }
        case .reload, .nameStandbys, .switchArchive: break
        case .prePromote(let fence):
            if end == .done {
                world.promotion.agreed(to: fence)
                break
            }
            enterPromotion(.none)
            world.scripts.prePromoteFailed(failure, at: world.now)
            if let term = world.term { self.end(term, "pre_promote failed") }
        case .promote(let fence, _, let timeline):
            if end == .done { return finishPromotion(fence, timeline) }
            guard case .failed = end, world.mayRepeatPromotion else { return failPromotion(failure) }
            carryOut(PromotionRules.repetition(because: "the promotion failed", [Fact("failure", failure)]))
        case .stop, .demote:
            if case .failed = end { world.jobs.fail(as: .stopFailed) }
            if job == .demote, end == .done { world.server.demoted() }
        }
    }

    /// A reload that fails says nothing about whether PostgreSQL can start, so it counts apart from the other jobs.
    private mutating func finishReload(_ job: Job, _ end: JobEnd, _ took: Fact) {
        if case .failed(let why) = end { record("job.failed", .warning, "failed: \(job.name): \(why)", [took]) }
        if case .nameStandbys = job {
            world.server.samples.due(at: world.now)
            if end == .done {
                if case .nameStandbys(.standby(let upstream)) = job {
                    world.server.receiving.follow(upstream, at: world.now)
                }
                world.standbySlots.applied(at: world.now)
                return world.synchrony.applied(at: world.now)
            }
            world.synchrony.failed(world.moment)
            return
        }
        guard case .reload(let role) = job else { return }
        guard end == .done else {
            world.server.repeatReload(at: world.now + max(world.settings.loopWait, .seconds(5)))
            return
        }
        record("job.done", .action, "done: \(job.name)", [took])
        if case .standby(let upstream) = role { world.server.receiving.follow(upstream, at: world.now) }
        tellScripts(world.role(startedAs: role), because: world.callbacks.cause) { _ in .onReload }
    }

    private mutating func finishStart(_ role: StartRole, _ end: JobEnd, isRestart: Bool) {
        // Nothing came up, or it is gone again, so nothing accepts writes.
        if !world.isServerUp { world.server.allowWrites(false) }
        // The server that came first is judged by its samples, like any other.
        if end == .overtaken { return }
        if case .needsClone(let why) = end { return startFoundFork(why) }
        guard end == .done else {
            world.jobs.fail(as: .startFailed)
            // The settings are not at fault if a command was.
            if case .notStarted(let failure) = end, !world.server.recovery.isPending {
                tryOtherSettings(after: failure)
            }
            return
        }
        world.server.startSettings.succeed()
        world.server.noteOwnStop(at: nil)
        world.server.accepts()
        if case .standby(let upstream) = role { world.server.receiving.follow(upstream, at: world.now) }
        // The start of a standby ends after `pg_ctl_timeout`, even if the leader's crash recovery has not.
        if world.sample != nil || !world.recoversBeforePromotion { world.server.forgetCrash() }
        // Scripts hear of a new cluster once it is complete.
        if world.isMakingCluster { return }
        let new = world.role(startedAs: role)
        tellStarted(as: new, isRestart: isRestart, because: world.callbacks.cause)
        world.publication.become(new)
    }

    private mutating func finishPromotion(_ fence: Fence, _ timeline: Timeline) {
        world.publication.become(.primary)
        world.synchrony.promoted(at: world.now)
        if world.isSynchronous { world.store.reads.want() }
        // Earlier samples show a standby. Nothing may be decided from them any more.
        world.server.samples.forget(before: world.now)
        world.promotion.done()
        if world.settings.differsByRole { world.server.noteNewSettings(jobRuns: false) }
        world.server.timelineFile.forget()
        world.server.forgetCrash()
        record(
            "promote.done", .action, "promoted: writes are possible",
            [Fact("fence", fence), Fact("timeline", timeline)])
        if world.settings.synchronous.isStrict, world.synchrony.written?.isBlocking == true {
            record("sync.names", .warning, SynchronyRules.strictText)
        }
        tellScripts(.primary, timeline: timeline, because: world.callbacks.leadCause) { $0.promoted() }
        world.publication.outdate()
    }

    /// Patroni's sentence, for which operators search their logs.
    private static func copyText(_ source: UpstreamTarget?, _ world: World) -> String {
        guard let source else { return "bootstrapped (without leader)" }
        if source.remote != nil { return "bootstrapped clone from remote member" }
        return "bootstrapped from \(source.name == world.view?.leader?.name ? "leader" : "replica") '\(source.name)'"
    }

    /// Data that was copied from another member, or rewound to it.
    private mutating func finishCopy(_ job: Job, _ end: JobEnd) {
        var isRewind = false
        if case .rewind = job { isRewind = true }
        // A copy that failed has left the old data as it was, and so has a rewind that did not begin.
        if world.rejoin.isNewlyIncomplete, !end.hasReplacedData { noteIncomplete(false) }
        switch end {
        case .made(let control):
            world.scripts.forgetMethodFailures()
            if case .clone(let source, _) = job { record("job.done", .action, Self.copyText(source, world)) }
            if case .clone(_, removesOld: true) = job { world.rejoin.keepOldData(true) }
            noteForked(false)
            if world.rejoin.twin != nil { emit(.persistTwin(nil)) }
            world.rejoin.replaced(rewoundTo: world.view?.leader?.fence, on: world.leaderTimeline, isRewound: isRewind)
            if case .clone(let source?, _) = job, source.remote != nil, world.bootstrap.version != nil {
                // A new standby cluster begins with this copy.
                world.bootstrap.make(control, needsScript: false)
            } else {
                world.bootstrap.reset()
            }
            noteLineage(ofCopy: control, by: job)
            world.logicalSlots.forget()
            world.server.forgetCrash()
            world.server.replaceData(.initialized(control))
        case .damaged(let why) where isRewind:
            giveUpRewinding(because: "rewinding failed, and left damaged data: \(why)", isDamaged: true)
            world.jobs.wait(until: .distantPast)
        case .needsClone(let why) where isRewind && !world.needsSpaceToRejoin:
            giveUpRewinding(because: "rewinding is impossible: \(why)")
            world.jobs.wait(until: .distantPast)
        case .failed(let why) where isRewind && world.jobs.ownFailures >= 3:
            giveUpRewinding(because: "rewinding failed \(world.jobs.ownFailures) times: \(why)")
        case .failed(let why) where !isRewind: world.scripts.replicaMethodFailed(why, at: world.now)
        case .noCopy(let failure):
            if failure.isDataGone { world.server.replaceData(.empty) }
            // A lack of space has its own delay, which ends when space is freed.
            if !failure.lacksRoom { world.scripts.replicaMethodFailed(failure.text, at: world.now) }
            if failure.isUseless {
                world.jobs.noteUselessBackup(failure.text)
                world.rejoin.noteUselessBackup()
            }
            if failure.lacksRoom {
                world.rejoin.lacksRoom(
                    failure.text, isDataGone: failure.isDataGone, spaces: world.disks.spaces, at: world.now)
            }
        case .done, .failed, .notStarted, .cancelled, .overtaken, .noSource, .needsClone, .damaged, .useless, .sealed:
            break
        }
    }
}

extension World {
    /// The role that callback scripts are told.
    fileprivate func role(startedAs role: StartRole) -> MemberRole {
        if case .primary = role { return .primary }
        return standbyRole
    }
}

extension JobEnd {
    /// Whether a copy has replaced the data, or removed it.
    fileprivate var hasReplacedData: Bool {
        switch self {
        case .made, .done, .damaged: true
        case .noCopy(let failure): failure.isDataGone
        case .failed, .notStarted, .cancelled, .overtaken, .noSource, .needsClone, .useless, .sealed: false
        }
    }

    fileprivate var isSuccess: Bool {
        switch self {
        // An operator who asked for a restart has got one.
        case .done, .made, .overtaken, .sealed: true
        case .failed, .notStarted, .cancelled, .noCopy, .noSource, .needsClone, .damaged, .useless: false
        }
    }
}

// MARK: - Intentions

extension HAMachine {
    /// What is done with PostgreSQL.
    mutating func carryOutJob(_ intention: Intention) -> Bool {
        switch intention {
        case .startJob(let job): start(job)
        case .cancelJob: cancelJob()
        case .abandonJob:
            world.jobs.abandon()
            return true
        case .retryCommands(let job): retryCommands(by: job)
        case .leaveOut(let command):
            leaveOut(command)
            return true
        case .refuseRestart(let why):
            for pending in world.requests.pending.filter(\.isWaitingForRestart) {
                answer(pending.id, OperatorAnswer(.unavailable, "restart failed: \(why)"))
            }
            return true
        case .copySlots(let upstream):
            world.logicalSlots.copies(at: world.now)
            start(.restart(.standby(upstream)))
        case .stopServer(let mode): stopServer(mode)
        default: break
        }
        return false
    }
}
