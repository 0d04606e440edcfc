import SimulatedCampaigns
import Simulation
import Testing

/// Switchovers in simulated clusters, with faults in the middle of their steps.
struct HandoverTests {
    @Test func `whatever breaks during a handover, every promise is kept`() {
        var handovers = 0
        for seed in 1...SimulationTests.seeds {
            let outcome = SimulationRun(.handovers(seed: seed), mode: .liveness).run()
            handovers += outcome.tally["handovers"] ?? 0
            #expect(
                outcome.violations.isEmpty, "matriarch-simulate --handovers --seed \(seed): \(outcome.violations)")
        }
        #expect(handovers > 0)
    }
}
