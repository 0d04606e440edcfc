import SimulatedCampaigns
import Simulation
import Testing

/// A campaign fails if it uses an excuse far more often than recorded, and never by chance.
struct ExcuseCeilingTests {
    private func exceeds(_ uses: Int, of runs: Int, recorded: Int, of recordedRuns: Int = 1000) -> Bool {
        let counts = ExcuseCounts(runs: runs, [.paused: uses])
        return counts.exceeding(ExcuseCounts(runs: recordedRuns, [.paused: recorded])) == [.paused]
    }

    @Test func `a run counts once, however often it uses an excuse`() {
        var counts = ExcuseCounts()
        counts.add(run: [.paused: 5000, .noHeir: 1])
        counts.add(run: [.paused: 1])
        counts.add(run: [:])
        #expect(counts.runs == 3)
        #expect(counts.uses == [.paused: 2, .noHeir: 1])
    }

    @Test func `an excuse that has grown is reported, and a longer campaign notices less growth`() {
        #expect(exceeds(100, of: 200, recorded: 120))
        #expect(!exceeds(60, of: 200, recorded: 120))
        #expect(exceeds(6000, of: 20_000, recorded: 120))
        #expect(!exceeds(3600, of: 20_000, recorded: 120))
    }

    @Test func `an excuse that the recorded runs have not used may be rare, but not common`() {
        #expect(!exceeds(1, of: 1, recorded: 0, of: 200))
        #expect(!exceeds(2, of: 200, recorded: 0))
        #expect(!exceeds(20, of: 20_000, recorded: 0))
        #expect(exceeds(20, of: 200, recorded: 0))
    }

    @Test func `fewer uses are never reported`() {
        #expect(!exceeds(0, of: 20_000, recorded: 900))
        #expect(!exceeds(0, of: 0, recorded: 0))
    }

    @Test(arguments: [1, 20, 150, 600] as [UInt64], [200, 20_000])
    func `chance alone fails no campaign`(perMille: UInt64, runs: Int) {
        var random = SplitMix(seed: perMille)
        func uses(in runs: Int) -> Int { (0..<runs).count { _ in random.next() % 1000 < perMille } }
        for _ in 0..<10 {
            let (recorded, now) = (uses(in: 1000), uses(in: runs))
            #expect(!exceeds(now, of: runs, recorded: recorded))
        }
    }
}
