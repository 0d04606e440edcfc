import ClusterModel

/// When to check on copies of logical slots that are not ready: every second at first, and less often the longer it takes.
struct SlotPolling: Hashable, Sendable {
    private var since: Instant?
    private(set) var nextAt: Instant = .distantPast

    private static let longestPause: Duration = .seconds(30)

    /// Whether it still polls more often than PostgreSQL's slot synchronization does on an idle cluster.
    var isFrequent: Bool { since.map { (nextAt - $0) / 4 < Self.longestPause } ?? true }

    mutating func polled(_ moment: Moment) {
        let since = since ?? moment.now
        self.since = since
        nextAt =
            moment.now + min(Self.longestPause, max(.seconds(1), (moment.now - since) / 4)).spread(by: moment.random)
    }
}
