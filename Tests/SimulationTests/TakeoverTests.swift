import SimulatedCampaigns
import Simulation
import Testing

/// Standbys that end the term of a silent leader, in simulated clusters.
struct TakeoverTests {
    @Test func `whatever happens meanwhile, every promise is kept`() {
        var ended = 0
        // 44611: a primary that is cut off restarts while the mode is off, and the mode is turned on again.
        // 44677: an operator starts a primary on a former leader whose agent wakes with an old view.
        // 43070: the first read after an outage of the store fails.
        // 27068: a leader whose term was ended restarts PostgreSQL, and then its agent dies.
        for seed in Array(1...SimulationTests.seeds) + [27068, 43070, 44611, 44677] {
            let outcome = SimulationRun(.takeovers(seed: seed), mode: .liveness).run()
            ended += outcome.tally["takeovers"] ?? 0
            #expect(
                outcome.violations.isEmpty,
                "matriarch-simulate --takeovers --seed \(seed) --trace: \(outcome.violations)\n\(outcome.story.joined(separator: "\n"))"
            )
        }
        #expect(ended > 0)
    }
}
