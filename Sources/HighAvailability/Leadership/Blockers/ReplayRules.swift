import ClusterModel

/// Replay on the member that is to lead.
///
/// A promotion replays all received WAL first. A query can block that for `max_standby_streaming_delay`, which may be unlimited,
/// and PostgreSQL does not reread that setting while it waits. So the agent ends such queries. On other members it does so only
/// if an election waits for them.
enum ReplayRules {
    /// A candidate with no more WAL to replay is ready.
    static let smallBacklog: UInt64 = 1 << 20
    /// The larger backlog that is accepted if the candidate cannot catch up further, because of the load or `recovery_min_apply_delay`.
    static let tolerableBacklog: UInt64 = 16 << 20
    /// How long a conflict may last before queries are cancelled. Short queries end by themselves.
    static let conflictPatience: Duration = .milliseconds(10)
    /// How long a backend has to obey a signal.
    static let signalPatience: Duration = .milliseconds(50)

    /// The backends to signal now. A query is cancelled first; a session that is idle, or still in the way, is terminated.
    static func victims(_ sample: PostgresSample, _ blockers: Blockers) -> (cancel: [Backend], terminate: [Backend])? {
        guard let wait = sample.replayWait, let standstill = blockers.standstill,
            sample.takenAt >= blockers.signalledAt + signalPatience,
            wait.cause == .slotWorker || sample.takenAt >= standstill.since + conflictPatience
        else { return nil }
        let chosen = wait.cause == .conflict ? Array(wait.backends.prefix(blockers.batch)) : wait.backends
        func isCancelled(_ backend: Backend) -> Bool {
            backend.isActive && wait.cause != .slotWorker && !blockers.cancelled.contains(backend.pid)
        }
        return chosen.isEmpty ? nil : (chosen.filter(isCancelled), chosen.filter { !isCancelled($0) })
    }

    /// What a candidate that was named at `since` still has to replay; nil if its promotion would not wait long for that.
    static func awaited(_ sample: PostgresSample, since: Instant) -> String? {
        if let wait = sample.replayWait, !wait.backends.isEmpty { return "the end of queries that block its replay" }
        let isDelayed = sample.replayWait?.cause == .delay
        let isSettled = isDelayed || sample.takenAt - since > .seconds(1)
        guard sample.replayBacklog > (isSettled ? tolerableBacklog : smallBacklog) else { return nil }
        return "the replay of \(FreeSpace.size(sample.replayBacklog)) of WAL"
            + (isDelayed ? ", which recovery_min_apply_delay holds back" : "")
    }
}

extension PeerStatus {
    /// Whether this standby would need a while to be promoted, or to stream from a new leader.
    package var isReplayBehind: Bool {
        replayWait != nil || isReplayPaused || replayBacklog > ReplayRules.tolerableBacklog
    }
}

extension World {
    /// Whether the leader has named this standby as its successor, or its promotion is under way.
    fileprivate var isToLead: Bool {
        guard isServerUp, sample?.isInRecovery == true, !isStandbyCluster else { return false }
        return isCandidate || term != nil && promotion.phase != .none
    }

    /// Whether queries keep this standby out of an election. After a start, only replay shows how much WAL it has.
    fileprivate var holdsUpElection: Bool {
        guard isServerUp, let view, !isPaused, !isStandbyCluster, let sample else { return false }
        // The election of a takeover begins only when the standbys could be promoted.
        let isDue = view.leader.map { TakeoverRules.awaitsThisMember($0, self, view) } ?? true
        return isDue && !sample.hasReadOwnWAL && sample.replayWait?.backends.isEmpty == false
    }
}

extension HAMachine {
    /// Keeps replay going on a standby that is to lead, or for which an election waits.
    mutating func keepReplay() {
        guard world.isToLead || world.holdsUpElection, let sample = world.sample else {
            if world.job?.job.stopsServer != true, world.blockers != Blockers() { world.blockers = Blockers() }
            return
        }
        let isUrgent = world.term != nil || sample.replayWait != nil && sample.replayWait?.cause != .delay
        // A promotion can take long for other reasons.
        let pause = world.term == nil ? .zero : min(.milliseconds(200), (world.now - world.promotion.since) / 8)
        let next = sample.takenAt + max(pause, .milliseconds(isUrgent ? 20 : 100))
        world.server.samples.hurry(at: max(world.server.samples.soonest, next))
        world.blockers.note(sample)
        resumeReplay(sample)
        guard let (cancel, terminate) = ReplayRules.victims(sample, world.blockers) else { return }
        if sample.replayWait?.cause == .slotWorker {
            report(
                "replay.slotWorker", "the promotion waits for the slot synchronization worker: terminating it",
                terminate)
        } else {
            let why = world.isToLead ? "this member is about to be promoted" : "an election waits for this member"
            report("replay.cancel", "cancelling queries that block replay, because \(why)", cancel)
            report("replay.terminate", "terminating sessions that block replay, because \(why)", terminate)
        }
        signal(cancel: cancel, terminate: terminate, waking: sample.replayWait?.startup)
    }

    /// A promotion ends the pause by itself, and would then replay everything while no member accepts writes.
    private mutating func resumeReplay(_ sample: PostgresSample) {
        // PostgreSQL shuts down if it is resumed while its settings are lower than the primary's.
        guard sample.isReplayPaused, sample.lowSettings.isEmpty, world.term == nil,
            sample.replayBacklog > ReplayRules.smallBacklog,
            sample.takenAt >= world.blockers.resumedAt + .seconds(1)
        else { return }
        world.blockers.resume(at: world.now)
        record("replay.resume", .warning, "resuming the paused replay, because this member is about to be promoted")
        emit(.resumeReplay)
    }

    /// Logs the backends that have not been terminated before.
    mutating func report(_ rule: RuleCode, _ text: String, _ backends: [Backend]) {
        let new = backends.filter { !world.blockers.terminated.contains($0.pid) }
        if new.isEmpty { return }
        record(rule, .warning, "\(text): \(new.summary)", [Fact("pids", .array(new.map { .integer(Int64($0.pid)) }))])
    }

    mutating func signal(cancel: [Backend] = [], terminate: [Backend], waking: Int32? = nil) {
        world.blockers.signal(cancel: cancel, terminate: terminate, at: world.now)
        emit(.signalBackends(cancel: cancel.map(\.pid), terminate: terminate.map(\.pid), waking: waking))
    }
}
