package import ClusterModel
import Glibc

extension TimelineAncestry {
    /// Ends the reason in the history file of a timeline that an in-place restore has created. Descendants inherit the line.
    private static let restoreMark = "(matriarch restore)"

    /// Notes in a timeline's history file, before it is archived, that a restore has created the timeline.
    static func markAsRestored(_ timeline: Timeline, dataDirectory: String) throws(PostgresError) {
        let path = "\(dataDirectory)/pg_wal/\(fileName(timeline))"
        guard let text = try Files.readText(path)?.trimmed, !text.hasSuffix(restoreMark) else { return }
        try Files.replace(path, with: Array("\(text) \(restoreMark)\n".utf8), mode: 0o600)
    }

    /// The timelines of this history that a restore or an undo has created, oldest first, and where each begins.
    package var restores: [(timeline: Timeline, fork: LSN)] {
        zip(steps, steps.dropFirst().map(\.timeline) + [timeline]).compactMap { step, next in
            step.reason.hasSuffix(Self.restoreMark) ? (next, step.switchpoint) : nil
        }
    }

    /// Whether a restore has replaced the cluster's data since it was on the given timeline. What this history lacks of such
    /// data was removed on purpose, and is kept in the former data of the restore.
    package func hasRestore(after earlier: Timeline) -> Bool { restores.contains { $0.timeline > earlier } }

    /// The segments that a recovery along this history reads for a range of positions.
    package func segments(_ range: ClosedRange<LSN>, size: UInt64) -> [WALSegment] {
        sequence(first: WALSegment(range.lowerBound, timeline, size: size), next: \.next)
            .prefix { $0.start <= range.upperBound }
            .map { WALSegment($0.start, owner(ofSegmentEndingAt: $0.end), size: size) }
    }

    /// Copies a segment in which ancestors end to their names in `pg_wal`. Up to each switchpoint, it is their WAL too. Blocks.
    ///
    /// At the beginning of a timeline, a hot standby reads the open prepared transactions from the file of the timeline before.
    /// It does not fetch that file, and fails if it is missing or incomplete.
    package func provideAncestors(of segment: WALSegment, at path: String, dataDirectory: String) throws(PostgresError)
    {
        for step in steps where step.timeline < segment.timeline && step.switchpoint > segment.start {
            let name = WALSegment(segment.start, step.timeline, size: segment.size).name
            try UnarchivedWAL.markArchived(name, dataDirectory: dataDirectory)
            try Files.copyTree(Files.resolved(path), to: "\(dataDirectory)/pg_wal/\(name)")
        }
    }

    /// Removes the first segment of each later timeline if a stopped standby has received less of it than it has in an ancestor's
    /// file. Returns their names. Blocks.
    ///
    /// A standby streams that segment from its beginning. If the new primary is lost before the switchpoint has arrived, the file has
    /// no WAL of its own, but hides the ancestor's. PostgreSQL then never becomes consistent again, or is promoted without that WAL.
    package static func removeUnreachedSegments(dataDirectory: String) throws(PostgresError) -> [String] {
        guard let (control, geometry) = try ControlFile.read(dataDirectory: dataDirectory) else { return [] }
        let size = UInt64(geometry.walSegmentSize)
        let directory = dataDirectory + "/pg_wal/"
        var removed: [String] = []
        for name in try Files.list(directory) ?? [] {
            guard let segment = WALSegment(named: name, size: size), segment.name == name,
                segment.timeline > max(control.timeline, control.minimumRecoveryTimeline),
                let steps = (try? read(dataDirectory: dataDirectory, timeline: segment.timeline))?.ancestry.steps,
                let fork = steps.last?.switchpoint, segment.start < fork, fork < segment.end
            else { continue }
            // The parent may have no WAL of its own, and so no file.
            let hidesAncestor = steps.filter { $0.switchpoint > segment.start }.contains { step in
                let ancestor = WALSegment(segment.start, step.timeline, size: size).name
                let shared = min(step.switchpoint, fork).bytes(aheadOf: segment.start)
                return isIncompleteCopy(directory + name, of: directory + ancestor, upTo: Int(shared))
            }
            if hidesAncestor, unlink(directory + name) == 0 { removed.append(name) }
        }
        return removed
    }

