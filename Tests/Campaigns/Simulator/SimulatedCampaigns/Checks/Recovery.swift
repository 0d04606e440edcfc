import ClusterModel
import HighAvailability
import Simulation

/// The final judgement of a run: after the faults have ended, the cluster must work again within limits.
struct Recovery {
    var scenario: Scenario

    /// Limits in virtual time for what must happen after the faults have ended.
    private var bound: Duration { scenario.ttl * 8 + .seconds(60) }

    /// How often the leader key may change after the faults have ended: because of effects that arrive late, a scheduled
    /// switchover, or the return to the preferred zone.
    private static let mostLateChanges = 4

    /// Heals the cluster except for one member. Then there must be a primary, followers, answers and a complete
    /// history.
    func judge(_ cluster: SimulatedCluster) {
        let broken = scenario.staysBroken.map { cluster.all[$0] }.flatMap {
            cluster.isExcused(.neededMember, if: !mayStayBroken($0, cluster)) ? nil : $0
        }
        cluster.onLine?("HEAL except \(broken?.name ?? "no member")")
        cluster.heal(except: broken)
        let living = cluster.all.filter { $0 !== broken }
        cluster.after(bound / 3) { [unowned cluster] in cluster.orderFailoverIfForgotten(living) }
        guard awaitHealth("after the heal", cluster, living) else { return }
        // Every request has a timeout, so all must be answered by then.
        cluster.run(until: { $0.open.isEmpty || !$0.violations.isEmpty }, within: .seconds(70))
        cluster.judgeAnswers()
        guard judgeWhenQuiet(cluster, living), !scenario.isStandbyCluster else { return }
        if scenario.hasLogicalClient { judgeLogicalClient(cluster, living) }
        // One run in four, because this takes as long as the rest of the run.
        guard cluster.violations.isEmpty, scenario.seed % 4 == 0,
            !cluster.isExcused(.noHeir, if: living.count <= 2 && broken != nil)
        else {
            return
        }
        loseThePrimary(cluster, living)
    }

    /// Also repairs what ``judge(_:)`` has left broken. Then no trace of the faults may remain.
    func judgeAftermath(_ cluster: SimulatedCluster) {
        cluster.onLine?("HEAL all members")
        let isWhole = cluster.all.allSatisfy { !$0.isFrozen && !$0.isStoreCut && !$0.postgres.isReplicationHeld }
        if !isWhole || !cluster.isHealthy(cluster.all) { cluster.heal(except: nil) }
        if awaitHealth("after the last repair", cluster, cluster.all) { cluster.judgeAftermath() }
    }

    /// Returns true if the cluster is healthy in time, and no promise was broken.
    private func awaitHealth(_ what: String, _ cluster: SimulatedCluster, _ living: [SimulatedMember]) -> Bool {
        func wait() -> Bool {
            let end = cluster.now + bound
            while cluster.violations.isEmpty, cluster.now < end {
                // A request for a pause may arrive after the faults were healed, and there is no failover during a
                // pause.
                cluster.takeBackPause()
                cluster.run(
                    until: { $0.isHealthy(living) || !$0.violations.isEmpty || $0.isPauseWanted },
                    within: end - cluster.now)
                if cluster.isHealthy(living) { return true }
            }
            return !cluster.violations.isEmpty
        }
        // If half of the members were renamed, no candidate finds a majority of the list either.
        func waitWithOperator() -> Bool { wait() || cluster.orderFailoverIfNoMemberMayLead() && wait() }
        // Members that an operator has promoted by hand neither vote nor lead. Those whose data was put back may lag.
        func waitAfterHands() -> Bool {
            living.contains { $0.postgres.isPromotedByHand || $0.wentBackAt != nil }
                && cluster.orderFailoverIfNoMemberMayLead() && wait()
        }
        if !(wait() || cluster.turnFailsafeOffIfUnlisted(living) && waitWithOperator() || waitAfterHands()) {
            cluster.complain("\(what): not healthy within \(bound.milliseconds) ms of virtual time")
        }
        return cluster.violations.isEmpty
    }

