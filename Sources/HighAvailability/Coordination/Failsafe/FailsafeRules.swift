import ClusterModel

/// Failsafe mode and stores that lost data: what members owe to the leader to which they have given a grant, and what
/// that leader may do.
enum FailsafeRules {
    /// For how many leases an old leader key may be in the way. Its session would have expired long before.
    static let oldKeyLeases = 4

    /// The store shows no leader, but we have given a grant. Until it ends there is no election, no bootstrap and no
    /// registration.
    static func granted(_ world: World) -> Verdict? {
        guard world.lease.isNone, let view = world.view, view.leader == nil, !world.isRunningPrimary else {
            return nil
        }
        let grant = world.liveGrant
        guard let until = grant?.until ?? world.sitsOutLostGrants else { return nil }
        // A new member of a registered cluster can only restore a backup, which concerns no leader.
        if grant == nil, world.dataDirectory == .empty, view.systemIdentifier != nil { return nil }
        let holder = grant?.holder ?? ""
        let facts = [Fact("holder", holder), Fact("for_ms", milliseconds: until - world.now)]
        if let verdict = followMeanwhile(world, holder, facts) { return verdict }
        let next = world.earliest(until, world.jobs.nextAt)
        if holder.isEmpty {
            return .wait(
                "failsafe.sitOut",
                "not taking part in the election yet: this member may have given a failsafe grant before its agent restarted",
                facts,
                until: next)
        }
        return .wait(
            "failsafe.granted",
            "not taking part in the election: this member has agreed that \(holder) stays the leader in failsafe mode",
            facts,
            until: next)
    }

    /// The same for a grant that another member reports. A member that is not asked for grants, because it is new or no
    /// longer listed, must not lead either. Members that are asked need not wait: without their grants no leader goes
    /// on.
    static func grantedElsewhere(_ world: World) -> Verdict? {
        guard world.lease.isNone, let view = world.view, view.leader == nil, !world.isRunningPrimary,
            !world.isAskedForGrants, let heard = world.heardGrant
        else { return nil }
        let facts = [Fact("grantor", heard.grantor), Fact("holder", heard.grant.holder)]
        if let verdict = followMeanwhile(world, heard.grant.holder, facts) { return verdict }
        return .wait(
            "failsafe.grantedElsewhere",
            "not taking part in the election: \(heard.grantor) has agreed that \(heard.grant.holder) stays the leader in failsafe mode",
            facts,
            until: world.earliest(heard.grant.until, world.jobs.nextAt))
    }

    /// This agent has started during an outage of the store, and the leader asks it for grants. The standby goes on where it has
    /// stopped, as it would without an agent. One that had left the stream stays down, because it may have voted.
    static func startWithoutStore(_ world: World) -> Verdict? {
        guard world.view == nil, world.lease.isNone, world.control != nil, lastUpstream(world) != nil,
            let grant = world.namedGrant, world.grants.holderURL != nil
        else { return nil }
        return world.later(world.jobs.nextAt) ?? followMeanwhile(world, grant.holder, [Fact("holder", grant.holder)])
    }

    private static func lastUpstream(_ world: World) -> UpstreamTarget? {
        guard !world.settings.tags.isNoStream, !world.isStandbyCluster, world.namedGrant != nil else { return nil }
        return world.server.receiving.inherited
    }

    /// Meanwhile a server that is down can serve reads, and stream from the leader that has the grant. That leader's commits
    /// may be waiting for it.
    private static func followMeanwhile(_ world: World, _ holder: String, _ facts: [Fact]) -> Verdict? {
        guard world.job == nil, world.guardian.isReady, !world.isPaused, world.rejoin.needsClone == nil,
            world.now >= world.jobs.nextAt
        else { return nil }
        let target = upstream(world, holder).flatMap { world.mayFollow($0) ? $0 : nil }
        if let control = world.control {
            guard control.isStandby, !world.isTwin(on: world.timeline(of: control)) else { return nil }
            return Verdict(
                "failsafe.follow", .action, "starting as a standby while the leader is running in failsafe mode", facts,
                .startJob(.start(.standby(target ?? lastUpstream(world)))))
        }
        guard let target, world.isRunningStandby, world.server.receiving.upstream == .some(nil), !world.isVoteNeeded,
            world.namedGrant?.holder == holder, !world.mayBeTwin, world.dataTimeline.map(world.isTwin(on:)) == false
        else { return nil }
        return Verdict(
            "failsafe.follow", .action, "following \(holder), which is running in failsafe mode", facts,
            .startJob(.follow(target)))
    }

