import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// The tags that say who streams from whom, and who copies whom.
@Suite(.serialized) struct TagTests {
    private static func set(_ tags: String?, _ member: TestCluster.Member, _ cluster: TestCluster) throws {
        guard let text = readText(member.configuration) else { throw SystemFailure("no file") }
        var lines = text.split(separator: "\n", omittingEmptySubsequences: false).filter { !$0.hasPrefix("tags:") }
        if let tags { lines.append("tags: {\(tags)}") }
        try writePrivate(
            lines.joined(separator: "\n") + "\n", to: member.configuration, account: cluster.environment.account)
        member.agent?.send(SIGHUP)
    }

    /// Waits until a member streams from another one; from none if that is nil.
    private static func wait(
        _ member: TestCluster.Member, streamsFrom source: TestCluster.Member?, _ cluster: TestCluster
    ) throws {
        try waitUntil("\(member.name) streams from \(source?.name ?? "no member")", within: 60, every: 0.1) {
            let port = try cluster.query(
                member, "select coalesce(max(sender_port), 0) from pg_stat_wal_receiver where status = 'streaming'")
            guard port == String(source?.postgresPort ?? 0) else { throw SystemFailure("from port \(port)") }
            return true
        }
    }

    @Test("replicatefrom, nostream, clonefrom and noloadbalance", .timeLimit(.minutes(30))) func tags() async throws {
        try await TestCluster.with(ClusterPlan(.embedded)) { cluster in
            let leader = try cluster.leader()
            let others = cluster.members.filter { $0 !== leader }
            let (middle, last) = (others[0], others[1])

            try Self.set("replicatefrom: \(middle.name)", last, cluster)
            try Self.wait(last, streamsFrom: middle, cluster)
            // Two members that name each other would get no WAL.
            try Self.set("replicatefrom: \(last.name)", middle, cluster)
            try Self.wait(middle, streamsFrom: leader, cluster)
            try Self.wait(last, streamsFrom: leader, cluster)
            try Self.set("noloadbalance: true", middle, cluster)
            try Self.wait(last, streamsFrom: middle, cluster)
            func answer(_ member: TestCluster.Member) throws -> Int {
                try LocalHTTP.call("GET", port: member.restPort, "/replica", within: 30).status
            }
            try waitUntil("the load balancer leaves \(middle.name) out", within: 60) { try answer(middle) == 503 }
            try check(try answer(last) == 200, "\(last.name) is no replica")

            try Self.set("nostream: true", last, cluster)
            try Self.wait(last, streamsFrom: nil, cluster)
            try waitUntil("the leader drops its slot", within: 60) {
                try cluster.query(
                    leader, "select count(*) from pg_replication_slots where slot_name = '\(last.name)'") == "0"
            }
            try Self.set(nil, last, cluster)
            try Self.wait(last, streamsFrom: leader, cluster)

            try Self.set("clonefrom: true", middle, cluster)
            try waitUntil("the tag is published", within: 60) {
                try cluster.list().contains { $0["tags"]?["clonefrom"]?.bool == true }
            }
            let result = try cluster.matriarch(["reinit", last.name, "--force", "--wait"], within: 90)
            try check(result.status == 0, "reinit: \(result.output)")
            try Self.wait(last, streamsFrom: leader, cluster)
            try check(
                (readText(last.log) ?? "").contains("reinitializing this member from \(middle.name)"),
                "\(last.name) was not copied from \(middle.name)")
        }
    }
}
