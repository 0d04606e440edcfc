import ClusterModel
import Testing

@testable import HighAvailability

struct RollingRestartPlanTests {
    /// A healthy cluster whose leader is a, and a request.
    struct Cluster {
        var members = ["a", "b", "c"].map { name in
            var member = Member(name: name, state: .running)
            member.role = name == "a" ? .primary : .replica
            member.replicationState = name == "a" ? nil : .streaming
            member.guardCoverage = .guarded
            member.serverStart = "old"
            return member
        }
        var leader = 0
        var missing: [String] = []
        var configuration = JSONObject()
        var record = RollingRestartRecord(id: "1", .init(), at: WallTime(seconds: 0))

        var plan: RollingRestartPlan {
            RollingRestartPlan(
                record, members: members, missing: missing, leader: members[leader], configuration: configuration)
        }

        /// A setting waits for a restart on these members. `primary` is what the standbys know of the primary's value.
        mutating func change(_ name: String, to value: Int, primary: Int = 100, on indices: [Int] = [0, 1, 2]) {
            for index in indices {
                var reason: JSONObject = ["old_value": "100", "new_value": .string(String(value))]
                if index != leader { reason["primary_value"] = .string(String(primary)) }
                var reasons = members[index].pendingRestartReason ?? JSONObject()
                reasons[name] = .object(reason)
                members[index].pendingRestart = true
                members[index].pendingRestartReason = reasons
            }
        }

        /// Begins the rolling restart, and completes its first steps.
        mutating func finish(_ count: Int) {
            record = plan.record
            record.state = .running
            for step in plan.steps.prefix(count) {
                record.finished.append(step)
                for index in members.indices where members[index].name == step.member {
                    members[index].serverStart = "new"
                }
            }
        }

        mutating func requestAgain(after seconds: Int64, _ state: RollingRestartRecord.State) {
            record.state = state
            record = RollingRestartRecord(id: "2", .init(), after: record, at: WallTime(seconds: seconds))
        }

        mutating func beStrict() { configuration = ["synchronous_mode": true, "synchronous_mode_strict": true] }
    }

    struct Case: Sendable, CustomTestStringConvertible {
        var testDescription: String
        var expected: String?
        var arrange: @Sendable (inout Cluster) -> Void

        init(_ name: String, _ expected: String?, _ arrange: @escaping @Sendable (inout Cluster) -> Void) {
            (testDescription, self.expected, self.arrange) = (name, expected, arrange)
        }

        var plan: RollingRestartPlan {
            var cluster = Cluster()
            arrange(&cluster)
            return cluster.plan
        }
    }

    static let orders: [Case] = [
        Case("all members", "standby b, standby c, switchover a") { _ in },
        Case("specified members", "standby c, switchover a") { $0.record.request.members = ["a", "c"] },
        Case("nothing is pending", "") { $0.record.request.onlyPending = true },
        Case("outdated programs that a restart replaces", "standby b, standby c") {
            $0.record.request.onlyOutdated = true
            $0.members[0].outdatedPrograms = [.agent]
            $0.members[1].outdatedPrograms = [.postgresql]
            $0.members[2].outdatedPrograms = [.guardProcess]
        },
        Case("an outdated standby that does not stream", "standby c, standby b, switchover a") {
            $0.members[2].outdatedPrograms = [.postgresql]
            $0.members[2].replicationState = nil
        },
        Case("a raised setting", "standby b, standby c, switchover a") {
            $0.record.request.onlyPending = true
            $0.change("max_connections", to: 200)
        },
        Case("a lowered setting", "primary a, standby b, standby c") {
            $0.record.request.onlyPending = true
            $0.change("max_connections", to: 50)
        },
        Case("a lowered and a raised setting", "standby b, standby c, primary a, standby b, standby c") {
            $0.change("max_connections", to: 50)
            $0.change("max_wal_senders", to: 200)
        },
        Case("the second round for a lowered setting", "standby c") {
            $0.change("max_connections", to: 50)
            $0.change("max_wal_senders", to: 200)
            $0.finish(4)
        },
        Case("a value that the primary keeps up", "") {
            $0.record.request.onlyPending = true
            $0.change("max_connections", to: 50, on: [1, 2])
        },
        Case("the former leader of a standby cluster has not restarted", "standby a") {
            $0.finish(2)
            $0.leader = 1
        },
        Case("a stopped one is continued", "standby c, switchover a") {
            $0.finish(1)
            $0.requestAgain(after: 7200, .stopped)
        },
        Case("a complete one is not repeated", "") {
            $0.finish(3)
            $0.requestAgain(after: 60, .done)
        },
        Case("unless a member has a new reason", "standby b") {
            $0.finish(3)
            $0.requestAgain(after: 60, .done)
            $0.members[1].outdatedPrograms = [.postgresql]
        },
        Case("or it is long ago", "standby b, standby c, switchover a") {
            $0.finish(3)
            $0.requestAgain(after: 7200, .done)
        },
    ]

