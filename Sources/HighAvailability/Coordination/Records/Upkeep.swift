import ClusterModel

/// When the leader looks after its keys in the store again.
package struct Upkeep: Hashable, Sendable {
    /// Not before this, after a write that failed.
    private(set) var nextAt: Instant = .distantPast
    /// Views that were requested before this do not show our last change.
    private(set) var viewsCountFrom: Instant = .distantPast
    /// The next write of the key `status`.
    private(set) var nextStatusAt: Instant = .distantPast
    /// What speaks against this member as the leader, as last reported.
    private(set) var obstacles: [String] = []
    /// When a leader on a bad host looks for a better member again.
    private(set) var nextMoveAt: Instant = .distantPast
    /// When the leader checks the members again during a rolling restart.
    private(set) var nextRollingPollAt: Instant = .distantPast

    package init() {}

    mutating func wait(until instant: Instant) {
        nextAt = instant
    }

    mutating func changed(at now: Instant) {
        viewsCountFrom = now
    }

    mutating func wroteStatus(nextAt: Instant) {
        nextStatusAt = nextAt
    }

    /// Another store: everything is due.
    mutating func startOver(at now: Instant) {
        viewsCountFrom = now
        nextAt = now
        nextStatusAt = now
    }

    /// Notes the obstacles. Returns whether they are others than before.
    mutating func note(_ obstacles: [String]) -> Bool {
        defer { self.obstacles = obstacles }
        return obstacles != self.obstacles
    }

    mutating func polledRollingRestart(nextAt: Instant) {
        nextRollingPollAt = nextAt
    }

    mutating func moved(nextAt: Instant) {
        nextMoveAt = nextAt
    }
}
