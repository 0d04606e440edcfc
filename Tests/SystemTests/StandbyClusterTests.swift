import ClusterHarness
import ClusterModel
import TestServers
import Testing

/// Two sites, each with its own store: one cluster takes writes, the other one follows it.
@Suite(.serialized) struct StandbyClusterTests {
    /// Runs a test with both clusters. The second one begins as a copy of the first.
    private func withSites(
        archiving: Bool = false, _ body: @escaping @Sendable (TestCluster, TestCluster) throws -> Void
    ) async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        plan.prefix = "east"
        plan.dynamicLines = ["    slots: {west: {type: physical, cluster_type: primary}}"]
        if archiving {
            let archive = "\(SystemEnvironment.workPlace)/archive.\(UInt32.random(in: 0 ... .max))"
            try makeDirectory(archive, account: try SystemEnvironment.read().account)
            plan.parameters = [
                "archive_mode": "'on'",
                "archive_command":
                    "'cp %p \(archive)/%f.new && mv \(archive)/%f.new \(archive)/%f'",
            ]
        }
        try await TestCluster.with(plan) { [plan] east in
            var other = plan
            other.prefix = "west"
            other.password = east.password
            let ports = east.members.map { String($0.postgresPort) }.joined(separator: ",")
            other.dynamicLines = [
                "    standby_cluster:", "      host: 127.0.0.1,127.0.0.1", "      port: '\(ports)'",
                "      primary_slot_name: west",
            ]
            let west = try TestCluster(other)
            defer { west.end() }
            do {
                for member in west.members { try west.start(member) }
                try Self.waitUntilFollowing(west, within: 90)
                try body(east, west)
                try west.stopAll()
            } catch {
                throw SystemFailure("\(error)\n--- west:\n\(west.lastWords())\n--- east:")
            }
            if archiving, let command = plan.parameters["archive_command"] {
                removeTree(String(command.split(separator: " ")[2].dropLast(7)))
            }
        }
    }

    /// The standby leader streams, and so do the members behind it.
    private static func waitUntilFollowing(_ cluster: TestCluster, within seconds: Double = 60) throws {
        try waitUntil("the standby cluster follows", within: seconds, every: 0.1) {
            let rows = try cluster.list()
            let roles = rows.compactMap { $0["role"]?.string }.sorted()
            let isStreaming = rows.allSatisfy { $0["state"]?.string == "streaming" }
            guard roles == ["replica", "standby_leader"], isStreaming else {
                throw SystemFailure(rows.map(\.summary).joined(separator: ", "))
            }
            return true
        }
    }

    private static func standbyLeader(_ cluster: TestCluster) throws -> TestCluster.Member {
        let name = try cluster.list().first { $0["role"]?.string == "standby_leader" }?["name"]?.string
        guard let leader = cluster.members.first(where: { $0.name == name }) else { throw SystemFailure("no leader") }
        return leader
    }

    private static func write(_ cluster: TestCluster, _ text: String) throws {
        let leader = try cluster.leader()
        _ = try cluster.query(leader, "create table if not exists sites (place text)")
        _ = try cluster.query(leader, "insert into sites values ('\(text)')")
    }

    private static func waitForAll(_ cluster: TestCluster, _ rows: Int) throws {
        for member in cluster.members {
            try waitUntil("\(member.name) has \(rows) rows", within: 60) {
                try cluster.query(member, "select count(*) from sites") == String(rows)
            }
        }
    }

    @Test("Two sites change places and back, and lose nothing", .timeLimit(.minutes(30))) func twoSites() async throws {
        try await withSites { east, west in
            try Self.write(east, "1")
            try Self.waitForAll(west, 1)
            let active = "select count(*) from pg_replication_slots where slot_name = 'west' and active"
            try check(try east.query(try east.leader(), active) == "1", "the standby cluster uses no slot")

            // The remote cluster has another primary, and the standby cluster another leader.
            try east.killAll(try east.leader())
            try waitUntil("east has a leader", within: 60) { try east.isWritable(try east.leader()) }
            try Self.write(east, "2")
            try Self.waitForAll(west, 2)
            for member in east.members where member.agentPid == nil { try east.start(member) }
            try east.waitUntilHealthy()
            let old = try Self.standbyLeader(west)
            try west.killAll(old)
            try waitUntil("west has another leader", within: 60) { try Self.standbyLeader(west) !== old }
            try west.start(old)
            try Self.waitUntilFollowing(west)
            try Self.write(east, "3")
            try Self.waitForAll(west, 3)

            // The sites change places, and back.
            try Self.move(from: east, to: west)
            try Self.write(west, "4")
            try Self.waitForAll(east, 4)
            let swapped = try west.matriarch(["swap-sites", "--force"], within: 120)
            try check(swapped.status == 0, "swap-sites: \(swapped.output)")
            try Self.write(east, "5")
            try Self.waitForAll(west, 5)
            try east.auditIfRewound()
            for cluster in [east, west] {
                let rules = try cluster.explain().map(\.rule)
                try check(!rules.contains("standbyLeader.diverged"), "a site was rewound")
            }
            try Self.replace(east, by: west)
        }
    }

    /// The sites are partners, so the old one accepts no writes when it returns.
    private static func replace(_ old: TestCluster, by new: TestCluster) throws {
        let refused = try new.matriarch(["promote-cluster", "--force"])
        try check(refused.status == 1 && refused.output.contains("accepts writes"), "promoted: \(refused.output)")
        try old.killAll(old.members)
        let promoted = try new.matriarch(["promote-cluster", "--force"], within: 120)
        try check(promoted.status == 0, "promote-cluster: \(promoted.output)")
        try write(new, "6")
        let since = wallNow()
        for member in old.members { try old.start(member) }
        try waitUntil("the old site reports that it was replaced", within: 60) {
            try old.matriarch(["list"]).output.contains("this site was replaced")
        }
        let rules = try old.explain(since: since).map(\.rule)
        try check(!rules.contains("promote.begin") && !rules.contains("primary.restartInPlace"), "it has led: \(rules)")
        let demoted = try old.matriarch(["demote-cluster", "--force"], within: 120)
        try check(demoted.status == 0, "demote-cluster: \(demoted.output)")
        try waitUntilFollowing(old)
        try waitForAll(old, 6)
        try new.audit()
    }

    private static func move(from old: TestCluster, to new: TestCluster) throws {
        let hosts = new.members.map { _ in "127.0.0.1" }.joined(separator: ",")
        let ports = new.members.map { String($0.postgresPort) }.joined(separator: ",")
        let demoted = try old.matriarch(["demote-cluster", "--host", hosts, "--port", ports, "--force"], within: 120)
        try check(demoted.status == 0, "demote-cluster: \(demoted.output)")
        let promoted = try new.matriarch(["promote-cluster", "--force"], within: 120)
        try check(promoted.status == 0, "promote-cluster: \(promoted.output)")
        try new.waitUntilHealthy()
        try waitUntilFollowing(old)
    }

    @Test("A standby cluster that reads only the archive gets the last write", .timeLimit(.minutes(30)))
    func archive() async throws {
        try await withSites(archiving: true) { east, west in
            guard let command = east.plan.parameters["archive_command"] else { return }
            let archive = String(command.split(separator: " ")[2].dropLast(7))
            let settings: JSONValue = [
                "standby_cluster": [
                    "host": .null, "port": .null, "primary_slot_name": .null, "recovery_min_apply_delay": "1s",
                    "restore_command": .string("cp \(archive)/%f %p"),
                ]
            ]
            let leader = try Self.standbyLeader(west)
            let answer = try LocalHTTP.call("PATCH", port: leader.restPort, "/config", body: settings, within: 60)
            try check(answer.status == 200, "PATCH /config: \(answer.status)")
            try waitUntil("west no longer streams", within: 60) {
                try west.query(leader, "select count(*) from pg_stat_wal_receiver") == "0"
            }
            try waitUntil("only the leader waits before it replays", within: 60) {
                try west.members.map { try west.query($0, "show recovery_min_apply_delay") }.sorted() == ["0", "1s"]
            }
            try Self.write(east, "1")
            let demoted = try east.matriarch(
                ["demote-cluster", "--restore-command", "cp \(archive)/%f %p", "--force"], within: 120)
            try check(demoted.status == 0, "demote-cluster: \(demoted.output)")
            try Self.waitForAll(west, 1)
            let promoted = try west.matriarch(["promote-cluster", "--force"], within: 120)
            try check(promoted.status == 0, "promote-cluster: \(promoted.output)")
            try west.waitUntilHealthy()
            try Self.write(west, "2")
            _ = try west.query(try west.leader(), "select pg_switch_wal()")
            // Its archive has what this one needs to go on, because it went no further than the last archived record.
            try Self.waitForAll(east, 2)
        }
    }
}