    @Test(arguments: orders) func `the steps that are left`(_ example: Case) {
        #expect(example.plan.steps.map { "\($0.kind) \($0.member)" }.joined(separator: ", ") == example.expected)
    }

    static let obstacles: [Case] = [
        Case("none", nil) { _ in },
        Case("a pause", "the cluster is paused") { $0.configuration = ["pause": true] },
        Case("Patroni", "c runs Patroni") { $0.members[2] = Member(name: "c", state: .running) },
        Case("strict mode with two standbys", nil) { $0.beStrict() },
        Case("strict mode with one standby", "commits would wait while b restarts") {
            $0.beStrict()
            $0.members[2].tags = Tags(["nosync": true])
        },
        Case("one standby in another zone", "commits would wait while c restarts") {
            $0.configuration = ["synchronous_mode": true, "synchronous_zone_strict": true]
            for (index, zone) in ["x", "x", "y"].enumerated() { $0.members[index].tags = Tags(["zone": .string(zone)]) }
        },
        Case("no candidate", "no standby can be promoted") { $0.members.removeLast(2) },
        Case("a second switchover", "a became the leader before it had restarted") {
            $0.finish(3)
            $0.members[0].serverStart = "old"
        },
        Case("a missing member", "d is missing") { $0.missing = ["d"] },
        Case("a missing member that is left out", nil) {
            $0.missing = ["d"]
            $0.record.request.members = ["a", "b", "c"]
        },
        Case("a standby that does not stream", "b does not stream") { $0.members[1].replicationState = nil },
        Case("unless its restart is the remedy", nil) {
            $0.members[1].outdatedPrograms = [.postgresql]
            $0.members[1].replicationState = nil
        },
        Case("a standby with nostream", nil) {
            $0.members[1].replicationState = nil
            $0.members[1].tags = Tags(["nostream": true])
        },
        Case("a start with the last settings", "c could not start") { $0.members[2].usesLastSettings = true },
        Case("the lower value has not arrived", "b has not replayed") {
            $0.change("max_connections", to: 50)
            $0.finish(1)
        },
    ]

    @Test(arguments: obstacles) func `what prevents the next step`(_ example: Case) {
        let found = example.plan.refusal ?? example.plan.trouble.map { "\($0.member) \($0.text)" }
        #expect(found.map { String($0.prefix(example.expected?.count ?? .max)) } == example.expected)
    }

    @Test func `the record is read as it was written`() {
        var cluster = Cluster()
        cluster.record.request.scheduledAt = WallTime(seconds: 1_800_000_000)
        cluster.record.request.members = ["a", "b"]
        cluster.finish(1)
        var record = cluster.record
        (record.current, record.isDue, record.reason) = (cluster.plan.steps.first, true, "why")
        (record.request.onlyPending, record.request.onlyOutdated) = (true, true)
        #expect(RollingRestartRecord.read(Array(record.storedValue().serialized().utf8)).record == record)
        #expect(RollingRestartRecord.read(Array("{\"id\": 1}".utf8)).problem != nil)
    }
}
