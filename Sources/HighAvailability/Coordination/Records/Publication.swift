import ClusterModel

/// What this member has written about itself to its own key.
package struct Publication: Hashable, Sendable {
    /// What the key says; nil if it has to be written again.
    private(set) var member: Member?
    /// No write before this.
    private(set) var nextAt: Instant = .distantPast
    /// No write before this if only positions have changed.
    private(set) var nextPositionAt: Instant = .distantPast
    /// Since when this member has been different from what the key says.
    private(set) var changedAt: Instant?
    /// The role that this member gives itself while its PostgreSQL is down.
    private(set) var role: MemberRole = .uninitialized
    var nameCheck = NameCheck()
    private var retry = Backoff(first: .milliseconds(300), longest: .seconds(5))

    package init() {}

    /// The key has to be written again.
    mutating func outdate() {
        member = nil
    }

    mutating func due(at instant: Instant) {
        nextAt = instant
    }

    mutating func write(_ member: Member, nextPositionAt: Instant) {
        self.member = member
        self.nextPositionAt = nextPositionAt
        changedAt = nil
    }

    /// Notes whether this member is different from what the key says. Returns since when.
    mutating func note(isChanged: Bool, at now: Instant) -> Instant {
        changedAt = isChanged ? changedAt ?? now : nil
        return changedAt ?? now
    }

    mutating func written(_ succeeded: Bool, _ moment: Moment) {
        if succeeded { return retry.reset() }
        member = nil
        nextAt = moment.now + retry.pause(moment.random)
    }

    mutating func become(_ role: MemberRole) {
        self.role = role
    }
}
