import ClusterModel

/// Why data is not an earlier state of a server's. This is the only comparison of the two, within a cluster and between sites.
///
/// The WAL of a server is a path through timelines: each ancestor up to its switchpoint, and then its own timeline up to its
/// position. Data can follow the server if its own path is a beginning of that one. For that, all of these must hold:
///
/// 1. **The data's timeline is on the server's path.** Numbers rise along a path, so a higher one is not.
/// 2. **Both have reached that timeline in the same way**, through the same ancestors with the same switchpoints.
/// 3. **The data ends no later than the server's part of that timeline.**
///
/// Each case says that one of them fails. What is not known counts as fitting, because a result leads to a rewind or a copy.
/// A result is as true as its inputs, so the caller must make sure of two things:
///
/// - ``ahead(of:)`` and ``laterTimeline(_:)`` also describe a server that only lags. They count only if the server has all of
///   its cluster's WAL, and has reported it after the data's position was read.
/// - A running standby may report an older timeline than it is on. So ``beyond(_:end:)`` needs a ``TimelineProof``.
///
/// Equal paths do not prove equal WAL. ``Lineage`` tells two promotions at the same position apart, and ``ForkRules`` deals with
/// a timeline that was continued twice.
enum Divergence: Hashable, Sendable {
    /// Condition 1: the data's timeline has a higher number than the server's.
    case laterTimeline(Timeline)
    /// Condition 1: the server's history omits the data's timeline.
    case otherTimeline(Timeline)
    /// Condition 2: the two history files disagree on where an ancestor of the data's timeline ended.
    case otherSwitchpoint(Timeline, ancestor: Timeline)
    /// Condition 2: the server's timeline with this number has other ancestors.
    case otherAncestors(Timeline)
    /// Condition 3: the data goes beyond the position at which the server's history leaves its timeline.
    case beyond(Timeline, end: LSN)
    /// Condition 3: both are on the same timeline, and the data goes beyond the server's position.
    case ahead(of: LSN)

    /// Nil if nothing shows that the data is not an earlier state of the server's.
    init?(of data: WALPath, from server: WALPath) {
        if let ancestor = data.ancestors.first(where: server.contradicts) {
            self = .otherSwitchpoint(data.timeline, ancestor: ancestor.timeline)
        } else if data.timeline > server.timeline {
            self = .laterTimeline(data.timeline)
        } else if let end = server.end(of: data.timeline) {
            if server.hasOtherAncestors(than: data) {
                self = .otherAncestors(data.timeline)
            } else if data.position > end {
                self = data.timeline == server.timeline ? .ahead(of: end) : .beyond(data.timeline, end: end)
            } else {
                return nil
            }
        } else {
            self = .otherTimeline(data.timeline)
        }
    }
}

/// The timelines through which WAL has gone, and where it ends.
struct WALPath: Hashable, Sendable {
    var timeline: Timeline
    var position: LSN
    /// The rows of the timeline's history file; empty if they are not known.
    var ancestors: [TimelineHistory.Row] = []

    /// Where the path leaves a timeline, or ends on it; nil if it does not pass through it.
    fileprivate func end(of timeline: Timeline) -> LSN? {
        if timeline == self.timeline { return position }
        // A server that was promoted before it reached the timeline that it had chosen has an earlier position in a later row.
        return ancestors.lastIndex { $0.timeline == timeline }.flatMap { ancestors[$0...].map(\.switchLSN).min() }
    }

    fileprivate func contradicts(_ row: TimelineHistory.Row) -> Bool {
        ancestors.contains { $0.timeline == row.timeline && $0.switchLSN != row.switchLSN }
    }

    /// Whether this path reaches the data's timeline through other timelines. A server that is promoted without its parent's
    /// history file writes a history that begins with the parent, so no rows at all prove nothing.
    fileprivate func hasOtherAncestors(than data: WALPath) -> Bool {
        let own = ancestors.map(\.timeline).filter { $0 < data.timeline }
        return !own.isEmpty && !data.ancestors.isEmpty && own != data.ancestors.map(\.timeline)
    }
}

extension WALPath {
    /// - Parameter history: the history file that was last read. It counts only if it is this timeline's.
    init(timeline: Timeline, position: LSN, history: TimelineHistory?) {
        let ancestors = history?.currentTimeline == timeline ? history?.rows : nil
        self.init(timeline: timeline, position: position, ancestors: ancestors ?? [])
    }

    init(_ server: UpstreamFacts) {
        self.init(timeline: server.timeline, position: server.position, ancestors: server.history.rows)
    }
}
