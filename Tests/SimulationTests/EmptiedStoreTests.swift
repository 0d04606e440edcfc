import SimulatedCampaigns
import Simulation
import Testing

/// Simulated clusters in the default mode whose store is emptied.
struct EmptiedStoreTests {
    @Test func `whichever members restart, no acknowledged commit is lost`() {
        var emptied = 0
        for seed in 1...SimulationTests.seeds {
            let outcome = SimulationRun(.emptied(seed: seed), mode: .liveness).run()
            emptied += outcome.tally["stores exchanged"] ?? 0
            #expect(outcome.violations.isEmpty, "matriarch-simulate --emptied --seed \(seed): \(outcome.violations)")
            #expect(outcome.excuses[.orderedFailover] == nil, "seed \(seed): an order has lost commits")
        }
        #expect(emptied > 0)
    }
}
