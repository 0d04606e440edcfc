import ClusterModel
import Testing

@testable import OperatorCLI

/// `plan`, `what-if` and `explain --at`. The forecasts themselves are tested with the simulator.
@Suite struct PlanTests {
    /// pg1 leads, pg2 streams, and pg3 may not lead.
    private static func cluster(
        silent: Set<Int> = [], expired: Set<Int> = [], standbyRole: JSONValue = "replica", sync: SyncState? = nil,
        configuration: String = #"{"ttl":30}"#
    ) -> FakeCluster {
        let fake = FakeCluster()
        var members: [JSONValue] = []
        for number in 1...3 where !expired.contains(number) {
            let base = "http://10.0.0.\(number):8008"
            var entry: JSONObject = [
                "name": .string("pg\(number)"), "role": number == 1 ? "leader" : standbyRole,
                "state": number == 1 ? "running" : "streaming", "api_url": .string(base + "/patroni"), "timeline": 1,
                "x_matriarch": ["fence": "guarded"],
            ]
            if number != 1 {
                entry["receive_lsn"] = "0/4000060"
                entry["lag"] = 0
            }
            let tags = number == 3 ? #","tags":{"nofailover":true}"# : ""
            if number == 3 { entry["tags"] = ["nofailover": true] }
            if number == 2 {
                entry["pending_restart"] = true
                entry["pending_restart_reason"] = ["max_connections": ["old_value": "100", "new_value": "200"]]
            }
            members.append(.object(entry))
            if silent.contains(number) {
                fake.silence("GET \(base)/patroni")
                continue
            }
            let position =
                number == 1
                ? #""role":"primary","xlog":{"location":67108960}"#
                : #""role":"replica","replication_state":"streaming","#
                    + #""xlog":{"received_location":67108960,"replayed_location":67108960}"#
            fake.answer(
                "GET \(base)/patroni",
                #"{"state":"running","timeline":1,"database_system_identifier":"7277","server_version":150018,"#
                    + position + tags + #","x_matriarch":{"fence":"guarded"}}"#)
        }
        let missing = JSONValue.array(expired.sorted().map { ["name": .string("pg\($0)")] })
        let report: JSONValue = [
            "members": .array(members), "scope": "demo",
            "x_matriarch": ["sync": sync?.storedValue() ?? .null, "missing_members": missing],
        ]
        fake.answer("GET /cluster", report.serialized())
        fake.answer("GET /config", configuration)
        fake.answer("GET /history", "[]")
        return fake
    }

    private static func document(_ fake: FakeCluster) throws -> JSONObject {
        try #require(try JSONValue.parse(fake.output).object, "\(fake.output) \(fake.complaints)")
    }

    @Test func planSwitchover() async throws {
        let fake = Self.cluster()
        #expect(await fake.run("plan", "switchover", url) == 0)
        #expect(fake.output.hasPrefix("pg2 would take over from pg1.\nNo commit would be lost."), "\(fake.output)")
        #expect(
            fake.output.contains("  pg2  could take over\n  pg3  is ineligible: its tags forbid a promotion\n"),
            "\(fake.output)")
        #expect(fake.output.contains("[switchover.release]"), "\(fake.output)")
        #expect(fake.changes.isEmpty)
    }

