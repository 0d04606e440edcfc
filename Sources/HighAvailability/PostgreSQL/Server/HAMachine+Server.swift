import ClusterModel

/// What PostgreSQL does, as the guard and the samples report it.
extension HAMachine {
    mutating func handle(_ facts: ServerFacts) {
        switch facts {
        case .running(let pid, let isAdopted):
            world.server.started(isAdopted: isAdopted, at: world.now)
            world.guardian.watch(isAdopted: isAdopted)
            world.logicalSlots.restarted()
            switch world.job?.job {
            case .start(.standby)? where !isAdopted, .restart(.standby)? where !isAdopted, .bootstrap?: break
            // It counts as a primary until a sample shows a standby.
            default: world.server.allowWrites(true)
            }
            record(
                "postgres.running", .routine, isAdopted ? "PostgreSQL was found running" : "PostgreSQL is running",
                [Fact("pid", number: pid)])
        case .found(let server): take(server)
        case .down(let data, let exit): ended(data, exit)
        }
    }

    /// Another program has started PostgreSQL. From now on it is this member's server: it leads if this member holds the
    /// lease, and is stopped if another one does.
    private mutating func take(_ server: FoundServer) {
        if world.isServerUp {
            // The end of the last server was not reported, because this one came up at once.
            world.promotion.forgetCheckpoint()
            if case .promoting = world.promotion.phase { enterPromotion(.none) }
        }
        if server.isStandby || world.isRunningStandby { world.lineage.suspectPromotion() }
        world.server.started(isAdopted: true, found: server, at: world.now)
        world.guardian.watch(isAdopted: true)
        world.logicalSlots.restarted()
        world.server.allowWrites(!server.isStandby)
        record(
            "postgres.found", .action,
            server.isStarting ? "another program has started PostgreSQL" : "PostgreSQL was found running",
            [Fact("pid", number: server.pid), Fact("standby", .bool(server.isStandby))])
    }

    private mutating func ended(_ data: DataDirectoryFacts, _ exit: String?) {
        let wasUp = world.isServerUp
        let wasWritable = world.server.mayAcknowledge
        let isTold = world.server.isStopTold
        // A server that fails to start leaves the data as it was.
        let hadAnswered = world.sample != nil
        let isPlanned = world.server.isStopAsked || world.stopping.isAsked || world.job?.job.stopsServer == true
        var mayReturn = false
        // The job may start it again at this very moment. Only the job's end tells that nothing accepts writes.
        if case .start(.primary)? = world.job?.job { mayReturn = true }
        if case .restart(.primary)? = world.job?.job { mayReturn = true }
        if case .initialized(let control) = data, world.isRunningStandby, control.isPrimary {
            notePromotionByHand(to: max(control.timeline, control.minimumRecoveryTimeline))
        }
        if !wasUp, data != world.dataDirectory { world.confirmations.forgetServer() }
        world.server.ended(data, exit: exit, mayReturn: mayReturn, at: world.now)
        // The job may hang, so the guard is asked to confirm that it starts nothing more.
        if mayReturn, case .ending = world.lease.phase, world.lease.endingMode == .immediate { emit(.endTerm) }
        world.promotion.forgetCheckpoint()
        if case .initialized(let control) = data {
            dropMarker(ifUnusedIn: control)
            world.rejoin.stopped(on: world.timeline(of: control))
        }
        if wasUp {
            let isByHand = !isPlanned && hadAnswered && world.control?.isShutDown == true
            world.missingPrimary.noteExit()
            world.server.noteEnd(isPlanned: isPlanned)
            if isPlanned, !isTold { tellStop(wasWritable: wasWritable) }
            reportEnd(data, exit, isPlanned: isPlanned, isByHand: isByHand, wasWritable: wasWritable)
        }
        world.server.expectStop(false)
        if case .promoting = world.promotion.phase { enterPromotion(.none) }
    }

    /// During a pause an operator may change stopped data without a postmaster: in single-user mode, or with a restore.
    mutating func readDataAgain() {
        guard world.control != nil, world.job == nil else { return }
        world.server.reread(since: world.now)
        emit(.readData)
    }

