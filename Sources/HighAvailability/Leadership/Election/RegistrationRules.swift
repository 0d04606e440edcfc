import ClusterModel

/// The store does not know the cluster, and no member leads. The primary registers the cluster.
enum RegistrationRules {
    static func unregistered(_ world: World, _ view: ClusterView) -> Verdict? {
        // Other members may have led after a former primary. It would take the cluster back to a time before them.
        let ahead = world.control.flatMap { newerTimeline(world, than: world.timeline(of: $0)) }
        // A primary that the lost `sync` did not name may lack acknowledged commits.
        let isExcluded = !world.syncInForce.admits(world.me) && !world.isOrderedToLead
        switch view.initialize {
        case .identifier: return nil
        case .inProgress where world.bootstrap.version == nil:
            return .wait(
                "bootstrap.wait",
                "waiting for another member to finish the bootstrap; if that member has failed, delete the key 'initialize' in the store"
            )
        // The store has lost the cluster, and we remember it. Members that have started since do not, and wait until it
        // is registered.
        case .absent where isExcluded || !world.isRunningPrimary && (!world.wasPrimary || ahead != nil):
            guard let identifier = world.systemIdentifier,
                identifier == world.rollback.loss?.before.systemIdentifier
            else { break }
            if let verdict = MigrationRules.elsewhere(world) ?? leftToLastLeader(world) { return verdict }
            return Verdict(
                "store.register", .action, "registering the cluster again, because the store has lost it",
                [Fact("system_identifier", identifier)], .registerAgain(identifier))
        case .absent, .inProgress, .invalid: break
        }
        guard let identifier = world.systemIdentifier else { return nil }
        if let verdict = MigrationRules.elsewhere(world) { return verdict }
        let facts = [Fact("system_identifier", identifier)]
        guard world.wasPrimary else {
            if world.isStandbyCluster, world.isRunningStandby {
                return Claim(.standbyCluster, registering: identifier).authorize(
                    Verdict(
                        "adopt.standbyCluster", .action,
                        "registering this existing standby cluster and taking the leader key", facts), world)
            }
            // No member knows how many others there are, and how much they have. An operator does.
            if let request = view.failover, request.candidate == world.me, request.scheduledAt == nil,
                world.isRunningStandby
            {
                return Claim(.ordered, settling: request, registering: identifier).authorize(
                    Verdict(
                        "adopt.candidate", .action,
                        "registering this existing cluster and taking the leader key as requested", facts), world)
            }
            if let data = world.dataDirectory, let verdict = ElectionRules.whileDown(world, data) { return verdict }
            return waitForPrimary(world, facts)
        }
        if let ahead, !world.isOrderedToLead {
            return Verdict(
                "adopt.behind", .warning,
                "the cluster is not registered in the store, and \(ahead.name) has reported a newer timeline: "
                    + "waiting until another member registers it. If none does, run `matriarch failover --candidate` "
                    + "with the member that has the latest data",
                facts + [
                    Fact("timeline", world.dataTimeline), Fact("ahead", ahead.name),
                    Fact("its_timeline", ahead.timeline),
                ])
        }
        if !world.isRunningPrimary, let control = world.control,
            let primary = runningPrimary(world, notBefore: world.timeline(of: control))
        {
            return Verdict(
                "adopt.livePrimary", .warning,
                "the cluster is not registered in the store, and \(primary) reports that it is a running primary: "
                    + "waiting until that member registers it",
                facts + [Fact("primary", primary)])
        }
        let claim = Claim(.primary, settling: world.isOrderedToLead ? view.failover : nil, registering: identifier)
            .authorize(
                Verdict(
                    "adopt.register", .action, "registering this existing cluster and taking the leader key", facts),
                world)
        guard case .elect(.acquire) = claim.intention, !world.isRunningPrimary, !world.isOrderedToLead else {
            return claim
        }
        return asking(world, facts) ?? claim.afterAskingEveryone(world)
    }

