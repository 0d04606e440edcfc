import ClusterModel
import ClusterReports
import HighAvailability
import Testing

/// What `doctor`, `plan` and `what-if` report about logical slots, subscriptions and `synchronous_commit`.
struct FailoverRiskTests {
    /// pg1 leads on PostgreSQL 18 in synchronous mode. The client of its slot `s` waits for pg2, which has a copy.
    struct Cluster {
        var configuration: JSONObject = ["synchronous_mode": true]
        var version: Int64 = 180_006
        var synchronousCommit = "on"
        var leader = LogicalReplicationStatus()
        var standby = LogicalReplicationStatus()
        var awaited: AwaitedStandbys?
        var patroniMember: String?
        var standbyTags = JSONObject()

        init() {
            leader.slots = [.init("s", isFailover: true, isPermanent: true)]
            (leader.maintenance, leader.awaitedSlots) = (.managed, ["pg2"])
            standby.readyCopies = ["s"]
        }

        mutating func useAsynchronousList() {
            configuration = ["manage_synchronized_standby_slots": true]
            awaited = AwaitedStandbys(leader: "pg1", standbys: ["pg2"])
        }

        mutating func subscribe(_ value: SynchronousCommit) {
            leader.slots = []
            leader.subscriptions = [Subscription(name: #""My sub""#, database: "shop", synchronousCommit: value)]
        }

        func risks() throws -> [FailoverRisk] {
            let entries = [("pg1", "leader"), ("pg2", "replica")].map { (name: String, role: String) -> JSONValue in
                let own: JSONObject = name == patroniMember ? [:] : ["fence": "guarded"]
                return [
                    "name": .string(name), "role": .string(role), "tags": .object(name == "pg2" ? standbyTags : [:]),
                    "x_matriarch": .object(own),
                ]
            }
            var report = try #require(ClusterReport(["members": .array(entries)] as JSONValue))
            report.awaited = awaited
            for (index, status) in [leader, standby].enumerated() {
                let own: JSONValue = [
                    "logical_replication": .object(status.json), "synchronous_commit": .string(synchronousCommit),
                ]
                report.members[index].status = MemberReport(["server_version": .integer(version), "x_matriarch": own])
            }
            return report.failoverRisks(configuration: configuration)
        }
    }

    /// A change to the cluster, and parts of the text and the remedy of each statement. No remedy: there is no risk.
    struct Row: Sendable, CustomTestStringConvertible {
        var testDescription: String
        var expected: [(text: String, remedy: String?)]
        var change: @Sendable (inout Cluster) -> Void

        init(_ name: String, _ expected: (String, String?)..., change: @escaping @Sendable (inout Cluster) -> Void) {
            (testDescription, self.expected, self.change) = (name, expected, change)
        }
    }

    static let slots: [Row] = [
        Row("protected", ("slot s is protected in a failover", nil)) { _ in },
        Row("protected in asynchronous mode", ("slot s is protected", nil)) { $0.useAsynchronousList() },
        Row("no slot") { $0.leader.slots = [] },
        Row("before 17", ("before version 17", "upgrade")) { $0.leader.maintenance = .unsupported },
        Row("before 17, not listed", ("exists only on pg1", "under `slots`"), ("before version 17", "upgrade")) {
            ($0.leader.maintenance, $0.leader.slots) = (.unsupported, [.init("s")])
        },
        Row("a client's own slot", ("exists only on pg1", "failover = true"), ("not a failover slot", "`slots`")) {
            $0.leader.slots = [.init("s")]
        },
        Row("a client's own failover slot", ("is protected", nil)) { $0.leader.slots[0].isPermanent = false },
        Row("listed, but in use", ("not a failover slot", "disconnect")) { $0.leader.slots[0].isFailover = false },
        Row("asynchronous mode", ("off by default in asynchronous mode", "only the standbys")) {
            ($0.configuration, $0.leader.maintenance) = ([:], .off)
        },
        Row("turned off", ("standby_slots is off.", "manage_synchronized_standby_slots=true")) {
            $0.configuration["manage_synchronized_standby_slots"] = false
            $0.leader.maintenance = .off
        },
        Row("set by the site", ("sets synchronized_standby_slots = 'pg2'", "remove the parameter")) {
            $0.leader.maintenance = .setBySite
        },
        Row("overridden", ("overrides", "ALTER SYSTEM RESET")) { $0.leader.maintenance = .overridden },
        Row("without slots", ("exists only on pg1", "use_slots=true"), ("use_slots is off", "use_slots=true")) {
            $0.configuration["postgresql"] = ["use_slots": false]
            $0.leader.maintenance = .withoutSlots
        },
        Row("no standby", ("no standby is listed", "start")) { $0.leader.awaitedSlots = [] },
        Row("no list in the store", ("no standby is listed", "start")) {
            $0.useAsynchronousList()
            $0.awaited = nil
        },
        Row("an unused slot", ("receives no changes", "start")) { $0.leader.unusedSlots = ["pg2"] },
        Row("no copy", ("has no ready copy on pg2", "streaming")) { $0.standby.readyCopies = [] },
        Row("no copy where none is needed", ("is protected", nil)) {
            ($0.standby.readyCopies, $0.standbyTags) = ([], ["nofailover": true])
        },
        Row("no copy on a cascading standby", ("only from the primary", "replicatefrom")) {
            ($0.standby.readyCopies, $0.standbyTags) = ([], ["replicatefrom": "pg3"])
        },
        Row("invalidated", ("invalidated", "resynchronize")) { $0.leader.slots[0].isLost = true },
        Row(
            "a Patroni standby", ("not known to have a ready copy", "streaming"),
            ("Patroni on pg2 ignores", "all members")
        ) {
            $0.useAsynchronousList()
            ($0.patroniMember, $0.standby.readyCopies) = ("pg2", [])
        },
        Row("a Patroni leader", ("it is not known whether", "all members")) {
            $0.useAsynchronousList()
            ($0.patroniMember, $0.leader.slots) = ("pg1", [])
        },
        Row("the setting before 17", ("no effect, because pg1 runs PostgreSQL 15", "upgrade")) {
            $0.useAsynchronousList()
            ($0.version, $0.leader.slots) = (150_018, [])
        },
        Row("the setting without slots", ("no effect, because postgresql.use_slots is off", "use_slots=true")) {
            $0.useAsynchronousList()
            ($0.configuration["postgresql"], $0.leader.slots) = (["use_slots": false], [])
        },
    ]

    private static let repair = #"in the database shop, run ALTER SUBSCRIPTION "My sub" SET (synchronous_commit = on)"#

    static let commits: [Row] = [
        Row("subscription off", ("Any failover can lose", repair)) { $0.subscribe(.off) },
        Row("subscription local", ("Any failover can lose", repair)) { $0.subscribe(.local) },
        Row("subscription remote_write", ("if both hosts fail", repair)) { $0.subscribe(.remoteWrite) },
        Row("subscription on", ("synchronous_mode protects", nil)) { $0.subscribe(.on) },
        Row("subscription remote_apply", ("synchronous_mode protects", nil)) { $0.subscribe(.remoteApply) },
        Row("subscription on, asynchronous", ("replication is asynchronous", "turn on synchronous_mode")) {
            $0.subscribe(.on)
            $0.configuration = [:]
        },
        Row("subscription off, asynchronous", ("Any failover can lose", "synchronous_mode; then, " + repair)) {
            $0.subscribe(.off)
            $0.configuration = [:]
        },
        Row("server local", ("server on pg1 has synchronous_commit = local", "-p synchronous_commit=on")) {
            ($0.synchronousCommit, $0.leader.slots) = ("local", [])
        },
        Row("server remote_apply") { ($0.synchronousCommit, $0.leader.slots) = ("remote_apply", []) },
        Row("server off, asynchronous") {
            ($0.synchronousCommit, $0.leader.slots, $0.configuration) = ("off", [], [:])
        },
    ]

    @Test(arguments: slots + commits) func `each risk is reported with its remedy`(row: Row) throws {
        var cluster = Cluster()
        row.change(&cluster)
        let risks = try cluster.risks()
        try #require(risks.count == row.expected.count, "\(risks)")
        for (risk, expected) in zip(risks, row.expected) {
            #expect(risk.text.contains(expected.text), "\(risk)")
            #expect(expected.remedy.map { risk.remedy?.contains($0) == true } ?? (risk.remedy == nil), "\(risk)")
        }
    }

    @Test(arguments: [
        ("OFF", false), ("no", false), ("0", false), ("Local", false), ("true", true), ("remote_write", true),
    ])
    func `every spelling of synchronous_commit is understood`(text: String, waits: Bool) {
        #expect(SynchronousCommit(setting: text)?.waitsForStandbys == waits)
    }
}