    mutating func dataRead(_ data: DataDirectoryFacts) {
        world.server.reread(since: nil)
        guard let known = world.dataDirectory, known != data, world.job == nil else { return }
        record("postgres.dataChanged", .action, "the data directory has changed during the pause")
        ended(data, world.server.lastExit)
    }

    /// A primary that was killed on purpose counts as stopped, because processes that wait for a disk may never exit.
    mutating func keepKilled() {
        guard world.server.isKilled, world.server.mayAcknowledge, world.server.isStopAsked else { return }
        if let term = world.term, world.handover?.isStoppingWrites == true { end(term, "PostgreSQL had to be killed") }
        guard world.term == nil else { return }
        world.server.allowWrites(false)
        world.server.noteStopTold()
        tellStop(wasWritable: true)
    }

    private mutating func tellStop(wasWritable: Bool) {
        guard world.job?.job.startsServerAgain != true, !world.isMakingCluster else { return }
        // A server that stops so that its promotion can be repeated was not a primary yet.
        let wasPrimary = wasWritable && !world.server.recovery.isPending && world.promotion.restartedAt == nil
        let standby: MemberRole = world.callbacks.role == .standbyLeader ? .standbyLeader : .replica
        tellScripts(wasPrimary ? .primary : standby, because: world.callbacks.cause) { $0.stopped() }
    }

    private mutating func reportEnd(
        _ data: DataDirectoryFacts, _ exit: String?, isPlanned: Bool, isByHand: Bool, wasWritable: Bool
    ) {
        var facts = [Fact("exit", exit)]
        if case .initialized(let control) = data {
            facts += [Fact("state", control.state.rawValue), Fact("timeline", control.timeline)]
        }
        if isByHand {
            // No crash. With `pg_ctl restart` and the like, the next server is about to come.
            world.jobs.wait(until: world.now + Self.patienceWithHands)
            return record(
                "postgres.shutDown", .warning,
                world.isPaused
                    ? "another program has shut PostgreSQL down"
                    : "another program has shut PostgreSQL down: starting it again unless that program does", facts)
        }
        record(
            isPlanned ? "postgres.stopped" : "postgres.exited", isPlanned ? .action : .warning,
            isPlanned ? "PostgreSQL is down" : "PostgreSQL went down unexpectedly", facts)
        // A server that ends while it starts or is promoted has failed to do that, which the job reports.
        guard !isPlanned, wasWritable, !world.isBecomingPrimary, world.control?.isStandby != true else { return }
        world.server.noteCrash(at: world.now)
    }

    mutating func exitExplained(_ cause: ExitCause) {
        switch cause {
        case .command(let command, let file, let why): commandFailed(command, file: file, why)
        case .partOfTimeline:
            guard world.isLedByOther, let own = world.dataTimeline, let theirs = world.leaderTimeline, own < theirs
            else { return }
            world.rejoin.noteExitOnPartOfTimeline()
        }
    }

    /// How long another program that has shut PostgreSQL down has to start it again. If the agent were faster, a
    /// `pg_ctl restart` would fail.
    private static let patienceWithHands: Duration = .seconds(1)

    mutating func stopServer(_ mode: StopMode) {
        // Sent once: the end of the server is the answer. The guard enforces its deadline in any case.
        if world.server.stop(mode, at: world.now) {
            world.callbacks.begins(because: reason)
            emit(.stopServer(mode))
        }
    }

    // MARK: - Samples

