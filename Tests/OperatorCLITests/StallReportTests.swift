import AgentConfiguration
import ClusterModel
import ConfigurationTree
import HighAvailability
import PluginInterfaces
import Testing

@testable import ClusterReports
@testable import OperatorCLI

/// What `list`, the page, `what-if`, `doctor` and `explain` show of stalls.
@Suite struct StallReportTests {
    private static let since = "2026-01-31T09:59:30+00:00"
    private static let reason = "PostgreSQL does not respond to new connections"

    private static func stall(isExceeded: Bool = false, stays: String? = nil) -> JSONObject {
        var stall: JSONObject = [
            "reason": .string(reason), "since": .string(since), "exceeded": .bool(isExceeded), "own_check": false,
        ]
        stall["stays"] = stays.map(JSONValue.string)
        return ["stall": .object(stall)]
    }

    private static func shortStalls(longest: Int64) -> JSONObject {
        ["short_stalls": ["last_days": 3, "longest_ms": .integer(longest), "last_at": .string(since)]]
    }

    private static let passing: JSONObject = ["health_check": ["passing": true, "failures": 0, "result": "ok"]]
    private static let failing: JSONObject = [
        "health_check": ["passing": false, "failures": 2, "result": "exit status 1:\n  no route\n"]
    ]

    /// pg1 leads, pg2 streams, and pg3 may not lead.
    ///
    /// - Parameters:
    ///   - own: more fields below `x_matriarch`, by the member's number.
    ///   - unknown: the members whose PostgreSQL does not answer its agent.
    private static func cluster(
        own: [Int: JSONObject] = [:], unknown: Set<Int> = [], configuration: String = "{}", isPatroni: Bool = false
    ) -> FakeCluster {
        let fake = FakeCluster(nodes: ["pg1.yml": ConfigurationNode(.map([]), at: SourceMark(source: "pg1.yml"))])
        let guarded: JSONObject = ["fence": "guarded"]
        var members: [JSONValue] = []
        for number in 1...3 {
            let address = "http://10.0.0.\(number):8008/patroni"
            var entry: JSONObject = [
                "name": .string("pg\(number)"), "role": "leader", "state": "running", "api_url": .string(address),
                "timeline": 1,
            ]
            if !isPatroni { entry["x_matriarch"] = .object(guarded) }
            var status: JSONObject = [
                "state": "running", "role": "primary", "timeline": 1, "database_system_identifier": "7277",
                "server_version": 150_018, "xlog": ["location": 67_108_960],
            ]
            if !isPatroni { status["x_matriarch"] = .object(guarded.merging(own[number] ?? JSONObject())) }
            if number != 1 {
                entry = entry.merging([
                    "role": "replica", "state": "streaming", "receive_lsn": "0/4000060", "receive_lag": 0,
                    "replay_lsn": "0/4000060", "replay_lag": 0,
                ])
                status = status.merging(["role": "replica", "replication_state": "streaming"])
                status["xlog"] = ["received_location": 67_108_960, "replayed_location": 67_108_960]
            }
            if number == 3 {
                entry["tags"] = ["nofailover": true]
                status["tags"] = ["nofailover": true]
            }
            if unknown.contains(number) {
                status = status.merging(["state": "unknown", "xlog": .null, "replication_state": .null])
            }
            members.append(.object(entry))
            fake.answer("GET \(address)", JSONValue.object(status).serialized())
        }
        fake.answer("GET /cluster", JSONValue.object(["members": .array(members), "scope": "demo"]).serialized())
        fake.answer("GET /config", configuration)
        fake.answer("GET /history", "[]")
        return fake
    }

    private static func report(_ fake: FakeCluster) async throws -> ClusterReport {
        var configuration = ControlConfiguration()
        configuration.bases = ["http://10.0.0.1:8008"]
        return try await ClusterAccess(configuration: configuration, api: fake, store: nil).fullReport()
    }

    // MARK: - list and the page

