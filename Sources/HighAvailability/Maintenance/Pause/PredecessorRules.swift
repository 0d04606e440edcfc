import ClusterModel

/// An agent was replaced during a pause, and its session still has the leader key.
///
/// Patroni leaves its keys behind when it exits in a pause, and so does an agent whose successor cannot resume its session. The
/// successor moves them to its own session, as Patroni does. Otherwise the health checks would fail until that session expires,
/// and the end of the pause would stop the primary.
///
/// The key is never free in between, and no server becomes writable. Outside a pause the key is left to expire: its owner may be
/// a living agent whose guard relies on it.
enum PredecessorRules {
    static func inherit(_ leader: ClusterView.Leader, _ world: World) -> Verdict? {
        guard world.isPaused, leader.name == world.me, !world.isLeaderKeyOurs, world.lease.isNone,
            world.runsLeadersServer
        else { return nil }
        guard world.store.facts != nil else { return ElectionRules.noSession }
        guard world.isViewFresh else { return ElectionRules.staleView }
        let facts = [Fact("fence", leader.fence)]
        let waiting = Verdict.wait(
            "pause.formerSession",
            "PAUSE: waiting until the leader key of an earlier session with this member's name has expired; do not resume before that",
            facts, until: world.earliest(world.lease.nextTryAt))
        guard let session = world.predecessor?.session, world.now >= world.lease.nextTryAt else { return waiting }
        let verdict = Claim(.inherited(leader, from: session)).authorize(
            Verdict(
                "pause.inherit", .action, "PAUSE: taking over the leader key from this server's previous agent", facts),
            world)
        if case .elect(.acquire) = verdict.intention { return verdict }
        return waiting
    }
}

extension World {
    /// Whether PostgreSQL runs as a leader's does.
    fileprivate var runsLeadersServer: Bool { isStandbyCluster ? isRunningStandby : isRunningPrimary }

    /// The member key of the agent that has led with this very server, and whose session still has the leader key. A name alone
    /// proves nothing, because a host can be copied with its configuration. But no member streams from such a copy.
    fileprivate var predecessor: Member? {
        guard let member = ownerOfLeaderKey, let position, position >= member.position ?? .zero else { return nil }
        let others = Set((otherMembers.map(\.name) + syncInForce.standbys).map { SynchronousNames.fold($0) })
        let streaming = (sample?.senders ?? []).map {
            SynchronousNames.fold(StandbyLogin.memberName($0.applicationName))
        }
        return others.isEmpty || !others.isDisjoint(with: streaming) ? member : nil
    }

    /// Whether the member key with our name must stay, because it can only be moved together with the leader key.
    var mayInheritKeys: Bool {
        guard isPaused, ownerOfLeaderKey != nil else { return false }
        return server.phase == .unknown || isServerUp && (sample == nil || runsLeadersServer && predecessor != nil)
    }

    /// The member key with our name and our server's address, if its agent is silent and its session has the leader key.
    private var ownerOfLeaderKey: Member? {
        guard publication.nameCheck.hasFoundVacated, let leader = view?.leader, leader.name == me, !isLeaderKeyOurs,
            let member = view?.member(me), let session = member.session, session == leader.session,
            let address = member.serverAddress, address == ServiceURL(identity.connURL)?.address
        else { return nil }
        return member
    }
}
