import ClusterModel
import PluginInterfaces

/// The WAL that an archive has of one cluster.
struct ArchivedWAL: Hashable, Sendable {
    /// Nil if it has no segment.
    private(set) var segmentSize: UInt64?
    /// The whole segments of each timeline that has any. The one at position zero has the number 0.
    private var numbers: [Timeline: RangeSet<UInt64>] = [:]
    /// The ancestors of the newest timeline, and of the one that recovery is to follow.
    var histories: [Timeline: TimelineAncestry] = [:]
    /// Further timelines that are known to have a valid history file.
    var otherHistories: Set<Timeline> = []

    init(segmentSize: UInt64? = nil) {
        self.segmentSize = segmentSize
    }

    private var size: UInt64 { segmentSize ?? 16 << 20 }

    mutating func add(_ run: Range<UInt64>, on timeline: Timeline) {
        // The very last segment has no end.
        let run = run.clamped(to: 0..<UInt64.max / size)
        if !run.isEmpty { numbers[timeline, default: RangeSet()].insert(contentsOf: run) }
    }

    /// Where the earliest segment of any timeline begins.
    var start: LSN? { numbers.values.compactMap(\.ranges.first?.lowerBound).min().map { LSN($0 * size) } }

    /// The last segment of the last timeline that has any.
    var newestSegment: WALSegment? {
        guard let timeline = numbers.keys.max(), let last = numbers[timeline]?.ranges.last else { return nil }
        return segment(last.upperBound - 1, timeline)
    }

    /// Where the WAL on the way to a timeline ends; nil if there is none.
    ///
    /// - Parameter timeline: nil: the newest.
    func end(on timeline: Timeline?) -> LSN? {
        ownedRuns(from: .zero, on: timeline ?? newestTimeline).last.map { LSN($0.numbers.upperBound * size) }
    }

    var newestTimeline: Timeline { max(numbers.keys.max() ?? Timeline(1), histories.keys.max() ?? Timeline(1)) }

    /// Whether recovery from a backup can follow a timeline; nil: the newest.
    func reaches(_ backup: BaseBackup, on wanted: Timeline?) -> Bool {
        let timeline = wanted ?? max(newestTimeline, backup.timeline)
        if timeline == backup.timeline { return true }
        guard timeline > backup.timeline else { return false }
        // Without the history, it is not known.
        return histories[timeline].map { ($0.switchpoint(of: backup.timeline) ?? .zero) >= backup.end } ?? true
    }

    /// WAL files that recovery along a timeline does not find, although there are later ones.
    ///
    /// - Parameters:
    ///   - start: where recovery begins.
    ///   - first: the timeline on which it begins.
    ///   - wanted: nil: the newest.
    func missing(
        from start: LSN, of first: Timeline, on wanted: Timeline? = nil, limit: Int = 256
    ) -> [String] {
        let timeline = wanted ?? newestTimeline
        // PostgreSQL looks for one history after another, and takes the timeline before the first gap for the newest.
        let numbers = wanted == nil ? first.number.addingReportingOverflow(1).partialValue : timeline.number
        let unknown = Array(
            stride(from: max(2, numbers), through: timeline.number, by: 1).lazy
                .filter { histories[Timeline($0)] == nil && !otherHistories.contains(Timeline($0)) }.prefix(limit))
        if !unknown.isEmpty { return unknown.map { TimelineAncestry.fileName(Timeline($0)) } }
        let history = history(of: timeline)
        var expected = start.bytes / size
        var missing: [String] = []
        for run in ownedRuns(from: start, on: timeline) where missing.count < limit {
            missing += (expected..<run.numbers.lowerBound).prefix(limit - missing.count).map { number in
                segment(number, history.owner(ofSegmentEndingAt: LSN((number + 1) * size))).name
            }
            expected = run.numbers.upperBound
        }
        return missing
    }

    /// The segments that recovery along a timeline reads, in their order.
    func owned(from start: LSN, on timeline: Timeline) -> [WALSegment] {
        ownedRuns(from: start, on: timeline).flatMap { run in run.numbers.map { segment($0, run.timeline) } }
    }

    /// The timelines with whole segments beyond the position at which their history and this one diverge, with that position.
    ///
    /// - Parameter read: returns the history of another timeline.
    func branches<Failure>(
        off timeline: Timeline, read: (Timeline) throws(Failure) -> TimelineAncestry?
    ) throws(Failure) -> [Timeline: LSN] {
        guard let own = histories[timeline] else { return [:] }
        var found: [Timeline: LSN] = [:]
        for (other, numbers) in numbers {
            guard let last = numbers.ranges.last,
                let fork = own.fork(from: try read(other) ?? TimelineAncestry(timeline: other))
            else { continue }
            if segment(last.upperBound - 1, other).start >= fork { found[other] = fork }
        }
        return found
    }

    private func ownedRuns(from start: LSN, on timeline: Timeline) -> [(timeline: Timeline, numbers: Range<UInt64>)] {
        var runs: [(timeline: Timeline, numbers: Range<UInt64>)] = []
        var first = start.bytes / size
        for step in history(of: timeline).actualSteps + [.init(timeline: timeline, switchpoint: LSN(.max))] {
            // The segment in which a timeline ends belongs to the next one.
            let end = step.switchpoint.bytes / size
            guard first < end else { continue }
            for run in (numbers[step.timeline] ?? RangeSet()).ranges where run.overlaps(first..<end) {
                runs.append((step.timeline, run.clamped(to: first..<end)))
            }
            first = end
        }
        return runs
    }

    private func history(of timeline: Timeline) -> TimelineAncestry {
        histories[timeline] ?? TimelineAncestry(timeline: timeline)
    }

    private func segment(_ number: UInt64, _ timeline: Timeline) -> WALSegment {
        WALSegment(LSN(number * size), timeline, size: size)
    }
}