    mutating func handle(_ sample: PostgresSample) {
        world.server.samples.answered()
        guard world.isServerUp, !world.server.isKilled else { return }
        guard world.server.samples.counts(sample) else { return world.server.samples.due(at: world.now) }
        let before = world.sample
        var sample = sample
        if sample.isInRecovery, !sample.hasMissedSwitchpoint,
            let known = before.map({ $0.isInRecovery ? $0.timeline : nil }) ?? startTimeline
        {
            // Without a WAL receiver, PostgreSQL reports the timeline of its last restartpoint. A standby never goes
            // back, and answers only after it has reached its minimum recovery point.
            sample.timeline = max(sample.timeline, known)
        }
        if let before, let written = before.writeLSN, before.postmasterStartTime == sample.postmasterStartTime {
            // The API takes samples too, and one can overtake another. A running primary loses no WAL.
            sample.writeLSN = sample.writeLSN.map { max($0, written) }
        }
        if let before, before.replayLSN != sample.replayLSN { world.server.noteReplay(at: world.now) }
        world.promotion.note(sample, hasReplayed: before?.replayLSN != sample.replayLSN)
        world.callbacks.note(sample.position)
        world.server.samples.take(sample, nextAt: world.now + world.settings.loopWait)
        world.server.sampled(asPrimary: !sample.isInRecovery, at: world.now)
        world.server.receiving.note(sample, at: world.now)
        keepComplete(sample)
        if sample.receiver?.status == "streaming" {
            world.rejoin.streams()
            world.server.recovery.streams(at: world.now)
            if let since = world.server.receiving.streamingSince, world.now - since >= .seconds(60) {
                world.rejoin.settled()
                if world.hasCaughtUpWithAvoidedSource(sample) { world.server.receiving.stopAvoiding() }
            }
            if world.rejoin.hasOldData {
                world.rejoin.keepOldData(false)
                record("data.removeOld", .action, "the new copy is streaming: removing the old data")
                emit(.removeOldData)
            }
        }
        if world.callbacks.saysDown, world.job == nil, !world.isMakingCluster {
            // It was found running, or an operator started it during a pause. Callbacks run as if the agent had started
            // it.
            let role = sample.isInRecovery ? world.standbyRole : .primary
            if role == .replica, world.callbacks.knownRole == .standbyLeader, !world.isLedByOther {
                // It may get its lease back in a moment, and then nothing has changed for clients.
                world.server.samples.hurry(at: world.now + .seconds(1))
            } else if role == .primary, world.term == nil, !world.runsWithoutLease {
                // The call needs the fence. A primary that gets no lease is stopped, and must not attract clients before.
                world.callbacks.withholdPrimary()
                world.server.samples.hurry(at: world.now + .milliseconds(200))
            } else {
                tellScripts(role, because: "PostgreSQL was found running") { $0.started(as: role) }
            }
        }
        if before?.isInRecovery == true, !sample.isInRecovery { notePromotionByHand(to: sample.timeline) }
        world.synchrony.note(sample, at: world.now)
        noteStandbySlots(sample)
        let leader = world.term != nil && world.isSynchronous ? world.me : nil
        world.confirmations.note(sample, world.synchrony, leader: leader)
        if sample.isInRecovery { noteStandby(sample, before: before) } else { notePrimary() }
    }

    /// The timeline that a standby had reached before it was started.
    private var startTimeline: Timeline? {
        guard let control = world.server.controlBeforeStart, control.isStandby else { return nil }
        return world.timeline(of: control)
    }

    private mutating func notePrimary() {
        world.server.allowWrites(true)
        world.server.forgetCrash()
        world.server.recovery.promoted()
        if world.promotion.phase != .none, world.job == nil { enterPromotion(.none) }
        guard world.term != nil else { return }
        if world.publication.role != .primary { world.publication.become(.primary) }
        if world.rejoin.twin != nil, !world.isStandbyCluster {
            // The change of sites was taken back.
            world.rejoin.noteTwin(nil)
            emit(.persistTwin(nil))
        }
        noteIncomplete(false)
        if let why = world.rejoin.leads() {
            record("reinitialize.leads", .warning, "not reinitializing this member, because it is the leader: \(why)")
        }
        noteForked(false)
    }

    private mutating func noteStandby(_ sample: PostgresSample, before: PostgresSample?) {
        // A server on its way to be a primary may be one in the next moment.
        if !world.isBecomingPrimary, !world.server.isPromoteSignalled { world.server.allowWrites(false) }
        world.server.forgetCrash()
        noteLineage(ofStandby: sample)
        noteUnknownUpstream(sample)
        if before?.receiver?.status == "streaming", sample.receiver == nil, !world.election.isUnderWay,
            let leader = world.view?.leader, world.term == nil, world.peers[leader.name]?.handover == nil,
            world.server.receiving.upstream.flatMap({ $0?.name }) == leader.name
        {
            suspectLeader("the WAL receiver has exited")
        }
    }

