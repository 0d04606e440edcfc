import SimulatedCampaigns
import Simulation
import Testing

/// In-place restores in simulated clusters, with faults in the middle of their steps.
struct RestoreTests {
    @Test func `whatever breaks during a restore, every promise is kept`() {
        var restores = 0
        for seed in 1...SimulationTests.seeds {
            let outcome = SimulationRun(.restores(seed: seed), mode: .liveness).run()
            restores += outcome.tally["restores"] ?? 0
            #expect(outcome.violations.isEmpty, "matriarch-simulate --restores --seed \(seed): \(outcome.violations)")
        }
        #expect(restores > 0)
    }
}
