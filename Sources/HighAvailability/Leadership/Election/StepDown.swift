import ClusterModel

/// A leader's reason to give up the leader key, so that another member serves the clients.
///
/// Rules only name a cause and its deadline. ``answer(_:)`` decides, and nothing else can create the ``Resignation`` with which
/// the machine ends the term.
struct StepDown {
    enum Cause: Hashable, Sendable {
        case stall(Stall)
        case healthCheck(Stall)
        case slowRecovery
        case crashLoop
        case slowRestart
        case standstill
        case recoveryCommand
        case poorHost
        case diskFull
        case noPrimary
        case noStandbyLeader
        case blockedCommits(since: Instant)
    }

    enum Answer: Hashable {
        case stepDown(for: String)
        case stay(because: String)
    }

    /// How the term ends.
    enum Exit: Hashable, Sendable {
        case switchover
        case stop
        case kill
    }

    /// Which members may succeed.
    private enum Successors {
        case healthy(Stall)
        case running
        case onGoodHost
        case orLastPrimary
        case any
        case cutOff(since: Instant)
    }

    private struct Terms {
        let successors: Successors
        let exit: Exit
        /// For how many leases this member does not compete afterwards.
        var sitsOut = 0
    }

    private var terms: Terms {
        switch cause {
        case .stall(let stall): Terms(successors: .healthy(stall), exit: .kill, sitsOut: 1)
        case .healthCheck(let stall): Terms(successors: .healthy(stall), exit: .switchover)
        case .slowRecovery, .crashLoop: Terms(successors: .running, exit: .stop)
        case .slowRestart, .standstill: Terms(successors: .running, exit: .stop)
        case .recoveryCommand: Terms(successors: .running, exit: .stop)
        case .poorHost: Terms(successors: .onGoodHost, exit: .switchover)
        case .diskFull: Terms(successors: .onGoodHost, exit: .stop)
        case .noPrimary: Terms(successors: .orLastPrimary, exit: .stop, sitsOut: 1)
        case .noStandbyLeader: Terms(successors: .any, exit: .stop, sitsOut: 1)
        case .blockedCommits(let since): Terms(successors: .cutOff(since: since), exit: .stop, sitsOut: 2)
        }
    }

    let cause: Cause
    /// The cause's deadline; nil if it has passed.
    let due: Instant?

    init(_ cause: Cause, at due: Instant? = nil) {
        self.cause = cause
        self.due = due
    }

    func decide(_ rule: RuleCode, _ what: String, _ facts: [Fact], _ world: World) -> Verdict? {
        guard case .stepDown(let successor) = answer(world) else { return nil }
        if let later = world.later(due) { return later }
        let action =
            switch terms.exit {
            case .switchover: "switching over to another member"
            case .stop: "stepping down in favor of \(successor)"
            case .kill:
                "\(world.server.mayAcknowledge ? "killing PostgreSQL" : "releasing the leader key"), so that a standby can take over"
            }
        return Verdict(
            rule, .warning, "\(what): \(action)", facts + [Fact("successor", successor)],
            .stepDown(Resignation(cause: cause, exit: terms.exit, sitsOut: terms.sitsOut, reason: what)))
    }

    func answer(_ world: World) -> Answer {
        let successor: String?
        switch terms.successors {
        case .healthy(let stall): return Self.healthySuccessor(stall, world)
        case .running: successor = world.likelySuccessor
        case .onGoodHost: successor = world.successors.filter(world.hasGoodHost).min()
        case .orLastPrimary: successor = world.likelySuccessor ?? world.stoppedSuccessor
        case .any: successor = world.likelySuccessor ?? world.anySuccessor
        case .cutOff(let since): successor = Self.cutOffSuccessor(since, world)
        }
        return successor.map { .stepDown(for: $0) } ?? .stay(because: "no other member can be promoted")
    }

    /// For how long a member's answer counts.
    private static let answerLasts: Duration = .seconds(3)
    /// For how long a flush position counts. During a stall it is read twice a second.
    private static let positionLasts: Duration = .milliseconds(1500)
    /// Disks that have stalled together recover one after another. The leader's gets so much longer.
    private static let recoveryPatience: Duration = .seconds(5)

