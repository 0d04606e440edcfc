import ClusterModel

/// The timeline numbers that the leader's history skips. PostgreSQL searches for the latest timeline only up to the first number
/// without a history file, so a recovery from an older backup would end there without an error.
struct SkippedTimelines: Hashable, Sendable {
    /// The timeline on which the newest known backup began.
    private(set) var backupTimeline: Timeline?
    /// The first skipped number after it that the archive is not known to have.
    private var open: Timeline?
    private var openSince = Instant.distantPast
    /// The timeline of this primary at the last survey, and when it was first seen.
    private var surveyed: Timeline?
    private var surveyedSince = WallTime(seconds: 0)
    /// The history files that `restore_command` has fetched.
    private var fetched: Set<String> = []
    private var nextSearchAt = Instant.distantPast
    /// Whether pg_receivewal or Barman has streamed from this server.
    private var hadReceiver = false
    /// When a base backup has ended that may have been a member's copy of the data, and the members' states then.
    private var unlabelledBackupAt: Instant?
    private var states: [String: String] = [:]

    /// A member that has copied the data changes its state within this time.
    private static let copyPatience: Duration = .seconds(15)

    /// Whether the leader has to survey its WAL for this, although it does not archive.
    func needsSurvey(_ world: World) -> Bool {
        guard world.term != nil, world.isRunningPrimary, let timeline = world.sample?.timeline else { return false }
        return timeline.number > 2 && (timeline != surveyed || open != nil && suggestsArchive(world))
    }

    private func suggestsArchive(_ world: World) -> Bool {
        world.sample?.archiveMode != .off || world.archiveLedger.survey?.canReadBack == true
            || !world.backupJobs.isEmpty
            || hadReceiver || Self.hasReceiver(world)
    }

    private static func hasReceiver(_ world: World) -> Bool {
        world.sample?.senders.contains { $0.applicationName.contains("receive") } == true
    }

    /// Whether the other members' keys should be read again.
    var awaitsMembers: Bool { unlabelledBackupAt != nil }

    mutating func note(_ data: WALSurvey, _ world: World) {
        guard world.term != nil, world.isRunningPrimary, data.isPrimary else { return self = SkippedTimelines() }
        if surveyed != data.history.timeline {
            self = SkippedTimelines()
            surveyed = data.history.timeline
            surveyedSince = world.wall
        }
        if Self.hasReceiver(world) { hadReceiver = true }
        noteBackups(data, world)
        let first = Self.numbers(skippedBy: data.history).first { number in
            let name = TimelineAncestry.fileName(number)
            return number > backupTimeline ?? Timeline(1) && !fetched.contains(name)
                && !world.archiveLedger.isArchived(name)
        }
        if first != open { openSince = world.now }
        open = first
    }

    private mutating func noteBackups(_ data: WALSurvey, _ world: World) {
        let starts =
            data.backups + [world.archiveLedger.progress?.backup, world.archive.report.backupStart].compactMap(\.self)
        var timelines = starts.filter { $0 > .zero }.map(data.history.owner(ofSegmentEndingAt:))
        timelines += [backupTimeline, world.view?.status?.backupTimeline].compactMap(\.self)
        let runs = world.view?.status?.backups ?? []
        let hasJobSucceeded = runs.contains { !$0.isRehearsal && $0.succeededAt.map { $0 > surveyedSince } == true }
        if takeUnlabelledBackup(data, world) || hasJobSucceeded { timelines.append(data.history.timeline) }
        backupTimeline = timelines.filter { $0 <= data.history.timeline }.max()
    }

    /// Without archiving, PostgreSQL removes a backup's history file at once. So only the members tell whether it was a backup.
    private mutating func takeUnlabelledBackup(_ data: WALSurvey, _ world: World) -> Bool {
        let members = world.view?.members ?? []
        let before = states
        states = Dictionary(members.map { ($0.name, $0.stateText) }) { first, _ in first }
        if data.hasUnlabelledBackup { unlabelledBackupAt = world.now }
        if states != before || members.contains(where: { $0.state == .creatingReplica }) { unlabelledBackupAt = nil }
        guard let seenAt = unlabelledBackupAt, world.now - seenAt >= Self.copyPatience else { return false }
        unlabelledBackupAt = nil
        return true
    }

    private static func numbers(skippedBy history: TimelineAncestry) -> [Timeline] {
        let chain = history.steps.map(\.timeline) + [history.timeline]
        return zip(chain, chain.dropFirst()).flatMap { parent, child in
            (parent.next.number..<max(child, parent.next).number).prefix(64).map { Timeline($0) }
        }
    }

    /// Looks whether the archive has the file by now.
    func search(_ world: World) -> ArchiveWork? {
        guard let open, world.archiveLedger.survey?.canReadBack == true, world.now >= nextSearchAt else { return nil }
        let name = TimelineAncestry.fileName(open)
        let isOnItsWay = world.sample?.archiveMode != .off && world.archiveLedger.histories.contains(name)
        return isOnItsWay ? nil : .readBack(name)
    }

    mutating func noteReadBack(_ name: String, _ outcome: ArchiveWork.Outcome, at now: Instant) {
        guard name == open.map(TimelineAncestry.fileName) else { return }
        if outcome == .done || outcome == .different { fetched.insert(name) } else { nextSearchAt = now + .seconds(30) }
    }

    /// Nil if no recovery would end early, or if nothing suggests that the cluster has an archive.
    func warning(_ world: World) -> String? {
        guard let open, let data = world.archiveLedger.survey else { return nil }
        let archives = world.sample?.archiveMode != .off
        // With both commands, the agent is about to archive a placeholder.
        let patience: Duration = archives && data.canReadBack ? .seconds(40) : .seconds(8)
        guard suggestsArchive(world), world.now - openSince >= patience else { return nil }
        let name = TimelineAncestry.fileName(open)
        return
            "timeline \(open) was skipped, and \(name) is not known to be in the WAL archive. Without that history file, a "
            + "recovery from an older backup ends before timeline \(open), and reports no error: take a new base backup, or "
            + "recover with recovery_target_timeline = \(data.history.timeline)"
    }
}
