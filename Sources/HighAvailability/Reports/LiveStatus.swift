package import ClusterModel

/// An agent's status at one instant, with the values that health checks, documents and metrics share.
package struct LiveStatus {
    package var status: AgentStatus
    package var now: Instant
    /// The last view of the store, while it is reliable: it is recent, or the store would have signalled changes.
    /// After that it is valid for another third of `ttl`, because a silent store is detected after two thirds.
    package var view: ClusterView?
    package var mode: ClusterMode
    package var state: MemberState
    package var role: MemberRole
    /// This member certainly holds the leader key.
    package var holdsLease: Bool
    package var isSyncStandby: Bool
    package var isQuorumStandby: Bool

    package init(_ status: AgentStatus, now: Instant) {
        self.status = status
        self.now = now
        self.view = status.view.flatMap { view in
            // In failsafe mode the cluster cannot change, so the last view is authoritative.
            guard let silence = status.storeSilentSince, !status.isFailsafeActive else { return view }
            return now < max(view.requestedAt + status.ttl, silence + status.ttl / 3) ? view : nil
        }
        // The kind of cluster stays known after the view expires.
        self.mode = ClusterMode(view: status.view)
        let sample = status.sample
        self.state = status.state == .running && sample == nil ? .unknown : status.state
        self.role = status.role.reported(with: sample, inStandbyCluster: self.mode.isStandbyCluster)
        self.holdsLease = status.leaderUntil.map { now < $0 } ?? false
        let name = status.name.lowercased()
        let isNamed =
            sample?.isInRecovery == true && self.mode.isSynchronous
            && self.view?.sync.standbys.contains { $0.lowercased() == name } ?? false
        self.isSyncStandby = isNamed && !self.mode.isQuorum
        self.isQuorumStandby = isNamed && self.mode.isQuorum
    }

    package var sample: PostgresSample? { status.sample }

    /// The sample, unless its positions are too old to be reported.
    package var recentSample: PostgresSample? { status.isSampleOld ? nil : status.sample }

    /// Whether PostgreSQL runs. That one query of the agent is slow says nothing against it.
    package var isRunning: Bool { state == .running || state == .unknown && status.isSampleOld && sample != nil }

    /// Whether PostgreSQL has been unable to serve clients for longer than the limit.
    package var isStalled: Bool { status.health.stall?.isDisabling == true }

    /// The same, or a tablespace or the operator's own check has failed for as long, or the standby is stuck. Other members can serve
    /// the reads of a standby.
    package var isUnfitForReads: Bool { status.health.stall?.isExceeded == true || status.isStuck }

    /// There is no leader, or it is unknown.
    package var isUnlocked: Bool { view?.leader == nil }

    package var replicationState: ReplicationState? { sample?.replicationState }

    /// The position that the standby has received, or the best estimate.
    package var receivedPosition: LSN { sample.flatMap { $0.receiveLSN ?? $0.replayLSN } ?? .zero }
    package var replayedPosition: LSN { sample?.replayLSN ?? .zero }

    /// The highest known position of the leader.
    package var knownLeaderPosition: LSN {
        max(view?.status?.optime ?? .zero, sample?.receiver?.latestEndLSN ?? .zero)
    }

    package var pendingRestart: JSONObject? { status.pendingRestart ?? sample?.pendingRestart }
}

extension MemberRole {
    /// The role that clients and peers are told. A server that answers knows better than the agent.
    func reported(with sample: PostgresSample?, inStandbyCluster: Bool) -> MemberRole {
        guard let sample else { return self }
        return !sample.isInRecovery ? .primary : inStandbyCluster ? self : .replica
    }
}
