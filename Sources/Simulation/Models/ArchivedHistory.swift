package import ClusterModel

/// Which run of a primary has written each part of the WAL. This stands for the rows, and tells two histories with the same
/// timeline and the same positions apart.
package struct WALContent {
    private var parts: [(writer: Int, from: LSN)] = []

    mutating func begin(writer: Int, at position: LSN) {
        parts.removeAll { $0.from >= position }
        parts.append((writer, position))
    }

    func equals(_ other: WALContent, upTo end: LSN) -> Bool {
        parts.last { $0.from < end }?.writer == other.parts.last { $0.from < end }?.writer
    }
}

extension ModelPostgres {
    /// Whether the two have different WAL at a position that both have reached.
    package func isForked(from other: ModelPostgres) -> Bool {
        !content.equals(other.content, upTo: min(lsn, other.lsn))
    }

    /// Whether this standby has replayed WAL that its upstream should have on the same timeline, and does not.
    func hasOtherWAL(than upstream: ModelPostgres) -> Bool {
        guard [.inArchiveRecovery, .shutDownInRecovery].contains(state), identifier == upstream.identifier else {
            return false
        }
        if isPast(of: upstream) { return isForked(from: upstream) }
        return branch.timeline == upstream.branch.timeline && upstream.run?.isPrimary == true
    }
}

/// What the files in an archive contain, for standbys that recover from it. The first file of each name stays.
///
/// ``ModelArchive`` models how the files get there.
package struct ArchivedHistory {
    struct Segment {
        var branch: ModelPostgres.Branch
        var past: [(branch: ModelPostgres.Branch, end: LSN)]
        var content: WALContent
        var end: LSN
        var archivedAt: Instant
    }

    private let segmentSize: UInt64
    private var segments: [Timeline: [UInt64: Segment]] = [:]
    /// The ancestors of each timeline that has a history file.
    private var histories: [Timeline: [(branch: ModelPostgres.Branch, end: LSN)]] = [:]
    /// A timeline on which a primary has completed a segment that the archive has with other content.
    package private(set) var forkedTimeline: Timeline?

    package init(segmentSize: UInt64) {
        self.segmentSize = segmentSize
    }

    func hasHistory(of timeline: Timeline) -> Bool { histories[timeline] != nil }

    func segment(at position: LSN, on timeline: Timeline) -> Segment? {
        segments[timeline]?[position.bytes / segmentSize]
    }

    /// Takes a primary's history file, and the segments that it has completed since the last call.
    mutating func take(from primary: inout ModelPostgres, at now: Instant) {
        let timeline = primary.branch.timeline
        if !primary.past.isEmpty, !hasHistory(of: timeline) { histories[timeline] = primary.past }
        let start = min(primary.lsn, max(primary.archivedTo, primary.past.last?.end ?? .zero))
        for number in start.bytes / segmentSize..<primary.lsn.bytes / segmentSize {
            if let known = segments[timeline]?[number] {
                if !known.content.equals(primary.content, upTo: known.end) { forkedTimeline = timeline }
                continue
            }
            segments[timeline, default: [:]][number] = Segment(
                branch: primary.branch, past: primary.past, content: primary.content,
                end: LSN((number + 1) * segmentSize), archivedAt: now)
        }
        primary.archivedTo = primary.lsn
    }

    /// Searches upwards as PostgreSQL does, until a number has no history file.
    func newestTimeline(from timeline: Timeline, hiding hidden: HiddenWAL) -> Timeline {
        var newest = timeline
        while newest.next != hidden.stray, newest < hidden.last ?? Timeline(.max), hasHistory(of: newest.next) {
            newest = newest.next
        }
        return newest
    }

    private func delivered(on timeline: Timeline, to standby: ModelPostgres) -> Segment? {
        let hidden = standby.hiddenWAL
        let isPastEnd = hidden.ends[timeline].map { standby.lsn.bytes / segmentSize >= $0.bytes / segmentSize } == true
        return isPastEnd || timeline > hidden.last ?? timeline ? nil : segment(at: standby.lsn, on: timeline)
    }

    /// The segment that continues a standby's WAL towards the newest timeline that it can reach.
    func nextSegment(for standby: ModelPostgres) -> Segment? {
        let own = standby.branch.timeline
        let newest = newestTimeline(from: own, hiding: standby.hiddenWAL)
        let ancestors = histories[newest] ?? []
        var timeline = own
        if ancestors.contains(where: { $0.branch.timeline == own && standby.lsn <= $0.end }) {
            // The segment in which a timeline ends is read from its successor.
            let number = standby.lsn.bytes / segmentSize
            timeline = ancestors.first { $0.end.bytes / segmentSize > number }?.branch.timeline ?? newest
        }
        // PostgreSQL takes the old timeline's segment if the archive lacks the new one's.
        guard let next = delivered(on: timeline, to: standby) ?? delivered(on: own, to: standby) else { return nil }
        return next.content.equals(standby.content, upTo: standby.lsn) ? next : nil
    }
}
