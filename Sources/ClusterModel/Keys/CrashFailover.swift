/// The last leader that gave way because its PostgreSQL had crashed.
///
/// The cause, such as a query that the application repeats, may move with the leadership. Each further failover would then have
/// another member rewound, and the next crash would interrupt that.
public struct CrashFailover: Hashable, Sendable {
    public var member: String
    public var at: WallTime

    /// For so long it counts in any case.
    public static let lasts: Duration = .seconds(600)
    /// A member that does not stream after this time probably waits for an operator.
    private static let longestRejoin: Duration = .seconds(3600)
    /// A rewind or a copy gets longer, because a change of leader would interrupt it.
    private static let longestCopy: Duration = .seconds(86_400)

    public init(member: String, at: WallTime) {
        self.member = member
        // As it is stored, so that the record equals itself when it is read again.
        self.at = WallTime(microseconds: at.microseconds / 1000 * 1000)
    }

    /// Whether it is recent, or its member is still rejoining.
    ///
    /// - Parameter key: that member's key; nil if it has none, or is the leader again.
    public func counts(at now: WallTime, key: Member?) -> Bool {
        let age: Duration = max(now - at, at - now)
        if age < Self.lasts { return true }
        guard let key else { return false }
        let limit = key.state == .creatingReplica ? Self.longestCopy : Self.longestRejoin
        guard age < limit else { return false }
        return key.state != .running || key.replicationState != .streaming && !key.tags.isNoStream
    }

    package var json: JSONValue { ["member": .string(member), "at": .string(at.iso8601(fractionDigits: 3))] }

    package init?(json: JSONValue) {
        guard let member = json["member"]?.string, let at = json["at"]?.string.flatMap({ WallTime.parse($0)?.time })
        else { return nil }
        self.init(member: member, at: at)
    }
}

extension ClusterView {
    /// The last failover for a crash, as long as it counts.
    public func crashFailover(at now: WallTime) -> CrashFailover? {
        guard let last = self.status?.crashFailover else { return nil }
        return last.counts(at: now, key: last.member == self.leader?.name ? nil : member(last.member)) ? last : nil
    }
}
