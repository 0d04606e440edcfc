import ClusterModel
import HighAvailability

/// Data that could follow the leader as it is must not be stopped as diverged, rewound or reinitialized.
extension SimulatedCluster {
    func judgeSoundData(_ node: SimulatedMember, _ decision: Decision) {
        var source = store.leader?.value.name
        let witness = node.witness
        if decision.rule == "follow.twin" { node.witness.hasUnusableData = true }
        switch decision.rule {
        case "follow.diverged", "follow.forked", "follow.twin", "rejoin.rewind", "rejoin.clone":
            // The agent's decision is about the leader that it knows.
            guard witness.leader == source else { return }
        case "standbyLeader.diverged", "standbyLeader.rewind", "standbyLeader.clone": source = remote?.name
        case "follow.walGone" where decision.text.hasSuffix("reinitializing this member"),
            // The rewinds were judged. The remote cluster can come to fit afterwards, but the member does not try again.
            "rejoin.giveUpRewind" where remote != nil && decision.text.contains("rewinding failed"),
            "rejoin.giveUpRewind" where decision.text.contains("the source has a different timeline"),
            "rejoin.giveUpRewind"
        where decision.text.contains("an in-place restore lies between") && lacksRestore(node):
            return node.witness.hasUnusableData = true
        case "promote.prepare":
            return node.doubtfulTimelines.formUnion(decision["new_timeline"]?.integer.map { [$0] } ?? [])
        case "promote.done": return node.doubtfulTimelines.subtract([Int64(node.postgres.branch.timeline.number)])
        default: return
        }
        // An order, missing WAL and a server that keeps exiting are other reasons than the data's history.
        if witness.hasUnusableData || witness.exits > 1 && decision.text.contains("PostgreSQL exited")
            || witness.wasAskedToReinitialize && decision.text.hasSuffix("an operator requested it")
        {
            return
        }
        guard let theirs = source.flatMap(member)?.postgres else { return }
        guard node.postgres.canFollow(theirs) else {
            node.witness.divergedFrom = theirs.branch
            if remote != nil, theirs.isReplicationHeld { node.witness.wasAheadOfHeldLeader = true }
            return
        }
        // The leader's data may have gone back a moment ago.
        guard Int64(theirs.branch.timeline.number) >= decision["leader_timeline"]?.integer ?? 0,
            // The leader of a standby cluster may have diverged itself.
            node.postgres.canFollow(remote?.postgres ?? theirs)
        else { return }
        let isDoubtful =
            node.marker.map { node.doubtfulTimelines.contains(Int64($0.timeline.number)) } == true
            || witness.doubtfulRun != nil && witness.doubtfulRun == node.postgres.run?.started
        if isExcused(.possibleTwin, if: isDoubtful && decision.text.contains("another promotion")) { return }
        // A standby that got its timeline from the archive cannot tell which of two promotions has made it.
        let timeline = Int64(node.postgres.branch.timeline.number)
        let hasTwinByHand = remote != nil && all.contains { $0 !== node && $0.doubtfulTimelines.contains(timeline) }
        if isExcused(.possibleTwin, if: hasTwinByHand && decision.text.contains("may have created")) { return }
        // The number of the leader's timeline is all that tells a member of such a change.
        let hasLeaderChangedData = witness.divergedFrom.map {
            $0 != theirs.branch && $0.timeline == theirs.branch.timeline
        }
        if isExcused(.leaderReplacedTwin, if: remote != nil && hasLeaderChangedData == true) { return }
        if isExcused(.laggingStandbyLeader, if: witness.wasAheadOfHeldLeader) { return }
        complain("\(node.name): \(decision.rule) although its data is sound: \(decision.text)")
    }
}

extension ModelPostgres {
    /// Whether this data is an earlier state of the other's. A primary that has crashed is not: its recovery writes WAL.
    fileprivate func canFollow(_ other: ModelPostgres) -> Bool {
        identifier != nil && identifier == other.identifier && state != .inProduction && isPast(of: other)
            && !isTwin(of: other) && !isForked(from: other)
    }
}
