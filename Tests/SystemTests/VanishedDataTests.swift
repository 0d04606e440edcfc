import ClusterHarness
import Glibc
import TestServers
import Testing

@Suite(.serialized) struct VanishedDataTests {
    @Test(
        "A leader whose data directory has vanished gives way, and copies the new leader's data",
        .timeLimit(.minutes(30)))
    func vanished() async throws {
        try await TestCluster.with(ClusterPlan(.embedded)) { cluster in
            let old = try cluster.leader()
            _ = try cluster.query(old, "create table kept (number int)")
            try cluster.waitUntilHealthy()
            try check(rename(old.dataDirectory, "\(old.volume)/gone") == 0, "rename")
            try cluster.send(SIGKILL, to: old, .guardProcess)
            let new = try cluster.waitForLeader(otherThan: old, within: 60)
            try waitUntil("\(new.name) takes writes", within: 60) {
                (try? cluster.query(new, "insert into kept values (1)")) != nil
            }
            try cluster.waitUntilStreams(old)
        }
    }
}
