import ClusterModel
import Testing

@testable import OperatorCLI

/// What `list`, `explain` and `history` say when something is broken. pg1 leads, unless the test says otherwise.
struct BadDayTests {
    private let fake = FakeCluster.three()

    private func member(_ number: Int, _ fields: JSONObject, now: JSONObject? = nil) {
        let usual: JSONObject = ["state": "running", "replication_state": number == 1 ? .null : "streaming"]
        fake.answer("GET http://10.0.0.\(number):8008/patroni", JSONValue.object(usual.merging(fields)).serialized())
        let decisions: JSONValue = ["decisions": [], "now": now.map(JSONValue.object) ?? .null]
        fake.answer("GET http://10.0.0.\(number):8008/decisions", decisions.serialized())
    }

    private func list() async -> String {
        #expect(await fake.run("list", url) == 0)
        return fake.output
    }

    @Test(arguments: [
        (12_000, "pg1 has not responded for 12 s (connection refused). If it is down, its lease expires within 18 s"),
        (300_000, "pg1 has not responded for 5 min (connection refused). It still renews its lease"),
    ])
    func `a leader that does not respond is not shown as running`(silence: Int64, text: String) async {
        fake.silence("GET http://10.0.0.1:8008/patroni")
        member(2, ["details": ["silent_ms": ["pg1": .integer(silence)]]])
        let output = await list()
        #expect(output.contains("| unknown, no response |") && output.contains(text), "\(output)")
        #expect(!output.contains("running"), "\(output)")
    }

    @Test func `a member that only this command cannot reach keeps its state`() async throws {
        fake.silence("GET http://10.0.0.2:8008/patroni")
        #expect(await fake.run("list", "-f", "json", url) == 0)
        let rows = try #require(try JSONValue.parse(fake.output).array)
        #expect(rows.map { $0["State"]?.string } == ["running", "streaming", "streaming"])
        #expect(rows.map { $0["Findings"]?.array?.first?["code"]?.string } == [nil, "unreachable", nil])
    }

    @Test func `a full disk is named, with the reason why the leader stays`() async {
        member(
            1, ["details": ["short_disk": ["path": "/data", "free_bytes": 0]]],
            now: ["rule": "leader.stay", "weight": "warning", "text": "this member stays the leader until noon"])
        let output = await list()
        #expect(output.contains("pg1: the disk of /data is full") && output.contains("until noon"), "\(output)")
    }

    @Test func `commits that wait for an operator's own list of standbys are reported`() async {
        let text = "Commits wait, because pg1 lacks 1 standby that synchronous_standby_names requires"
        fake.answer("GET /config", "{}")
        member(1, ["details": ["lacking_standbys": 1]])
        let output = await list()
        #expect(output.contains(text) && output.contains("postgresql.base.conf"), "\(output)")
    }

