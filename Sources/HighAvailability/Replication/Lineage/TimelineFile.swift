package import ClusterModel

/// The history file of the running server's own timeline.
package struct TimelineFile: Hashable, Sendable {
    private(set) var history: TimelineHistory?
    private(set) var inFlight: EffectID?
    /// No reading before this.
    private(set) var nextAt: Instant

    package init(nextAt: Instant = .distantPast) {
        self.nextAt = nextAt
    }

    mutating func read(_ id: EffectID) {
        inFlight = id
    }

    mutating func answered(_ id: EffectID, _ history: TimelineHistory?, at now: Instant) {
        guard inFlight == id else { return }
        inFlight = nil
        nextAt = now + .seconds(1)
        self.history = history
    }

    mutating func forget() {
        history = nil
    }
}
