import ClusterModel
import Simulation
import Testing

@testable import HighAvailability

/// What makes each warning about the archive true, and the nearest thing that does not.
struct ArchiveWatchTests {
    private static let noon = WallTime(seconds: 20_000 * 86_400 + 12 * 3600)

    /// A leader looks twice, as it does before it warns of a gap.
    private func warnings(
        offBecause: String? = nil,
        _ change: (inout ArchiveReport) -> Void
    ) -> [String] {
        var watch = ArchiveWatch()
        var report = ArchiveReport()
        report.isKnown = true
        for look in 1...2 {
            report.look = look
            change(&report)
            watch.note(report)
            _ = watch.review(leader(archives: offBecause == nil))
        }
        return watch.warnings
    }

    private func leader(archives: Bool) -> World {
        let cluster = SimulatedCluster(1) { settings, _ in settings.archives = archives }
        defer { cluster.end() }
        cluster.startAll()
        cluster.run(until: { $0["pg1"].machine?.world.isRunningPrimary == true }, within: .seconds(60))
        guard var world = cluster["pg1"].machine?.world else { preconditionFailure("the member does not run") }
        world.advance(to: Moment(now: world.now, wall: Self.noon))
        return world
    }

    @Test func `archiving that is off is a problem only with an archive`() {
        #expect(warnings(offBecause: "archive_mode is off") { _ in }.count == 1)
        #expect(warnings(offBecause: "archive_mode is off") { $0.isKnown = false } == [])
        #expect(warnings { _ in } == [])
    }

    @Test func `files may wait for a moment`() {
        func wait(_ time: Duration) -> [String] {
            warnings { report in
                report.waiting = 2
                report.waitingFor = time
            }
        }
        #expect(wait(.seconds(50)).count == 1)
        #expect(wait(.seconds(20)) == [])
    }

    @Test func `a gap counts when it is seen twice`() {
        #expect(warnings { $0.missing = ["000000010000000000000005"] }.count == 1)
        #expect(warnings { $0.missing = $0.look == 2 ? ["000000010000000000000005"] : [] } == [])
        #expect(warnings { $0.failure = "no such directory" }.count == 1)
    }
}