    @Test(arguments: [(false, "local"), (true, "on")])
    func `a list of standbys is not blamed if no commit waits for it, or if the leader maintains it`(
        isSynchronous: Bool, synchronousCommit: String
    ) async {
        fake.answer("GET /config", #"{"synchronous_mode":\#(isSynchronous)}"#)
        member(
            1, ["details": ["lacking_standbys": 1], "x_matriarch": ["synchronous_commit": .string(synchronousCommit)]])
        let output = await list()
        #expect(!output.contains("synchronous_standby_names"), "\(output)")
    }

    @Test func `a start that fails is quoted, with the time of the next attempt`() async {
        member(
            2, ["state": "start failed"],
            now: ["rule": "job.backoff", "text": "waiting", "retry_ms": 8000, "failure": "FATAL: no such library"])
        let output = await list()
        let wanted = """
             PostgreSQL on pg2 is not up (start failed)
               Its agent reports: waiting (in 8 s)
               The last attempt has failed: FATAL: no such library
               -> Fix the cause
            """
        #expect(output.contains(wanted), "\(output)")
    }

    @Test func `the findings do not add to the lines that scripts count`() async {
        member(2, ["replication_state": .null], now: ["rule": "follow.notStreaming", "text": "not yet streaming"])
        let below = await list().split(separator: "\n").filter { $0.hasPrefix(" ") }.joined()
        #expect(below.contains("pg2 does not stream WAL") && !below.contains("streaming"), "\(below)")
    }

    @Test func `without the store, list and explain show what the agent knows`() async {
        fake.answer("GET /cluster", status: 502, "")
        fake.answer(
            "GET /cluster?outdated=true",
            #"{"members":[{"name":"pg1","role":"replica","state":"running"}],"x_matriarch":{"outdated":true}}"#)
        member(
            1, ["details": ["store_silent_ms": 40_000]], now: ["rule": "store.waiting", "store_trouble": "no quorum"])
        let output = await list()
        #expect(
            output.contains("The store has been unreachable for at least 40 s") && output.contains("no quorum"),
            "\(output)")
        #expect(output.contains("until a majority of them is up"), "\(output)")
        #expect(await fake.run("explain", url) == 0)
        #expect(await fake.run("switchover", "--force", url) == 1)
        #expect(fake.complaints.contains("the member cannot read the store"), "\(fake.complaints)")
        #expect([output, fake.complaints].allSatisfy { $0.contains("Writes without the store") }, "\(fake.complaints)")
    }

    @Test func `a store that refuses is not called unreachable`() async {
        member(2, ["details": ["store_silent_ms": 40_000, "store_refusal": "cannot create /x: no quota"]])
        let output = await list()
        #expect(output.contains("The store refuses a request of pg2") && output.contains("/x: no quota"), "\(output)")
        #expect(!output.contains("not reached"), "\(output)")
    }

    @Test func `statistics of the past week are left to doctor`() async {
        member(2, ["x_matriarch": ["leader_silences": ["last_days": 1]]])
        #expect(await !list().contains("7 days"))
    }

    @Test func `history says why each leader changed, and completes a row that a restore has brought back`()
        async throws
    {
        func decision(_ time: String, _ rule: JSONValue, _ facts: JSONValue = [:]) -> JSONValue {
            ["at": .string("2026-01-31T\(time)Z"), "rule": rule, "facts": facts]
        }
        let asked: JSONValue = [
            "request": "POST /switchover", "operator": "ann", "reason": "new kernel", "status": 200,
        ]
        let decisions: [[JSONValue]] = [
            [
                decision("09:00:00", "operator.request", asked), decision("09:00:01", "switchover.confirm"),
                decision("10:00:30", "leader.none", ["before": "pg2"]), decision("10:00:31", "lease.acquired"),
                decision("11:00:00", "restore.committed"), decision("12:00:00", "primary.startAsStandby"),
            ],
            [
                decision("09:00:02", "leader.none", ["before": "pg1"]), decision("09:00:03", "lease.acquired"),
                decision("09:00:04", "promote.done", ["timeline": 2]),
            ],
        ]
        for (index, kept) in decisions.enumerated() {
            fake.answer("GET http://10.0.0.\(index + 1):8008/decisions", JSONValue.array(kept).serialized())
        }
        fake.answer(
            "GET /history",
            #"[[1,9,"x"],[2,19,"x","2026-01-31T10:00:32Z","pg1"],[3,29,"x","2026-01-31T11:00:00Z","pg1"],"#
                + #"[4,39,"x","2026-01-31T12:00:09Z","pg1"]]"#)
        #expect(await fake.run("history", "-f", "json", url) == 0)
        let rows = try #require(try JSONValue.parse(fake.output).array)
        #expect(rows.map { $0["New Leader"]?.string } == ["pg2", "pg1", "pg1", "pg1"])
        #expect(
            rows.map { $0["Cause"]?.string } == [
                "switchover requested by ann: new kernel", "failover: pg2 stopped responding", "in-place restore",
                "no failover: pg1 promoted its PostgreSQL again after it was down",
            ])
    }
}
