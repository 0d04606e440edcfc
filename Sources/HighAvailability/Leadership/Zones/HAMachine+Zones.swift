import ClusterModel

extension HAMachine {
    /// A leader outside the preferred zone watches the members in it.
    mutating func keepZones() -> Instant? {
        guard let zone = world.settings.preferredZone, zone.after > .zero else {
            world.zoneReturn.stopWatching(primary: nil)
            return nil
        }
        guard world.term != nil, world.isRunningPrimary, !world.isPaused, !world.isPreferred(world.settings.tags),
            let view = world.view
        else {
            let leader = world.view?.leader.flatMap { world.peers[$0.name] }
            world.zoneReturn.stopWatching(primary: leader?.isInRecovery == false ? leader?.name : nil)
            return nil
        }
        let healthy = view.members.filter { member in
            guard let peer = world.peers[member.name], world.isPreferred(peer.tags) else { return false }
            // The switchover brings it the WAL that it lacks.
            return peer.isStreaming && !(world.isSynchronous && peer.tags.isNoSync)
                && !world.objections(to: peer).contains { $0.barsMember || $0.isPreference }
                && peer.databases.mismatches(unlike: world.databases).isEmpty
        }
        world.zoneReturn.note(healthy: healthy.map(\.name), at: world.now)
        return world.zoneReturn.turns(after: zone.after).values.filter { $0 > world.now }.min()
    }

    mutating func returnToZone(_ candidate: String) -> Bool {
        world.zoneReturn.tries(candidate)
        requestSwitchover(to: candidate)
        return false
    }

    mutating func nameCandidate(_ candidate: String) -> Bool {
        requestSwitchover(to: candidate)
        return false
    }

    /// Warns when commits stop waiting for another zone.
    mutating func noteZoneAlone(_ names: SynchronousNames) {
        guard let zone = world.settings.tags.zone, names.number > 0, !names.isBlocking,
            world.settings.synchronous.zones.wantsOtherZone
        else { return }
        func isNear(_ login: String) -> Bool {
            world.view?.members.contains { member in
                SynchronousNames.fold(member.name) == StandbyLogin.memberName(login)
                    && !world.isElsewhere(world.tags(of: member))
            } ?? false
        }
        let wasAlone = world.synchrony.written.map { $0.number > 0 && $0.folded.allSatisfy(isNear) } ?? false
        guard names.folded.allSatisfy(isNear), !wasAlone else { return }
        record(
            "zone.alone", .warning,
            "no standby outside zone \(zone) is available as a synchronous standby: an outage of this zone could lose commits",
            [Fact("zone", zone)])
    }
}
