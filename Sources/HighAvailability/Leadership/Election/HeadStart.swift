import ClusterModel

/// The time for which this member leaves a free leader key to another one that is expected to take it.
enum HeadStart {
    /// For a candidate that an operator has named.
    static let ofNamed: Duration = .seconds(2)
    /// For a candidate that the leader has chosen. The store may show the free key to the others first, but they have not
    /// prepared, and may lack the last WAL.
    private static let ofChosen: Duration = .milliseconds(500)
    /// For any other member, if the last leader's PostgreSQL is down. Then that can start as the standby of the next one.
    private static let ofOthers: Duration = .seconds(1)

    static func verdict(_ world: World) -> Verdict? {
        guard let since = world.election.vacancy?.since else { return nil }
        func holdBack(for time: Duration, _ rule: RuleCode, _ text: String, _ facts: [Fact] = []) -> Verdict? {
            world.now < since + time ? .wait(rule, text, facts, until: since + time) : nil
        }
        func leave(to name: String, for time: Duration) -> Verdict? {
            guard name != world.me, !world.peers.isUnreachable(name) else { return nil }
            return holdBack(for: time, "race.holdBack", "leaving the leader key to \(name)", [Fact("candidate", name)])
        }
        let request = world.dueRequest
        if let name = request?.candidate, let verdict = leave(to: name, for: time(ofNamed: name, world)) {
            return verdict
        }
        let holder = world.memory.lastHolder
        guard world.isServerUp else {
            guard holder?.name == world.me,
                world.otherMembers.contains(where: { !$0.tags.isNoFailover && !world.peers.isUnreachable($0.name) })
            else { return nil }
            return holdBack(for: ofOthers, "race.holdBack", "waiting a moment for another member to take over")
        }
        let wouldLose = world.lacksWhatLastLeaderHas && request?.candidate != world.me
        if let name = ResumeRules.awaitedMember(world) {
            if let verdict = leave(to: name, for: ResumeRules.headStart) { return verdict }
            if wouldLose, name != world.me,
                let verdict = holdBack(
                    for: world.settings.primaryStartTimeout, "race.lastLeaderStarts",
                    "waiting up to primary_start_timeout for \(name), which has WAL or logical slots that this member lacks",
                    [Fact("candidate", name)])
            {
                return verdict
            }
        }
        // After a stop of the whole cluster, the last leader's agent may start a moment later than this one.
        if wouldLose, holder == nil, let missing = world.view?.missingMembers.map(\.name), !missing.isEmpty,
            let verdict = holdBack(
                for: ResumeRules.headStart, "race.holdBack",
                "this member lacks WAL or logical slots of the last leader: waiting a moment for the missing members",
                [Fact("missing", missing)])
        {
            return verdict
        }
        // A switchover to any member but this one.
        if let request, request.candidate == nil, request.leader == world.me, !world.eligibleStandbys.isEmpty {
            return holdBack(
                for: ofNamed, "race.gaveWay",
                "this member has stepped down for a switchover: leaving the leader key to the other members")
        }
        guard let holder, let notice = world.peers[holder.name]?.handover, notice.term == holder.fence else {
            return nil
        }
        return leave(to: notice.candidate, for: ofChosen)
    }

    /// After the standbys have deposed a leader, only a member that they elect can lead at once, and a request for another one
    /// must not delay that.
    private static func time(ofNamed name: String, _ world: World) -> Duration {
        guard world.deposedLeader != nil, let position = world.position else { return ofNamed }
        guard let peer = world.peers[name], world.isEligible(peer), world.peers.lateSince(name) == nil,
            world.syncInForce.hasVoter(name), !peer.hasLetGo || !world.hasLetGo || peer.position ?? .zero >= position
        else { return .zero }
        return ofChosen
    }
}

extension World {
    /// Whether the store shows that a promotion of this standby could lose commits or permanent slots.
    fileprivate var lacksWhatLastLeaderHas: Bool {
        if isStandbyCluster { return false }
        if !unprovenSlots.isEmpty { return true }
        guard !doCommitsWait, let position, let published = view?.status?.optime else { return false }
        return position < published
    }
}
