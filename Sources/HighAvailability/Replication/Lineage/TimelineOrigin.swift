package import ClusterModel

/// What created a timeline. Two timelines with the same number and different origins have different WAL.
package enum TimelineOrigin: Hashable, Sendable {
    /// An agent's promotion, which the store's record knows by this number.
    case term(Fence)
    /// Another program promoted a standby of this cluster.
    case byHand
    /// A promotion in the remote cluster of a standby cluster.
    case remote

    /// The number that is stored. It is 0.0 for both origins without a term.
    package var fence: Fence {
        if case .term(let fence) = self { fence } else { .none }
    }
}

extension PromotionRecords.Record {
    /// The cluster is on the remote cluster's timeline with this number, not on one that a member created.
    static let remote = Self(leader: RemoteCluster.name, fence: TimelineOrigin.remote.fence, isMade: true)

    /// In the store, 0.0 always stands for the remote cluster: a promotion by hand is recorded with the number of the term
    /// in which its member leads.
    var origin: TimelineOrigin { fence == .none ? .remote : .term(fence) }
}
