package import ClusterModel

/// The WAL of a data directory from the place on where another server's history left it.
package struct DivergedWAL: Hashable, Sendable {
    /// The timelines of the data, its own last.
    package var history: TimelineAncestry
    package var fork: LSN
    /// Where the WAL ends, rounded up to a page.
    package var end: LSN
    /// The names of its files in `pg_wal`, oldest first, and of the timeline's history.
    package var files: [String]
    /// The size of the files, in bytes.
    package var size: UInt64

    /// Looks for it in the data of a server that is down; nil if there is none.
    ///
    /// - Parameters:
    ///   - leader: the history of the server that the others follow.
    ///   - twin: a timeline whose number another promotion has used too. Their histories may be equal, so all of it counts.
    package static func find(
        dataDirectory: String, leader: TimelineAncestry, twin: Timeline? = nil
    ) throws(PostgresError) -> DivergedWAL? {
        guard let (control, geometry) = try ControlFile.read(dataDirectory: dataDirectory) else { return nil }
        let history = try TimelineAncestry.read(dataDirectory: dataDirectory, of: control)
        let timeline = history.timeline
        let twinStart = twin == timeline ? history.steps.last?.switchpoint : nil
        guard let fork = [history.fork(from: leader), twinStart].compactMap(\.self).min() else { return nil }
        let size = UInt64(geometry.walSegmentSize)
        let wal = dataDirectory + "/pg_wal"
        let own = Set(history.steps.map(\.timeline) + [timeline])
        let segments = (try Files.list(wal) ?? []).compactMap { name -> (name: String, start: LSN)? in
            guard let segment = WALSegment(named: name, size: size), own.contains(segment.timeline),
                segment.start.bytes + size > fork.bytes, hasPage("\(wal)/\(name)", at: 0, of: segment.start)
            else { return nil }
            return (name, segment.start)
        }.sorted { ($0.start, $0.name) < ($1.start, $1.name) }
        guard let last = segments.last else { return nil }
        let end = Self.end(of: "\(wal)/\(last.name)", last.start, size, page: UInt64(geometry.walBlockSize))
        guard end > fork else { return nil }
        let file = TimelineAncestry.fileName(timeline)
        let histories = Files.exists("\(wal)/\(file)") ? [file] : []
        return DivergedWAL(
            history: history, fork: fork, end: end, files: histories + segments.map(\.name),
            size: UInt64(segments.count) * size)
    }

    /// Removes the WAL beyond the fork from a stopped standby that has not replayed any of it. Returns the fork if there was some.
    ///
    /// The leader's timeline gets its first segment as in a promotion: a copy of the WAL up to the fork. Without that file,
    /// PostgreSQL would read the old timeline's instead, from `pg_wal` or from the archive, and replay all of it.
    package static func discardUnreplayed(dataDirectory: String, leader: TimelineAncestry) throws(PostgresError) -> LSN?
    {
        if WALFormat.isUnknown(in: dataDirectory + "/pg_wal") { throw PostgresError(.refused, WALFormat.complaint) }
        guard let (control, geometry) = try ControlFile.read(dataDirectory: dataDirectory),
            let found = try find(dataDirectory: dataDirectory, leader: leader),
            max(control.minimumRecoveryEnd, control.checkpoint) <= found.fork,
            // Otherwise the WAL may end just before the fork, on the same page.
            found.end.bytes(aheadOf: found.fork) > geometry.walBlockSize
        else { return nil }
        let wal = dataDirectory + "/pg_wal/"
        let size = UInt64(geometry.walSegmentSize)
        let segment = WALSegment(found.fork, leader.owner(ofSegmentEndingAt: LSN(found.fork.bytes + 1)), size: size)
        let own = WALSegment(found.fork, found.history.owner(ofSegmentEndingAt: segment.end), size: size)
        if !Files.exists(wal + segment.name), let bytes = try Files.read(wal + own.name, limit: Int(size)) {
            let shared = bytes.prefix(Int(found.fork.bytes % size))
            try UnarchivedWAL.markArchived(segment.name, dataDirectory: dataDirectory)
            try Files.replace(
                wal + segment.name, with: Array(shared) + [UInt8](repeating: 0, count: Int(size) - shared.count),
                mode: 0o600)
        }
        // The last one first, so that an interrupted call finds the rest. An undo needs the segment of the fork again.
        for name in found.files.reversed() where WALSegment(named: name, size: size)?.start ?? .zero >= found.fork {
            for path in [name, "archive_status/\(name).ready", "archive_status/\(name).done"] {
                try Files.remove(wal + path)
            }
        }
        return found.fork
    }

    /// Whether a page was written for this place. PostgreSQL reuses old segments under new names, with their content.
    static func hasPage(_ path: String, at offset: UInt64, of start: LSN) -> Bool {
        // In an unknown format, every page may have been.
        if WALFormat.isUnknown(file: path) { return true }
        // The page's address is behind its magic number, flags and timeline.
        guard let bytes = Files.read(path, at: Int64(offset) + 8, count: 8) else { return false }
        let address = bytes.enumerated().reduce(UInt64(0)) { $0 | UInt64($1.element) << (8 * UInt64($1.offset)) }
        return address == start.bytes + offset
    }

    /// The end of the last page that was written. All pages before it were written too.
    private static func end(of path: String, _ start: LSN, _ size: UInt64, page: UInt64) -> LSN {
        guard page >= 1024 else { return start }
        var written = UInt64(0)
        var beyond = size / page
        while beyond - written > 1 {
            let middle = (written + beyond) / 2
            if hasPage(path, at: middle * page, of: start) { written = middle } else { beyond = middle }
        }
        return LSN(start.bytes + beyond * page)
    }

    /// A part of WAL on one timeline.
    struct Part: Hashable {
        var timeline: Timeline
        var start: LSN
        /// Nil: up to the end of the WAL.
        var end: LSN?
    }

    /// The parts for `pg_waldump`, which reads one timeline at a time. The first one starts a little before the fork, for
    /// the changes of the transactions that committed just after it.
    static func parts(of history: TimelineAncestry, from fork: LSN) -> [Part] {
        // No segment is smaller than 1 MB, so this is in the same one.
        var start = LSN(fork.bytes & ~(1 << 20 - 1))
        var parts: [Part] = []
        for step in history.steps where step.switchpoint > fork {
            parts.append(Part(timeline: step.timeline, start: start, end: step.switchpoint))
            start = step.switchpoint
        }
        return parts + [Part(timeline: history.timeline, start: start, end: nil)]
    }
}
