import SimulatedCampaigns
import Testing

/// Rare orders of events, each of which breaks a promise without the rule that its name describes.
struct FormerFailureTests {
    private func violations(_ scenario: Scenario) -> [String] {
        SimulationRun(scenario, mode: .liveness).run().violations
    }

    @Test func `the primary is not stopped for a candidate whose session has expired`() {
        #expect(violations(.make(seed: 3892)) == [])
    }

    @Test func `a standby is not rewound because its standby leader had diverged`() {
        #expect(violations(.make(seed: 3928)) == [])
    }

    @Test func `WAL after the shutdown checkpoint makes the candidate read the archive`() {
        #expect(violations(.handovers(seed: 36)) == [])
    }

    @Test func `a promotion by hand is on disk before the server is a standby again`() {
        #expect(violations(.make(seed: 10611)) == [])
    }

    @Test func `data from a promotion by hand waits for the history of an announced timeline`() {
        #expect(violations(.make(seed: 13632)) == [])
    }

    @Test func `a diverged standby leaves a former standby leader that still streams`() {
        #expect(violations(.make(seed: 19264)) == [])
    }

    @Test func `a member claims no rewind that it may not begin yet`() {
        #expect(violations(.make(seed: 19267)) == [])
    }

    @Test func `a candidate that knows no key sync does not lead past a new one`() {
        #expect(violations(.handovers(seed: 492)) == [])
    }

    @Test func `a marker that is cleared while it is written does not count`() {
        #expect(violations(.make(seed: 3485)) == [])
    }
}
