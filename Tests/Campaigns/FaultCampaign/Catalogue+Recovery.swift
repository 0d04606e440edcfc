import ClusterHarness
import ClusterModel
import Glibc
import TestServers

extension Catalogue {
    /// Makes a recovery of several seconds: much written since the last checkpoint.
    private static func writeMuch(_ run: FaultRun) throws {
        let session = try Session(run.cluster.connectionString(run.leader))
        for statement in [
            "drop table if exists bulk", "create table bulk (number int, filler text)", "checkpoint",
            "insert into bulk select n, repeat('x', 900) from generate_series(1, 400000) n",
            "create index on bulk (number)", "update bulk set filler = repeat('y', 900) where number % 4 = 0",
        ] { _ = try session.value(statement, within: 300) }
    }

    private static func waitUntilReplayed(_ run: FaultRun) throws {
        for replica in run.replicas {
            try waitUntil("\(replica.name) has replayed it", within: 120) {
                try run.cluster.query(
                    replica, "select coalesce((select count(*) from bulk where filler like 'y%'), 0)") == "100000"
            }
        }
    }

    private static func recovering(
        _ name: String, _ title: String, _ body: @escaping @Sendable (FaultRun) throws -> Void
    ) -> Fault {
        Fault(name: name, title: title, group: .recovery, setting: .bigLog, patience: 180, recoversLong: true) { run in
            try writeMuch(run)
            try waitUntilReplayed(run)
            run.begin(run.leader)
            try body(run)
            run.end()
            try run.waitForService(after: clockNow(), within: 120)
        }
    }

    static let recovery: [Fault] = [
        recovering("recovery-postmaster", "SIGKILL of the postmaster with half a gigabyte to replay") { run in
            let pid = try run.cluster.pid(run.leader, .postmaster)
            kill(pid, SIGKILL)
            try waitUntil("the postmaster is gone", within: 10) { !isAlive(pid) }
        },
        recovering("recovery-host", "Everything on the primary's host killed with half a gigabyte to replay") { run in
            try run.cluster.killAll(run.leader)
            try run.cluster.start(run.leader)
        },
        recovering("recovery-all", "Everything killed on all hosts with half a gigabyte to replay, all started at once")
        {
            run in
            try run.cluster.killAll(run.cluster.members)
            for member in run.cluster.members { try run.cluster.start(member) }
        },
        repeatedCrash, slowPromotion,
    ]

    /// An application retries a query that crashes its backend. Only the first crash may cause a failover.
    ///
    /// It does not share a cluster with the kills, because a failover for one of those would count as the first.
    private static let repeatedCrash = Fault(
        name: "repeated-crash", title: "Five crashes of whichever server leads, with primary_start_timeout 0",
        group: .recovery, setting: .longLease, kills: 1
    ) { run in
        let usual = try run.cluster.configuration()["primary_start_timeout"] ?? .null
        try run.cluster.set(["primary_start_timeout": .integer(0)])
        defer { try? run.cluster.set(["primary_start_timeout": usual]) }
        run.begin(run.leader)
        var rules: [String] = []
        for _ in 1...5 {
            rules.append(try crashLeader(run))
            try run.waitForService(after: clockNow(), within: 60)
        }
        run.end()
        // Later rounds may still be within ten minutes of the first one's failover.
        try check(run.round > 1 || rules.first == "primary.giveWay", "the first crash caused no failover: \(rules)")
    }

    /// Crashes the leader's PostgreSQL, and returns the rule that its agent applies. The recovery is held until then,
    /// because it would otherwise end before the agent notices it.
    private static func crashLeader(_ run: FaultRun) throws -> String {
        let leader = try waitUntil("one member leads", within: 60) { try run.cluster.leader() }
        let since = wallNow()
        let startup = try hangRecovery(of: leader, run)
        defer { if isAlive(startup) { kill(startup, SIGCONT) } }
        let rules = ["primary.giveWay", "primary.recoversInPlace"]
        return try run.cluster.requireExplained(leader, rules, facts: ["primary_start_timeout_ms"], since: since).rule
    }

    private static let slowPromotion = Fault(
        name: "slow-promotion",
        title: "The primary's host lost while the standbys replay slowly for 25 s, with primary_start_timeout 0",
        group: .recovery, setting: .bigLog, patience: 180
    ) { run in
        let usual = try run.cluster.configuration()["primary_start_timeout"] ?? .null
        try run.cluster.set(["primary_start_timeout": .integer(0)])
        defer { try? run.cluster.set(["primary_start_timeout": usual]) }
        let startups = try run.replicas.map { try run.cluster.postgresProcess($0, "startup") }
        func send(_ signal: Int32) { for pid in startups where isAlive(pid) { kill(pid, signal) } }
        defer { send(SIGCONT) }
        send(SIGSTOP)
        try writeMuch(run)
        let end = try run.cluster.query(run.leader, "select pg_current_wal_flush_lsn()")
        try waitUntil("the standbys have received it", within: 120) {
            try run.cluster.query(run.leader, "select count(*) from pg_stat_replication where flush_lsn >= '\(end)'")
                == "2"
        }
        run.begin(run.leader)
        try run.cluster.killAll(run.leader)
        let until = clockNow() + 25
        while clockNow() < until {
            send(SIGCONT)
            pauseFor(0.005)
            send(SIGSTOP)
            pauseFor(0.5)
        }
        let isEarly = run.writers.acknowledgements.contains { $0.member != run.leader.name }
        send(SIGCONT)
        try run.cluster.start(run.leader)
        run.end()
        try check(!isEarly, "the promotion was not slow")
        try run.waitForService(after: clockNow(), within: 120)
    }
}
