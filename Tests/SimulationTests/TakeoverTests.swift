import SimulatedCampaigns
import Simulation
import Testing

/// Standbys that end the term of a silent leader, in simulated clusters.
struct TakeoverTests {
    @Test func `whatever happens meanwhile, every promise is kept`() {
        var ended = 0
        for seed in 1...SimulationTests.seeds {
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