    /// Samples PostgreSQL once in each `loop_wait`, and more often while its state is in question.
    mutating func keepSampling() -> Instant? {
        guard world.isServerUp, !world.server.samples.isInFlight, !world.stopping.isLeaving,
            world.server.shutDown == nil, !world.server.isKilled, world.job?.job != .bootstrap
        else { return world.server.samples.oldAt }
        var due = world.server.samples.nextAt
        if world.election.isUnderWay || world.isLagging || isChangingTimeline || world.sample == nil {
            let least: Duration = !world.election.isUnderWay ? .seconds(1) : .milliseconds(300)
            let pause = world.degraded.pause(after: world.now, least: least, most: world.settings.loopWait)
            due = min(due, world.now + pause.spread(by: world.random))
        }
        // Replaced data has to be known as complete before the leader is lost. Only the leader's own stream shows that.
        if world.rejoin.isIncomplete, world.isSynchronous || world.managesStandbySlots, world.sample?.receiver != nil,
            world.settings.tags.replicateFrom == nil || world.assignedUpstream?.name == world.view?.leader?.name
        {
            due = min(due, world.now + .milliseconds(300))
        }
        if world.isAwaitedAsFirst { due = min(due, world.now + .milliseconds(40)) }
        // An election or a handover waits for our position.
        var since = world.election.vacancy?.askedAt
        if case .choosing(let asked)? = world.handover?.phase { since = asked }
        if let since, let sample = world.sample, sample.takenAt < since {
            due = min(due, world.server.samples.soonest)
        }
        // A lost standby must not delay commits or logical replication clients for long.
        if world.watchesStandbys { due = min(due, world.now + .seconds(1)) }
        guard isDue(due, after: world.server.samples.sentAt) else {
            world.server.samples.due(at: due)
            return world.earliest(due, world.server.samples.oldAt)
        }
        world.server.samples.sent(at: world.now, nextAt: world.now + world.settings.loopWait)
        emit(.sample)
        return world.server.samples.oldAt
    }

    /// Whether a follower was last seen on an older timeline than the leader's. It changes to that within a moment.
    private var isChangingTimeline: Bool {
        guard world.term == nil, let sample = world.sample, sample.isInRecovery, let theirs = world.leaderTimeline
        else { return false }
        return sample.timeline < theirs
    }
}

extension World {
    /// Whether a primary is left running during a pause, and is not about to get the leader key.
    fileprivate var runsWithoutLease: Bool {
        isPaused && lease.isNone && (isLedByOther || now - (server.servesSince ?? now) >= settings.retryTimeout)
    }

    /// Whether a new leader may wait for this standby before it completes a commit.
    fileprivate var isAwaitedAsFirst: Bool {
        guard mayTakeOver, isSynchronous, isRunningStandby, job == nil, let leader = view?.leader, leader.name != me,
            now - memory.leaderSince < .seconds(1)
        else { return false }
        return isLagging || sample.map { $0.timeline != leaderTimeline } ?? false
    }
}

extension ControlData {
    /// Whether PostgreSQL ended in order.
    var isShutDown: Bool { state == .shutDown || state == .shutDownInRecovery }

    /// Whether the server was a standby when it wrote this.
    var isStandby: Bool { state == .shutDownInRecovery || state == .inArchiveRecovery }

    /// Whether the server was a primary when it wrote this.
    var isPrimary: Bool {
        switch state {
        case .inProduction, .shuttingDown, .shutDown: true
        case .startingUp, .inCrashRecovery, .shutDownInRecovery, .inArchiveRecovery, .unrecognized: false
        }
    }
}

extension Job {
    /// Whether PostgreSQL stops as a part of this job.
    var stopsServer: Bool {
        switch self {
        case .stop, .demote, .restart, .rewind, .clone, .bootstrap: true
        default: false
        }
    }

    /// Whether scripts are told of a start, or of nothing, instead of the stop.
    var startsServerAgain: Bool {
        switch self {
        case .demote, .restart, .rewind, .clone, .bootstrap: true
        default: false
        }
    }
}
