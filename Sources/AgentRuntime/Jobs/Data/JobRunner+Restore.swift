import ClusterModel
import Glibc
import HighAvailability
import Logging
import PluginInterfaces
import PostgresControl
import SystemServices

/// The agent's part of an in-place restore: it installs the data that `matriarch restore` has sealed.
extension JobRunner {
    /// Verifies the sealed data and prepares it, so that only renames remain for the outage. PostgreSQL may be running.
    func checkRestore(id: String) async throws(PostgresError) -> JobEnd {
        let layout = self.layout
        let (seal, ancestry) = try await blocking { () throws(PostgresError) in
            try RestorePlace(dataDirectory: layout.dataDirectory).prepare(id: id, layout)
        }
        return .sealed(RestoreSeal(id: seal.id, systemIdentifier: seal.systemIdentifier, ancestry: ancestry))
    }

    /// Replaces the data with the sealed data, unless that has been done. PostgreSQL is down.
    func installRestore(id: String, timeline: Timeline) async throws(PostgresError) -> JobEnd {
        let layout = self.layout
        let state = self.state
        let logger = self.logger
        let control = try await blocking { () throws(PostgresError) in
            let place = RestorePlace(dataDirectory: layout.dataDirectory)
            try place.completeInstallation()
            if try place.installation()?.seal.id != id {
                guard try place.staged()?.seal?.timeline == timeline else {
                    throw PostgresError(
                        .refused, "\(place.root) contains no data that is sealed for timeline \(timeline)")
                }
                do throws(PostgresError) {
                    try place.prepare(id: id, layout)
                } catch {
                    // It succeeded before PostgreSQL was stopped, and the cluster is waiting.
                    logger.warning("the restored data may lack the latest changes of the configuration files: \(error)")
                }
                try place.install(id: id)
            }
            state.forgetDamage()
            if let former = try place.formerData().last(where: { $0.restoreID == id }) {
                logger.info(
                    "the former data is kept in \(former.data.path). When you no longer need `matriarch restore undo`: \(former.data.removal)"
                )
            }
            return try ControlFile.readAsData(dataDirectory: layout.dataDirectory)
        }
        guard let control, control.timeline >= timeline else {
            return .failed("\(layout.dataDirectory) does not contain the restored data of timeline \(timeline)")
        }
        return .made(control)
    }

    /// Makes a standby that has not replayed up to a restore's target continue on the primary's history. PostgreSQL is down.
    func discardAbandonedWAL(following primary: UpstreamTarget) async throws(PostgresError) {
        let directory = layout.dataDirectory
        let history = try await inspect(primary, within: .seconds(5)).facts.ancestry
        guard let (control, geometry) = try await ControlFile.load(dataDirectory: directory) else { return }
        let own = max(control.timeline, control.minimumRecoveryTimeline)
        guard history.switchpoint(of: own) != nil else { return }
        try await TimelineNumbers.leaveOut(dataDirectory: directory, from: own, to: history.timeline)
        try await blocking { () throws(PostgresError) in
            try history.writeAncestors(dataDirectory: directory)
            try history.write(dataDirectory: directory)
        }
        guard await isAbandonedByRestore(directory, leader: history) else { return }
        let fork = try await blocking { () throws(PostgresError) in
            try DivergedWAL.discardUnreplayed(dataDirectory: directory, leader: history)
        }
        if let fork { logger.info("discarded the WAL after \(fork), which the in-place restore has abandoned") }
        guard let restoreCommand, !restoreCommand.isEmpty else { return }
        for restore in history.restores where restore.timeline > own {
            for segment in history.segments(restore.fork...restore.fork, size: UInt64(geometry.walSegmentSize))
            where !Files.exists("\(directory)/pg_wal/\(segment.name)") {
                try await fetchBeginning(segment, of: history, by: restoreCommand)
            }
        }
    }

    /// Gets the first segment of a restored timeline. Without it, PostgreSQL would take the abandoned one from the archive.
    private func fetchBeginning(_ segment: WALSegment, of history: TimelineAncestry, by command: String)
        async throws(PostgresError)
    {
        let directory = layout.dataDirectory
        let copy = state.path + "/restored.segment"
        defer { state.remove("restored.segment") }
        let until = SystemClock.now() + .seconds(5)
        while await isArchived(segment.name, by: command, keepingAt: copy) != true {
            guard SystemClock.now() < until, (try? await Task.sleep(for: .milliseconds(500))) != nil else {
                throw PostgresError(
                    .timedOut,
                    "the restored history begins in \(segment.name), which is not archived yet: check the archiving on the leader, or reinitialize this member"
                )
            }
        }
        try await blocking { () throws(PostgresError) in
            try history.provideAncestors(of: segment, at: copy, dataDirectory: directory)
        }
    }

    /// The first of these timelines whose history file this member or the archive has.
    func firstKnown(of timelines: [Timeline]) async -> Timeline? {
        let wal = layout.dataDirectory + "/pg_wal/"
        let copy = state.path + "/history.former"
        for timeline in timelines {
            let name = TimelineAncestry.fileName(timeline)
            if await blocking({ TimelineNumbers.isHistory(at: wal + name) }) { return timeline }
            let isThere = await isArchived(name, by: restoreCommand, keepingAt: copy) == true
            let isHistory = await blocking {
                defer { unlink(copy) }
                return isThere && TimelineNumbers.isHistory(at: copy)
            }
            if isHistory { return timeline }
            logger.warning("cannot follow timeline \(timeline), because its history file is not in the archive")
        }
        return nil
    }

    /// Whether a restore has abandoned the history of the data in a directory. Its commits were then removed on purpose, and the
    /// member that performed the restore keeps them.
    ///
    /// - Parameter leader: the history of the server that this one is to follow; nil if it is not known.
    func isAbandonedByRestore(_ directory: String, leader: TimelineAncestry?) async -> Bool {
        guard let leader, await possibleTwin() == nil,
            let control = try? await ControlFile.load(dataDirectory: directory)?.data
        else { return false }
        // A former primary may have commits that never reached that member.
        return [.inArchiveRecovery, .shutDownInRecovery].contains(control.state)
            && leader.hasRestore(after: max(control.timeline, control.minimumRecoveryTimeline))
    }
}
