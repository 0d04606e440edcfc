import ClusterHarness
import Foundation
import TestServers
import Testing

@Suite(.serialized) struct HostLayoutTests {
    @Test(.timeLimit(.minutes(30)))
    func `reinit keeps the links and the certificate that an administrator has put in place`() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            let replica = try #require(cluster.members.first { $0 !== leader })
            let (data, account) = (replica.dataDirectory, cluster.environment.account)
            let (wal, log) = ("\(replica.volume)/wal", "\(replica.volume)/logs")
            try cluster.stop(replica)
            try FileManager.default.moveItem(atPath: "\(data)/pg_wal", toPath: wal)
            for place in [log, "\(leader.dataDirectory)/logs"] { try makeDirectory(place, account: account) }
            for (name, target) in [("pg_wal", wal + "/"), ("logs", log)] {
                try FileManager.default.createSymbolicLink(atPath: "\(data)/\(name)", withDestinationPath: target)
            }
            for member in cluster.members {
                try writePrivate(member.name, to: "\(member.dataDirectory)/server.crt", account: account)
            }
            try cluster.start(replica)
            try cluster.waitUntilStreams(replica)

            let old = try cluster.query(replica, "select pg_postmaster_start_time()")
            try waitUntil("the standby is reinitialized", within: 60) {
                try cluster.matriarch(["reinit", replica.name, "--force"]).status == 0
            }
            try waitUntil("it runs on the new data", within: 60) {
                let new = try? cluster.query(replica, "select pg_postmaster_start_time()")
                return new != nil && new != old
            }
            try cluster.waitUntilStreams(replica)
            try check(linkTarget("\(data)/pg_wal") == wal, "pg_wal has moved")
            try check(linkTarget("\(data)/logs") == log, "the log directory has moved")
            try check(readText("\(data)/server.crt") == replica.name, "it has the leader's certificate")

            let result = try cluster.matriarchWithoutURL([
                "query", "-c", replica.configuration, "-c", "select current_user",
            ])
            try check(result.output.hasSuffix("postgres\n"), "query does not use the file's password: \(result.output)")
        }
    }
}
