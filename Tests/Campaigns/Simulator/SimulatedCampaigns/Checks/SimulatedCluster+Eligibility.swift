import ClusterModel
import HighAvailability
import Simulation

/// The situations in which the product promises to accept no writes. They are recognized from the models alone, never by
/// asking an agent.
extension SimulatedCluster {
    /// Whether a strict mode makes commits wait because no member that can lead has a suitable standby. Counts the excuse.
    func excusesBlockedCommits() -> Bool {
        guard let settings = all.first?.settings.synchronous, settings.isOn, settings.isStrict
        else { return false }
        // A leader gives way only if it is cut off from all other members, and one of them may lead.
        let connected = all.first { primary in
            primary.canAcknowledge && !primary.isStalled && holdsLeaderKey(primary)
                && (!all.contains { $0 !== primary && $0.canLead && store.sync?.value.admits($0.name) != false }
                    || all.contains { $0 !== primary && $0.isPresent && reachable($0, primary) })
        }
        let hasPair = (connected.map { [$0] } ?? all).contains { primary in
            (primary.canLead && !primary.settings.tags.isNoSync && !isBehindCheckedTimeline(primary)
                || primary.canAcknowledge && !primary.isStalled && primary.isPresent)
                && all.contains { standby in
                    standby !== primary && standby.canFollow && reachable(standby, primary)
                        && !standby.settings.tags.isNoSync && !cascades(standby, past: primary)
                        && (!settings.isZoneStrict || standby.settings.tags.zone != primary.settings.tags.zone)
                }
        }
        return isExcused(.strictWithoutStandby, if: !hasPair)
    }

    /// If no member may lead without an order, counts the excuse, and an operator orders a failover to the member with the
    /// most data. Returns whether that has happened.
    @discardableResult
    func orderFailoverIfNoMemberMayLead() -> Bool {
        let able = all.filter(\.canLead)
        guard store.leader == nil, let best = mostAdvanced(able) else { return false }
        let reasons = able.compactMap(whyNeedsOrder)
        guard reasons.count == able.count, let reason = whyNeedsOrder(best) else { return false }
        excuse(reason)
        onLine?("OPERATOR: failover to \(best.name): \(reason.rawValue)")
        ask(best.name, .failoverWithoutOthers(candidate: best.name))
        return true
    }

    /// An operator takes back the requests for copies that keep members out of an election, if their agents advise that.
    func cancelCopiesWithoutLeader() {
        guard store.leader == nil else { return }
        for member in all where member.isPresent && member.advisesCancelling {
            onLine?("OPERATOR: cancels the reinitialization of \(member.name), because there is no leader")
            ask(member.name, .cancelReinitialization)
        }
    }

    func mostAdvanced(_ members: [SimulatedMember]) -> SimulatedMember? {
        func data(_ node: SimulatedMember) -> (Timeline, LSN) { (node.postgres.branch.timeline, node.postgres.lsn) }
        return members.max { data($0) < data($1) }
    }

    /// The leader, if it is sick, and the running standbys that could replace it.
    private var sickLeader: (node: SimulatedMember, heirs: [SimulatedMember])? {
        guard let node = leader.flatMap(member), node.sickness != nil else { return nil }
        return (node, all.filter { $0 !== node && $0.canLead && $0.postgres.run?.isReady == true })
    }

    /// Whether a sick leader stays because no other member could lead, or only without a standby in a strict mode.
    func excusesStallWithoutHeir() -> Bool {
        guard let (node, heirs) = sickLeader else { return false }
        let isStrict = node.settings.synchronous.isOn && node.settings.synchronous.isStrict
        let standbys = all.count { $0 !== node && $0.postgres.run?.isReady == true && !$0.settings.tags.isNoSync }
        return isExcused(.stallWithoutHeir, if: heirs.isEmpty || node.isStalled && isStrict && standbys < 2)
    }

    /// If a sick leader may stay because a failover could lose commits, counts the excuse, and an operator orders one.
    /// Returns whether that has happened.
    func orderFailoverIfStalledLeaderMayStay() -> Bool {
        guard let (node, heirs) = sickLeader, let best = mostAdvanced(heirs) else { return false }
        let isAsynchronous = !node.settings.synchronous.isOn || store.sync?.value.isEmpty != false
        let statesPosition = node.postgres.run?.isReady == true && !node.isServerFrozen
        let mayLose = node.canAcknowledge || !statesPosition || best.postgres.lsn < node.postgres.lsn
        let isKeptByDefault = isAsynchronous && node.settings.stallTimeout == nil && node.isStalled && mayLose
        guard isExcused(.stallWithPossibleLoss, if: isKeptByDefault || heirs.allSatisfy { whyNeedsOrder($0) != nil })
        else { return false }
        orderFailover(to: best)
        return true
    }

