import ClusterModel
import HighAvailability
import Simulation
import Testing

struct ArchiveStories {
    private static let plan = BackupSchedule("0 3 * * *").map { BackupPlan(schedule: $0) }

    /// Every member looks into the archive every 20 s.
    private func look(
        _ cluster: SimulatedCluster, for time: Duration, _ change: (inout ArchiveReport) -> Void = { _ in }
    ) {
        var report = ArchiveReport()
        report.isKnown = true
        change(&report)
        for _ in 0..<max(1, time.milliseconds / 20_000) {
            report.look = Int(cluster.now.nanoseconds / 1_000_000)
            for name in cluster.names { cluster.deliver(cluster[name], .archiveSeen(report)) }
            cluster.run(for: .seconds(20))
        }
    }

    @Test func `a schedule without an archive is named`() throws {
        let (cluster, leader, _) = try calmCluster { settings, _ in settings.backups = Self.plan }
        look(cluster, for: .seconds(60)) { $0.isKnown = false }
        let told = cluster.decisions(leader, "archive.incomplete").map(\.text)
        #expect(told.count == 1 && told[0].hasSuffix("the leader's configuration file has no section wal_archive"))
    }

    @Test func `what is wrong with the archive is said once, by the leader`() throws {
        let (cluster, leader, others) = try calmCluster()
        func told(_ name: String) -> [String] { cluster.decisions(name, "archive.incomplete").map(\.text) }
        look(cluster, for: .seconds(20)) { $0.missing = ["000000010000000000000005"] }
        #expect(told(leader) == [], "it may be on its way")
        look(cluster, for: .seconds(60)) { report in
            report.missing = ["000000010000000000000005"]
            report.waiting = 3
            report.waitingFor = .seconds(50)
        }
        #expect(
            told(leader).count == 2 && told(leader)[0].hasPrefix("3 WAL files wait for archive_command"),
            "\(told(leader))")
        #expect(told(others[0]) == [])
        #expect(cluster[leader].machine?.status.archive.warnings.count == 2)
        look(cluster, for: .seconds(40))
        #expect(cluster[leader].machine?.status.archive.warnings == [])
        look(cluster, for: .seconds(40)) { $0.failure = "no such directory" }
        #expect(told(leader).last == "the WAL archive cannot be read: no such directory")
    }
}
