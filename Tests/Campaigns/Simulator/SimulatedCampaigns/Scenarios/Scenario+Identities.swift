import ClusterModel
import Simulation

extension Scenario {
    /// In one run of twelve, members get each other's addresses, are renamed while no primary runs, or join an election late.
    /// These faults have their own random numbers, so that the other seeds stay the same.
    static func addIdentityFaults(to scenario: inout Scenario) {
        var random = SplitMix(seed: scenario.seed &* 0xA24B_AED4_963E_E407 ^ 0x1DE7)
        // A rename removes what shows that a member's data has gone back in time.
        let goesBack = scenario.faults.contains { $0.kind == .restoreData || $0.kind == .rollBackHost }
        guard random.percent(8), !goesBack, scenario.faults.first?.kind != .mistakenTTL else { return }
        let last = (scenario.faults.last?.at ?? .zero) + .milliseconds(500)
        for _ in 0..<(1 + random.below(2)) {
            var fault = Fault(
                random.pick(FaultKind.ofIdentities) ?? .reuseAddress, at: random.duration(upTo: last),
                lasts: scenario.ttl + random.duration(upTo: scenario.ttl * 2), target: random.below(scenario.members),
                choice: random.next())
            fault.hitsLeader = fault.kind == .renameWithoutPrimary && random.percent(75)
            scenario.faults.append(fault)
        }
        scenario.faults.sort { $0.at < $1.at }
    }
}
