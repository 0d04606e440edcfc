import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// Small disks that fill up.
@Suite(.serialized, .enabled(if: SmallDisk.obstacle() == nil, "small disks can only be mounted by root"))
struct DiskTests {
    private static func cluster(_ body: @escaping @Sendable (TestCluster) throws -> Void) async throws {
        var plan = ClusterPlan(.embedded)
        plan.diskBytes = 600 << 20
        plan.dynamicLines = ["    minimum_free_space: 200MB"]
        plan.parameters = ["max_wal_size": "64MB", "min_wal_size": "32MB", "wal_keep_size": "16MB"]
        try await TestCluster.with(plan, body)
    }

    /// Writes a row until a server takes it.
    private static func waitForWrites(_ cluster: TestCluster, otherThan old: TestCluster.Member) throws {
        try waitUntil("another member takes writes", within: 60) {
            for member in cluster.members where member !== old {
                if (try? cluster.query(member, "create table if not exists filled (number int)")) != nil { return true }
            }
            return false
        }
    }

    @Test("The leadership moves before the primary's disk is full", .timeLimit(.minutes(30)))
    func filling() async throws {
        try await Self.cluster { cluster in
            let old = try cluster.leader()
            try SmallDisk.fill("\(old.volume)/ballast", leaving: 150 << 20)
            let new = try cluster.waitForLeader(otherThan: old, within: 60)
            // Another member may still be the first to confirm the last WAL, and lead.
            try waitUntil("a candidate has prepared", within: 60) {
                cluster.members.contains { (readText($0.log) ?? "").contains("[switchover.prepare]") }
            }
            try waitUntil("it says why", within: 60) {
                (readText(old.log) ?? "").contains("are free on the disk of")
            }
            let refused = try cluster.matriarch(["switchover", "--candidate", old.name, "--force"])
            try check(refused.status != 0, "switched over to a full disk: \(refused.output)")
            try check(refused.output.contains("its disk is nearly full"), refused.output)
            try check(cluster.leader() === new, "the leader changed")
        }
    }

    @Test("A primary whose disk is full at once is replaced", .timeLimit(.minutes(30)))
    func full() async throws {
        try await Self.cluster { cluster in
            let old = try cluster.leader()
            let began = clockNow()
            try SmallDisk.fill("\(old.volume)/ballast")
            for _ in 1...4 { _ = try? cluster.query(old, "select pg_switch_wal()") }
            try Self.waitForWrites(cluster, otherThan: old)
            print("  writes again after \(Int((clockNow() - began) * 1000)) ms")
            unlink("\(old.volume)/ballast")
            try cluster.waitUntilHealthy()
        }
    }
}
