import ClusterModel
import Testing

@testable import OperatorCLI

/// `matriarch list --all`.
@Suite struct ListAllTests {
    private static let store = "--dcs-url=zookeeper://10.0.0.9/service"

    /// A member's key as Patroni writes it.
    private static func member(_ changes: JSONObject = [:]) -> String {
        let standby: JSONObject = [
            "state": "running", "role": "replica", "version": "4.0.4", "timeline": 2, "xlog_location": 1_073_741_824,
            "replication_state": "streaming",
        ]
        return JSONValue.object(standby.merging(changes)).serialized()
    }

    /// The keys of a healthy cluster, with changes. An empty value removes a key.
    private static func cluster(_ name: String, _ changes: [String: String] = [:]) -> [(String, String)] {
        let healthy = [
            "initialize": "7277000000000000001", "config": "{}", "leader": "pg1", "status": #"{"optime":1075838976}"#,
            "members/pg1": member(["role": "primary", "replication_state": .null]), "members/pg2": member(),
        ]
        return healthy.merging(changes) { $1 }.filter { !$0.value.isEmpty }.map { ("\(name)/\($0.key)", $0.value) }
    }

    private func fake(_ keys: [(String, String)]) -> FakeCluster {
        let fake = FakeCluster()
        fake.store = MemoryStore(Dictionary(uniqueKeysWithValues: keys))
        return fake
    }

    @Test func `the worst cluster comes first and decides the exit status`() async {
        let fake = fake(
            Self.cluster("a") + Self.cluster("b", ["config": #"{"pause":true}"#]) + Self.cluster("c", ["denied": "x"])
                + Self.cluster("d", ["leader": "", "members/pg1": ""]) + [("other/program", "x")])
        #expect(await fake.run("list", "--all", "--store-only", Self.store) == 2)
        #expect(
            fake.output == """
                + Namespace: /service/demo/ --+----+---------+-----+-------+------------+------------+--------------+----------+--------+-----------+
                | Cluster | Status   | Leader | TL | Members | Lag | Agent | PostgreSQL | Failover   | Store outage | Archived | Backup | Rehearsal |
                +---------+----------+--------+----+---------+-----+-------+------------+------------+--------------+----------+--------+-----------+
                | d       | critical |        |    |       1 |   2 |       |            |            |              |          |        |           |
                | c       | unknown  |        |    |         |     |       |            |            |              |          |        |           |
                | b       | warning  | pg1    |  2 |       2 |   2 |       |            | impossible | survives     |          |        |           |
                | a       | ok       | pg1    |  2 |       2 |   2 |       |            | may lose   | stops        |          |        |           |
                +---------+----------+--------+----+---------+-----+-------+------------+------------+--------------+----------+--------+-----------+
                 d: The cluster has no leader
                   -> unless an election is under way, `matriarch explain --cluster d --dcs-url zookeeper://10.0.0.9/service` shows why no member takes over
                 c: access denied
                 b: Maintenance mode: on
                   -> there is no failover until you run `matriarch resume --cluster b --dcs-url zookeeper://10.0.0.9/service`
                 4 clusters: 1 critical, 1 unknown, 1 warning, 1 ok

                """)
        #expect(fake.calls.isEmpty)
    }

    private static let rows: [([String: String], Int32, [String])] = [
        ([:], 0, []),
        (["members/pg2": member(["version": "2.1.7", "replication_state": .null])], 0, []),
        (["members/pg3": member(["replay_lsn": 1, "tags": ["nofailover": true]])], 0, []),
        (["members/pg2": member(["replication_state": .null])], 1, ["pg2 is not streaming"]),
        (["members/pg2": member(["timeline": 1])], 1, ["pg2 is on timeline 1"]),
        (["members/pg2": member(["xlog_location": 2_097_152])], 1, ["pg2 lags by \(FreeSpace.size(1 << 30))"]),
        (["members/pg2": member(["state": "stopped"])], 1, ["no standby can be promoted", "pg2: stopped"]),
        (["members/pg2": member(["pending_restart": true])], 1, ["pending restart: pg2"]),
        (["status": #"{"x_matriarch":{"roster":{"members":[{"name":"pg3"}]}}}"#], 1, ["pg3 is missing"]),
        (["members/pg2": ""], 1, ["no standby"]),
        (["config": #"{"synchronous_mode":true}"#], 1, ["no synchronous standby"]),
        (
            ["status": #"{"x_matriarch":{"slot_warnings":[{"slot":"s","kind":"lost","timeline":2,"lsn":"0/1"}]}}"#], 1,
            ["the logical slot s was lost in a failover"]
        ),
        (["leader": "", "members/pg1": "", "members/pg2": ""], 2, ["no members"]),
        (["members/pg1": ""], 2, ["the leader has no member key"]),
        (["members/pg1": member(["state": "crashed"])], 2, ["the leader's state is crashed"]),
        (["members/pg1": member()], 2, ["the leader has not been promoted"]),
        (["members/pg1": member(["role": "primary", "x_matriarch": ["stall": "lasting"]])], 1, ["pg1 is stalled"]),
        (["members/pg1": member(["role": "primary", "x_matriarch": ["stall": "disabling"]])], 2, ["pg1 is stalled"]),
        (
            ["restart": RollingRestartRecord(id: "1", .init(), at: WallTime(seconds: 0)).stoppedText], 1,
            ["a rolling restart has stopped"]
        ),
        (
            [
                "config": #"{"standby_cluster":{"host":"far"}}"#,
                "members/pg1": member(["role": "standby_leader", "replication_state": .null]),
            ], 1, ["pg1 receives no WAL from the cluster that this one follows"]
        ),
        (["config": "[]"], 3, ["invalid key config: not a JSON object"]),
    ]

    @Test(arguments: rows)
    func `each problem is reported`(changes: [String: String], status: Int32, problems: [String]) async throws {
        let fake = fake(Self.cluster("a", changes))
        #expect(await fake.run("list", "--all", "--store-only", Self.store, "--format=json") == status)
        #expect(try JSONValue.parse(fake.output).array?.first?["Problems"]?.array?.compactMap(\.string) == problems)
    }

    @Test func `the limit of the lag can be changed`() async {
        #expect(await fake(Self.cluster("a")).run("list", "--all", "--store-only", Self.store, "--max-lag=1") == 1)
    }

    @Test func `a huge or invalid value does not spoil the table`() async {
        let fake = fake(Self.cluster("a", ["leader": "\u{1B}" + String(repeating: "x", count: 100_000)]))
        #expect(await fake.run("list", "--all", "--store-only", Self.store) == 2)
        #expect(fake.output.count < 4000 && !fake.output.contains("\u{1B}"))
    }

    @Test func `an empty namespace is not healthy`() async {
        let fake = fake([])
        #expect(await fake.run("list", "--all", "--store-only", Self.store) == 3)
        #expect(fake.complaints.contains("no clusters found"))
    }

    @Test(arguments: [
        ["--all", url], ["--all", store, "demo"], ["--max-lag=1", url], ["--store-only", url],
        ["--all", "--cluster=a"],
    ])
    func `wrong arguments are refused`(arguments: [String]) async {
        #expect(await fake(Self.cluster("a")).run(["list"] + arguments) == 2)
    }
}

extension RollingRestartRecord {
    fileprivate var stoppedText: String {
        var record = self
        record.state = .stopped
        return record.storedValue().serialized()
    }
}
