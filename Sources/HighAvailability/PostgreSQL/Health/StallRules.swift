import ClusterModel

/// Decides whether a leader whose PostgreSQL is stalled gives way.
///
/// A failover interrupts every session and may lose commits, so the leader stays unless another member would do better.
package enum StallRules {
    package enum Way: Hashable, Sendable {
        /// Kill PostgreSQL, and release the leader key.
        case failover
        /// The same for the candidate of an operator's request.
        case ordered
        /// PostgreSQL works, so nothing has to be lost.
        case switchover
    }

    enum Choice: Hashable {
        case giveWay(to: String)
        /// With the reason.
        case stay(String)
    }

    /// How often the other members are asked for their positions, and for how long an answer counts.
    static let askInterval: Duration = .milliseconds(500)
    private static let answerLasts: Duration = .seconds(3)
    /// For how long a flush position counts. During a stall it is read twice a second.
    private static let positionLasts: Duration = .milliseconds(1500)
    /// Disks that have stalled together recover one after another. The leader's gets so much longer.
    private static let recoveryPatience: Duration = .seconds(5)

    static func giveWay(_ world: World) -> Verdict? {
        guard let term = world.term, let stall = world.stall, !world.isMakingCluster else { return nil }
        let facts = [Fact("fence", term.fence), Fact("lasted_ms", milliseconds: stall.lasted)]
        guard stall.lasted >= world.stallLimit, case .giveWay(let successor) = choice(world, stall) else {
            return world.later(stall.reaches(limit(world)))
        }
        guard stall.isOwnCheck else {
            return Verdict(
                "stall.giveWay", .warning,
                "\(stall.reason): \(world.server.mayAcknowledge ? "killing PostgreSQL" : "releasing the leader key"), so that a standby can take over",
                facts + [Fact("successor", successor)], .replaceStalled(.failover))
        }
        guard world.isRunningPrimary || world.isStandbyLeader, world.handover == nil, world.job == nil,
            !world.stopping.isAsked
        else { return nil }
        if let later = world.later(world.upkeep.nextMoveAt) { return later }
        return Verdict(
            "stall.switchover", .warning, "\(stall.reason): switching over to another member",
            facts + [Fact("successor", successor)], .replaceStalled(.switchover))
    }

    /// The limit doubles with each leader in a row that has given way.
    private static func limit(_ world: World) -> Duration {
        world.stallLimit * (1 << min(world.recentStallFailovers, 6))
    }

    static func choice(_ world: World, _ stall: Stall) -> Choice {
        if world.stallLimit == .zero { return .stay("primary_stall_timeout is 0") }
        if world.isPaused { return .stay("the cluster is paused") }
        guard let view = world.view, world.isLeaderKeyOurs, world.store.trouble == nil, !world.failsafe.isActive,
            world.migration == nil
        else { return .stay("no election is possible, because the store is unreachable or is being changed") }
        let limit = limit(world)
        if stall.lasted < limit {
            return .stay("the last leader was stalled too, so the timeout is \(limit.milliseconds / 1000) s for now")
        }
        if !stall.isOwnCheck, !stall.stopsServer(for: limit) {
            return .stay(
                stall.isUnconfirmed
                    ? "no other member has passed a login since then"
                    : "only a tablespace is affected, and no session has waited for it for primary_stall_timeout")
        }
        if stall.isOwnCheck, view.failover != nil { return .stay("a switchover has been requested already") }
        let healthy = healthyStandbys(world, view)
        if healthy.isEmpty { return .stay("no standby is healthy") }
        let sync = world.syncToRestore ?? world.syncInForce
        let fit = healthy.filter { mayLead($0, sync, world) && ($0.hasPassedLogin || !stall.isOfLogins) }
        guard let best = fit.max(by: { (position($0, world), $1.name) < (position($1, world), $0.name) }) else {
            return .stay("no healthy standby can be promoted")
        }
        return objection(to: best, among: healthy, sync, stall, world).map(Choice.stay) ?? .giveWay(to: best.name)
    }

    /// Why a change of leader would not bring writes back, or would lose too much.
    private static func objection(
        to best: PeerStatus, among healthy: [PeerStatus], _ sync: SyncState, _ stall: Stall, _ world: World
    ) -> String? {
        if !stall.isOwnCheck {
            if healthy.count(where: { sync.hasVoter($0.name) }) <= sync.quorum, sync.quorum > 0 {
                return "too few synchronous standbys are healthy to elect a leader"
            }
            if world.isSynchronous, world.settings.synchronous.isStrict,
                !healthy.contains(where: { $0.name != best.name && !$0.tags.isNoSync })
            {
                return "a new leader would have no standby, and synchronous_mode_strict is on"
            }
        }
        // In the synchronous modes, an eligible standby has every acknowledged commit.
        return world.acknowledged == nil ? possibleLoss(with: best, sync, stall, world) : nil
    }

    /// Why a failover to this standby could lose more commits than the site has accepted.
    private static func possibleLoss(with best: PeerStatus, _ sync: SyncState, _ stall: Stall, _ world: World)
        -> String?
    {
        let report = world.health.report
        let flushed = [report.flushed, world.confirmations.reached, world.view?.status?.optime].compactMap(\.self).max()
        let lag = (flushed ?? .zero).bytes(aheadOf: position(best, world))
        if lag > world.settings.maximumLagOnFailover {
            return "the replication lag of the healthy standbys exceeds maximum_lag_on_failover"
        }
        // A site that has not chosen a limit has not agreed to lose commits for it.
        guard world.settings.stallTimeout == nil, sync.isEmpty, !stall.isOwnCheck, !world.isStandbyCluster else {
            return nil
        }
        let remedy = ". To accept a loss of commits, set primary_stall_timeout or run `matriarch failover`"
        if world.server.mayAcknowledge || world.wasPrimary,
            report.flushedAt < max(stall.since, world.now - positionLasts)
        {
            return "its flush position is unknown, and replication is asynchronous" + remedy
        }
        if world.now - report.advancedAt < answerLasts + world.checkInterval {
            return "its sessions are still writing, and replication is asynchronous" + remedy
        }
        return lag > 0 ? "no healthy standby has all of its WAL" + remedy : nil
    }

    private static func healthyStandbys(_ world: World, _ view: ClusterView) -> [PeerStatus] {
        view.members.compactMap { member in
            guard member.name != world.me, !world.peers.isUnreachable(member.name),
                let peer = world.peers.answer(of: member.name, since: world.now - answerLasts), peer.state == .running,
                peer.isInRecovery == true, peer.position != nil, !peer.isStalled,
                !world.health.wasStalled(peer.name, since: world.now - min(world.stallLimit, recoveryPatience))
            else { return nil }
            return peer
        }
    }

    /// Whether a standby would compete for the leader key. Its lag is judged by what this leader has flushed.
    private static func mayLead(_ peer: PeerStatus, _ sync: SyncState, _ world: World) -> Bool {
        sync.admits(peer.name)
            && world.objections(to: peer).allSatisfy { if case .lag = $0 { true } else { $0.isPreference } }
    }

    /// WAL beyond the end of a timeline is not the cluster's.
    private static func position(_ peer: PeerStatus, _ world: World) -> LSN {
        let position = peer.position ?? .zero
        return min(position, peer.timeline.flatMap(world.end(of:)) ?? position)
    }
}
