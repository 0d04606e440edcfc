import ClusterModel
import Glibc
import HighAvailability
import Logging
import PostgresControl
import SystemServices

/// Keeps a starting standby off a timeline that its data cannot follow, or that the cluster has abandoned.
extension JobRunner {
    /// The value for `recovery_target_timeline`; nil if `latest` is right, or has been made so.
    func fixedTimeline() async throws(PostgresError) -> String? {
        guard let control = try await ControlFile.load(dataDirectory: layout.dataDirectory)?.data else { return nil }
        let own = max(control.timeline, control.minimumRecoveryTimeline)
        if let formerTimelines = inputs.formerTimelines, let unwantedTimeline = inputs.unwantedTimeline {
            guard let target = await firstKnown(of: formerTimelines) else { return "current" }
            guard target > unwantedTimeline else { return target.description }
            // A fixed target would cost a restart under the next leader. `latest` passes the unwanted timeline if no number on the
            // way lacks a file.
            if own < target {
                try await TimelineNumbers.leaveOut(dataDirectory: layout.dataDirectory, from: own, to: target)
                let history = await historyFile(of: target).flatMap { TimelineAncestry(timeline: target, text: $0) }
                try await blocking { [layout] () throws(PostgresError) in
                    try history?.writeAncestors(dataDirectory: layout.dataDirectory)
                }
            }
            return nil
        }
        guard inputs.restoredPrimary == nil else { return nil }
        switch inputs.timelineChoice {
        case .latest: return nil
        case .leaders(let leader, let timeline):
            do throws(PostgresError) {
                try await fetchHistories(of: leader, after: own, through: timeline)
            } catch {
                logger.warning("cannot fetch the timeline histories of \(leader.name): \(error)")
            }
            return nil
        case .unverified: return try await staysOn(own) ? "current" : nil
        }
    }

    func removeUnreachedSegments() async throws(PostgresError) {
        let removed = try await blocking { [layout] () throws(PostgresError) in
            try TimelineAncestry.removeUnreachedSegments(dataDirectory: layout.dataDirectory)
        }
        for name in removed {
            logger.warning(
                "removed the WAL segment \(name), which ends before its timeline begins and hides the previous timeline's"
            )
        }
    }

    /// A running standby keeps each history file that it finds in the archive, even one of a timeline that it cannot follow.
    /// PostgreSQL would exit because of that copy, although `restore_command` no longer finds the file. After a crash, the control
    /// file can lie before the fork, and PostgreSQL would even follow that timeline. Only a standby that has its WAL keeps the file.
    func removeForeignHistory() async throws(PostgresError) {
        guard let foreign = inputs.strayTimeline ?? inputs.foreignTimeline else { return }
        let directory = layout.dataDirectory
        let path = "\(directory)/pg_wal/\(TimelineAncestry.fileName(foreign))"
        let isRemoved = try await blocking { () throws(PostgresError) -> Bool in
            // The control file of a base backup does not say where its recovery begins.
            guard TimelineNumbers.isHistory(at: path), !Files.exists(directory + "/backup_label"),
                let (control, geometry) = try ControlFile.read(dataDirectory: directory),
                max(control.timeline, control.minimumRecoveryTimeline) < foreign,
                let text = try Files.readText(path), let history = TimelineAncestry(timeline: foreign, text: text)
            else { return false }
            let hasItsWAL = try (Files.list(directory + "/pg_wal") ?? []).contains {
                WALSegment(named: $0, size: UInt64(geometry.walSegmentSize))?.timeline == foreign
            }
            if hasItsWAL, try history.continues(dataDirectory: directory) { return false }
            return try Files.remove(path)
        }
        if isRemoved {
            logger.warning(
                "removed the history file of timeline \(foreign), which the cluster has not reached, from pg_wal")
        }
    }

    /// Fetches what the WAL receiver would fetch a moment too late.
    private func fetchHistories(of leader: UpstreamTarget, after own: Timeline, through last: Timeline)
        async throws(PostgresError)
    {
        guard own < last, last.isPossible(after: own) else { return }
        let directory = layout.dataDirectory
        let path = { @Sendable (timeline: Timeline) in "\(directory)/pg_wal/\(TimelineAncestry.fileName(timeline))" }
        let missing = await blocking {
            (own.next.number...last.number).map { Timeline($0) }.filter { !Files.exists(path($0)) }
        }
        let files = try await RemoteServer(endpoint: endpoint(leader), layout: layout)
            .historyFiles(of: missing, within: .seconds(5))
        let archives = archivesAsStandby
        try await blocking { () throws(PostgresError) in
            for (timeline, text) in files {
                try Files.replace(path(timeline), with: Array(text.utf8), mode: 0o600)
                try UnarchivedWAL.mark(
                    TimelineAncestry.fileName(timeline), as: archives ? .ready : .done, dataDirectory: directory)
            }
        }
    }

    /// Whether the data is not on the history that PostgreSQL would choose. It would exit then, or never accept connections.
    private func staysOn(_ own: Timeline) async throws(PostgresError) -> Bool {
        let directory = layout.dataDirectory
        // The control file of a base backup does not say where its recovery begins.
        guard await !blocking({ Files.exists(directory + "/backup_label") }),
            let newest = await withDeadline(.seconds(5), { await newestHistory(after: own) }) ?? nil,
            try await !blocking({ () throws(PostgresError) in try newest.continues(dataDirectory: directory) })
        else { return false }
        logger.warning(
            "staying on timeline \(own): this member's data is not in the history of the newest timeline, \(newest.timeline)"
        )
        return true
    }

    /// Searches upwards as PostgreSQL does, until a number has no file.
    private func newestHistory(after own: Timeline) async -> TimelineAncestry? {
        var newest: TimelineAncestry?
        var timeline = own.next
        while timeline > own, timeline.isPossible(after: own), let text = await historyFile(of: timeline) {
            newest = TimelineAncestry(timeline: timeline, text: text)
            timeline = timeline.next
        }
        return newest
    }

    private func historyFile(of timeline: Timeline) async -> String? {
        let name = TimelineAncestry.fileName(timeline)
        let path = layout.dataDirectory + "/pg_wal/" + name
        let copy = state.path + "/history.newest"
        if let text = await blocking({ try? Files.readText(path) }) { return text }
        // The archive has been asked for the first number that the cluster has not reached, and that file is hidden.
        guard timeline != inputs.foreignTimeline, !inputs.leftOut.contains(.restore),
            await isArchived(name, by: restoreCommand, within: .seconds(5), keepingAt: copy) == true
        else { return nil }
        return await blocking {
            defer { unlink(copy) }
            return try? Files.readText(copy)
        }
    }
}
