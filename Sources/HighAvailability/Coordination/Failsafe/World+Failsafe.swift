package import ClusterModel

extension World {
    /// Whether `failsafe_mode` is on, according to the newest configuration.
    package var isFailsafeOn: Bool {
        if let view, view.configuration != nil { return ClusterMode(view: view).isFailsafe }
        guard let configuration = memory.configuration else { return false }
        return ClusterMode.isFailsafe(configuration)
    }

    /// Each list that may be in the store, because a leader has to satisfy them all: the one that it has seen, and those
    /// that it is writing. Without a list there is no failsafe mode.
    package var failsafeLists: [FailsafeList] {
        guard let view else { return grants.record.leadership?.lists ?? [] }
        guard let loss = rollback.loss else { return view.failsafeList.map { [$0] + failsafe.writing } ?? [] }
        // The store went back, so its list is not the one that was in force, and a candidate may know neither.
        let before = loss.before.failsafeList.map { [$0] } ?? []
        let known = (view.failsafeList.map { [$0] } ?? []) + before + (grants.record.leadership?.lists ?? [])
        if known.isEmpty { return [] }
        let members = (known + failsafe.writing).reduce([String: String]()) { all, list in
            all.merging(list.members) { first, _ in first }
        }
        return [FailsafeList(members)]
    }

    /// The members that a leader asks for grants; nil if there is no list.
    package var failsafePeers: [PeerAddress]? {
        let lists = failsafeLists
        return lists.isEmpty ? nil : others(in: lists)
    }

    func others(in lists: [FailsafeList]) -> [PeerAddress] {
        var all: [String: String] = [:]
        for list in lists { all.merge(list.members) { first, _ in first } }
        all[me] = nil
        return all.map { PeerAddress(name: $0.key, apiURL: $0.value) }.sorted { $0.name < $1.name }
    }

    /// Whether this leader may go on with the grants of these members.
    func isEnough(_ grantors: Set<String>) -> Bool {
        // A leader that its synchronous standbys have left completes no commit, and would only be in their way.
        let sync = syncInForce
        let left = failsafe.refusing.subtracting(grantors).count { sync.hasVoter($0) }
        if left > sync.quorum { return false }
        let lists = failsafeLists
        return !lists.isEmpty && lists.allSatisfy { $0.allows(me, with: grantors) }
    }

    /// Whether this leader may go on without some members' grants.
    var leadsByMajority: Bool { failsafeLists.contains { $0.majorityLeader == me } }

    /// The term of the previous instance, if this one may go on with it although the store has not confirmed it. The guard
    /// still enforces that term, so it has had no gap.
    var inheritedLeadership: SavedLeadership? {
        guard let saved = grants.inherited, lease.isNone || lease.phase.name == .proving,
            guardian.armedTerm == saved.fence,
            !isOver(saved.fence), !isOld(saved.fence), isRunningPrimary, isFailsafeOn, !isPaused, !stopping.isAsked,
            liveGrant == nil, saved.lists.allSatisfy({ $0.members[me] != nil })
        else { return nil }
        return saved
    }

    /// The grant that binds this member. Its holder is empty if a restart lost the record.
    package var liveGrant: GrantRecord? {
        guard now < grants.record.until, grants.record.holder != me else { return nil }
        return grants.record
    }

    /// The grant that other members are told of. One without a known holder binds this member only: a member that is
    /// new in the cluster must not keep the others from a failover.
    package var namedGrant: GrantRecord? {
        guard let grant = liveGrant, !grant.holder.isEmpty else { return nil }
        return grant
    }

    /// The version of the list that we lead by.
    package var failsafeList: EntryVersion? { term == nil || !isFailsafeOn ? nil : view?.failsafeVersion }

    /// Whether a leader in failsafe mode needs our grant too: the store's list names us, a majority is not
    /// enough, and the store has not gone back.
    package var isAskedForGrants: Bool {
        rollback.loss == nil && view?.failsafe?[me] != nil && view?.majorityLeader == nil
    }

    /// What a leader writes to the key `failsafe` when it releases the leader key; nil if the list can stay.
    ///
    /// This leader has stopped, so the next one need not ask any member to turn away from it. A standby leader whose
    /// PostgreSQL never ran has not kept the list up to date, and the member to which it gives way must be listed.
    var failsafeListToLeave: FailsafeList? {
        guard let view, let stored = view.failsafeList else { return nil }
        var list = stored.majorityLeader == me ? stored.unanimous : stored
        if isStandbyCluster, isFailsafeOn, migration == nil {
            for member in view.members where list.members[member.name] == nil {
                list.members[member.name] = member.apiURL
            }
        }
        return list == stored ? nil : list
    }

