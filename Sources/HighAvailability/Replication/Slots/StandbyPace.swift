package import ClusterModel

/// Which standbys keep up with this primary. Logical replication clients are as slow as the slowest standby that they wait for.
package struct StandbyPace: Hashable, Sendable {
    package enum State: Hashable, Sendable {
        case unknown
        /// It has confirmed WAL promptly, and has not been late since.
        case prompt
        /// It is disconnected, has stopped confirming WAL, or lags behind a standby that is not late.
        case late
    }

    private struct Standby: Hashable, Sendable {
        var state = State.unknown
        /// The position that it has to reach next, and when the primary was there.
        var target: LSN
        var since: Instant
        /// What it has confirmed; nil while it does not stream.
        var reached: LSN?
        /// When it last advanced or had nothing to confirm.
        var movedAt: Instant
        /// Since when another standby has been at the target.
        var overtakenAt: Instant?
    }

    private var standbys: [String: Standby] = [:]
    /// When the last sample was noted; nil: there has been none in this term.
    private var notedAt: Instant?

    /// How long a standby may delay the clients.
    package static let limit: Duration = .seconds(2)

    package init() {}

    /// nil for a member that cannot be promoted, or has left the cluster.
    package subscript(name: String) -> State? { standbys[name]?.state }

    package var prompt: Set<String> { Set(standbys.filter { $0.value.state == .prompt }.keys) }
    package var streaming: Set<String> { Set(standbys.filter { $0.value.reached != nil }.keys) }

    /// - Parameter confirmed: each member that could be promoted, with the position that it has confirmed if it streams.
    package mutating func note(_ confirmed: [String: LSN?], primary: LSN, at now: Instant) {
        standbys = standbys.filter { confirmed[$0.key] != nil }
        // While the primary is down or does not respond, no standby can confirm anything.
        let wasInterrupted = notedAt.map { now - $0 >= Self.limit } ?? false
        notedAt = now
        // One after the other, so that two slow standbys cannot make each other late.
        for (name, reached) in confirmed.sorted(by: { $0.key < $1.key }) {
            var standby = standbys[name] ?? Standby(target: primary, since: now, movedAt: now)
            if wasInterrupted { standby.movedAt = now }
            if let reached, reached >= standby.target {
                if standby.overtakenAt == nil, now - standby.since < Self.limit { standby.state = .prompt }
                standby.target = primary
                standby.since = now
                standby.movedAt = now
                standby.overtakenAt = nil
            } else {
                if let reached, let before = standby.reached, reached > before { standby.movedAt = now }
                let isOvertaken = confirmed.contains { $0.value ?? .zero >= standby.target && self[$0.key] != .late }
                standby.overtakenAt = isOvertaken ? standby.overtakenAt ?? now : nil
                if now - min(standby.movedAt, standby.overtakenAt ?? now) >= Self.limit { standby.state = .late }
            }
            standby.reached = reached
            standbys[name] = standby
        }
    }

    /// The list that an asynchronous leader writes in place of `stored`. A late standby leaves it, and a prompt one joins it
    /// once it is among `proven`.
    package func awaited(after stored: AwaitedStandbys?, leader: String, proven: Set<String>) -> AwaitedStandbys? {
        guard notedAt != nil else { return stored }
        // After an ordered failover, the listed members may lack what clients have received from this leader.
        if stored?.admits(leader) == false {
            return AwaitedStandbys(leader: leader, standbys: prompt.intersection(proven))
        }
        let kept = (stored?.standbys ?? []).filter { self[$0].map { $0 != .late } ?? false }
        let next = AwaitedStandbys(leader: leader, standbys: kept.union(prompt.intersection(proven)))
        // The first list must not exclude standbys only because they are not proven yet.
        guard let stored else { return next.standbys.isEmpty && !streaming.isEmpty ? nil : next }
        // Clients receive nothing while the former leader is listed. Until a standby follows this leader, it may have diverged.
        return stored.leader == leader || kept.isSubset(of: streaming) ? next : stored
    }
}
