import ClusterModel

/// A planned change of leader, on the member that takes over.
package struct Candidacy: Hashable, Sendable {
    /// The leader has named this member.
    struct Call: Hashable, Sendable {
        var leader: String
        var notice: HandoverNotice
        var since: Instant
        /// Whether the store has confirmed our session since.
        var isConfirmed = false
        /// When this member heard of the shutdown checkpoint.
        var finalAt: Instant?
        /// When this member heard that the leader key is free; nil once it has acted on that.
        var releasedAt: Instant?
    }

    /// The transaction that takes the leader key, while it is under way.
    struct Attempt: Hashable, Sendable {
        var id: EffectID
        var change: ClusterChange
        /// The promotion that it announces; nil: that is left for later.
        var marker: PromotionMarker?
        /// The write of the marker, until it has ended.
        var writing: EffectID?
        var isWritten = false
        /// The marker that it has replaced.
        var formerMarker: PromotionMarker?
    }

    private(set) var call: Call?
    private(set) var attempt: Attempt?

    package init() {}

    /// Returns whether the call is a new one.
    mutating func hear(_ notice: HandoverNotice, from leader: String, at now: Instant) -> Bool {
        let known = call.flatMap { $0.notice.term == notice.term ? $0 : nil }
        // An answer may be older than what the leader has said by itself.
        if known?.notice.release != nil { return false }
        call = Call(
            leader: leader, notice: notice, since: known?.since ?? now, isConfirmed: known?.isConfirmed ?? false,
            finalAt: notice.final == nil ? nil : known?.finalAt ?? now, releasedAt: notice.release == nil ? nil : now)
        return known == nil
    }

    /// A renewal has succeeded. Returns whether it counts, because it was sent after the call.
    mutating func confirm(sent: Instant) -> Bool {
        guard let since = call?.since, sent >= since else { return false }
        call?.isConfirmed = true
        return true
    }

    mutating func end() {
        call = nil
    }

    mutating func begin(_ attempt: Attempt) {
        call?.releasedAt = nil
        self.attempt = attempt
    }

    mutating func persisted(_ id: EffectID, succeeded: Bool) {
        guard attempt?.writing == id else { return }
        attempt?.writing = nil
        attempt?.isWritten = succeeded
    }

    mutating func endAttempt() {
        attempt = nil
    }
}
