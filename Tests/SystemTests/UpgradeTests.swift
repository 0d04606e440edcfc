import ClusterHarness
import ClusterModel
import TestServers
import Testing

/// A cluster of the previous release is upgraded, and taken back. `Tests/run.sh upgrade` builds that release.
@Suite(.serialized) struct UpgradeTests {
    @Test(
        "The previous release becomes this one and the previous again, member by member, while clients write",
        .timeLimit(.minutes(10)))
    func upgradeAndBack() async throws {
        guard let previous = SystemEnvironment.variable("MATRIARCH_PREVIOUS_BIN") else {
            throw SystemFailure("no previous release to begin with: run `Tests/run.sh upgrade`")
        }
        try await TestCluster.with(ClusterPlan(.embedded, ttl: 20), starts: false) { cluster in
            for member in cluster.members { try cluster.start(member, of: previous) }
            try RollingChange.waitUntilAllStream(cluster, "after the start")
            let change = try RollingChange(cluster) { old, new in
                let result = try cluster.matriarch(["switchover", "--candidate", new.name, "--force"])
                try check(result.status == 0, "matriarch switchover from \(old.name): \(result.output)")
            }
            // The first release keeps no replication slots.
            let hasSlots =
                try cluster.query(try cluster.leader(), "select count(*) from pg_replication_slots") != "0"
            try change.replaceAll("this release") { try cluster.start($0) }
            if !hasSlots { try dropSlots(cluster) }
            try change.replaceAll("the previous release", slots: hasSlots) { try cluster.start($0, of: previous) }
            try change.finish()
        }
    }

    /// A release without replication slots would leave them behind, and they would keep WAL for ever.
    private func dropSlots(_ cluster: TestCluster) throws {
        let answer = try LocalHTTP.call(
            "PATCH", port: cluster.members[0].restPort, "/config", body: ["postgresql": ["use_slots": false]],
            within: 10)
        try check(answer.status == 200, "PATCH /config: \(answer.status) \(answer.body)")
        for member in cluster.members {
            try waitUntil("\(member.name) has no slots", within: 30, every: 0.3) {
                try cluster.query(member, "select count(*) from pg_replication_slots") == "0"
            }
        }
    }
}
