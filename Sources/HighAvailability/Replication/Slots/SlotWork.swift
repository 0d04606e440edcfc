import ClusterModel

/// A change of replication slots that is under way. There is one at a time for each kind of slot.
package struct SlotWork: Hashable, Sendable {
    private(set) var id: EffectID?
    /// Samples taken before this instant do not show the change.
    private var endedAt: Instant = .distantPast
    /// What was logged last, so that it is not logged again.
    private var failure: String?
    /// How long to wait after a failure. What is missing may come only with a restart that is weeks away.
    private var pause: Duration = .zero
    private static let longestPause: Duration = .seconds(10)

    /// Whether a sample is recent enough to show this member's last change of slots.
    func isShown(by sample: PostgresSample) -> Bool { id == nil && sample.takenAt >= endedAt }

    mutating func begin(_ id: EffectID) {
        self.id = id
    }

    /// Takes the end of a change. Returns why it failed, if that is news; nil also for a change that is not ours.
    mutating func end(_ id: EffectID, failure: String?, at now: Instant) -> String? {
        guard self.id == id else { return nil }
        self.id = nil
        pause = failure == nil ? .zero : min(Self.longestPause, max(.seconds(1), pause * 2))
        endedAt = now + pause
        defer { self.failure = failure }
        return failure == self.failure ? nil : failure
    }
}
