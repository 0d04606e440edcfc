import ClusterModel

/// The record of an unfenced leader in the key `status`.
///
/// The leader writes it before it suspends its guard, and each acquisition compares that key. So a member whose agent has
/// restarted still knows which server may accept writes.
extension HAMachine {
    mutating func keepUnfencedRecord() -> Instant? {
        guard let view = world.view, world.store.facts != nil, world.isViewFresh, !world.stopping.isLeaving,
            !world.isStandbyCluster, world.migration?.copied == nil, !world.isWritingStatus
        else { return nil }
        var status = view.status ?? ClusterStatus()
        var conditions: [ClusterCondition]
        if let term = world.term, world.isLeaderKeyOurs {
            status.unfenced = world.unfencedRecordAsLeader
            conditions = world.leaderIsOurs(term.fence)
        } else {
            guard view.isPaused, status.unfenced == nil, world.lease.isNone, !world.isLedByOther else { return nil }
            // The lease was lost first, or the last leader ran an agent that writes no record.
            let isPrimary = world.isServerUp && (world.isRunningPrimary || world.server.startedAsStandby == false)
            status.unfenced = isPrimary ? world.ownUnfencedRecord : view.leader == nil ? world.leaderInPause : nil
            conditions = [view.leader.map { .leaderVersion($0.version) } ?? .leaderAbsent]
            conditions += [.statusVersion(view.statusVersion), .configurationVersion(view.configurationVersion)]
        }
        guard status.unfenced != view.status?.unfenced else { return nil }
        guard world.now >= world.upkeep.nextAt else { return world.upkeep.nextAt }
        commit(ClusterChange(if: conditions, [.putStatus(status)]), .unfenced)
        return nil
    }

    /// No member leads, and the cluster is not paused.
    mutating func noteUnfencedLeader() {
        guard let view = world.view, view.leader == nil, !world.isPaused,
            let holder = view.status?.unfenced ?? world.leaderInPause, holder.name != world.me
        else { return }
        world.memory.noteUnfenced(UnfencedHolder(holder))
    }

    /// The record may be missing if this agent has never seen a leader, or if the store has lost data. Then there is one more
    /// witness: the last leader's server, or else that from which this standby was streaming.
    mutating func noteUnknownUpstream(_ sample: PostgresSample) {
        let mayLackRecord = world.memory.lastHolder == nil || world.rollback.loss != nil
        guard mayLackRecord, world.memory.unfenced == nil, !world.isStandbyCluster,
            let view = world.view, view.leader == nil, view.status?.unfenced == nil, sample.isInRecovery,
            let address = world.lastLeaderAddress ?? sample.upstreamAddress, world.member(serving: address) == nil
        else { return }
        let server = UnfencedLeader(name: "\(address)", connURL: "postgres://\(address)/postgres", apiURL: nil)
        world.memory.noteUnfenced(UnfencedHolder(server, isOnlyUpstream: true))
    }
}

extension World {
    /// Whether this member's guard is suspended, or is about to be.
    var mayBeUnfenced: Bool { !isStandbyCluster && (view != nil && isPaused || guardian.mayBeSuspended) }

    var ownUnfencedRecord: UnfencedLeader { UnfencedLeader(name: me, connURL: connURL, apiURL: identity.apiURL) }

    /// What the record is from the moment in which this member takes the leader key.
    var unfencedRecordAsLeader: UnfencedLeader? {
        if mayBeUnfenced { return ownUnfencedRecord }
        return guardian.isReady ? nil : view?.status?.unfenced
    }

    /// Whether the guard must go on enforcing the lease in a pause, because the store does not have the record yet.
    var awaitsUnfencedRecord: Bool {
        guard let view, isPaused, !isStandbyCluster, server.mayAcknowledge, !isLedByOther,
            guardian.posture != .paused
        else { return false }
        guard let record = view.status?.unfenced, isViewFresh, !store.isCommitting(.unfenced) else { return true }
        return isLeaderKeyOurs && record.name != me
    }

    /// Whether the guard could still stop PostgreSQL in a pause, if this agent exited now.
    var awaitsSuspension: Bool {
        if guardian.posture == .paused, guardian.isSuspended { return false }
        // A start or a promotion is enforced to its end.
        if awaitsUnfencedRecord || isBecomingPrimary || promotion.phase != .none { return true }
        return isServerUp && server.mayAcknowledge && guardian.isReady
    }

    /// The address of the last leader's PostgreSQL, unless this member was that leader.
    fileprivate var lastLeaderAddress: HostAddress? {
        memory.lastHolder.flatMap { $0.name == me ? nil : memory.lastHolderKey?.serverAddress }
    }

    /// The last leader, if this member remembers that it led in a pause.
    fileprivate var leaderInPause: UnfencedLeader? {
        guard let holder = memory.lastHolder, holder.wasPaused else { return nil }
        let member = memory.lastHolderKey
        return UnfencedLeader(name: holder.name, connURL: member?.connURL, apiURL: member?.apiURL)
    }

    var isWritingStatus: Bool {
        store.isCommitting(.unfenced) || store.isCommitting(.record(.status)) || store.isCommitting(.finalStatus)
    }
}