    /// Waits until one leader has kept its key for two loops, and judges what it has written to the store.
    private func judgeWhenQuiet(_ cluster: SimulatedCluster, _ living: [SimulatedMember]) -> Bool {
        for _ in 0...Self.mostLateChanges {
            guard awaitHealth("when quiet", cluster, living) else { return false }
            cluster.takeBackPause()
            let primary = cluster.primary
            let key = cluster.store.leader?.version
            let position = primary.map { cluster[$0].postgres.lsn }
            let request = cluster.store.failover?.version
            let restore = cluster.store.promotions?.value.restore
            // Effects that were delayed before the end of the faults still arrive late.
            cluster.run(for: scenario.loopWait * 2 + .seconds(2) + scenario.noise.lateUpTo)
            let hasChanged =
                cluster.primary != primary || cluster.store.leader?.version != key
                || cluster.store.promotions?.value.restore != restore
                // The return to the preferred zone may just have begun.
                || cluster.store.failover?.value != nil && cluster.store.failover?.version != request
            if cluster.isExcused(.leaderChangedLate, if: hasChanged) { continue }
            if let position {
                cluster.judgeRecords(position)
                cluster.judgeHistory()
            }
            cluster.judgeFences(living)
            return awaitHealth("when quiet", cluster, living)
        }
        cluster.complain("the leader key keeps changing after the faults have ended")
        return false
    }

    /// In the runs that do not lose their primary at the end, a standby for which the client waits is lost or stands still.
    private func judgeLogicalClient(_ cluster: SimulatedCluster, _ living: [SimulatedMember]) {
        cluster.judgeSettledLogicalClient(living)
        guard scenario.seed % 4 != 0, cluster.violations.isEmpty, cluster.isHealthy(living),
            let standby = cluster.admittedMembers?.first(where: { !cluster.holdsLeaderKey($0) })
        else { return }
        cluster.onLine?("FAULT of \(standby.name), for which the logical client waits")
        if scenario.seed % 4 == 1 { cluster.killHost(standby) } else { standby.postgres.isReplicationHeld = true }
        cluster.judgeLogicalClientContinues(without: standby)
    }

    /// All members stream, so another one must become the leader after the primary's host is lost for good.
    private func loseThePrimary(_ cluster: SimulatedCluster, _ living: [SimulatedMember]) {
        guard let name = cluster.primary, let primary = cluster.member(name) else { return }
        if scenario.isSynchronous {
            // Until then no other member may lead.
            let isBacked = cluster.run(
                until: { $0.store.sync?.value.standbys.isEmpty == false || !$0.violations.isEmpty },
                within: .seconds(60))
            if isBacked == nil {
                cluster.complain(
                    "/sync names no standby, although all stream: \(String(describing: cluster.store.sync))")
            }
            if cluster.isExcused(.leaderChangedLate, if: cluster.primary != name) { return }
        }
        let heirs = living.filter { member in
            member !== primary && !scenario.noFailover.contains(member.index)
                && member.settings.tags.failoverPriority > 0
                && (!scenario.isSynchronous || cluster.store.sync?.value.standbys.contains(member.name) == true)
                && cluster.store.sync?.value.awaited?.admits(member.name) != false
        }
        if cluster.isExcused(.noHeir, if: heirs.isEmpty) { return }
        // A member that was last seen during a pause counts as unfenced until it reports otherwise. An operator must
        // decide then.
        cluster.run(
            until: { _ in living.allSatisfy { !$0.witness.isPaused && !$0.witness.isLeaderPaused } },
            within: .seconds(5))
        cluster.killHost(primary)
        let limit = scenario.ttl * 4 + .seconds(15)
        let isLed: (SimulatedCluster) -> Bool = { cluster in
            cluster.primary != nil && cluster.primary != name && cluster.leader == cluster.primary
                || !cluster.violations.isEmpty
        }
        if cluster.run(until: isLed, within: limit) == nil {
            cluster.complain("no new primary within \(limit.milliseconds) ms after the old one was lost for good")
        }
    }

    /// A member that may have data that no other member has must not stay broken: the others would wait for it,
    /// rightly.
    private func mayStayBroken(_ member: SimulatedMember, _ cluster: SimulatedCluster) -> Bool {
        if cluster.all.count < 3 || scenario.isSynchronous { return false }
        if cluster.store.sync?.value.awaited?.admits(member.name) == true { return false }
        if cluster.holdsLeaderKey(member) || member.postgres.run?.isPrimary == true { return false }
        let lastLeader = cluster.store.terms.last?.name
        if member === (cluster.store.history?.value.rows.last?.newLeader ?? lastLeader).flatMap(cluster.member) {
            return false
        }
        let electable = cluster.all.filter { $0 !== member && !scenario.noFailover.contains($0.index) }
        return !electable.isEmpty && lastLeader.flatMap(cluster.member) !== member
    }
}