    /// The leader that has the grant, as an upstream; nil if its address is not known, or this member must not stream from it.
    private static func upstream(_ world: World, _ holder: String) -> UpstreamTarget? {
        // It may have voted while a majority kept that leader in office, and must acknowledge nothing after its vote.
        let mayHaveVoted = world.isVoteNeeded && !world.listsToCanvass.isEmpty
        if world.settings.tags.isNoStream || mayHaveVoted { return nil }
        if let member = world.view?.member(holder) ?? world.memory.lastLedView?.member(holder) {
            var target = member.connURL.map { UpstreamTarget(name: holder, connURL: $0) }
            target?.login = world.login(knownAtUpstream: member.knowsLogins)
            return target
        }
        // This agent has started after the leader's member key expired. Until the leader asked for a grant, its standby had
        // no upstream, which counts as a vote.
        guard let url = world.grants.holderURL, world.namedGrant?.holder == holder,
            world.view?.failsafe?[holder] != nil, !world.isVoteNeeded
        else { return nil }
        var target = UpstreamTarget(name: holder, connURL: url)
        target.login = world.login(knownAtUpstream: world.marksLogins)
        return target
    }

    /// A member that the key `failsafe` does not list was not asked for a grant, and must not lead.
    static func unlisted(_ world: World, _ view: ClusterView) -> Verdict? {
        let isUnlisted = world.rollback.unlisted != nil || !world.listsWithoutUs.isEmpty
        if isUnlisted, world.isFailsafeOn, world.isOrderedToLead { return orderedUnlisted(world) }
        if let unlisted = world.rollback.unlisted, world.isFailsafeOn {
            return Verdict(
                "failsafe.notListed", .warning,
                "not taking part in the election: the store has gone back to an older state, and the last leader did not list this "
                    + "member. This ends when another member becomes the leader; if none can and the last leader is down, run `matriarch failover --candidate \(world.me)`",
                [Fact("under", unlisted.under)])
        }
        guard let listed = view.failsafe, !listed.isEmpty, listed[world.me] == nil else { return nil }
        let facts = [Fact("listed", listed.keys.sorted())]
        if world.isFailsafeOn {
            return Verdict(
                "failsafe.notListed", .warning,
                "not taking part in the election: the key 'failsafe' does not list this member. The next leader adds it; if no "
                    + "other member can lead and the last leader is down, run `matriarch failover --candidate \(world.me)`",
                facts)
        }
        // The mode is off now, but the last leader may still lead because of earlier grants.
        let since = max(world.election.vacancy?.since ?? world.now, world.grants.unlistedSince ?? world.now)
        if world.now - since < world.settings.ttl {
            return .wait(
                "failsafe.notListed",
                "waiting until the last leader's lease has expired: it may be in failsafe mode without having asked this member",
                facts, until: since + world.settings.ttl)
        }
        return nil
    }

    /// An operator has ordered a failover to a member that is not listed. A leader that goes on in failsafe mode has one lease
    /// to take its key again, and is waited for as long as it answers.
    private static func orderedUnlisted(_ world: World) -> Verdict? {
        if let primary = world.listedPrimary {
            return Verdict(
                "race.livePrimary", .routine,
                "not taking part in the election: \(primary) reports that it is a running primary",
                [Fact("primary", primary)]
            ).askingAgain(world)
        }
        let left = world.settings.ttl - (world.now - (world.election.vacancy?.since ?? world.now))
        guard left > .zero else { return nil }
        return .wait(
            "failsafe.notListed",
            "the key 'failsafe' does not list this member: the failover begins when the cluster has had no leader for ttl",
            [Fact("for_ms", milliseconds: left)], until: world.now + left)
    }

    /// The store went back or was emptied. The last leader may go on for one lease.
    static func returned(_ world: World) -> Verdict? {
        guard let since = world.rollback.loss?.seenAt, world.lease.isNone, let view = world.view,
            view.leader == nil, !world.isPaused, !world.isRunningPrimary
        else { return nil }
        // The last leader need not wait for itself.
        if world.lease.endedTerms.contains(world.memory.newestFence) { return nil }
        let until = since + world.settings.ttl
        if world.now >= until { return nil }
        if world.control != nil, view.systemIdentifier != nil { return nil }
        return .wait(
            "store.returned",
            "waiting until the last leader's lease has expired, because the store has lost data or gone back to an older state",
            [Fact("for_ms", milliseconds: until - world.now), Fact("newest_fence", world.memory.newestFence)],
            until: until)
    }

