import ClusterModel
import HighAvailability
import Simulation

/// Runs about one question: what becomes of an in-place restore, or of its undo, if something breaks during its steps.
extension Scenario {
    private static let disturbances: [FaultKind] = [
        .killAgent, .killAgent, .killAgent, .freezeAgent, .killHost, .killHost, .killEverything, .killGuard,
        .crashServer,
        .cutStore, .cutStore, .cutPeers, .cutHost, .deaf, .lossyNetwork, .slowStore, .lateAnswers, .storeElection,
        .storeOutage, .storeOutage, .heldReplication, .hangingStop, .failingStart, .rewindImpossible, .pause, .failover,
        .switchover, .stopAgent, .restart, .reinitialize, .changeConfiguration,
    ]

    package static func restores(seed: UInt64, store name: String? = nil) -> Scenario {
        var random = SplitMix(seed: seed &* 0xD6E8_FEB8_6659_FD93 ^ 0x52E)
        var scenario = Scenario(seed: seed)
        scenario.members = random.pick([2, 3, 3, 3, 4]) ?? 3
        scenario.ttl = .seconds(random.pick([3, 5, 10]) ?? 5)
        scenario.loopWait = .seconds(1)
        scenario.store = store(named: name, &random)
        if random.percent(60) {
            scenario.isSynchronous = true
            scenario.synchronous = synchronous(seed: seed)
            if random.percent(50) { scenario.takeoverAfter = .milliseconds(600) }
        }
        scenario.hasFailsafe = random.percent(35)
        scenario.hasMajority = seed % 3 == 1
        scenario.usesRewind = random.percent(85)
        scenario.jitter = random.duration(upTo: .milliseconds(random.pick([1, 3, 10]) ?? 3))
        scenario.storeDelay = .milliseconds(random.pick([1, 2, 5, 20]) ?? 2)
        scenario.writeEvery = .milliseconds(random.pick([50, 150]) ?? 50)
        if random.percent(30) { scenario.tune(&random) }
        if random.percent(40) { scenario.noise = noise(&random) }
        scenario.noise.rareRequestFactor = 10
        // A new member gives no failsafe grant for one lease.
        var at = (scenario.hasFailsafe ? scenario.ttl : .zero) + .seconds(1) + random.duration(upTo: .seconds(2))
        for _ in 0..<(1 + random.below(3)) {
            scenario.add(.restoreInPlace, at: at, lasts: scenario.ttl, hitsLeader: random.percent(40), &random)
            let restore = scenario.faults[scenario.faults.count - 1]
            for _ in 0..<random.below(3) {
                var fault = Fault(
                    random.pick(disturbances) ?? .killAgent, at: at + random.duration(upTo: .milliseconds(800)),
                    lasts: random.duration(upTo: random.percent(50) ? .milliseconds(400) : scenario.ttl * 2),
                    target: random.below(scenario.members), choice: random.next())
                if random.percent(60) {
                    fault.target = restore.target
                    fault.hitsLeader = restore.hitsLeader
                }
                scenario.faults.append(fault)
            }
            at = at + .seconds(1) + random.duration(upTo: scenario.ttl * 2)
        }
        scenario.faults.sort { $0.at < $1.at }
        scenario.drawLogicalClient()
        return scenario
    }

    /// In one ordinary run of thirteen, operators restore in place, unless the store or a member loses data there. Drawn
    /// separately, so that the other runs stay the same.
    static func addRestores(to scenario: inout Scenario) {
        guard scenario.seed % 13 == 6, !scenario.isStandbyCluster,
            !scenario.faults.contains(where: { $0.kind.excludesRestoreInPlace })
        else { return }
        var random = SplitMix(seed: scenario.seed &* 0xA076_1D64_78BD_642F ^ 0x52E)
        let last = (scenario.faults.last?.at ?? .zero) + .milliseconds(500)
        for _ in 0..<(1 + random.below(3)) {
            scenario.add(
                .restoreInPlace, at: random.duration(upTo: last), lasts: scenario.ttl, hitsLeader: random.percent(40),
                &random)
        }
        scenario.faults.sort { $0.at < $1.at }
        // It may be the only member with the restored data.
        scenario.staysBroken = nil
    }
}

extension FaultKind {
    fileprivate var excludesRestoreInPlace: Bool {
        isStoreLoss || Self.acts.contains(self) || self == .restoreData || self == .rollBackHost
    }
}
