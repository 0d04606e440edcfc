package import ClusterModel

/// Who may lead after a leader that needs only a majority in failsafe mode.
///
/// A free leader key does not show that such a leader has stopped. So half of the listed members first turn away from
/// it: they refuse it further grants. Any half overlaps every majority, so each majority contains a member whose last grant
/// has expired and that never gives another one.
enum MajorityRules {
    /// Why the last leader may still have a majority; nil if it cannot. Adds the members that have turned away to `evidence`.
    static func unbroken(_ world: World, _ evidence: inout [Fact]) -> Verdict? {
        let lists = world.listsToCanvass
        guard !lists.isEmpty, let view = world.view else { return nil }
        let canvass = world.election.canvass
        let turned = canvass?.turnedAway(at: view.failsafeVersion) ?? []
        let isConfirmed = world.isOrderedToLead && view.failover?.areOthersDown == true
        var facts = [Fact("turned_away", turned.sorted())]
        evidence += facts
        if isConfirmed || lists.allSatisfy({ $0.isBlocked(by: turned) }) { return nil }
        guard world.election.vacancy != nil else { return ElectionRules.begin }
        facts += (canvass?.objections ?? [:]).sorted { $0.key < $1.key }.map { Fact("objection_\($0.key)", $0.value) }
        if let why = ownObjection(world) {
            return .wait(
                "majority.bound", "not taking the leader key yet", facts + [Fact("why", why)],
                until: world.earliest(world.grants.lostSince.map { $0 + world.settings.ttl }))
        }
        // A hopeless attempt must bind no member.
        let free = freeMembers(world, lists)
        guard lists.allSatisfy({ $0.isBlocked(by: Set(free.map(\.name) + [world.me])) }) else {
            return Verdict(
                "majority.tooFew", .warning, "not taking the leader key: \(tooFew(for: world.me))",
                facts + [Fact("answer", free.map(\.name))]
            ).askingAgain(world)
        }
        let next = world.earliest(canvass?.nextAt)
        return Verdict(
            "majority.asking", .action, "asking the other members to refuse further failsafe grants to the last leader",
            facts,
            next == nil ? .elect(.canvass(free)) : .nothing
        ).until(next)
    }

    /// Why an operator's failover would not happen; nil if these rules are not in its way.
    static func refusal(_ world: World, _ wanted: FailoverRequest) -> String? {
        guard !wanted.areOthersDown, wanted.candidate == world.me else { return nil }
        let isHopeless = world.listsToCanvass.contains { list in
            !list.isBlocked(by: Set(list.members.keys.filter { !world.peers.isUnreachable($0) }))
        }
        return isHopeless ? tooFew(for: world.me) : nil
    }

    private static func tooFew(for candidate: String) -> String {
        "fewer than half of the members respond, and the others may still have a primary in failsafe mode. If you know that they are down, "
            + "run `matriarch failover --candidate \(candidate) --others-are-down`"
    }

    /// The other listed members that answer, and report neither a grant nor a primary. The list may have outdated addresses.
    private static func freeMembers(_ world: World, _ lists: [FailsafeList]) -> [PeerAddress] {
        let listed = Set(world.others(in: lists).map(\.name))
        return world.peerAddresses.filter { listed.contains($0.name) }.filter { member in
            guard let peer = world.peers[member.name], !world.peers.isUnreachable(member.name) else { return false }
            return peer.grantedTo == nil && (peer.isInRecovery != false || peer.acceptsNoWrites)
        }
    }

    /// Why this member does not turn away for another one; nil if it does.
    static func objection(_ world: World, _ request: TurnAwayRequest) -> String? {
        if request.candidate == world.me { return "Requested by this member's own name" }
        if !request.fence.isPossible(inStoreOfEra: world.memory.newestFence.era) { return "There is no such term" }
        if world.memory.newestFence > request.fence { return "The term \(world.memory.newestFence) is newer" }
        return FailsafeRules.leadership(world) ?? ownObjection(world)
    }

    /// A grant of this member may still keep a leader in office.
    private static func ownObjection(_ world: World) -> String? {
        if let grant = world.namedGrant { return "\(grant.holder) holds a failsafe grant from this member" }
        // Without a configuration it does not even know how long a grant lasts.
        let hasForgotten = world.grants.lostSince.map {
            world.now < $0 + world.settings.ttl || world.memory.configuration == nil
        }
        return world.liveGrant != nil || hasForgotten == true
            ? "This member may have given a failsafe grant before its agent restarted" : nil
    }

    /// Why a leader gets no grant because of these rules.
    static func objection(_ world: World, _ request: GrantRequest) -> String? {
        guard request.isByMajority else { return nil }
        if let fence = request.fence, fence <= world.grants.record.refusedFence {
            return "This member refuses that leader further failsafe grants, so that another member can be elected"
        }
        if let since = world.grants.unsureSince, world.now < since + Canvass.lasts * 1.1 {
            return
                "Before its agent restarted, this member may have promised to refuse that leader further failsafe grants"
        }
        // With its grant the leader could stay in office without a standby that acknowledges its commits.
        if world.hasLetGo, world.syncInForce.hasVoter(world.me) {
            return "This member's PostgreSQL has disconnected from that leader and will not reconnect to it"
        }
        return nil
    }
}

extension World {
    /// The lists by which another member may still lead, although the leader key is free.
    var listsToCanvass: [FailsafeList] {
        guard let view, view.leader == nil, lease.isNone else { return [] }
        let isReturned = rollback.loss != nil
        return [view.failsafeList, grants.record.list].compactMap(\.self).filter { list in
            // The last leader need not fear itself. An older state of the store does not show who led last.
            list.majorityLeader != nil && (list.majorityLeader != me || isReturned)
        }
    }
}

extension ClusterView {
    /// Why a leader needs all members although `failsafe_majority` is on; nil if a majority is enough.
    package var majorityObstacle: String? {
        if let other = self.members.first(where: { !$0.isMatriarch }) { return "\(other.name) runs Patroni" }
        let urls = self.members.compactMap(\.apiURL)
        if urls.count < 3 { return "the cluster has fewer than three members" }
        // One agent would count twice.
        return Set(urls).count < urls.count ? "two members have the same restapi.connect_address" : nil
    }
}
