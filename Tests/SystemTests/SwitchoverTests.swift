import ClusterHarness
import Glibc
import TestServers
import Testing

/// The steps of a switchover, and the way back.
@Suite(.serialized) struct SwitchoverTests {
    @Test(
        "The candidate prepares, and leads after one transaction", .timeLimit(.minutes(30)), arguments: StoreKind.tested
    )
    func pipeline(store: StoreKind) async throws {
        var plan = ClusterPlan(store, ttl: 10)
        plan.members = 2
        try await TestCluster.with(plan) { cluster in
            _ = try cluster.query(cluster.leader(), "create table orders (number int)")
            for round in 1...3 {
                let old = try cluster.leader()
                let candidate = try #require(cluster.members.first { $0 !== old })
                _ = try cluster.query(old, "insert into orders values (\(round))")
                let began = wallNow()
                let result = try cluster.matriarch(["switchover", "--force"])
                #expect(result.status == 0, "\(result.output)")
                try cluster.waitUntilHealthy()
                let rules = try cluster.explain(since: began).filter { $0.member == candidate.name }.map(\.rule)
                #expect(rules.contains("switchover.prepare") && rules.contains("promote.begin"), "\(rules)")
                #expect(!rules.contains("lease.unresolved") && !rules.contains("promote.prepare"), "\(rules)")
                #expect(try cluster.query(candidate, "select count(*) from orders") == "\(round)")
                #expect(
                    try cluster.query(candidate, "select left(pg_walfile_name(pg_current_wal_lsn()), 8)")
                        == "0000000\(round + 1)")
            }
        }
    }

    @Test(
        "A candidate that misses the last commit does not lead, and the old primary goes on", .timeLimit(.minutes(30)))
    func takenBack() async throws {
        try await TestCluster.with(ClusterPlan(.zooKeeper, ttl: 10)) { cluster in
            let old = try cluster.leader()
            let candidate = try #require(cluster.members.first { $0 !== old })
            let receiver = try cluster.postgresProcess(candidate, "walreceiver")
            kill(receiver, SIGSTOP)
            defer { kill(receiver, SIGCONT) }
            _ = try cluster.query(old, "create table orders as select 1 as number")
            let result = try cluster.matriarch(["switchover", "--force", "--candidate", candidate.name])
            tell(result.output)
            #expect(result.status != 0 && result.output.contains("so \(old.name) stays the leader"), "\(result.output)")
            try waitUntil("the old primary takes writes", within: 60) { try cluster.isWritable(old) }
            kill(receiver, SIGCONT)
            try cluster.waitUntilHealthy()
            #expect(try cluster.leader() === old)
            #expect(try cluster.query(old, "select count(*) from orders") == "1")
            #expect(try cluster.query(old, "select timeline_id from pg_control_checkpoint()") == "1")
        }
    }
}
