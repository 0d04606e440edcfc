/// The files of the WAL archive that a standby's `restore_command` does not deliver, because they are not the cluster's history.
public struct HiddenWAL: Hashable, Sendable {
    /// A timeline that the archive is known to have, and the cluster never had. Its history file is hidden.
    package var stray: Timeline?
    /// The highest timeline of the cluster. The files of all later ones are hidden.
    package var last: Timeline?
    /// Where the cluster has left timelines. Their segments are hidden from that of this position on: a recovery reads that one
    /// from the next timeline.
    package var ends: [Timeline: LSN] = [:]

    package init(stray: Timeline? = nil) {
        self.stray = stray
    }

    /// The ranges of the names that ``ends`` and ``last`` hide. A history file sorts before the segments of its timeline.
    package func names(segmentSize: UInt64) -> [ClosedRange<String>] {
        func end(of timeline: Timeline) -> String {
            WALSegment(LSN(.max), timeline, size: segmentSize).name
        }
        var ranges = ends.sorted { $0.key < $1.key }.map {
            WALSegment($0.value, $0.key, size: segmentSize).name...end(of: $0.key)
        }
        if let last, last.next > last { ranges.append(TimelineAncestry.fileName(last.next)...end(of: Timeline(.max))) }
        return ranges
    }
}