    /// A primary that is down may have been replaced since, and only the other members can tell.
    private static func asking(_ world: World, _ facts: [Fact]) -> Verdict? {
        guard !world.peerAddresses.isEmpty else { return nil }
        guard let vacancy = world.election.vacancy else { return ElectionRules.begin }
        let unheard = world.peerAddresses.map(\.name).filter { name in
            world.peers.answer(of: name, since: vacancy.askedAt) == nil
                && world.peers.unreachableSince(name) ?? .distantPast < vacancy.askedAt
        }
        let until = vacancy.askedAt + ElectionRules.unfencedWait
        guard !unheard.isEmpty, world.now < until else { return nil }
        return .wait(
            "race.asking", "waiting for the other members' timelines", facts + [Fact("silent", unheard)],
            until: until)
    }

    /// A failover beside a primary that uses other keys would make a second primary. It is suggested only if the store has lost
    /// a cluster that this member has known there, and no server sends it WAL.
    private static func waitForPrimary(_ world: World, _ facts: [Fact]) -> Verdict {
        let elsewhere =
            "Start the primary's agent. If it is running, it uses another store, namespace or scope, or etcd's v2 API"
        if world.sample?.receiver?.status == "streaming" {
            let upstream = world.sample?.upstreamAddress.map { "\($0)" } ?? "another server"
            return Verdict(
                "adopt.streaming", .warning,
                "the cluster is not registered in the store, but this standby is streaming from \(upstream). \(elsewhere)",
                facts)
        }
        let advice =
            world.memory.newestFence == .none && !world.memory.hasSeenCluster
            ? elsewhere
            : "If the primary is permanently lost or has become a standby, run `matriarch failover --candidate` with the "
                + "standby that has the latest data"
        return Verdict(
            "adopt.waitForPrimary", .warning,
            "the cluster is not registered in the store: waiting for its primary. \(advice)", facts)
    }

    /// Only the last leader knows that it has not changed `sync` since this member read it. If it is back, it gets as long to
    /// register the cluster as an old leader key counts.
    private static func leftToLastLeader(_ world: World) -> Verdict? {
        guard let name = world.syncInForce.leader, name != world.me, !world.isOrderedToLead,
            let until = world.oldKeyExpiry, world.now < until, mayRegister(name, world)
        else { return nil }
        return .wait(
            "store.returned",
            "waiting until \(name) registers the cluster again, because only the last leader knows which standbys have all commits",
            [Fact("leader", name), Fact("for_ms", milliseconds: until - world.now)], until: until)
    }

    /// Either sign suffices, because the member key can be newer than the view, and the member can be cut off from this one alone.
    /// A running standby registers at once if it remembers the cluster, and otherwise never, so only the election counts its position.
    private static func mayRegister(_ name: String, _ world: World) -> Bool {
        if let member = world.view?.member(name), member.role != .replica || member.state != .running { return true }
        guard let peer = world.peers[name], !world.peers.isUnreachable(name) else { return false }
        return peer.systemIdentifier == world.systemIdentifier && peer.isInRecovery != true
    }

    /// A member that answers, and reports a running primary on a timeline not older than ours.
    private static func runningPrimary(_ world: World, notBefore timeline: Timeline) -> String? {
        world.peers.all.filter { peer in
            peer.name != world.me && !world.peers.isUnreachable(peer.name)
                && peer.systemIdentifier == world.systemIdentifier && peer.mayBeRunningPrimary
                && peer.timeline.map { $0 >= timeline } == true
        }.map(\.name).min()
    }

    /// A member that reports a newer timeline, or has done so.
    private static func newerTimeline(_ world: World, than timeline: Timeline) -> PeerStatus? {
        let answering = world.peers.all.filter { !world.peers.isUnreachable($0.name) && world.mayHaveOurData($0) }
        return (answering + world.memory.furthestReports.values).filter { peer in
            world.timeline(of: peer).map { $0 > timeline } == true
        }.min { $0.name < $1.name }
    }
}

extension World {
    /// The key `sync` that has to name a primary before it takes a free leader key. If the store has lost the cluster and this
    /// agent has restarted since, only `state_dir` still has it.
    var syncForPrimaries: SyncState {
        guard isSynchronous, syncInForce.isEmpty, view?.initialize == .absent else { return syncInForce }
        return grants.record.sync ?? syncInForce
    }
}
