import SimulatedCampaigns
import Simulation
import Testing

/// A logical replication client in simulated clusters. `TakeoverTests` runs its schedules.
struct LogicalClientTests {
    @Test func `every leader has what the client has received, and the client continues`() {
        var promotions = 0
        for seed in 1...max(1, SimulationTests.seeds / 8) {
            let kinds: [(String, Scenario)] = [
                ("", .make(seed: seed)), ("--takeovers", .takeovers(seed: seed)),
                ("--handovers", .handovers(seed: seed)),
            ]
            for (option, var scenario) in kinds {
                scenario.addLogicalClient()
                guard scenario.hasLogicalClient else { continue }
                let outcome = SimulationRun(scenario, mode: .liveness).run()
                promotions += outcome.promotions
                #expect(
                    outcome.violations.isEmpty,
                    "matriarch-simulate --logical \(option) --seed \(seed) --trace: \(outcome.violations)")
            }
        }
        #expect(promotions > 0)
    }
}
