import ClusterModel

/// The progress of this agent's shutdown.
package struct Stopping: Hashable, Sendable {
    /// Whether it was asked to stop.
    package private(set) var isAsked = false
    private(set) var askedAt: Instant = .distantFuture
    /// Since when nothing has been running here any more.
    private(set) var settlingSince: Instant?
    /// Since when PostgreSQL has not stopped although it was made to; nil: that is not so.
    private(set) var stuckSince: Instant?
    /// Whether the machine has decided to exit.
    package private(set) var isLeaving = false

    /// The unit's `TimeoutStopSec` is 300 s. After the preparation of a handover, it has to cover the hooks (120 s), the shutdown
    /// (one lease), and the wait for the successor. Scripts get what is left, except for the time that closing everything can take.
    private static let preparationLimit: Duration = .seconds(90)
    private static let scriptsLimit: Duration = .seconds(270)

    package init() {}

    /// When a handover stops waiting for checkpoints and for its candidate's replay.
    var preparationEnd: Instant { isAsked ? askedAt + Self.preparationLimit : .distantFuture }
    var scriptsEnd: Instant? { isAsked ? askedAt + Self.scriptsLimit : nil }

    /// Returns whether that is news.
    mutating func ask(at now: Instant) -> Bool {
        if isAsked { return false }
        isAsked = true
        askedAt = now
        return true
    }

    mutating func note(isSettling: Bool, at now: Instant) {
        settlingSince = isSettling ? settlingSince ?? now : nil
    }

    mutating func note(isStuck: Bool, at now: Instant) {
        stuckSince = isStuck ? stuckSince ?? now : nil
    }

    mutating func leave() {
        isLeaving = true
    }
}

/// The budget of a stop. It ends only the waits that shorten the downtime, and none that protects data.
extension World {
    /// When a stopping agent no longer waits for the other members before it stops PostgreSQL.
    var endOfWaitsBeforeStop: Instant { afterStopRequest(tenths: 3) }
    /// When it stops sending WAL, and keeps the leader key instead.
    var endOfLastWAL: Instant { afterStopRequest(tenths: 7) }
    /// When it no longer waits for the next primary.
    var endOfWaitsAfterStop: Instant { afterStopRequest(tenths: 9) }

    private func afterStopRequest(tenths: Int) -> Instant {
        stopping.isAsked ? stopping.askedAt + settings.stopTimeout * tenths / 10 : .distantFuture
    }
}
