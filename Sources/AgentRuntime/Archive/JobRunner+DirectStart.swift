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
        // Most commands fail in the same way for a missing file and for an archive that is not mounted yet. A server that archives
        // switches the segment before its shutdown checkpoint, so its archive can prove that it works.
        let hasArchived = await blocking { [layout] in
            (try? ControlFile.readAsData(dataDirectory: layout.dataDirectory))?.lastRecordBeforeSwitch != nil
        }
        for command in commands.sorted() where !command.isEmpty {
            let isThere = await lookUp(earlier + later, by: command, until: until)
            if let file = later.first(where: { isThere[$0] == true }) { return .has(file) }
            let isReadable = !hasArchived || earlier.contains { isThere[$0] == true }
            guard isReadable, later.allSatisfy({ isThere[$0] == false }) else { return .unknown }
        }
        return .hasNothingLater
    }

    /// Asks for all files at once, because each call may take seconds. The result lacks those without an answer.
    private func lookUp(_ files: [String], by command: String, until: Instant) async -> [String: Bool] {
        let left = until - SystemClock.now()
        guard left > .zero else { return [:] }
        return await withTaskGroup(of: (file: String, isThere: Bool?).self) { group in
            for file in files { group.addTask { (file, await isArchived(file, by: command, within: left)) } }
            var answers: [String: Bool] = [:]
            for await answer in group { answers[answer.file] = answer.isThere }
            return answers
        }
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
