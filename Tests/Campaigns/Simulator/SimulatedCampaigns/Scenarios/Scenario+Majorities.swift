import ClusterModel
import HighAvailability
import Simulation

/// Runs in which a leader loses the store and goes on by majority, while members come and go.
extension Scenario {
    private static let disturbances: [FaultKind] = [
        .cutPeers, .cutPeers, .cutPeers, .deaf, .cutStore, .cutHost, .killAgent, .killAgent, .killHost, .crashServer,
        .lossyNetwork, .lateAnswers, .failover, .switchover,
    ]

    package static func majorities(seed: UInt64, store name: String? = nil) -> Scenario {
        var random = SplitMix(seed: seed &* 0x9FB2_1C65_1E98_DF25 ^ 0x3A7)
        var scenario = Scenario(seed: seed)
        scenario.members = random.pick([3, 3, 4, 5, 5]) ?? 3
        scenario.ttl = .seconds(random.pick([4, 5, 10]) ?? 5)
        scenario.loopWait = .seconds(2)
        scenario.store = store(named: name, &random)
        scenario.isSynchronous = random.percent(35)
        scenario.synchronous = synchronous(seed: seed)
        scenario.hasFailsafe = true
        scenario.hasMajority = true
        if random.percent(30) { scenario.grantsLost = random.below(60) }
        scenario.clocksDrift = random.percent(30)
        scenario.jitter = random.duration(upTo: .milliseconds(5))
        if random.percent(40) { scenario.noise = noise(&random) }
        let ttl = scenario.ttl
        // New members wait for one lease.
        scenario.add(
            random.pick([.cutStore, .cutStore, .cutStore, .storeLost]) ?? .cutStore,
            at: ttl + random.duration(upTo: ttl),
            lasts: ttl * 2 + random.duration(upTo: ttl * 3), hitsLeader: true, &random)
        for _ in 0..<(2 + random.below(6)) {
            scenario.add(
                random.pick(disturbances) ?? .cutPeers, at: random.duration(upTo: ttl * 4),
                lasts: random.duration(upTo: random.percent(30) ? ttl / 4 : ttl * 3), hitsLeader: random.percent(20),
                &random)
        }
        scenario.faults.sort { $0.at < $1.at }
        return scenario
    }
}
