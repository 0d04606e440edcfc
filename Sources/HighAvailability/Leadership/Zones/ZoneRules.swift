import ClusterModel

/// What follows from the members' zones (`site` or `tags.zone`): which standbys commits wait for, and where the leader should be.
enum ZoneRules {
    /// The standbys that a leader with a zone may name, in the order in which it takes them.
    ///
    /// - Parameter standbys: the best first.
    static func choose(_ standbys: [SynchronousPlan.Standby], _ settings: SynchronousSettings) -> [SynchronousPlan
        .Standby]
    {
        let zones = settings.zones
        if settings.isZoneStrict, zones != .remoteOnly { return spread(standbys, settings) ?? [] }
        switch zones {
        case .spread: return spread(standbys, settings) ?? standbys
        case .any: return standbys
        case .balanced: return promotableFirst(inTurns(standbys))
        case .remoteOnly, .localOnly: return standbys.filter { zones.admits(isElsewhere: $0.isElsewhere) }
        case .preferRemote, .preferLocal:
            // The others only make up for preferred standbys that are missing, or cannot be promoted.
            let preferred = standbys.filter { $0.isElsewhere == zones.wantsOtherZone }
            let missing = max(0, settings.count - preferred.count { !$0.isNoFailover })
            return promotableFirst(
                preferred + standbys.filter { $0.isElsewhere != zones.wantsOtherZone }.prefix(missing))
        }
    }

    private static func promotableFirst(_ standbys: [SynchronousPlan.Standby]) -> [SynchronousPlan.Standby] {
        standbys.filter { !$0.isNoFailover } + standbys.filter(\.isNoFailover)
    }

    /// The best one of each zone, then the second best, and so on. In each turn, the leader's zone comes last.
    private static func inTurns(_ standbys: [SynchronousPlan.Standby]) -> [SynchronousPlan.Standby] {
        let places = standbys.enumerated().map { index, standby in
            let turn = standbys[..<index].count { $0.otherZone == standby.otherZone }
            return (order: (turn, standby.isElsewhere ? 0 : 1, index), standby: standby)
        }
        return places.sorted { $0.order < $1.order }.map(\.standby)
    }

    /// The standbys of which any `count` include one outside the leader's zone, in their order; nil if none is there.
    ///
    /// The same condition lets those outside elect a leader by themselves: an election needs all voters but `count - 1`.
    private static func spread(
        _ standbys: [SynchronousPlan.Standby], _ settings: SynchronousSettings
    ) -> [SynchronousPlan.Standby]? {
        // A `nofailover` standby in another zone counts only with `synchronous_zone_strict`, because it would require a manual failover.
        guard standbys.contains(where: { $0.isElsewhere && (!$0.isNoFailover || settings.isZoneStrict) }) else {
            return nil
        }
        let near = Set(standbys.filter { !$0.isElsewhere }.prefix(max(0, settings.count - 1)).map(\.name))
        return standbys.filter { $0.isElsewhere || near.contains($0.name) }
    }

    /// A leader outside the preferred zone switches over to a member that has been healthy there for a while.
    static func wayBack(_ world: World, _ term: Term) -> Verdict? {
        guard let zone = world.settings.preferredZone, world.view?.failover == nil else { return nil }
        let ready = world.zoneReturn.turns(after: zone.after).filter { $0.value <= world.now }.keys
        func priority(_ name: String) -> Int64 { world.peers[name]?.tags.failoverPriority ?? 0 }
        guard let best = ready.max(by: { (priority($0), $1) < (priority($1), $0) }) else { return nil }
        return Verdict(
            "zone.return", .action, "switching over to \(best), because it is in the preferred zone \(zone.name)",
            [Fact("fence", term.fence), Fact("healthy_for_ms", milliseconds: zone.after)], .returnToZone(best))
    }

    /// The leader turns a switchover to a zone into one to the best member there. From then on the rules for a named candidate
    /// apply, which members of every release follow. They also refuse it, with the reason, if even that member is unfit.
    static func nameCandidate(in zone: String, _ world: World) -> Verdict? {
        guard world.isViewFresh, !world.store.isCommitting(.failover) else { return nil }
        let eligibility = Eligibility(toSucceed: world)
        func rank(_ peer: PeerStatus) -> (Int, Int, Int, Int64, LSN) {
            let objections = world.objections(to: peer, eligibility)
            let isFit = objections.allSatisfy { $0.mayPass || $0 == .notSynchronous && mayInherit(peer, world) }
            return (
                isFit ? 1 : 0, -objections.count, peer.databases.mismatches.isEmpty ? 1 : 0, peer.tags.failoverPriority,
                peer.position ?? .zero
            )
        }
        let members = world.otherMembers.filter { world.tags(of: $0).zone == zone }
        let peers = members.map { world.peers[$0.name] ?? PeerStatus($0) }
        guard let best = peers.max(by: { rank($0) < rank($1) }) else {
            let why = "no standby is in site \(zone)"
            return Verdict(
                "switchover.noCandidate", .warning, "switchover refused: \(why)", [Fact("zone", zone)],
                .clearFailover(why))
        }
        return Verdict(
            "zone.candidate", .action, "switchover: \(best.name) is the best candidate in site \(zone)",
            [Fact("zone", zone), Fact("members", members.map(\.name))], .nameCandidate(best.name))
    }

    /// Whether a switchover may go to this member although it is not a synchronous standby, because its zone is the reason for
    /// that or for the switchover. It is named as one when it has received everything.
    static func mayInherit(_ peer: PeerStatus, _ world: World) -> Bool {
        guard let zone = peer.tags.zone, !peer.tags.isNoSync else { return false }
        return zone == world.settings.tags.zone || world.isPreferred(peer.tags)
            || world.settings.synchronous.zones.wantsOwnZone
    }
}

extension World {
    /// Whether a member with these tags is known to be in another zone than this one.
    func isElsewhere(_ tags: Tags) -> Bool {
        guard let ours = settings.tags.zone, let theirs = tags.zone else { return false }
        return ours != theirs
    }

    /// That member's zone, if it is another one.
    func otherZone(of tags: Tags) -> String? { isElsewhere(tags) ? tags.zone : nil }

    /// Whether a commit that must reach another zone might be acknowledged without it.
    func breaksZoneRule(_ names: SynchronousNames) -> Bool {
        guard settings.synchronous.isZoneStrict, settings.tags.zone != nil else { return false }
        let far = otherMembers.filter { isElsewhere(tags(of: $0)) }.map { SynchronousNames.fold($0.name) }
        return names.folded.count { !far.contains(StandbyLogin.memberName($0)) } >= names.number
    }

    /// Orders members that have the same data: `preferred_zone` comes first, then the zone that a switchover specifies or else
    /// that of the last leader.
    func zoneRank(_ tags: Tags) -> Int {
        if isPreferred(tags) { return 2 }
        // Members that order the candidates differently would wait for each other, so all of them must know this rule.
        guard let view, let zone = dueRequest?.zone ?? view.status?.leaderZone, tags.zone == zone else { return 0 }
        return view.members.allSatisfy { $0.knowsSite || $0.tags.isNoFailover } ? 1 : 0
    }

    func isPreferred(_ tags: Tags) -> Bool { settings.preferredZone.map { $0.name == tags.zone } ?? false }
}
