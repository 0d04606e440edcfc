import ClusterModel
import HighAvailability

/// Recovery from the archive, in clusters that have ``archivedHistory``.
extension SimulatedCluster {
    /// Gives all members a `restore_command`. At each interval, the primaries archive and the agents look at the archive.
    package func beginArchiveRecovery(segmentSize: UInt64, every interval: Duration) {
        archivedHistory = ArchivedHistory(segmentSize: segmentSize)
        for node in all { node.postgres.archive = [] }
        func tick() {
            for node in all {
                if node.canAcknowledge { archivedHistory?.take(from: &node.postgres, at: now) }
                reportRestoreCommand(of: node)
                seekStrayTimeline(for: node)
            }
            after(interval, tick)
        }
        tick()
    }

    /// A server becomes a primary. What it writes from now on differs from what any other run has written.
    func beginWriting(on node: SimulatedMember, run: Int) {
        guard archivedHistory != nil else { return }
        node.postgres.content.begin(writer: run, at: node.postgres.lsn)
        node.postgres.archivedTo = min(node.postgres.archivedTo, node.postgres.lsn)
    }

    /// A standby replays what the archive has before it tries to stream.
    func restoreWAL(on node: SimulatedMember) {
        guard archivedHistory != nil, node.postgres.asksArchive, node.postgres.hangingCommand != .restore else {
            return
        }
        if !node.hasMachine { node.postgres.hiddenWAL = HiddenWAL(stray: node.postgres.hiddenWAL.stray) }
        while let next = archivedHistory?.nextSegment(for: node.postgres),
            now >= next.archivedAt + node.postgres.restoreDelay
        {
            node.postgres.lsn = next.end
            node.postgres.branch = next.branch
            node.postgres.past = next.past
            node.postgres.content = next.content
        }
    }

    /// A standby that has chosen the leader's timeline restores a former primary's last segment, because the archive lacks the leader's.
    package func restoreBeyondSwitchpoint(on node: SimulatedMember, from former: SimulatedMember, hiddenFor: Duration) {
        guard let leader = leader.flatMap(member) else { return }
        node.postgres.lsn = former.postgres.lsn
        node.postgres.content = former.postgres.content
        node.postgres.isStreaming = false
        node.postgres.run?.missed = .init(chosen: leader.postgres.branch.timeline, hiddenUntil: now + hiddenFor)
    }

    /// The archive gets the segments that a primary has completed.
    package func archiveWAL(of node: SimulatedMember) {
        archivedHistory?.take(from: &node.postgres, at: now)
    }

    /// A copy of a primary's data is promoted for a test, and archives this much WAL.
    package func archiveTestCopy(of node: SimulatedMember, bytes: UInt64) {
        var copy = node.postgres
        copy.past.append((copy.branch, copy.lsn))
        copy.branch = .init(timeline: copy.branch.timeline.next, number: -1)
        copy.content.begin(writer: -1, at: copy.lsn)
        copy.archivedTo = copy.lsn
        copy.lsn = LSN(copy.lsn.bytes + bytes)
        archivedHistory?.take(from: &copy, at: now)
    }

    /// The server reads the settings of its recovery that the running job has written.
    func takeUpRecoverySettings(_ node: SimulatedMember, isStart: Bool = false) {
        guard let inputs = node.jobInputs else { return }
        node.postgres.run?.leftOut = inputs.leftOut
        guard isStart, inputs.strayTimeline == nil, node.postgres.asksArchive, let foreign = inputs.foreignTimeline,
            archivedHistory?.hasHistory(of: foreign) == true
        else { return }
        deliverInOrder(node, .strayTimelineSought(foreign, isFound: true))
    }

    /// The timeline that a promotion creates. PostgreSQL skips the numbers that it finds in the archive.
    func freeTimeline(from wanted: Timeline, on node: SimulatedMember) -> Timeline {
        guard let archivedHistory, node.postgres.asksArchive else { return wanted }
        let before = Timeline(wanted.number - 1)
        return archivedHistory.newestTimeline(from: before, hiding: node.postgres.hiddenWAL).next
    }

    /// Whether the archive has the segment of a stopped primary's last checkpoint, or the next history file.
    func archiveAfterShutdown(of node: SimulatedMember) -> DirectStartFacts.Archive {
        guard let archivedHistory else { return node.archiveAfterShutdown }
        let timeline = node.postgres.branch.timeline
        if archivedHistory.segment(at: node.postgres.checkpoint, on: timeline) != nil {
            return .has("the segment of the shutdown checkpoint")
        }
        return archivedHistory.hasHistory(of: timeline.next)
            ? .has(TimelineAncestry.fileName(timeline.next)) : .hasNothingLater
    }

    private func reportRestoreCommand(of node: SimulatedMember) {
        let hangs = node.postgres.asksArchive && node.postgres.hangingCommand == .restore
        guard hangs || node.postgres.run?.waitsForArchive == true else { return }
        node.postgres.run?.waitsForArchive = hangs
        deliverInOrder(node, .recoveryCalls(hangs ? RecoveryCall(.restore, process: 4242) : nil))
    }

    private func seekStrayTimeline(for node: SimulatedMember) {
        guard let timeline = node.machine?.duties.timelineToSeek else { return }
        let isFound = archivedHistory?.hasHistory(of: timeline) == true
        guard isFound || node.postgres.hiddenWAL.stray != nil else { return }
        deliverInOrder(node, .strayTimelineSought(timeline, isFound: isFound))
    }
}

extension ModelPostgres {
    var hasRestoreCommand: Bool {
        archive != nil && run?.bypassesArchive == false && run?.leftOut.contains(.restore) == false
    }

    fileprivate var asksArchive: Bool { hasRestoreCommand && !isStreaming && run?.isPrimary == false }
}
