package import ClusterModel
package import HighAvailability

/// The replay of a standby that lags behind what it has received.
package struct ModelReplay: Hashable {
    /// Bytes per millisecond. Real servers replay between a fifth and five times as fast.
    static let rate: UInt64 = 50 << 10

    /// Where replay stood at `since`.
    package var from: LSN
    package var since: Instant
    package var wait: ReplayWait?
    package var isPaused: Bool

    package init(from: LSN, since: Instant, wait: ReplayWait? = nil, isPaused: Bool = false) {
        self.from = from
        self.since = since
        self.wait = wait
        self.isPaused = isPaused
    }

    var standsStill: Bool { wait != nil || isPaused }

    package func position(at now: Instant, received: LSN) -> LSN {
        if standsStill { return min(from, received) }
        return min(received, LSN(from.bytes + Self.rate * UInt64(clamping: (now - since).milliseconds)))
    }
}

extension ModelPostgres {
    /// Whether a promotion has to wait for replay. The signal ends a pause and `recovery_min_apply_delay`, but no query.
    mutating func replaysBeforePromotion(at now: Instant) -> Bool {
        guard var replay = run?.replay else { return false }
        if replay.standsStill {
            if replay.wait?.cause == .delay { replay.wait = nil }
            replay.isPaused = false
            replay.since = now
        }
        run?.replay = replay
        return replay.standsStill || replay.position(at: now, received: lsn) < lsn
    }
}

/// Queries, WAL clients and archives that hold up a promotion or a shutdown.
extension SimulatedCluster {
    /// A report on this standby blocks replay from now on.
    package func blockReplay(on node: SimulatedMember, backlog: UInt64 = 0, by backend: Backend) {
        let from = LSN(node.postgres.lsn.bytes - min(backlog, node.postgres.lsn.bytes))
        node.postgres.run?.replay = ModelReplay(from: from, since: now, wait: ReplayWait(.lock, backends: [backend]))
    }

    package func signalBackends(_ node: SimulatedMember, cancel: [Int32], terminate: [Int32]) {
        guard !node.isServerFrozen, var run = node.postgres.run else { return }
        for successor in all where successor.namedBy == node.name && terminate.contains(senderID(of: successor)) {
            guard reachable(node, successor), !successor.isFrozen, successor.hasMachine,
                !successor.postgres.isReplicationHeld
            else { continue }
            complain("\(node.name): ends the WAL sender of \(successor.name), which is to lead")
        }
        run.walClients.removeAll { terminate.contains($0.backend.pid) }
        staleSenders.removeAll { terminate.contains($0.pid) }
        if var wait = run.replay?.wait, wait.backends.contains(where: { (cancel + terminate).contains($0.pid) }) {
            if node.namedBy == nil, !holdsLeaderKey(node) {
                complain("\(node.name): ends a query although it is not to lead")
            }
            wait.backends.removeAll { terminate.contains($0.pid) || $0.isActive && cancel.contains($0.pid) }
            run.replay?.wait = wait.backends.isEmpty ? nil : wait
            run.replay?.since = now
        }
        node.postgres.run = run
    }

    package func resumeReplay(_ node: SimulatedMember) {
        guard node.postgres.run?.replay?.isPaused == true else { return }
        node.postgres.run?.replay?.isPaused = false
        node.postgres.run?.replay?.since = now
    }

    package func askArchive(_ node: SimulatedMember, _ id: EffectID, _ timeline: Timeline, within limit: Duration) {
        let hangs = node.postgres.hangingCommand == .restore
        let isThere = archivedHistory?.hasHistory(of: timeline) ?? node.postgres.archive?.contains(timeline)
        let hasTimeline = !hangs && isThere == true
        deliver(node, .archiveAsked(id, hasTimeline: hasTimeline), after: hangs ? limit : .milliseconds(30))
    }

    /// A promotion may do without the archive only if that could have told it nothing.
    func judgeBypass(_ node: SimulatedMember, creating timeline: Timeline) {
        guard node.postgres.run?.bypassesArchive == true, let archive = node.postgres.archive else { return }
        tally["promotions without the archive", default: 0] += 1
        if archive.contains(timeline) {
            complain("\(node.name): is promoted without the archive, which has its timeline")
        }
        if !shutdownEnds.contains(node.postgres.lsn) {
            complain("\(node.name): is promoted without the archive, and without the shutdown checkpoint")
        }
    }

    /// The process ID of the WAL sender that serves this standby.
    package func senderID(of standby: SimulatedMember) -> Int32 {
        Int32(1000 + (all.firstIndex { $0 === standby } ?? 0))
    }

    /// A shutdown does not begin its checkpoint until the clients that do not confirm are gone.
    func waitForSenders(_ node: SimulatedMember, since: Instant, _ done: @escaping () -> Void) {
        guard node.postgres.run?.walClients.isEmpty == false else { return done() }
        node.postgres.run?.refusesWrites = true
        report(now == since ? .begins(node.postgres.lsn) : .beforeCheckpoint, of: node, since: since)
        after(.milliseconds(25)) { [unowned self, unowned node] in self.waitForSenders(node, since: since, done) }
    }

    /// After its checkpoint a primary goes on for a moment, and for as long as its successor receives WAL over a slow link.
    func linger(_ node: SimulatedMember, since: Instant? = nil, _ done: @escaping () -> Void) {
        let slow = all.filter {
            $0.postgres.linkRate != nil && $0.postgres.isStreaming && $0.postgres.run?.upstream == node.name
                && $0.postgres.lsn < node.postgres.lsn
        }
        let since = since ?? now
        if node.wal.isArchiving, node.postgres.run != nil, now - since < ArchiveRules.commandLimit {
            return after(.milliseconds(20)) { [unowned self, unowned node] in self.linger(node, since: since, done) }
        }
        guard !slow.isEmpty, node.postgres.run != nil,
            now - since < .seconds(1) || node.machine?.duties.isSuccessorReceiving == true
        else { return after(lingers, done) }
        for standby in slow {
            let next = LSN(standby.postgres.lsn.bytes + (standby.postgres.linkRate ?? 0))
            standby.postgres.lsn = min(next, node.postgres.lsn)
            standby.postgres.run?.switchedTo = node.postgres.checkpoint
        }
        report(.afterCheckpoint, of: node, since: since)
        after(.milliseconds(20)) { [unowned self, unowned node] in self.linger(node, since: since, done) }
    }

    private func report(_ stage: ShutdownWait.Stage, of node: SimulatedMember, since: Instant) {
        guard let job = node.job, job.instance == node.instance else { return }
        deliverInOrder(
            node, .shutdownWaits(job.id, ShutdownWait(stage, lasted: now - since, senders: senders(of: node))))
    }
}
