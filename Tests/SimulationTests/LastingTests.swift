import HighAvailability
import SimulatedCampaigns
import Simulation
import Testing

/// One fault of one member is never repaired.
struct LastingTests {
    @Test(arguments: LastingFault.Kind.allCases)
    func `writes return in time`(kind: LastingFault.Kind) {
        var scenario = Scenario.lasting(seed: 1)
        scenario.lasting?.kind = kind
        let outcome = SimulationRun(scenario, mode: .liveness).run()
        #expect(outcome.tally["lasting \(kind.rawValue)"] == 1)
        #expect(outcome.violations.isEmpty, "\(outcome.story.joined(separator: "\n"))")
    }

    private func lostLeader(_ change: (inout Scenario) -> Void) -> SimulationRun.Outcome {
        var scenario = Scenario(seed: 1)
        scenario.members = 2
        scenario.lasting = LastingFault(kind: .hostLost, role: .leader, at: .seconds(1))
        change(&scenario)
        return SimulationRun(scenario, mode: .liveness).run()
    }

    @Test func `a cluster that accepts no writes any more is reported`() {
        // No member is left that can lead, which the generated scenarios avoid and no excuse covers.
        let outcome = lostLeader {
            $0.order = [0, 1]
            $0.noFailover = [1]
        }
        #expect(outcome.violations.contains { $0.contains("no writes") }, "\(outcome.violations)")
    }

    @Test func `strict mode without a standby is excused, and counted`() {
        let outcome = lostLeader {
            $0.isSynchronous = true
            $0.synchronous = .init(mode: .on, isStrict: true)
        }
        #expect(outcome.violations.isEmpty, "\(outcome.violations)")
        #expect(outcome.excuses[.strictWithoutStandby] == 1)
    }
}
