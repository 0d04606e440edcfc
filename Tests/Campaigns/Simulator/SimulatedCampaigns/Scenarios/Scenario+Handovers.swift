import ClusterModel
import HighAvailability
import Simulation

/// Runs about one question: what becomes of a handover if something breaks during its few steps.
extension Scenario {
    private static let disturbances: [FaultKind] = [
        .killAgent, .killAgent, .freezeAgent, .freezeAgent, .killHost, .pauseHost, .killGuard, .crashServer,
        .freezeServer, .cutStore, .cutPeers, .cutHost, .deaf, .lossyNetwork, .slowStore, .lateAnswers, .storeElection,
        .storeOutage, .heldReplication, .hangingStop, .slowPromotion, .pause, .failover, .switchover, .stopAgent,
        .changeSynchrony, .restartByHand, .startByHand,
    ]

    package static func handovers(seed: UInt64, store name: String? = nil) -> Scenario {
        var random = SplitMix(seed: seed &* 0x9E37_79B9_7F4A_7C15 ^ 0x4A9D)
        var scenario = Scenario(seed: seed)
        scenario.members = random.pick([2, 3, 3, 3, 4]) ?? 3
        scenario.ttl = .seconds(random.pick([5, 10, 20]) ?? 10)
        scenario.loopWait = .seconds(2)
        scenario.store = store(named: name, &random)
        if random.percent(60) {
            scenario.isSynchronous = true
            scenario.synchronous = synchronous(seed: seed)
            if random.percent(50) { scenario.takeoverAfter = .seconds(1) }
        }
        scenario.hasFailsafe = random.percent(30)
        scenario.hasMajority = seed % 3 == 1
        scenario.hasPrePromote = random.percent(15)
        scenario.viaFollower = random.pick([0, 0, 60]) ?? 0
        scenario.jitter = random.duration(upTo: .milliseconds(random.pick([1, 3, 10]) ?? 3))
        scenario.storeDelay = .milliseconds(random.pick([1, 2, 5, 20]) ?? 2)
        scenario.writeEvery = .milliseconds(random.pick([20, 50]) ?? 20)
        scenario.lingers = .milliseconds(random.pick([1, 25, 25, 1000]) ?? 25)
        if random.percent(40) { scenario.noise = noise(&random) }
        scenario.noise.rareRequestFactor = 10
        var at = random.duration(upTo: .seconds(1))
        for _ in 0..<(1 + random.below(3)) {
            func add(_ kind: FaultKind?, at: Duration, choice: UInt64, hitsLeader: Bool) {
                guard let kind else { return }
                let lasts = random.duration(upTo: random.percent(50) ? .milliseconds(400) : scenario.ttl * 3 / 2)
                var fault = Fault(kind, at: at, lasts: lasts, target: random.below(scenario.members), choice: choice)
                fault.hitsLeader = hitsLeader
                scenario.faults.append(fault)
            }
            // The upper half of the choice says that the switchover is not scheduled.
            add(
                random.percent(75) ? .switchover : .stopAgent, at: at, choice: 7 << 32 | random.next() >> 32,
                hitsLeader: true)
            for _ in 0..<random.below(3) {
                add(
                    random.pick(disturbances), at: at + random.duration(upTo: .milliseconds(250)),
                    choice: random.next(), hitsLeader: random.percent(40))
            }
            at = at + .milliseconds(300) + random.duration(upTo: .seconds(4))
        }
        scenario.faults.sort { $0.at < $1.at }
        scenario.drawLogicalClient()
        return scenario
    }
}
