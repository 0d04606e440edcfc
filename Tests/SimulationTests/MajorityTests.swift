import SimulatedCampaigns
import Simulation
import Testing

/// Leaders that go on by majority, in simulated clusters.
struct MajorityTests {
    @Test func `whichever members come and go, every promise is kept`() {
        var canvasses = 0
        for seed in 1...SimulationTests.seeds {
            let outcome = SimulationRun(.majorities(seed: seed), mode: .liveness).run()
            canvasses += outcome.tally["canvasses"] ?? 0
            #expect(outcome.violations.isEmpty, "matriarch-simulate --majorities --seed \(seed): \(outcome.violations)")
        }
        #expect(canvasses > 0)
    }
}
