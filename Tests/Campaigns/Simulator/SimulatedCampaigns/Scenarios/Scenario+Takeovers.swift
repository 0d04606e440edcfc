import ClusterModel
import HighAvailability
import Simulation

/// Runs about one question: what becomes of a synchronous cluster whose standbys end the term of a silent leader, whatever
/// happens meanwhile.
extension Scenario {
    /// What makes the other members miss the leader. A paused host may come back in the middle of the race.
    private static let silences: [FaultKind] = [
        .pauseHost, .pauseHost, .pauseHost, .pauseHost, .killHost, .cutHost, .cutPeers, .freezeAgentAndServer,
    ]

    /// What happens at the same time.
    private static let companions: [FaultKind] = [
        .pause, .failover, .switchover, .changeSynchrony, .changeConfiguration, .cutStore, .cutStore, .cutPeers, .deaf,
        .killAgent, .crashServer, .killHost, .pauseHost, .restartByHand, .heldReplication, .slowStore, .storeElection,
        .storeOutage, .lossyNetwork, .lateAnswers,
    ]

    package static func takeovers(seed: UInt64, store name: String? = nil) -> Scenario {
        var random = SplitMix(seed: seed &* 0xC2B2_AE3D_27D4_EB4F ^ 0x7A0)
        var scenario = Scenario(seed: seed)
        scenario.members = random.pick([2, 3, 3, 3, 3, 4, 5]) ?? 3
        scenario.ttl = .seconds(random.pick([5, 10, 20]) ?? 10)
        scenario.loopWait = .seconds(2)
        scenario.store = store(named: name, &random)
        scenario.isSynchronous = true
        scenario.synchronous = synchronous(seed: seed)
        let patience: Duration = .milliseconds(random.pick([300, 600, 1000]) ?? 600)
        scenario.takeoverAfter = patience
        scenario.hasFailsafe = random.percent(50)
        scenario.hasMajority = seed % 3 == 1
        scenario.clocksDrift = random.percent(30)
        scenario.jitter = random.duration(upTo: .milliseconds(random.pick([1, 3, 10]) ?? 3))
        scenario.storeDelay = .milliseconds(random.pick([1, 2, 5, 20]) ?? 2)
        scenario.writeEvery = .milliseconds(random.pick([10, 20, 50]) ?? 20)
        if random.percent(40) { scenario.noise = noise(&random) }
        var at = random.duration(upTo: .seconds(1))
        for _ in 0..<(1 + random.below(3)) {
            // Most of them return while the others elect.
            let lasts =
                random.percent(60)
                ? patience + random.duration(upTo: patience + .milliseconds(700))
                : random.duration(upTo: scenario.ttl * 3 / 2)
            scenario.add(random.pick(silences) ?? .pauseHost, at: at, lasts: lasts, hitsLeader: true, &random)
            for _ in 0..<random.below(3) {
                scenario.add(
                    random.pick(companions) ?? .pause,
                    at: at + patience / 2 + random.duration(upTo: patience + .seconds(1)),
                    lasts: random.duration(upTo: scenario.ttl / 2), hitsLeader: random.percent(30), &random)
            }
            at = at + .seconds(1) + random.duration(upTo: .seconds(4))
        }
        scenario.faults.sort { $0.at < $1.at }
        scenario.drawLogicalClient()
        return scenario
    }
}
