import ClusterModel

/// What a leader outside the preferred zone knows about the members in it.
struct ZoneReturn: Hashable, Sendable {
    /// Since when each has been able to take over, without a break.
    private(set) var healthySince: [String: Instant] = [:]

    /// How often a switchover to each has not made it the primary. Each one may have stopped the writes.
    private var failures: [String: Int] = [:]

    /// When each is tried: twice as late after each failure.
    func turns(after wait: Duration) -> [String: Instant] {
        Dictionary(uniqueKeysWithValues: healthySince.map { ($0, $1 + wait * (1 << min(failures[$0] ?? 0, 6))) })
    }

    mutating func note(healthy names: [String], at now: Instant) {
        healthySince = Dictionary(names.map { ($0, healthySince[$0] ?? now) }) { first, _ in first }
    }

    mutating func tries(_ name: String) {
        failures[name, default: 0] += 1
        healthySince[name] = nil
    }

    /// This member has nothing to watch. `primary` has shown that it can lead.
    mutating func stopWatching(primary: String?) {
        if !healthySince.isEmpty { healthySince = [:] }
        if let primary { failures[primary] = nil }
    }
}