    @Test func `list shows a stall, and why the leader stays`() async {
        let fake = Self.cluster(own: [1: Self.stall(isExceeded: true, stays: "no standby is healthy")])
        #expect(await fake.run("list", url) == 0)
        #expect(fake.output.contains("| running, stalled |"), "\(fake.output)")
        let wanted = """
             pg1 has been stalled since \(Self.since): \(Self.reason); pg1 stays the leader: no standby is healthy
               -> check its disks
            """
        #expect(fake.output.contains(wanted), "\(fake.output)")
    }

    @Test func `list shows the own check, and leaves past stalls to doctor`() async {
        let fake = Self.cluster(
            own: [1: Self.passing.merging(Self.shortStalls(longest: 2440)), 2: Self.failing, 3: Self.passing])
        #expect(await fake.run("list", url) == 0)
        let wanted = """
             health_check has failed 2 times in a row on pg2: exit status 1: no route
               -> run the check on that host as the agent's user
             health_check passes on pg1 and pg3

            """
        #expect(fake.output.hasSuffix(wanted), "\(fake.output)")
    }

    @Test func `a standby in the state unknown has neither position nor lag`() async throws {
        let fake = Self.cluster(own: [2: Self.stall(), 3: Self.failing], unknown: [2])
        #expect(await fake.run("list", "-f", "json", url) == 0)
        let rows = try #require(try JSONValue.parse(fake.output).array)
        #expect(rows.map { $0["State"]?.string } == ["running", "unknown", "streaming"])
        #expect(rows.map { $0["Replay LSN"]?.string } == [nil, "unknown", "0/4000060"])
        #expect(rows.map { $0["Replay Lag"]?.integer } == [nil, nil, 0])
        #expect(rows.map { $0["Stall"]?.string } == [nil, Self.reason, nil])
        #expect(rows.map { $0["Health check"]?.string } == [nil, nil, "failing"])
    }

    @Test func `standbys have no lag while the position of the leader is unknown`() async throws {
        let fake = Self.cluster(unknown: [1])
        #expect(await fake.run("list", "-f", "json", url) == 0)
        let rows = try #require(try JSONValue.parse(fake.output).array)
        #expect(rows.map { $0["Replay LSN"]?.string } == [nil, "0/4000060", "0/4000060"])
        #expect(rows.compactMap { $0["Replay Lag"] }.isEmpty)
    }

    @Test func `absurd values from a member are limited`() async throws {
        let fake = Self.cluster(own: [1: Self.shortStalls(longest: .max), 2: ["stall": ["reason": 7]]])
        #expect(await fake.run("list", url) == 0)
        #expect(try await Self.report(fake).findings().contains { $0.text.contains("(the longest 604800 s)") })
        #expect(fake.output.contains(" pg2 has been stalled: no reason is given\n"), "\(fake.output)")
    }

    @Test func `the page shows a stall as a problem, and short stalls as a note`() async throws {
        let fake = Self.cluster(own: [1: Self.shortStalls(longest: 1000), 2: Self.stall()], unknown: [2])
        let report = try await Self.report(fake)
        let document = PresentState(report: report, servedBy: "pg1").document(at: WallTime(seconds: 0))
        let problem = "pg2 has been stalled since \(Self.since): \(Self.reason): check its disks and the kernel's log"
        #expect(document["problems"] == [.string(problem)])
        #expect(document["notes"]?.array?.first?.string?.hasPrefix("pg1 had 3 stalls") == true)
        let members = try #require(document["members"]?.array)
        #expect(members.map { $0["state"]?.string } == ["running", "unknown, stalled", "streaming"])
        #expect(members.map { $0["healthy"]?.bool } == [true, false, true])
        #expect(members.map { $0["lag_bytes"]?.integer } == [nil, nil, 0])
    }

    // MARK: - what-if