    private static func healthySuccessor(_ stall: Stall, _ world: World) -> Answer {
        if world.isPaused { return .stay(because: "the cluster is paused") }
        guard let view = world.view, world.isLeaderKeyOurs, world.store.trouble == nil, !world.failsafe.isActive,
            world.migration == nil
        else { return .stay(because: "no election is possible, because the store is unreachable or is being changed") }
        let healthy = healthyStandbys(world, view)
        if healthy.isEmpty { return .stay(because: "no standby is healthy") }
        let sync = world.syncToRestore ?? world.syncInForce
        let fit = healthy.filter { mayLead($0, sync, world) && ($0.hasPassedLogin || !stall.isOfLogins) }
        guard let best = fit.max(by: { (position($0, world), $1.name) < (position($1, world), $0.name) }) else {
            return .stay(because: "no healthy standby can be promoted")
        }
        return objection(to: best, among: healthy, sync, stall, world).map(Answer.stay) ?? .stepDown(for: best.name)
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

    private static func cutOffSuccessor(_ since: Instant, _ world: World) -> String? {
        guard let view = world.view, let term = world.term else { return nil }
        // The network may fail in one direction only. A member may be down because it cannot rewind to this one.
        // A host that is lost is unreachable too, and only the expiry of its key tells the difference.
        let areAlive = view.requestedAt >= SynchronyRules.keysExpire(after: since, world)
        let others = view.members.filter { member in
            member.name != world.me && (areAlive || member.state == .running)
                && (world.peers.isUnreachable(member.name) || world.peers[member.name]?.silentTerm == term.fence)
        }
        // One of them leads, and it needs a standby of its own. One is enough, whatever `synchronous_node_count` is.
        guard others.count > (areAlive ? 1 : max(1, world.settings.synchronous.count)) else { return nil }
        return others.first(where: { !$0.tags.isNoFailover && world.syncInForce.admits($0.name) })?.name
    }
}

/// The permission to end the term by choice.
package struct Resignation: Hashable, Sendable {
    let cause: StepDown.Cause
    let exit: StepDown.Exit
    let sitsOut: Int
    let reason: String

    fileprivate init(cause: StepDown.Cause, exit: StepDown.Exit, sitsOut: Int, reason: String) {
        self.cause = cause
        self.exit = exit
        self.sitsOut = sitsOut
        self.reason = reason
    }
}

extension World {
    /// A former primary does not start while this member holds the leader key. It may win the election if this member's standby
    /// does not come up. One on an older timeline would discard all commits since. A stopped standby may lack commits too, so
    /// only the timeline's primary counts if the store names it.
    fileprivate var stoppedSuccessor: String? {
        guard isServerUp ? sample == nil : control?.isStandby == true, !server.mayAcknowledge,
            view?.promotions.restore?.isOpen != true
        else { return nil }
        // After a crash, `pg_control` may not show a timeline that this standby has streamed.
        let streamed = lineage.marker.flatMap { isStreamed($0) ? $0.timeline : nil }
        let timeline = [view?.currentTimeline, dataTimeline, streamed].compactMap(\.self).max() ?? Timeline(1)
        let primary = view?.promotions.records[timeline].map { presentName(of: $0.leader) }
        return peers.all.filter { peer in
            [.stopped, .crashed].contains(peer.state) && peer.timeline ?? Timeline(0) >= timeline
                && (primary == nil || primary == peer.name)
                // These objections come from a stopped server, which reports no position.
                && objections(to: peer).allSatisfy {
                    $0.isPreference || [.notStandby, .noPosition, .lacksCommits].contains($0)
                }
        }.map(\.name).min()
    }

    /// A member that could lead a standby cluster. Its PostgreSQL may be down and wait for ours: as the leader it gets the remote
    /// cluster's data, however old or diverged its own is.
    fileprivate var anySuccessor: String? {
        peers.all.filter { peer in
            peer.name != me && peer.systemIdentifier == systemIdentifier
                && !objections(to: peer).contains(where: \.barsMember)
        }.map(\.name).min()
    }
}
