/// The WAL files on a member's disks at one moment.
public struct WALSurvey: Hashable, Sendable {
    /// A file's entry in `archive_status`. A standby notes `done` for all that it receives, and pg_rewind copies the entries.
    public enum Status: Hashable, Sendable {
        case unmarked, ready, done
    }

    public var systemIdentifier: String
    public var history: TimelineAncestry
    public var segmentSize: UInt64
    /// Whether the data is that of a primary, running or not.
    public var isPrimary = false
    /// The segments before this position are complete. Later files may be recycled ones.
    public var end = LSN.zero
    /// The files in `pg_wal`. History files of earlier timelines may be left out if nothing remains to be done for them.
    public var files: [String: Status] = [:]
    /// The files that are in the archiver's queue, but that somebody has removed.
    public var orphans: [String] = []
    /// The history files among ``files`` and ``kept`` that stand for a skipped number.
    public var placeholders: Set<String> = []
    /// The history files in `pg_wal` that the built-in archive has just shown with the same content, while `archive_command` does
    /// nothing but push to that archive. Most surveys do not look.
    package var pushedHistories: Set<String> = []
    /// The files that wait for the archive outside of `pg_wal`: the agent's copies, and those of data that a restore replaced.
    public var kept: Set<String> = []
    /// Where the backups begin that have left a history file in `pg_wal`. A copy for a standby does not count.
    public var backups: [LSN] = []
    /// Whether a base backup has ended since the last survey, whose history file PostgreSQL has removed.
    public var hasUnlabelledBackup = false
    /// The file for which the last attempt of PostgreSQL's archiver has failed.
    public var failing: String?
    public var failedAgo = Duration.zero
    /// Whether there is a `restore_command`.
    public var canReadBack = false
    /// The free space on the disk of `pg_wal`.
    public var free = UInt64.max
    /// The free space on the disk of the copies.
    public var freeForCopies = UInt64.max

    public init(systemIdentifier: String, history: TimelineAncestry, segmentSize: UInt64) {
        self.systemIdentifier = systemIdentifier
        self.history = history
        self.segmentSize = segmentSize
    }

    /// The file that holds up the archiver's queue.
    public var blocking: String? { failing.flatMap { files[$0] == .ready ? $0 : nil } }

    /// Whether the member has a file, in `pg_wal` or as a copy.
    public func has(_ name: String) -> Bool { files[name] != nil || kept.contains(name) }

    public func segmentStart(_ position: LSN) -> LSN { WALSegment(position, history.timeline, size: segmentSize).start }

    /// Where the first segment of the data's own timeline begins.
    package var timelineStart: LSN { segmentStart(history.steps.last?.switchpoint ?? .zero) }

    /// The positions in a file; nil unless it is a segment that a recovery along ``history`` reads.
    public func range(of name: String) -> Range<LSN>? {
        guard let segment = WALSegment(named: name, size: segmentSize),
            history.owner(ofSegmentEndingAt: segment.end) == segment.timeline
        else { return nil }
        return segment.start..<segment.end
    }

    public func ranges(of names: some Sequence<String>) -> RangeSet<LSN> { RangeSet(names.compactMap(range)) }

    /// The first segments of ``history`` in these positions.
    public func names(in set: RangeSet<LSN>, limit: Int) -> [String] {
        let segments = set.ranges.lazy.flatMap { range in
            sequence(first: WALSegment(range.lowerBound, history.timeline, size: segmentSize), next: \.next)
                .lazy.prefix { $0.start < range.upperBound }
        }
        return segments.prefix(limit).map {
            WALSegment($0.start, history.owner(ofSegmentEndingAt: $0.end), size: segmentSize).name
        }
    }

    /// Whether this is the segment in which an earlier timeline ended, or one after it. Each member may have other bytes there,
    /// and a recovery reads the next timeline's segment instead.
    public func isAbandoned(_ name: String) -> Bool {
        guard let segment = WALSegment(named: name, size: segmentSize),
            let end = history.switchpoint(of: segment.timeline)
        else { return false }
        return end < segment.end
    }

    /// The files with a status, in the order of PostgreSQL's archiver: histories first.
    public func names(_ status: Status) -> [String] {
        files.filter { $0.value == status }.keys.sorted {
            ($0.hasSuffix(".history") ? 0 : 1, $0) < ($1.hasSuffix(".history") ? 0 : 1, $1)
        }
    }
}