    @Test(arguments: [
        ("{}", 20, false), (#"{"primary_stall_timeout":"5s"}"#, 5, true),
        (#"{"primary_stall_timeout":"1h"}"#, 3600, true),
    ])
    func `a stalled leader is replaced after the limit`(configuration: String, limit: Int, mayLose: Bool) async throws {
        let fake = Self.cluster(configuration: configuration)
        #expect(await fake.run("what-if", "--stall-leader", "-f", "json", url) == 0, "\(fake.output)")
        let document = try JSONValue.parse(fake.output)
        #expect(document["stalled"] == ["pg1"])
        #expect(document["next_leaders"] == ["pg2"])
        #expect(document["may_lose_commits"]?.bool == mayLose)
        let seconds = try #require(document["seconds_without_writes"]?.integer)
        #expect((limit...(limit + 10)).contains(Int(seconds)))
        #expect(fake.changes.isEmpty)
    }

    @Test(arguments: [("{}", "pg1", 8), (#"{"primary_start_timeout":0}"#, "pg2", 2)])
    func `a crash costs a recovery or a failover`(configuration: String, next: String, seconds: Int64) async throws {
        let fake = Self.cluster(configuration: configuration)
        #expect(await fake.run("what-if", "--crash", url) == 3)
        #expect(fake.complaints.contains("specify its configuration file"), "\(fake.complaints)")
        let recovery = CrashRecovery(files: 60_000, walBytes: 400 << 20, syncMethod: "fsync")
        let store = StoreSection(name: "etcd3", node: ConfigurationNode(.map([]), at: SourceMark(source: "pg1.yml")))
        fake.facts = DoctorFacts(
            complaints: [], settings: Settings(scope: "demo", name: "pg1", store: store),
            host: HostFacts(crashRecovery: recovery))
        #expect(await fake.run("what-if", "--crash", "-f", "json", "-c", "pg1.yml", url) == 0, "\(fake.complaints)")
        let picture = try JSONValue.parse(fake.output)
        #expect(picture["next_leaders"]?.array?.first?.string == next)
        #expect(picture["seconds_without_writes"]?.integer == seconds)
    }

    @Test(arguments: [
        (#"{"primary_stall_timeout":0}"#, ["pg1"]), (#"{"pause":true}"#, ["pg1"]), ("{}", ["pg1", "pg2"]),
    ])
    func `a stalled leader stays if no member may replace it`(configuration: String, stalled: [String]) async {
        let fake = Self.cluster(configuration: configuration)
        let options: [String] = stalled.map { "--stall=\($0)" }
        #expect(await fake.run(["what-if", url] + options) == 1)
        #expect(
            fake.output.hasPrefix(
                "pg1 would remain the leader.\nNo commit would be acknowledged as long as pg1 is stalled.\n"),
            "\(fake.output)")
    }

    @Test func `a stalled standby does not stop asynchronous commits`() async {
        let fake = Self.cluster()
        #expect(await fake.run("what-if", "--stall", "pg2", url) == 0)
        #expect(fake.output.hasPrefix("pg1 would remain the leader.\nCommits would continue.\n"), "\(fake.output)")
    }

    @Test func `a standby that is stalled now is no successor`() async {
        let fake = Self.cluster(own: [2: Self.stall()])
        #expect(await fake.run("what-if", "--stall-leader", url) == 1)
        #expect(fake.output.contains("It would not step down: no healthy standby can be promoted.\n"), "\(fake.output)")
        #expect(fake.output.contains("(pg2 is stalled, and is assumed to remain stalled)"), "\(fake.output)")
    }

    @Test func `a leader that runs Patroni does not give way`() async {
        let fake = Self.cluster(isPatroni: true)
        #expect(await fake.run("what-if", "--stall-leader", url) == 1)
        #expect(fake.output.contains("(pg1 runs Patroni, which does not detect"), "\(fake.output)")
    }

    // MARK: - doctor

    private static func outlook(_ fake: FakeCluster, _ configuration: JSONObject = [:]) async throws
        -> StallFacts.Outlook
    {
        let known = try await report(fake)
        return StallLook.outlook(known, configuration: configuration, history: nil)
    }

    private static func findings(_ facts: StallFacts) -> [DoctorFinding] {
        var store = StoreFacts(section: "etcd3")
        store.stalls = facts
        return DoctorRules.stalls(store)
    }

    private static func member(_ name: String, _ own: JSONObject) -> StallFacts.Member {
        StallFacts.Member(name: name, health: ReportedHealth(.object(own)))
    }

    @Test func `doctor promises a failover only if the rules allow one`() async throws {
        let healthy = try await Self.outlook(Self.cluster())
        #expect(healthy == .replaced(mayLoseCommits: false))
        let chosen = try await Self.outlook(Self.cluster(), ["primary_stall_timeout": "5s"])
        #expect(chosen == .replaced(mayLoseCommits: true))
        let patroni = try await Self.outlook(Self.cluster(isPatroni: true))
        #expect(patroni == .stays("pg1 runs Patroni"))
        let paused = try await Self.outlook(Self.cluster(), ["pause": true])
        #expect(paused == .stays("the cluster is paused"))
        let alone = try await Self.outlook(Self.cluster(own: [2: Self.stall()]))
        #expect(alone == .stays("no healthy standby can be promoted"))
        let members = [Self.member("pg1", [:]), Self.member("pg2", [:])]
        let finding = try #require(Self.findings(StallFacts(members: members, outlook: paused)).first)
        #expect(finding.grade == .warning)
        #expect(finding.text.hasSuffix("would not be replaced now: the cluster is paused"), "\(finding.text)")
    }

    @Test func `doctor reports stalled members and a failing check`() async throws {
        let fake = Self.cluster(own: [
            1: Self.stall(isExceeded: true, stays: "the cluster is paused"), 2: Self.stall(isExceeded: true),
            3: Self.failing,
        ])
        let found = DoctorRules.cluster(try await Self.report(fake))
        try #require(found.map(\.grade) == [.error, .warning, .warning])
        #expect(found[0].text.hasSuffix("\(Self.reason); pg1 stays the leader: the cluster is paused"))
        #expect(found[1].text.hasPrefix("pg2 has been stalled"))
        #expect(found[2].text.hasPrefix("health_check has failed 2 times in a row on pg3"))
    }

    @Test(arguments: [(10_000, false), (10_400, true)])
    func `doctor warns of a limit that is close to the stalls seen`(longest: Int, isClose: Bool) throws {
        let members = [
            Self.member("pg1", Self.shortStalls(longest: 1000)),
            Self.member("pg2", Self.shortStalls(longest: Int64(longest))),
        ]
        let finding = try #require(Self.findings(StallFacts(members: members)).last)
        #expect(finding.text.hasPrefix("pg2 had 3 stalls"))
        #expect((finding.grade == .warning) == isClose)
        let remedy = finding.remedy ?? ""
        #expect(remedy.contains("primary_stall_timeout=32s") == isClose)
    }

    // MARK: - explain

    /// Each of these would leave out the beginning of the stall, five minutes before the failover.
    @Test(arguments: [[], ["--at=2026-01-31T10:00:00Z"]] as [[String]])
    func `explain shows the stall that caused a failover`(options: [String]) async throws {
        func decisions(_ rows: [(String, String)]) -> String {
            let values = rows.enumerated().map { index, row -> JSONValue in
                ["sequence": .integer(Int64(index)), "at": .string("2026-01-31T\(row.0)Z"), "rule": .string(row.1)]
            }
            return JSONValue.array(values).serialized()
        }
        let fake = Self.cluster()
        let old = decisions([
            ("09:00:00", "stall.begin"), ("09:00:05", "stall.end"), ("09:55:00", "stall.begin"),
            ("09:55:20", "stall.stays"), ("10:00:00", "stall.giveWay"),
        ])
        let election = decisions(Array(repeating: ("10:00:01", "race.asking"), count: 20))
        for path in ["/decisions", "/decisions?kept=true"] {
            fake.answer("GET http://10.0.0.1:8008\(path)", old)
            fake.answer("GET http://10.0.0.2:8008\(path)", election)
        }
        #expect(await fake.run(["explain", "--format=json", url] + options) == 0)
        let rows = try #require(try JSONValue.parse(fake.output).array)
        let rules = rows.compactMap { $0["rule"]?.string }
        #expect(Array(rules.prefix(4)) == ["stall.begin", "stall.stays", "stall.giveWay", "race.asking"])
        #expect(rules.count == 23)
    }
}
