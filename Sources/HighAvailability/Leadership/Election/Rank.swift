import ClusterModel

/// Orders members that have the same data. Higher values go first, and the fields count in this order.
struct Rank: Comparable {
    var host: Int
    /// How many usable copies of logical slots the member has.
    var slotCopies: Int
    var zone: Int
    /// The tag `failover_priority`.
    var priority: Int64

    private var fields: (Int, Int, Int, Int64) { (host, slotCopies, zone, priority) }

    static func < (one: Rank, other: Rank) -> Bool { one.fields < other.fields }
}

/// The order of candidates: by their data, then by ``Rank``.
extension World {
    /// How far a member's data goes. A later timeline goes before more WAL.
    func progress(of peer: PeerStatus) -> (Timeline, LSN) {
        (timeline(of: peer) ?? Timeline(0), peer.position ?? .zero)
    }

    /// Among equals any may win an election. The name only makes the answer steady.
    func isLessLikelyToWin(_ one: PeerStatus, than other: PeerStatus) -> Bool {
        let first: (Timeline, LSN) = progress(of: one)
        let second: (Timeline, LSN) = progress(of: other)
        if first != second { return first < second }
        if rank(of: one) != rank(of: other) { return rank(of: one) < rank(of: other) }
        return one.name > other.name
    }

    func rank(of peer: PeerStatus) -> Rank {
        // Patroni does not compare the copies. If they counted here, both members could wait for each other.
        let copies: Int = peer.readySlots?.count ?? readySlots.count
        return rank(hasGoodHost: hasGoodHost(peer.name), copies: copies, peer.databases, peer.tags)
    }

    var ownRank: Rank { rank(hasGoodHost: obstacles.isEmpty, copies: readySlots.count, databases, settings.tags) }

    private func rank(hasGoodHost: Bool, copies: Int, _ databases: DatabaseFacts, _ tags: Tags) -> Rank {
        // A host that cannot take writes for long is worse than one that serves the databases differently.
        let host = (hasGoodHost ? 2 : 0) + (databases.mismatches.isEmpty ? 1 : 0)
        return Rank(host: host, slotCopies: copies, zone: zoneRank(tags), priority: tags.failoverPriority)
    }

    func hasGoodHost(_ name: String) -> Bool { view?.member(name)?.keptFromLeadingBy.isEmpty ?? true }
}
