import ClusterModel
import HighAvailability
import Simulation

/// Runs in the default mode in which the store is emptied around failovers, power cuts and restarts of agents.
extension Scenario {
    private static let losses: [FaultKind] = [
        .killHost, .killHost, .killHost, .cutHost, .cutStore, .cutPeers, .stopAgent, .switchover,
    ]
    private static let restarts: [FaultKind] = [.killEverything, .killEverything, .killAgent, .killAgent, .killHost]

    package static func emptied(seed: UInt64, store name: String? = nil) -> Scenario {
        var random = SplitMix(seed: seed &* 0xC2B2_AE3D_27D4_EB4F ^ 0xE37)
        var scenario = Scenario(seed: seed)
        scenario.members = random.pick([2, 2, 3, 3, 3, 4]) ?? 3
        scenario.store = store(named: name, &random)
        scenario.isSynchronous = true
        scenario.synchronous = SynchronousSettings(mode: .quorum)
        scenario.hasFailsafe = random.percent(25)
        if random.percent(25) { scenario.takeoverAfter = .milliseconds(600) }
        scenario.jitter = random.duration(upTo: .milliseconds(5))
        if random.percent(30) { scenario.noise = noise(&random) }
        let ttl = scenario.ttl
        let emptiedAt = ttl / 2 + random.duration(upTo: ttl * 3)
        // Members miss a failover or a change of `sync`, and often stay away until the store is empty.
        for _ in 0..<(1 + random.below(3)) {
            let at = random.duration(upTo: emptiedAt)
            scenario.add(
                random.pick(losses) ?? .killHost, at: at, lasts: emptiedAt - at + random.duration(upTo: ttl * 2),
                hitsLeader: random.percent(60), &random)
        }
        scenario.add(.storeEmptied, at: emptiedAt, lasts: random.duration(upTo: ttl * 2), &random)
        for _ in 0..<(1 + random.below(3)) {
            scenario.add(
                random.pick(restarts) ?? .killAgent, at: emptiedAt - ttl / 4 + random.duration(upTo: ttl * 2),
                lasts: random.duration(upTo: ttl * 4), hitsLeader: random.percent(50), &random)
        }
        scenario.faults.sort { $0.at < $1.at }
        return scenario
    }
}
