import SimulatedCampaigns
import Testing

struct BackupTests {
    @Test func `backup commands never overlap, and succeed again after the faults`() {
        for seed: UInt64 in 1...4 {
            let outcome = SimulationRun(.backups(seed: seed), mode: .liveness).run()
            #expect(outcome.violations.isEmpty, "matriarch-simulate --backups --seed \(seed): \(outcome.violations)")
            #expect(outcome.tally["backups", default: 0] >= 2)
        }
    }
}
