import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// Real servers in the synchronous modes: no acknowledged write is lost, whatever ends the primary.
@Suite(.serialized) struct SynchronousTests {
    private static func sync(_ cluster: TestCluster) throws -> Int {
        let leader = try cluster.leader()
        return try cluster.list().count { row in
            row["name"]?.string != leader.name
                && ["sync_standby", "quorum_standby"].contains(row["role"]?.string ?? "")
        }
    }

    /// Two failovers, or with `MATRIARCH_ROUNDS=50` fifty, while clients write all the time.
    @Test("A forced failover loses nothing", .timeLimit(.minutes(60)), arguments: ["true", "quorum"])
    func failovers(mode: String) async throws {
        var plan = ClusterPlan(.zooKeeper)
        plan.synchronousMode = mode
        try await TestCluster.with(plan) { cluster in
            let rounds = max(2, cluster.environment.rounds)
            var gaps: [Double] = []
            for round in 1...rounds {
                try cluster.waitUntilHealthy()
                let wanted = mode == "quorum" ? 2 : 1
                try waitUntil("\(wanted) standbys are synchronous", within: 60) { try Self.sync(cluster) == wanted }
                let writers = try Writers(cluster)
                let old = try cluster.leader()
                pauseFor(0.3)
                let hit = clockNow()
                try cluster.killAll(old)
                try writers.waitForWrite(after: hit, otherThan: old.name, within: 60)
                try cluster.start(old)
                try cluster.waitUntilHealthy(within: 90)
                let pending = try cluster.list().filter { $0["pending_restart"] != nil }
                try check(pending.isEmpty, "a restart is pending: \(pending)")
                try writers.stop()
                let all = writers.acknowledgements
                try Writers.requireOneWriter(all)
                let lost = try writers.lost(all, on: try cluster.leader())
                gaps.append(Writers.gap(all, around: hit))
                try check(lost == 0, "round \(round): \(lost) of \(all.count) acknowledged writes are lost")
            }
            gaps.sort()
            tell(
                "synchronous_mode \(mode): \(rounds) failovers, nothing lost; without writes for "
                    + "\(milliseconds(gaps[gaps.count / 2])) ms (median), \(milliseconds(gaps.last ?? 0)) ms (longest)")
            try cluster.auditIfRewound()
        }
    }

    @Test("The setting follows the standbys, and the API tells who is synchronous", .timeLimit(.minutes(30)))
    func following() async throws {
        var plan = ClusterPlan(.embedded)
        plan.synchronousMode = "true"
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            func names() throws -> String { try cluster.query(leader, "show synchronous_standby_names") }
            func synchronous() throws -> TestCluster.Member {
                let row = try cluster.list().first { $0["role"]?.string == "sync_standby" }
                guard let found = cluster.members.first(where: { $0.name == row?["name"]?.string }) else {
                    throw SystemFailure("no standby is synchronous")
                }
                return found
            }
            let first = try waitUntil("a standby is synchronous", within: 60) { try synchronous() }
            let setting = try names()
            try check(setting == "1 (\"\(first.name)\")", "the setting is \(setting)")
            for (path, wanted) in [("/sync", 200), ("/async", 503), ("/read-only-sync", 200)] {
                let status = try LocalHTTP.call("GET", host: first.host, port: first.restPort, path).status
                try check(status == wanted, "\(path) of \(first.name): \(status)")
            }

            // By hand: written again, also where ALTER SYSTEM would win.
            _ = try cluster.query(leader, "alter system set synchronous_standby_names = 'nobody'")
            _ = try cluster.query(leader, "select pg_reload_conf()")
            try waitUntil("the setting is written again", within: 60) {
                try names() == "1 (\"\(try synchronous().name)\")"
            }

            // The other standby takes over from one that ends.
            try cluster.killAll(first)
            let second = try waitUntil("the other standby is synchronous", within: 60) {
                let found = try synchronous()
                let setting = try names()
                return found !== first && setting == "1 (\"\(found.name)\")" ? found : nil
            }
            _ = try cluster.query(leader, "create table kept as select 1")

            // Without any, the primary goes on alone, and no other member may lead.
            try cluster.killAll(second)
            try waitUntil("commits wait for no standby", within: 60) { try names() == "" }
            _ = try cluster.query(leader, "insert into kept values (2)")
            for member in [first, second] { try cluster.start(member) }
            try cluster.waitUntilHealthy()
            _ = try waitUntil("a standby is synchronous again", within: 60) { try synchronous() }
        }
    }
}