    /// The store has lost our leader key, and no member has it. It is taken again, without a gap in the leadership.
    static func retake(_ world: World) -> Verdict? {
        guard let term = world.term, let lost = world.failsafe.leaseLost, world.handover == nil,
            world.migration == nil, !world.hasForeignData,
            // The guard holds a start or a promotion to its term, and the new key has another number.
            !world.isBecomingPrimary
        else { return nil }
        guard case .none = world.failsafe.retake, world.isGranted, !world.isPaused, world.store.facts != nil,
            world.isViewFresh, let view = world.view, view.leader == nil,
            view.requestedAt >= world.failsafe.leaseLostAt
        else { return nil }
        if let later = world.later(world.lease.nextTryAt) { return later }
        let identifier = view.systemIdentifier == nil ? world.systemIdentifier : nil
        return Claim(.retaken, registering: identifier).authorize(
            Verdict(
                "failsafe.retake", .action, "taking the leader key again, because the store has lost it",
                [Fact("fence", term.fence), Fact("why", lost)]), world)
    }

    /// No member follows an old leader key in a store that went back: streaming goes on, and nothing is rewound or copied.
    static func oldLeader(_ world: World) -> Verdict? {
        guard world.isLeaderOfThePast, let leader = world.view?.leader, world.lease.isNone, world.job == nil
        else {
            return nil
        }
        let facts = [
            Fact("leader", leader.name), Fact("fence", leader.fence), Fact("newest_fence", world.memory.newestFence),
        ]
        if let control = world.control, !world.isPaused, world.guardian.isReady, world.rejoin.needsClone == nil,
            world.now >= world.jobs.nextAt
        {
            return Verdict(
                "store.oldLeader", .action,
                "the store has gone back to an older state, and its leader key is outdated: starting as a standby",
                facts + [Fact("timeline", control.timeline)],
                .startJob(.start(.standby(StandbyClusterRules.upstreamAtStart(world, control)))))
        }
        return .wait(
            "store.oldLeader",
            "the store has gone back to an older state: not following \(leader.name), whose leader key is outdated",
            facts, until: world.earliest(world.jobs.nextAt, world.oldKeyExpiry))
    }

    /// The store does not answer, and enough members have given a grant: the primary goes on.
    static func leading(_ world: World) -> Verdict? {
        guard let term = world.term, world.failsafe.isActive, world.isRunningPrimary, world.handover == nil,
            !world.isPaused
        else { return nil }
        // Only the store can make this member the leader in `sync`, and until then the others may lead as before.
        let isBlocked =
            world.isSynchronous && world.synchrony.acknowledgement.isBlocked
            && world.syncInForce.leader != world.me && !world.syncInForce.isEmpty
        let limit = isBlocked ? world.failsafe.activeSince + SynchronyRules.blockedPatience : nil
        if let limit, world.now >= limit {
            return Verdict(
                "sync.giveWay", .warning,
                "the store became unreachable during the promotion, so no commit can be acknowledged: stepping down in favor of a member that can reach the store",
                [Fact("fence", term.fence)], .abandonTerm("no commit can be acknowledged without the store"))
        }
        let silent = world.failsafe.missing.keys.sorted().joined(separator: " and ")
        let without =
            world.failsafe.hasFailed ? "the last grants are still valid: waiting for" : "a majority agrees, without"
        return .wait(
            "failsafe.leading",
            "continue to run as a leader because failsafe mode is enabled and "
                + (silent.isEmpty ? "all members are accessible" : "\(without) \(silent)"),
            [Fact("fence", term.fence), Fact("trouble", world.failsafe.leaseLost ?? world.store.trouble)], until: limit)
    }

    /// How this member leads, or may be about to; nil if it does not.
    static func leadership(_ world: World) -> String? {
        // The server here may be a primary until it is seen to be a standby.
        if world.isRunningPrimary || world.server.mayAcknowledge || world.server.phase == .unknown {
            return "Running as a leader"
        }
        switch world.lease.phase {
        case .none: break
        case .acquiring, .unresolved: return "Running as a leader: taking the leader key"
        case .proving, .held, .ending, .releasing: return "Running as a leader: this member holds the leader key"
        }
        return nil
    }

    /// Why a request for a grant is refused; nil if it is granted.
    static func objection(_ world: World, _ request: GrantRequest) -> String? {
        if request.name == world.me { return "Requested by this member's own name" }
        if let why = leadership(world) ?? MajorityRules.objection(world, request) { return why }
        if world.hasLeft(request) {
            return "This member's PostgreSQL has disconnected from that leader and will not reconnect to it"
        }
        if let fence = request.fence, let leader = world.view?.leader, leader.name != request.name,
            fence < leader.fence
        {
            return "\(leader.name) leads in the newer term \(leader.fence)"
        }
        // A grant prevents a failover, so only the leader may get one. Our view may be older than its term; then its
        // own connection shows that it is the primary.
        if let leader = world.view?.leader?.name ?? world.memory.lastHolder?.name, leader != request.name,
            world.liveGrant?.holder != request.name, world.peers[request.name]?.isInRecovery != false
        {
            return "\(leader) is the last leader that this member knows"
        }
        return nil
    }
}
