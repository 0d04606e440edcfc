import ClusterModel
import HighAvailability
import Simulation

/// Runs a scenario with a lasting fault, and judges it as the clients see it.
final class LastingRun {
    private let scenario: Scenario
    private let cluster: SimulatedCluster
    /// When a client last found no member that acknowledged its write.
    private var refusedAt = Instant.distantPast

    init(_ scenario: Scenario, on cluster: SimulatedCluster) {
        self.scenario = scenario
        self.cluster = cluster
    }

    /// How long the store may need to free the leader key of a member that is gone.
    private var lease: Duration {
        switch scenario.store {
        case .plain, .etcd: scenario.ttl
        case .zooKeeper(let tick): scenario.ttl + tick
        case .consul(let lockDelay): scenario.ttl * 2 + lockDelay
        }
    }

    /// Writes must return within this time after the fault has begun and its trigger has ended: one lease for the old
    /// leader, one for a candidate that fails, one for failsafe grants, and the waits that the settings ask for.
    private var limit: Duration {
        lease * 3 + scenario.primaryStartTimeout + scenario.tuning.primaryRaceBackoff + scenario.loopWait * 2
            + .seconds(15) + stallLimit
    }

    private var stallLimit: Duration {
        guard scenario.lasting?.kind.sickness != nil else { return .zero }
        // After a pause, the guard gives a primary without a lease 30 s to get one, and a stalled one cannot.
        let grace: Duration = scenario.lasting?.trigger == .pausedUpgrade ? .seconds(30) : .zero
        return (scenario.tuning.stallTimeout ?? MachineSettings.defaultStallTimeout) + grace
    }

    /// Writes have returned once they have succeeded for this long. That is longer than a lease, so a leader that is
    /// about to lose its key does not count.
    private var steady: Duration { lease + scenario.loopWait * 2 }

    func run(_ fault: LastingFault) {
        // Synchronous standbys are chosen first. After its first start a member grants nothing for one lease.
        cluster.run(for: scenario.hasFailsafe ? scenario.ttl : scenario.loopWait * 2)
        write()
        let (victim, over) = cluster.schedule(fault)
        while cluster.violations.isEmpty, cluster.step(until: over) {}
        // An agent that was asked to stop may exit later than its trigger ends. It is started again, too.
        cluster.isHealed = true
        cluster.startAll()
        if writesReturn() { return }
        if cluster.excusesBlockedCommits() || cluster.excusesStallWithoutHeir() { return }
        guard cluster.orderFailoverIfNoMemberMayLead() || cluster.orderFailoverIfStalledLeaderMayStay() else {
            return cluster.complain(
                "no writes \(limit.milliseconds) ms after \(fault.kind.rawValue) on \(victim.name), although a member may lead"
            )
        }
        if writesReturn() || cluster.excusesBlockedCommits() { return }
        cluster.complain("no writes \(limit.milliseconds) ms after an operator has ordered a failover")
    }

    private func write() {
        cluster.clientsWrite(scenario.writeBytes)
        if !cluster.all.contains(where: { $0.servesNewClients && cluster.isAcknowledged(by: $0) }) {
            refusedAt = cluster.now
        }
        cluster.after(scenario.writeEvery) { [weak self] in self?.write() }
    }

    /// Returns false if clients are still refused after the limit. A broken promise ends the wait, and is reported by itself.
    private func writesReturn() -> Bool {
        let began = cluster.now
        while cluster.violations.isEmpty, cluster.now - max(began, refusedAt) < steady {
            if refusedAt > began + limit { return false }
            // The request for a pause may arrive late.
            cluster.takeBackPause()
            cluster.run(for: scenario.writeEvery)
        }
        return true
    }
}
