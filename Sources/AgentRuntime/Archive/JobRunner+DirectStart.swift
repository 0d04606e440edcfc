import ClusterModel
import HighAvailability
import Logging
import PluginInterfaces
import PostgresControl
import SystemServices

/// What the files and the archives show about a primary that was shut down cleanly.
extension JobRunner {
    func checkDirectStart(hasOwnWork: Bool, within limit: Duration) async -> DirectStartFacts {
        let until = SystemClock.now() + limit
        var facts = DirectStartFacts(hasUnloggedTables: await hasUnloggedTables(), archive: .unknown)
        guard facts.hasUnloggedTables || hasOwnWork else { return facts }
        facts.archive = await withDeadline(until - SystemClock.now()) { await askArchives(until: until) } ?? .unknown
        return facts
    }

    /// Before a start as a standby. Under another leader, the cluster has lost those rows already.
    func warnOfEmptiedTables() async {
        guard inputs.leader == nil, let control = try? await ControlFile.load(dataDirectory: layout.dataDirectory),
            control.data.state == .shutDown, await hasUnloggedTables()
        else { return }
        logger.warning("this former primary starts as a standby, which empties its unlogged tables")
    }

    private func hasUnloggedTables() async -> Bool {
        await blocking { [layout] in
            var relations = UnloggedRelations()
            return relations.exist(in: layout.dataDirectory, now: SystemClock.wallTime().seconds)
        }
    }

    private func askArchives(until: Instant) async -> DirectStartFacts.Archive {
        guard let (control, geometry) = try? await ControlFile.load(dataDirectory: layout.dataDirectory) else {
            return .unknown
        }
        let segment = WALSegment(control.checkpoint, control.timeline, size: UInt64(geometry.walSegmentSize))
        let later = [segment.name, TimelineAncestry.fileName(control.timeline.next)]
        let earlier = await earlierFiles(before: segment)
        let inFiles = await blocking { [layout] in layout.restoreCommandInFiles() }
        let commands = Set([restoreCommand, inFiles, ArchiveSetup(setup)?.restoreCommand].compactMap(\.self))
        for command in commands.sorted() where !command.isEmpty {
            func has(_ file: String) async -> Bool? {
                let left = until - SystemClock.now()
                return left > .zero ? await isArchived(file, by: command, within: left) : nil
            }
            // Most commands fail in the same way for a missing file and for an archive that is not mounted yet.
            var isReadable = false
            for file in earlier where !isReadable { isReadable = await has(file) == true }
            for file in later {
                guard let isThere = await has(file) else { return .unknown }
                if isThere { return .has(file) }
            }
            guard isReadable else { return .unknown }
        }
        return .hasNothingLater
    }

    /// Files of which a working archive has at least one.
    private func earlierFiles(before segment: WALSegment) async -> [String] {
        let history = segment.timeline.number > 1 ? [TimelineAncestry.fileName(segment.timeline)] : []
        let statuses = await blocking { [layout] in try? Files.list(layout.dataDirectory + "/pg_wal/archive_status") }
        // The archiver may have been behind at the shutdown, and does not run in single-user mode.
        let firstWaiting = (statuses ?? []).filter { $0.hasSuffix(".ready") }.compactMap {
            WALSegment(named: $0.dropLast(".ready".count), size: segment.size)
        }.first { $0.timeline == segment.timeline }
        let end = (firstWaiting ?? segment).start
        return history + [WALSegment(LSN(end.bytes(aheadOf: LSN(1))), segment.timeline, size: segment.size).name]
    }
}
