import ClusterModel

/// The store has lost a cluster that its members remember, and no primary runs. Nobody guesses who has the last commits.
///
/// Only the leader of the newest term registers the cluster again, because it has them all. And it knows that its term is the
/// newest only when every member that could have led after it has said so. No time ends these waits, but an operator's order does.
enum LostClusterRules {
    /// Why this member may not take the leader key; nil if it may, or if the cluster is registered.
    static func doubt(_ world: World) -> Verdict? {
        guard world.view?.systemIdentifier == nil, !world.isRunningPrimary, !world.isOrderedToLead else { return nil }
        guard let cluster = world.lostCluster else {
            // This member has lost its `state_dir`, which looks like an adoption.
            let others = world.peers.all.compactMap(\.lostCluster)
            guard others.contains(where: { $0.systemIdentifier == world.systemIdentifier }) else { return nil }
            return waiting("only other members remember it, so this one does not register it", [])
        }
        let facts = [Fact("leader", cluster.leader), Fact("fence", cluster.term)]
        if cluster.term < world.memory.newestFence {
            return waiting("another member knows a later term: waiting for its leader", facts)
        }
        if cluster.leader != world.me { return waiting("waiting for its last leader, \(cluster.leader)", facts) }
        if world.rollback.hasEndedTerm, !world.peers.all.contains(where: { isAhead($0, world) }),
            !awaited(world, cluster).contains(where: world.mayHaveTakenOver)
        {
            return nil
        }
        if cluster.members.isSubset(of: [world.me]), world.peerAddresses.isEmpty { return nil }
        guard let vacancy = world.election.vacancy else { return ElectionRules.begin }
        return evidence(world, cluster, since: vacancy.since, facts)?.askingAgain(world)
    }

    /// What the last leader still has to hear from the others.
    private static func evidence(_ world: World, _ cluster: RememberedCluster, since: Instant, _ facts: [Fact])
        -> Verdict?
    {
        if let ahead = world.peers.all.filter({ isAhead($0, world) }).map(\.name).min() {
            return waiting("\(ahead) has later data than this member", facts)
        }
        let awaited = awaited(world, cluster)
        guard awaited.isEmpty else {
            let answerBy = since + ElectionRules.unfencedWait
            return world.now < answerBy
                ? .wait("race.asking", "waiting for the other members' terms", facts, until: answerBy)
                : waiting("waiting for \(awaited.joined(separator: ", ")), which may have led since", facts)
        }
        // The others wait for one lease before they start their servers.
        let startedBy = since + world.settings.ttl + ResumeRules.headStart
        let isStarting = cluster.members.compactMap(world.recentAnswer).contains { peer in
            peer.timeline == world.dataTimeline && peer.position == nil && peer.state != .startFailed
        }
        guard isStarting, mayBeReverted(world), world.now < startedBy else { return nil }
        return .wait("race.asking", "waiting for the other members' WAL positions", facts, until: startedBy)
    }

    private static func awaited(_ world: World, _ cluster: RememberedCluster) -> [String] {
        cluster.awaitedMembers(keys: world.otherMembers, answer: world.recentAnswer)
    }

    /// Whether this crashed primary has to start as a standby, because only that shows where its WAL ends.
    static func needsPosition(_ world: World) -> Bool {
        guard let control = world.control, let cluster = world.lostCluster else { return false }
        return control.state != .shutDown && mayBeReverted(world) && !cluster.members.isSubset(of: [world.me])
    }

    /// An agent that has not seen its primary end cannot tell that from a revert to a snapshot.
    private static func mayBeReverted(_ world: World) -> Bool {
        !world.server.mayHaveWritten && !world.isStandbyCluster
    }

    private static func waiting(_ why: String, _ facts: [Fact]) -> Verdict {
        Verdict(
            "store.lostCluster", .warning,
            "the store has lost this cluster: \(why). `matriarch list` shows the command that ends the wait", facts)
    }

    /// A promotion by hand or by Patroni leaves no term, and neither does a revert of this member to a snapshot. The members of a
    /// standby cluster all get their WAL from the remote one.
    private static func isAhead(_ peer: PeerStatus, _ world: World) -> Bool {
        guard !world.isStandbyCluster, world.mayHaveOurData(peer), let own = world.dataTimeline,
            let theirs = world.timeline(of: peer)
        else { return false }
        if theirs != own { return theirs > own }
        if peer.mayBeRunningPrimary, !world.peers.isUnreachable(peer.name) { return true }
        // The election has shown that a leader that was never promoted has all acknowledged commits.
        if world.isSynchronous, world.lostCluster?.hasWritten == false { return false }
        guard let position = peer.position else { return false }
        if let control = world.control { return control.state == .shutDown && ResumeRules.isAfter(control, position) }
        // What a standby has received may end in the middle of a record, which the recovery of a crashed primary leaves out.
        return world.position.map { position.bytes(aheadOf: $0) > peer.replayBacklog } ?? false
    }
}

extension World {
    /// The cluster that this member remembers, while the store does not know it. After pg_upgrade the data is another cluster's.
    var lostCluster: RememberedCluster? {
        guard let view, view.systemIdentifier == nil, let cluster = grants.record.cluster,
            systemIdentifier ?? cluster.systemIdentifier == cluster.systemIdentifier
        else { return nil }
        return cluster
    }

    /// Only a member for which commits wait can lead before the last leader's lease has expired.
    fileprivate func mayHaveTakenOver(_ name: String) -> Bool { mayTakeOver && syncInForce.admits(name) }

    fileprivate func recentAnswer(of name: String) -> PeerStatus? {
        peers.isUnreachable(name) ? nil : peers.answer(of: name, since: now - Vacancy.answersLast)
    }
}
