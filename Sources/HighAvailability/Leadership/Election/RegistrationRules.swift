import ClusterModel

/// The store does not know the cluster, and no member leads. The primary registers the cluster, or the last leader if
/// ``LostClusterRules`` allows it.
enum RegistrationRules {
    static func unregistered(_ world: World, _ view: ClusterView) -> Verdict? {
        switch view.initialize {
        case .identifier: return nil
        case .inProgress where world.bootstrap.version == nil:
            return .wait(
                "bootstrap.wait",
                "waiting for another member to finish the bootstrap; if that member has failed, delete the key 'initialize' in the store"
            )
        case .absent, .inProgress, .invalid: break
        }
        guard let identifier = world.systemIdentifier else { return nil }
        if let verdict = MigrationRules.elsewhere(world) { return verdict }
        let facts = [Fact("system_identifier", identifier)]
        return world.wasPrimary && !LostClusterRules.needsPosition(world)
            ? asPrimary(world, view, identifier, facts) : asStandby(world, view, identifier, facts)
    }

    private static func asStandby(_ world: World, _ view: ClusterView, _ identifier: String, _ facts: [Fact]) -> Verdict
    {
        if let data = world.dataDirectory, let verdict = ElectionRules.whileDown(world, data) { return verdict }
        let order = world.isOrderedToLead ? view.failover : nil
        guard world.isRunningStandby else { return LostClusterRules.doubt(world) ?? waitForPrimary(world, facts) }
        if world.isStandbyCluster {
            return Claim(.standbyCluster, settling: order, registering: identifier).authorize(
                Verdict(
                    "adopt.standbyCluster", .action,
                    "registering this existing standby cluster and taking the leader key", facts), world)
        }
        // No member knows how many others there are, and how much they have. An operator does.
        if let request = view.failover, request.candidate == world.me, request.scheduledAt == nil {
            return Claim(.ordered, settling: request, registering: identifier).authorize(
                Verdict(
                    "adopt.candidate", .action,
                    "registering this existing cluster and taking the leader key as requested", facts), world)
        }
        guard world.lostCluster != nil else { return waitForPrimary(world, facts) }
        // A last leader that was never promoted needs the votes again.
        if let last = world.lostCluster?.leader, world.peers[last]?.isInRecovery == true,
            let verdict = VotingRules.letGo(world)
        {
            return verdict
        }
        return LostClusterRules.doubt(world)
            ?? Claim(.elected, registering: identifier).authorize(
                Verdict(
                    "store.register", .action, "registering the cluster again, because this member was its last leader",
                    facts), world)
    }

    private static func asPrimary(_ world: World, _ view: ClusterView, _ identifier: String, _ facts: [Fact]) -> Verdict
    {
        if let verdict = LostClusterRules.doubt(world) { return verdict }
        // Other members may have led after a former primary. It would take the cluster back to a time before them.
        let ahead = world.control.flatMap { newerTimeline(world, than: world.timeline(of: $0)) }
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
    /// The key `sync` that has to name a primary before it takes a free leader key, and that names the voters. If the store has lost
    /// the cluster and this agent has restarted since, only `state_dir` still has it.
    var rememberedSync: SyncState {
        guard isSynchronous, syncInForce.isEmpty, view?.initialize == .absent else { return syncInForce }
        return grants.record.sync ?? syncInForce
    }
}