    /// PostgreSQL has started 5 s ago, and its receiver connects at its next attempt.
    @Test func aStandbyThatHasJustBeenRestartedIsWaitedFor() async {
        let fake = Self.cluster()
        func status(_ position: Int, _ more: String) -> String {
            #"{"state":"running","role":"replica","timeline":1,"database_system_identifier":"7277","#
                + #""postmaster_start_time":"2026-01-31 09:59:55.123456+00:00",\#(more)"server_version":150018,"#
                + #""xlog":{"received_location":\#(position),"replayed_location":\#(position)},"#
                + #""x_matriarch":{"fence":"guarded"}}"#
        }
        fake.answer(
            "GET http://10.0.0.2:8008/patroni", status(67_108_000, ""),
            status(67_108_960, #""replication_state":"streaming","#))
        #expect(await fake.run("plan", "switchover", url) == 0)
        #expect(fake.output.hasPrefix("pg2 would take over from pg1.\nNo commit would be lost."), "\(fake.output)")
        #expect(!fake.output.contains("is not streaming"))
    }

    @Test func aStandbyThatDoesNotStreamIsNamed() async {
        let fake = Self.cluster()
        fake.answer(
            "GET http://10.0.0.2:8008/patroni",
            #"{"state":"running","role":"replica","timeline":1,"xlog":{"received_location":67108000},"#
                + #""database_system_identifier":"7277","x_matriarch":{"fence":"guarded"}}"#)
        _ = await fake.run("plan", "switchover", url)
        #expect(fake.output.contains("(pg2 is not streaming, so it is assumed not to catch up)"), "\(fake.output)")
    }

    @Test func noFailuresAreInventedForAStoppedMember() async throws {
        let fake = Self.cluster()
        fake.answer(
            "GET http://10.0.0.3:8008/patroni",
            #"{"state":"stopped","role":"primary","database_system_identifier":"7277","x_matriarch":{"fence":"guarded"}}"#
        )
        #expect(await fake.run("what-if", "--lose", "pg1", "--format", "json", url) == 0)
        let document = try Self.document(fake)
        #expect(document["members"]?["pg3"] == "PostgreSQL is not running, and is assumed to stay down")
        #expect(!fake.output.contains("failed"), "\(fake.output)")
    }

    @Test func theClusterMayBeNamedFirst() async {
        let fake = Self.cluster()
        #expect(await fake.run(url, "plan", "switchover") == 0, "\(fake.complaints)")
    }

    @Test func planSwitchoverForPrograms() async throws {
        let fake = Self.cluster()
        #expect(await fake.run("plan", "switchover", "demo", "--candidate", "pg3", "--force", "-f", "json", url) == 1)
        let document = try Self.document(fake)
        #expect(
            document.members.map(\.key) == [
                "possible", "answer", "leader", "next_leaders", "may_lose_commits", "seconds_without_writes",
                "candidates", "refused", "decisions", "sentences", "obstacles", "remarks",
            ])
        #expect(document["possible"] == false)
        #expect(document["answer"]?.string?.contains("no good candidates") == true)
        #expect(document["candidates"] == ["pg2"])
        #expect(document["refused"] == ["pg3": "its tags forbid a promotion"])
    }

    @Test func planFailoverNeedsACandidate() async {
        let fake = Self.cluster()
        #expect(await fake.run("plan", "failover", url) == 2)
        #expect(fake.complaints.contains("give --candidate with one of pg2, pg3"))
        #expect(await fake.run("plan", "failover", "--candidate", "pg2", url) == 0)
        #expect(fake.output.hasPrefix("pg2 would take over from pg1."), "\(fake.output)")
        #expect(fake.changes.isEmpty)
    }

    private static let quorum = #"{"ttl":30,"synchronous_mode":"quorum"}"#
    private static let twoVoters = SyncState(leader: "pg1", quorum: 1, standbys: ["pg2", "pg3"])
    private static let oneVoter = SyncState(leader: "pg1", standbys: ["pg2"])

    /// Without `sync`, the report is that of Patroni.
    @Test(arguments: [[], [1], [3], [1, 3]] as [Set<Int>], [twoVoters, nil])
    func aFailoverWithoutTheOtherVoterMayLoseCommits(expired: Set<Int>, sync: SyncState?) async throws {
        let fake = Self.cluster(
            silent: [1, 3], expired: expired, standbyRole: "quorum_standby", sync: sync, configuration: Self.quorum)
        #expect(await fake.run("plan", "failover", "--candidate", "pg2", "-f", "json", url) == 0, "\(fake.output)")
        let document = try Self.document(fake)
        #expect(document["next_leaders"] == ["pg2"])
        #expect(document["may_lose_commits"] == true)
        #expect(fake.output.contains("inferred from the members' roles") == (sync == nil), "\(fake.output)")
    }

    @Test func aFailoverToTheOnlyVoterLosesNothing() async throws {
        let fake = Self.cluster(
            silent: [1], expired: [3], standbyRole: "quorum_standby", sync: Self.oneVoter, configuration: Self.quorum)
        #expect(await fake.run("plan", "failover", "--candidate", "pg2", "-f", "json", url) == 0, "\(fake.output)")
        #expect(try Self.document(fake)["may_lose_commits"] == false)
    }

    @Test(arguments: [[], [1]] as [Set<Int>], [twoVoters, oneVoter])
    func anElectionWaitsForAMissingVoterThatTheLeaderCannotRemove(silent: Set<Int>, sync: SyncState) async {
        let fake = Self.cluster(
            silent: silent, expired: [3], standbyRole: "quorum_standby", sync: sync, configuration: Self.quorum)
        _ = await fake.run("what-if", "--lose", "pg1", url)
        let isElected = silent.isEmpty || sync == Self.oneVoter
        #expect(fake.output.contains("pg2 would become the leader") == isElected, "\(fake.output)")
    }

    @Test(arguments: [[], [3]] as [Set<Int>])
    func nothingIsPromisedWithoutTheKeySync(expired: Set<Int>) async throws {
        let fake = Self.cluster(
            silent: [1], expired: expired, standbyRole: "quorum_standby", configuration: Self.quorum)
        let status = await fake.run("what-if", "--lose", "pg1", "-f", "json", url)
        #expect(status == (expired.isEmpty ? 0 : 1), "\(fake.output)")
        #expect(try Self.document(fake)["may_lose_commits"] == true)
    }

    @Test(arguments: ["on", "local"])
    func withoutALeaderTheStandbysTellWhetherCommitsWait(value: String) async throws {
        let fake = Self.cluster(
            expired: [1, 3], standbyRole: "sync_standby", sync: Self.oneVoter,
            configuration: #"{"ttl":30,"synchronous_mode":true,"pause":true}"#)
        fake.answer(
            "GET http://10.0.0.2:8008/patroni",
            #"{"state":"running","role":"replica","timeline":1,"database_system_identifier":"7277","#
                + #""xlog":{"received_location":67108960,"replayed_location":67108960},"#
                + #""x_matriarch":{"fence":"guarded","synchronous_commit":"\#(value)"}}"#)
        #expect(await fake.run("plan", "failover", "--candidate", "pg2", "-f", "json", url) == 0, "\(fake.output)")
        #expect(try Self.document(fake)["may_lose_commits"] == .bool(value == "local"))
    }

    @Test(arguments: [["plan", "failover", "--candidate", "pg2"], ["what-if", "--lose", "pg1"]])
    func noDurationIsGivenForAnOutageThatHasBegun(command: [String]) async throws {
        let fake = Self.cluster(
            silent: [1], expired: [3], standbyRole: "quorum_standby", sync: Self.oneVoter, configuration: Self.quorum)
        #expect(await fake.run(command + ["-f", "json", url]) == 0, "\(fake.output)")
        #expect(try Self.document(fake)["seconds_without_writes"] == .null)
    }

    @Test func commitsMayBeOnlyOnMembersThatAreAlreadyLost() async throws {
        let fake = Self.cluster(
            expired: [1, 3], standbyRole: "quorum_standby", sync: Self.twoVoters, configuration: Self.quorum)
        #expect(await fake.run("what-if", "--lose-store", "-f", "json", url) == 1, "\(fake.output)")
        #expect(try Self.document(fake)["may_lose_commits"] == true)
    }

    @Test func aMissingConfigurationIsExplained() async {
        let fake = FakeCluster.three()
        fake.answer("GET /config", status: 502, "")
        #expect(await fake.run("plan", "failover", "--candidate", "pg2", url) == 3, "\(fake.output)")
        #expect(fake.complaints.contains("the store has no key `config`"), "\(fake.complaints)")
    }

    @Test func aLeaderThatOnlyTheSimulationHasElectedIsNotReported() async {
        let fake = Self.cluster(expired: [1])
        #expect(await fake.run("plan", "failover", "--candidate", "pg2", url) == 3, "\(fake.output)")
        #expect(fake.complaints.contains("cannot reproduce why"))
    }

    @Test func planRestart() async throws {
        let fake = Self.cluster()
        #expect(await fake.run("plan", "restart", url) == 0)
        #expect(fake.output.hasPrefix("In this order: pg2, pg3, pg1.\n"), "\(fake.output)")
        #expect(
            fake.output.contains("pg2  restarts; a restart is pending: max_connections: 100->200"), "\(fake.output)")
        #expect(
            fake.output.contains(
                "pg1  restarts and stays the leader; writes stop during the restart; no restart is pending"))
        #expect(fake.output.contains("If pg1 failed to start, pg2 would take over."), "\(fake.output)")
        let pending = Self.cluster()
        #expect(await pending.run("plan", "restart", "--pending", "-f", "json", url) == 0)
        let rows = try #require(try Self.document(pending)["restarts"]?.array)
        #expect(rows.map { $0["member"] } == ["pg2"])
        #expect(fake.changes.isEmpty && pending.changes.isEmpty)
    }

    @Test func whatIf() async throws {
        let fake = Self.cluster()
        #expect(await fake.run("what-if", "--lose", "pg1", "-f", "json", url) == 0)
        let document = try Self.document(fake)
        #expect(document["next_leaders"] == ["pg2"])
        #expect(document["takes_writes"] == true)
        #expect(document["may_lose_commits"] == true)
        #expect(document["must_not_be_lost_next"] == ["pg2"])
        let both = Self.cluster()
        #expect(await both.run("what-if", "--lose", "pg1", "--lose", "pg2", url) == 1)
        #expect(
            both.output.hasPrefix("The cluster would have no leader.\nNo commit would be acknowledged any more."),
            "\(both.output)")
        #expect(both.output.contains("  pg3  not taking part in the election, because of the tag"), "\(both.output)")
    }

    @Test func aMemberThatDoesNotAnswerCountsAsLost() async {
        let fake = Self.cluster(silent: [2])
        #expect(await fake.run("plan", "switchover", url) == 1)
        #expect(fake.output.contains("(pg2 does not respond, so it is assumed to be down)"), "\(fake.output)")
        #expect(fake.output.contains("pg2  is ineligible: does not respond"), "\(fake.output)")
    }

    @Test func withoutMembersTheStoreCounts() async {
        let fake = Self.cluster(silent: [1, 2, 3])
        #expect(await fake.run("what-if", "--lose", "pg1", url) == 0)
        #expect(fake.output.hasPrefix("pg2 would become the leader.\n"), "\(fake.output)")
        #expect(fake.output.contains("(No member responds: the simulation uses their last state in the store)"))
    }

    @Test(arguments: ["switchover", "failover", "restart"]) func help(command: String) async {
        let fake = FakeCluster()
        #expect(await fake.run("plan", command, "--help") == 0)
        #expect(fake.output.contains("USAGE: matriarch plan \(command) ["), "\(fake.output)")
    }

    @Test(arguments: [
        (["what-if", url], "specify what is lost"), (["what-if", "--lose", "pg9", url], "has no member 'pg9'"),
        (["what-if", "--stall", "pg9", url], "has no member 'pg9'"),
        (["explain", "--at", "soon", url], "'soon' is not a time"),
        (["explain", "--at", "now", "--follow", url], "cannot be combined"),
    ]) func wrongUse(arguments: [String], complaint: String) async {
        let fake = Self.cluster()
        #expect(await fake.run(arguments) != 0)
        #expect(fake.complaints.contains(complaint), "\(fake.complaints)")
    }

    /// Whatever members and the store say, it ends, and nothing traps.
    @Test(arguments: [
        #"{"ttl":31536000}"#, #"{"synchronous_mode":"quorum","synchronous_node_count":10000}"#,
        #"{"maximum_lag_on_failover":-1,"slots":{"a":{"type":"logical"}}}"#, "{}",
    ]) func strangeConfigurations(configuration: String) async {
        let fake = Self.cluster(configuration: configuration)
        fake.answer("GET /history", #"[[4294967294,9223372036854775807,"x"],[1,1,"x"]]"#)
        _ = await fake.run("what-if", "--lose", "pg1", url)
        #expect(fake.output.contains("lead"), "\(fake.output) \(fake.complaints)")
    }

    // MARK: - explain --at

    @Test func explainATime() async {
        let fake = Self.cluster()
        func decision(_ at: String) -> String {
            #"{"sequence":1,"at":"\#(at)","rule":"r","weight":"action","text":"at \#(at)","facts":{}}"#
        }
        fake.answer(
            "GET http://10.0.0.1:8008/decisions?kept=true",
            "["
                + ["2026-01-31T09:00:00Z", "2026-01-31T10:00:30Z", "2026-01-31T11:00:00Z"].map(decision)
                .joined(separator: ",") + "]")
        fake.answer("GET http://10.0.0.2:8008/decisions?kept=true", "[\(decision("2026-01-31T11:00:00Z"))]")
        fake.answer("GET http://10.0.0.3:8008/decisions?kept=true", "[]")
        #expect(await fake.run("explain", "--at", "2026-01-31T10:00:00Z", url) == 0)
        #expect(fake.output == "2026-01-31 10:00:30.000Z  pg1  at 2026-01-31T10:00:30Z [r]\n")
        #expect(fake.complaints.contains("the record of pg2 is complete from 2026-01-31T11:00:00Z"))
        #expect(fake.complaints.contains("pg3 has kept no decisions"))
        #expect(!fake.complaints.contains("pg1"))
    }
}