    /// Why this member leads only when an operator orders it; nil if it has to lead by itself.
    private func whyNeedsOrder(_ node: SimulatedMember) -> Excuse? {
        let answering = all.filter { $0 === node || $0.hasMachine && !$0.isFrozen && reachable(node, $0) }
        if all.contains(where: { $0.isStalled && $0.isUnfenced && $0.postgres.isWritable && !$0.hasMachine }) {
            return .stalledPrimaryOfPause
        }
        if let list = store.failsafeList {
            if list.members[node.name] == nil { return .notInFailsafeList }
            // A member turns away from the last leader only with a record on disk.
            let bound = Set(answering.filter { $0.stateDisk.condition == .working }.map(\.name))
            if let last = list.majorityLeader, last != node.name, !list.isBlocked(by: bound) { return .noMajority }
        }
        if isBehindCheckedTimeline(node) { return .behindPublishedPosition }
        if store.sync?.value.awaited?.admits(node.name) == false { return .onlyAwaitedMembersAreDown }
        guard ClusterMode(configuration: store.configuration?.value).isSynchronous, let sync = store.sync?.value,
            let last = sync.leader.flatMap(member)
        else { return lagsTooMuch(node) ? .behindPublishedPosition : nil }
        // Only a restore can leave all members that may lead below the published position.
        let isRestored = all.contains { $0.wentBackAt != nil }
        // Until a leader has published what was acknowledged, `maximum_lag_on_failover` applies.
        let lags = store.status?.value.acknowledged == nil && lagsTooMuch(node)
        if isRestored, lags || !hasPublishedWAL(node) { return .behindPublishedPosition }
        if node.postgres.isPromotedByHand, sync.quorum > 0 { return .onlyHolderOfCommitsIsGone }
        if last === node { return lags ? .behindPublishedPosition : nil }
        let votes = answering.count { voter in
            voter !== node && voter.isPresent && !voter.isStalled && !voter.postgres.isPromotedByHand
                && voter.postgres.run != nil
                && sync.standbys.contains(voter.name)
                && (!isRestored || hasPublishedWAL(voter, toLead: false))
        }
        if sync.standbys.contains(node.name), votes >= sync.quorum { return nil }
        // A member that `/sync` names alone has to undo that if it never became the primary, unless its agent cannot.
        let mayHaveCommits = last === lastPrimary || !last.isPresent || last.wentBackAt != nil || last.isStalled
        return mayHaveCommits || last.canLead || !sync.standbys.isEmpty ? .onlyHolderOfCommitsIsGone : nil
    }

    /// Whether `replicatefrom` makes a standby stream from another running member than this primary.
    private func cascades(_ standby: SimulatedMember, past primary: SimulatedMember) -> Bool {
        guard let source = standby.settings.tags.replicateFrom.flatMap(member), source !== primary else { return false }
        return source.isPresent && source.postgres.run != nil
    }

    private func isBehindCheckedTimeline(_ node: SimulatedMember) -> Bool {
        guard node.settings.checkTimeline, let ended = store.history?.value.rows.last?.timeline else { return false }
        return node.postgres.branch.timeline <= ended
    }

    private func lagsTooMuch(_ node: SimulatedMember) -> Bool {
        let end = store.history?.value.rows.last { $0.timeline == node.postgres.branch.timeline }?.switchLSN
        return (store.status?.value.optime ?? .zero).bytes(aheadOf: min(node.postgres.lsn, end ?? node.postgres.lsn))
            > node.settings.maximumLagOnFailover
    }
}

extension SimulatedMember {
    /// Whether its agent runs and reaches the store.
    var isPresent: Bool { hasMachine && !isFrozen && !isHostPaused && storeReachable }

    /// Whether nothing on its host, and none of its tags, keeps it from becoming the primary.
    var canLead: Bool {
        isPresent && guardian.isUp && !isGuardFrozen && stateDisk.condition == .working
            && postgres.promotionFailure == nil && postgres.identifier != nil && !settings.tags.isNoFailover
            && !isStalled
    }

    /// Whether it can stream from a new primary. It may have to be rewound or started first, which needs `state_dir`
    /// and a guard.
    fileprivate var canFollow: Bool {
        isPresent && !isStalled
            && (postgres.isStreaming || stateDisk.condition == .working && guardian.isUp && !isGuardFrozen)
    }
}
