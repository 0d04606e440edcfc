import ClusterModel

/// Orders members that have the same data. Higher values go first.
struct Rank {
    var host: Int
    var zone: Int
    /// The tag `failover_priority`.
    var priority: Int64
}

extension World {
    func rank(of peer: PeerStatus) -> Rank { rank(hasGoodHost: hasGoodHost(peer.name), peer.databases, peer.tags) }

    var ownRank: Rank { rank(hasGoodHost: obstacles.isEmpty, databases, settings.tags) }

    private func rank(hasGoodHost: Bool, _ databases: DatabaseFacts, _ tags: Tags) -> Rank {
        // A host that cannot take writes for long is worse than one that serves the databases differently.
        let host = (hasGoodHost ? 2 : 0) + (databases.mismatches.isEmpty ? 1 : 0)
        return Rank(host: host, zone: zoneRank(tags), priority: tags.failoverPriority)
    }

    func hasGoodHost(_ name: String) -> Bool { view?.member(name)?.keptFromLeadingBy.isEmpty ?? true }
}