    /// Whether a file lacks some of another one's first bytes, and has none of its own there. Blocks.
    ///
    /// PostgreSQL recycles no segment for a timeline that it has not reached. So what has not arrived, or was lost in a power
    /// failure, is zero up to the end of a sector. A file that cannot be read proves nothing.
    static func isIncompleteCopy(_ path: String, of original: String, upTo end: Int) -> Bool {
        let (sector, chunk) = (512, 1 << 16)
        let unwritten = [UInt8](repeating: 0, count: sector)
        var lacksBytes = false
        for offset in stride(from: 0, to: end, by: chunk) {
            guard let copied = Files.read(path, at: Int64(offset), count: chunk),
                let whole = Files.read(original, at: Int64(offset), count: chunk)
            else { return false }
            if copied == whole { continue }
            for start in stride(from: 0, to: min(chunk, end - offset), by: sector) {
                let shared = start..<min(start + sector, end - offset)
                guard let first = shared.first(where: { copied[$0] != whole[$0] }) else { continue }
                guard copied[first..<start + sector] == unwritten[(first - start)...] else { return false }
                lacksBytes = true
            }
        }
        return lacksBytes
    }

    /// The history of the timeline that some data has reached. It has no ancestors if the file is missing.
    package static func read(dataDirectory: String, of control: ControlData) throws(PostgresError) -> TimelineAncestry {
        let timeline = max(control.timeline, control.minimumRecoveryTimeline)
        return try read(dataDirectory: dataDirectory, timeline: timeline)?.ancestry
            ?? TimelineAncestry(timeline: timeline)
    }

    /// Whether a recovery of stopped data can follow this history. Blocks.
    package func continues(dataDirectory: String) throws(PostgresError) -> Bool {
        guard let (control, geometry) = try ControlFile.read(dataDirectory: dataDirectory) else { return true }
        guard let end = switchpoint(of: max(control.timeline, control.minimumRecoveryTimeline)),
            control.checkpoint < end, control.minimumRecoveryEnd <= end
        else { return false }
        // A primary that has crashed replays all of its own WAL first. Its end is known only to the page.
        guard [.inProduction, .shuttingDown, .inCrashRecovery].contains(control.state),
            let beyond = try DivergedWAL.find(dataDirectory: dataDirectory, leader: self)
        else { return true }
        return beyond.end.bytes(aheadOf: beyond.fork) <= geometry.walBlockSize
    }

    /// Writes the history file into a data directory that does not have it, so that recovery follows this timeline.
    package func write(dataDirectory: String) throws(PostgresError) {
        let file = Self.fileName(timeline)
        let path = "\(dataDirectory)/pg_wal/\(file)"
        if steps.isEmpty || Files.exists(path) && !TimelineNumbers.isPlaceholder(at: path) { return }
        let text = steps.map { "\($0.timeline)\t\($0.switchpoint)\t\($0.reason)\n" }.joined()
        try Files.replace(path, with: Array(text.utf8), mode: 0o600)
        // Its author archives it.
        if Files.exists("\(dataDirectory)/pg_wal/archive_status") {
            try UnarchivedWAL.markArchived(file, dataDirectory: dataDirectory)
        }
    }

    /// Does the same for the ancestors, so that no placeholder stands for one of them. Blocks.
    package func writeAncestors(dataDirectory: String) throws(PostgresError) {
        for (count, step) in steps.enumerated() {
            try TimelineAncestry(timeline: step.timeline, steps: Array(steps.prefix(count)))
                .write(dataDirectory: dataDirectory)
        }
    }

    /// Reads a timeline's history from a data directory's own WAL, with the file's time (seconds since 1970). The
    /// first timeline has no file and no ancestors; for others, nil means that the file does not exist.
    package static func read(
        dataDirectory: String, timeline: Timeline
    ) throws(PostgresError) -> (ancestry: TimelineAncestry, written: Int64?)? {
        if timeline.number <= 1 { return (TimelineAncestry(timeline: timeline), nil) }
        let path = "\(dataDirectory)/pg_wal/\(fileName(timeline))"
        guard let text = try Files.readText(path) else { return nil }
        guard let ancestry = TimelineAncestry(timeline: timeline, text: text) else {
            throw PostgresError(.malformed, "\(path): not a valid timeline history")
        }
        return (ancestry, Files.facts(path)?.modified)
    }
}
