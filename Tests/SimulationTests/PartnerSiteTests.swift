import SimulatedCampaigns
import Testing

struct PartnerSiteTests {
    @Test func `a swap of sites loses no commit, and a replaced site stops`() {
        var tally: [String: Int] = [:]
        for seed: UInt64 in 1...6 {
            let outcome = SimulationRun(.sites(seed: seed), mode: .liveness).run()
            #expect(outcome.violations.isEmpty, "matriarch-simulate --sites --seed \(seed): \(outcome.violations)")
            tally.merge(outcome.tally, uniquingKeysWith: +)
        }
        #expect(tally["swaps"] != nil && tally["emergencies"] != nil)
    }
}
