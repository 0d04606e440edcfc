import ClusterModel
import PluginInterfaces
import PostgresControl
import Testing

@testable import ClusterReports
@testable import HighAvailability
@testable import OperatorCLI

/// What `matriarch restore` concludes from the members' reports.
@Suite struct RestoreChecksTests {
    /// Three healthy members of this release; pg1 leads.
    private func cluster() throws -> ClusterReport {
        var report = try #require(ClusterReport(.object(FakeCluster.cluster())))
        for index in report.members.indices {
            report.members[index].key.guardCoverage = .guarded
            report.members[index].say([
                "state": "running", "replication_state": "streaming", "details": ["free_bytes": .integer(1 << 30)],
            ])
        }
        return report
    }

    @Test func `a healthy cluster can be restored on any member`() throws {
        for name in ["pg1", "pg2"] { #expect(RestoreChecks.obstacles(try cluster(), member: name) == []) }
    }

    @Test func `each obstacle is reported`() throws {
        let changes: [(String, (inout ClusterReport) -> Void)] = [
            ("matriarch resume", { $0.isPaused = true }),
            ("switchover is scheduled", { $0.scheduledSwitchover = .init(at: "") }),
            ("no leader", { $0.members.removeFirst() }),
            ("standby cluster", { $0.members[0].role = .standbyLeader }),
            ("pg2 is not a member", { $0.members.remove(at: 1) }),
            ("pg2 cannot be promoted", { $0.members[1].key.tags = Tags(["nofailover": true]) }),
            ("pg3 does not respond", { $0.members[2].status = nil }),
            ("pg3 runs Patroni", { $0.members[2].key.guardCoverage = nil }),
            ("pg3 does not stream", { $0.members[2].say(["replication_state": .null]) }),
            ("pg3 has only 1 MB", { $0.members[2].say(["details": ["free_bytes": .integer(1 << 20)]]) }),
        ]
        for (text, change) in changes {
            var report = try cluster()
            change(&report)
            let found = RestoreChecks.obstacles(report, member: "pg2")
            #expect(found.count == 1 && found.first?.contains(text) == true, "\(text): \(found)")
        }
    }

    @Test func `an undo does not require that the other standbys stream`() throws {
        var report = try cluster()
        report.members[2].say(["state": "stopped"])
        #expect(RestoreChecks.obstacles(report, member: "pg1", isUndo: true) == [])
        #expect(RestoreChecks.obstacles(report, member: "pg3", isUndo: true).count == 1)
    }

    @Test func `slots, their clients and subscriptions are listed by name`() throws {
        var report = try cluster()
        let client = WALClient(Backend(pid: 7, user: "cdc", application: "debezium"), logicalSlot: "audit", lag: 0)
        let subscription = Subscription(name: "prices", database: "shop", synchronousCommit: .on)
        report.members[0].say([
            "x_matriarch": [
                "wal_clients": [client.json],
                "logical_replication": ["slots": [["name": "audit"]], "subscriptions": [subscription.json]],
            ]
        ])
        let lines = RestoreEffects.losses(report, isUndo: false)
        #expect(lines.contains { $0.contains("slot audit is lost") && $0.contains("application debezium") })
        #expect(lines.contains { $0.contains("subscription prices in the database shop") })
    }

    @Test func `the plan says what happens to each standby, and to commits`() throws {
        func plan(_ report: ClusterReport, _ bytes: UInt64, _ configuration: JSONObject = [:]) -> String {
            let outlook = StandbyOutlook(
                report, member: "pg1", presentBytes: 2 << 30, newBytes: bytes, stop: .position(LSN(900)),
                configuration: configuration)
            return (outlook.lines + outlook.obstacles).joined(separator: "\n")
        }
        var report = try cluster()
        #expect(
            plan(report, 500 << 20).contains("can take over for about 15 s")
                && !plan(report, 500 << 20).contains("removes"))
        #expect(
            plan(report, 500 << 20, ["synchronous_mode": true, "synchronous_mode_strict": true]).contains(
                "COMMITS WAIT"))
        #expect(plan(report, 1 << 31).ranges(of: "removes the old data first").count == 2)
        #expect(!plan(report, 1 << 31).contains("NO STANDBY HAS ANY DATA"))
        #expect(plan(report, 4 << 30).contains("STAYS DOWN") && !plan(report, 4 << 30).contains("no commit would"))
        #expect(
            plan(report, 4 << 30, ["synchronous_mode": true, "synchronous_mode_strict": true]).contains(
                "no commit would"))
        report.members[2].say(["xlog": ["replayed_location": 800]])
        #expect(
            plan(report, 1 << 20).contains("pg3 is behind") && plan(report, 1 << 20).contains("The standbys (pg2) take")
        )
        report.members.removeLast()
        #expect(plan(report, 1 << 31).contains("NO STANDBY HAS ANY DATA"))
    }

    @Test func `a relative target keeps its meaning for hours, but not for days`() throws {
        let (then, typed) = (WallTime(seconds: 1_000_000), "15 minutes ago")
        let journal = RestoreJournal(goal: .target(.time(then), timeline: nil), typedTime: typed, writtenAt: then)
        func target(_ words: String, afterHours hours: Int) throws -> RecoveryTarget? {
            let now = then + .seconds(hours * 3600)
            return try journal.target(typed: words, insteadOf: .time(now), now: now)
        }
        #expect(try target(typed, afterHours: 3) == .time(then))
        #expect(try target("5 minutes ago", afterHours: 24) == nil)
        #expect(throws: CommandFailure.self) { try target(typed, afterHours: 24) }
    }

    @Test func `a recovery leaves a reserve on its disks`() throws {
        let place = TrialPlace(rehearsal: try Files.temporaryDirectory("matriarch-reserve"))
        defer { try? Files.removeTree(place.directory) }
        try Files.makeDirectory(place.data, mode: 0o700)
        try place.requireFreeSpace(reserve: 1)
        #expect(throws: CommandFailure.self) { try place.requireFreeSpace(reserve: .max) }
    }

    @Test func `the configuration file may precede the command`() {
        #expect(
            CommandLineTool.rearranged(["-c", "f", "restore", "--to", "t"])
                == ["restore", "--config-file", "f", "--to", "t"])
    }
}

extension ClusterReport.Member {
    /// Merges fields into what the member reports.
    fileprivate mutating func say(_ fields: JSONObject) {
        status = MemberReport((status?.json ?? [:]).merging(fields), name: name)
    }
}
