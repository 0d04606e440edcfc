import SimulatedCampaigns
import Simulation
import Testing

/// Simulated clusters in the default mode whose store is emptied.
struct EmptiedStoreTests {
    /// In the first, the former primary has more WAL. In the others, the last leader needs a vote; in the third from an agent
    /// that has restarted.
    @Test(arguments: [5_100_086, 5_106_728, 7_302_755] as [UInt64])
    func `a last leader that was never promoted registers the cluster without an operator`(seed: UInt64) {
        let outcome = SimulationRun(.emptied(seed: seed), mode: .liveness).run()
        #expect(outcome.violations.isEmpty && outcome.excuses[.forgottenCluster] == nil, "\(outcome.violations)")
    }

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