    /// The key `failsafe`, if no member leads and it does not list this one.
    var listsWithoutUs: [FailsafeList] {
        guard let view, view.leader == nil, let listed = view.failsafe, !listed.isEmpty, listed[me] == nil else {
            return []
        }
        return [FailsafeList(listed)]
    }

    /// A member of that list that answers as a running primary.
    var listedPrimary: String? {
        others(in: listsWithoutUs).first { member in
            guard let peer = peers[member.name], !peers.isUnreachable(member.name), member.apiURL != identity.apiURL
            else { return false }
            return peer.isInRecovery == false && !peer.acceptsNoWrites
        }?.name
    }

    /// Of the grants that other members report, the one that ends last.
    package var heardGrant: (grantor: String, grant: HeardGrant)? {
        var last: (grantor: String, grant: HeardGrant)?
        for (grantor, grant) in grants.heard where grant.holder != me && now < grant.until {
            if let last, (grant.until, last.grantor) < (last.grant.until, grantor) { continue }
            last = (grantor, grant)
        }
        return last
    }

    /// Until when this member does not compete because the record of its grants is lost: it may have granted just
    /// before.
    package var sitsOutLostGrants: Instant? {
        guard let since = grants.lostSince, isFailsafeOn else { return nil }
        let until = grants.lostUntil ?? since + longestLostGrant
        return now < until ? until : nil
    }

    /// Whether this agent has seen the leader of the newest term hold the leader key, and then release it. A leader does that
    /// only after its PostgreSQL has stopped, and never resumes the term, so no leader depends on an earlier grant.
    var isNewestTermReleased: Bool {
        guard let view, view.leader == nil, rollback.loss == nil, let released = view.status?.releasedTerm
        else { return false }
        return released == memory.lastLedView?.leader?.fence && released == memory.newestFence
    }

    /// Whether no leader can depend on a grant of this member, because the cluster is only being created, or because its leader
    /// does not list this member. A leader adds a member only after it has given all grants back.
    var isNewcomer: Bool {
        guard let view, isViewFresh, rollback.loss == nil else { return false }
        if case .inProgress = view.initialize { return dataDirectory == .empty }
        guard view.leader != nil, let listed = view.failsafeList else { return false }
        return listed.members[me] == nil
    }

    /// How long a grant may last that was in the lost record.
    var longestLostGrant: Duration {
        // A leader asks for the length of its own lease. The store may have made that longer than `ttl`, and a leader
        // without the store keeps it when `ttl` changes. Its member key expires with the lease, but `status` stays.
        let led = memory.lastLedView
        let ofLeader = led?.leader.flatMap { led?.member($0.name)?.lease }
        let leases = [ofLeader, view?.status?.lease, store.facts?.granted].compactMap(\.self)
        return max(settings.ttl, min(leases.max() ?? .zero, HAMachine.longestGrant))
    }

    /// The deadlines of a term. Once the lease in the store is known to be over, only the grants count.
    package func deadlines(of term: Term) -> LeaseDeadlines {
        guard failsafe.leaseLost != nil, let granted = failsafe.deadlines else { return term.deadlines }
        return granted
    }

    /// Whether grants allow the term to go on now, whatever the store says.
    package var isGranted: Bool {
        guard let deadlines = failsafe.deadlines, isFailsafeOn else { return false }
        return now < deadlines.finish
    }

    /// Whether the standbys have ended the term for which a leader asks. With grants it would go on although no standby streams
    /// from it, and no other member would lead.
    func hasLeft(_ request: GrantRequest) -> Bool {
        if let view, let ended = view.sync.ended, view.leader == nil, view.sync.leader == request.name {
            return request.fence.map { $0 <= ended.fence } ?? true
        }
        // After a restart without the store, only PostgreSQL remembers it.
        guard view == nil, mayTakeOver, isSynchronous, isRunningStandby, !settings.tags.isNoStream,
            liveGrant?.holder != request.name, let sample
        else { return false }
        return sample.upstream == nil && sample.receiver == nil
    }

    /// Whether the leader key is an old one in a store that went back. No member follows it, unless the member that it
    /// names shows that it is the primary.
    package var isLeaderOfThePast: Bool {
        guard let loss = rollback.loss, let leader = view?.leader, leader.name != me, isOld(leader.fence) else {
            return false
        }
        if let peer = peers[leader.name], peer.isInRecovery == false, peer.askedAt >= loss.seenAt { return false }
        return earliest(oldKeyExpiry) != nil
    }

    /// When a leader key that is still there after the store went back counts as a live one.
    var oldKeyExpiry: Instant? { rollback.loss.map { $0.seenAt + settings.ttl * FailsafeRules.oldKeyLeases } }

    /// Whether a term is older than the newest one that we have heard of.
    package func isOld(_ fence: Fence) -> Bool { fence < memory.newestFence }
}
