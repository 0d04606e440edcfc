import ClusterModel
import HighAvailability

/// The final judgement of a run: after the faults have ended, the cluster must work again within limits.
struct Recovery {
    var scenario: Scenario

    /// Limits in virtual time for what must happen after the faults have ended.
    private var bound: Duration { scenario.ttl * 8 + .seconds(60) }

    /// Heals the cluster except for one member. Then there must be a primary, followers, answers and a complete
    /// history.
    func judge(_ cluster: SimulatedCluster) {
        let broken = scenario.staysBroken.map { cluster.all[$0] }.flatMap { mayStayBroken($0, cluster) ? $0 : nil }
        cluster.onLine?("HEAL except \(broken?.name ?? "no member")")
        cluster.heal(except: broken)
        let living = cluster.all.filter { $0 !== broken }
        cluster.after(bound / 3) { [unowned cluster] in cluster.orderFailoverIfForgotten(living) }
        func wait(_ what: String, _ living: [SimulatedMember]) -> Bool {
            let end = cluster.now + bound
            var isHealthy = false
            while !isHealthy, cluster.violations.isEmpty, cluster.now < end {
                // A request for a pause may arrive after the faults were healed, and there is no failover during a
                // pause.
                cluster.takeBackPause()
                isHealthy =
                    cluster.run(
                        until: { $0.isHealthy(living) || !$0.violations.isEmpty || $0.isPauseWanted },
                        within: end - cluster.now) != nil && cluster.isHealthy(living)
            }
            if !isHealthy, cluster.violations.isEmpty {
                if cluster.lacksNewName(of: living) { return false }
                cluster.complain("\(what): not healthy within \(bound.milliseconds) ms of virtual time")
            }
            return cluster.violations.isEmpty
        }
        guard wait("after the heal", living) else { return }
        // Every request has a timeout, so all must be answered by then.
        cluster.run(until: { $0.open.isEmpty || !$0.violations.isEmpty }, within: .seconds(70))
        cluster.judgeAnswers()
        cluster.takeBackPause()
        if scenario.isStandbyCluster {
            cluster.run(for: scenario.loopWait * 2 + .seconds(2) + scenario.noise.lateUpTo)
            _ = wait("when quiet", living)
            return
        }
        let leading = cluster.primary
        let position = leading.map { cluster[$0].postgres.lsn }
        let entry = cluster.store.leader?.version
        // Effects that were delayed before the end of the faults still arrive late.
        cluster.run(for: scenario.loopWait * 2 + .seconds(2) + scenario.noise.lateUpTo)
        // Because of these, the leader may have lost the leader key, and Consul's lock delay must pass.
        if let position, cluster.primary == leading, let entry, cluster.store.leader?.version == entry {
            cluster.judgeRecords(position)
        }
        if cluster.primary == leading { cluster.judgeHistory() }
        cluster.judgeFences(living)
        guard cluster.violations.isEmpty, wait("when quiet", living) else { return }
        if let promoted = cluster.primary, promoted != leading {
            // A primary that was promoted in the meantime may not have written its history yet.
            cluster.run(for: .seconds(2))
            if cluster.primary == promoted { cluster.judgeHistory() }
        }
        guard cluster.violations.isEmpty, living.count > 2 || broken == nil else { return }
        // One run in four, because this takes as long as the rest of the run.
        if scenario.seed % 4 == 0 { loseThePrimary(cluster, living) }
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
            guard cluster.primary == name else { return }
        }
        let heirs = living.filter { member in
            member !== primary && !scenario.noFailover.contains(member.index)
                && member.settings.tags.failoverPriority > 0
                && (!scenario.isSynchronous || cluster.store.sync?.value.standbys.contains(member.name) == true)
        }
        if heirs.isEmpty { return }
        // A member that was last seen during a pause counts as unfenced until it reports otherwise. An operator must
        // decide then.
        cluster.run(
            until: { _ in living.allSatisfy { $0.machine?.world.memory.lastHolder?.wasPaused != true } },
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
        if cluster.holdsLeaderKey(member) || member.postgres.run?.isPrimary == true { return false }
        let lastLeader = cluster.store.terms.last?.name
        if member === (cluster.store.history?.value.rows.last?.newLeader ?? lastLeader).flatMap(cluster.member) {
            return false
        }
        let electable = cluster.all.filter { $0 !== member && !scenario.noFailover.contains($0.index) }
        return !electable.isEmpty && lastLeader.flatMap(cluster.member) !== member
    }
}
