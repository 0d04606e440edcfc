import ClusterHarness
import Glibc
import TestServers
import Testing

/// What a host or its administrator may do differently.
@Suite(.serialized) struct UnusualHostTests {
    /// `LANGUAGE` counts in every locale except C, so no German locale has to be installed.
    private static let german = ["LC_ALL": "C.UTF-8", "LANGUAGE": "de"]
    private static let hasIPv6 = readText("/proc/net/if_inet6")?.contains(" lo\n") == true

    @Test(.timeLimit(.minutes(30)))
    func `members copy, start and rewind in German, over IPv6, and with reused process IDs`() async throws {
        var plan = ClusterPlan(.embedded, ttl: 10)
        plan.members = 2
        plan.initdbLines = ["    - wal-segsize: '1'"]
        try await TestCluster.with(plan, starts: false) { cluster in
            let account = cluster.environment.account
            for member in cluster.members {
                let port = member.postgresPort
                let rules = "  pg_hba:\n    - host all,replication all ::1/128 scram-sha-256\n"
                let addresses = [
                    ("listen: 127.0.0.1:\(port)", "listen: '[::1],127.0.0.1:\(port)'"),
                    ("connect_address: 127.0.0.1:\(port)", "connect_address: '[::1]:\(port)'"), ("  pg_hba:\n", rules),
                ]
                if Self.hasIPv6 { try cluster.edit(member, addresses) }
                try cluster.start(member, environment: Self.german)
            }
            try cluster.waitUntilHealthy(within: 180)
            let old = try cluster.leader()
            let new = try #require(cluster.members.first { $0 !== old })
            let client = try cluster.query(old, "select client_addr from pg_stat_replication")
            try check(client == (Self.hasIPv6 ? "::1" : "127.0.0.1"), "the standby streams from \(client)")

            // As in a new container, where another process of the same user has got the postmaster's ID.
            let stranger = try LocalProcess(
                "sleep", ["/bin/sleep", "3600"], account: account, directory: cluster.directory,
                log: "\(cluster.directory)/sleep.log")
            defer {
                stranger.send(SIGKILL)
                _ = try? stranger.waitForEnd(within: 60)
            }
            func startWithReusedID(_ member: TestCluster.Member) throws {
                let file = "\(member.dataDirectory)/postmaster.pid"
                try writePrivate(
                    "\(stranger.pid)" + (try readFile(file)).drop { $0 != "\n" }, to: file, account: account)
                try cluster.start(member, environment: Self.german)
            }
            // The standby is started as it is. The former primary first recovers alone, for pg_rewind.
            try cluster.killAll(new)
            try startWithReusedID(new)
            try cluster.waitUntilHealthy(within: 180)
            try cluster.waitUntilReplayed(from: old, by: new)
            try cluster.killAfterUnsentCommit(old)
            _ = try cluster.waitForLeader(otherThan: old, within: 120)
            try startWithReusedID(old)
            try cluster.waitUntilHealthy(within: 180)
            try check(stranger.isRunning, "the other process was ended")
            try check(
                old.logText.contains("[rejoin.rewind]") && !old.logText.contains("[rejoin.clone]"),
                "\(old.name) was not rewound")
            try cluster.audit()
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `an upstream that was set by ALTER SYSTEM does not keep a standby from the leader`() async throws {
        var plan = ClusterPlan(.embedded, ttl: 30)
        plan.members = 2
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            let standby = try #require(cluster.members.first { $0 !== leader })
            let receiver = try cluster.query(standby, "select pid from pg_stat_wal_receiver")
            // No server has a socket there.
            _ = try cluster.query(standby, "alter system set primary_conninfo = 'host=\(cluster.directory)'")
            _ = try cluster.query(standby, "select pg_reload_conf()")
            try waitUntil("\(standby.name) streams from the leader again", within: 120, every: 0.2) {
                try cluster.query(
                    standby,
                    "select count(*) from pg_stat_wal_receiver where status = 'streaming' and pid <> \(receiver) "
                        + "and sender_port = \(leader.postgresPort)") == "1"
            }
        }
    }
}
