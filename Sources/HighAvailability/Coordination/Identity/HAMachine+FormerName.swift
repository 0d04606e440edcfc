import ClusterModel

/// A member that was renamed resumes the session of its former name, and with it the keys: they get the new name.
extension HAMachine {
    mutating func keepFormerName() -> Instant? {
        guard world.isViewFresh, let view = world.view, let facts = world.store.facts,
            !world.store.isCommitting(.rename),
            // Our own key comes first: its writer has checked that no other member has the name.
            view.member(world.me)?.session == facts.id, !world.publication.nameCheck.isTaken
        else { return nil }
        let former = view.members.filter { $0.name != world.me && $0.session == facts.id }.prefix(8)
        // During a term the leader key is the lease's concern. A restored store can still bring a former member key back.
        let leader = world.term == nil ? world.formerLeader : nil
        guard leader != nil || !former.isEmpty else { return nil }
        guard world.now >= world.publication.nextAt else { return world.publication.nextAt }
        var change = ClusterChange(if: [], [])
        if let leader {
            change.conditions += [.leaderOwner(facts.id), .leaderVersion(leader.version), .eraVersion(view.eraVersion)]
            change.writes += [.putEra(eraForMove(view)), .moveLeader]
        }
        for member in former {
            change.add(.removeMember(member.name), if: .memberVersion(member.name, view.memberVersions[member.name]))
        }
        commit(change, .rename)
        let name = leader?.name ?? former.first?.name
        record(
            "member.renamed", .action, "this member was renamed: updating its keys in the store to the new name",
            [Fact("before", name), Fact("leader", .bool(leader != nil))])
        return nil
    }

    mutating func renamed(_ outcome: ChangeOutcome) {
        world.store.reads.distrust(before: world.now)
        switch outcome {
        case .committed: break
        case .unknown: world.store.reads.resolve()
        case .refused, .notSent: world.publication.due(at: world.now + .milliseconds(500))
        }
    }
}

extension World {
    /// The leader key, if our session owns it under another name.
    var formerLeader: ClusterView.Leader? {
        guard let leader = view?.leader, leader.name != me, let facts = store.facts, leader.session == facts.id else {
            return nil
        }
        return leader
    }
}
