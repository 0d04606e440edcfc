import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// Operators who treat a member's PostgreSQL like any other.
@Suite(.serialized) struct HandTests {
    /// How often each member's PostgreSQL is restarted; every other time in a pause.
    private static let restarts = SystemEnvironment.variable("MATRIARCH_HAND_RESTARTS").flatMap { Int($0) } ?? 2

    @Test(
        "PostgreSQL restarted with pg_ctl on each member, in a pause too: one writer, and nobody else leads",
        .timeLimit(.minutes(60)), arguments: StoreKind.interchangeable)
    func restart(store: StoreKind) async throws {
        try await TestCluster.with(store) { cluster in
            let leader = try cluster.leader()
            let writers = try Writers(cluster)
            var own = 0
            for round in 1...max(1, Self.restarts) {
                let isPaused = round % 2 == 0
                if isPaused { try Self.matriarch(cluster, "pause") }
                for member in cluster.members {
                    let hit = clockNow()
                    if try Self.control(cluster, member, ["-m", "fast", "-w", "-t", "10", "restart"]) { own += 1 }
                    try writers.waitForWrite(after: clockNow(), on: leader.name, within: 60)
                    try waitUntil("\(member.name) is up again", within: 60, every: 0.1) {
                        try cluster.query(member, "select pg_is_in_recovery()") == (member === leader ? "f" : "t")
                    }
                    try waitUntil("\(leader.name) leads", within: 60, every: 0.1) { try cluster.leader() === leader }
                    if member === leader {
                        tell(
                            "round \(round): \(milliseconds(Writers.gap(writers.acknowledgements, around: hit))) ms without writes"
                        )
                    }
                }
                if isPaused { try Self.matriarch(cluster, "resume") }
            }
            try cluster.waitUntilHealthy()
            try writers.stop()
            let all = writers.acknowledgements
            try Writers.requireOneWriter(all)
            try check(Set(all.map(\.member)) == [leader.name], "others than \(leader.name) took writes")
            let lost = try writers.lost(all, on: leader)
            try check(lost == 0, "\(lost) acknowledged writes are lost")
            tell("\(store): \(Self.restarts * 3) restarts; pg_ctl's own server came up in \(own) of them")
            // Whoever started it: the next failure finds a guard, and `list` says so.
            let table = try cluster.matriarch(["list"])
            try check(
                ["guarded", "adopted"].contains { table.output.contains($0) } && !table.output.contains("unfenced"),
                "every server is watched: \(table.output)")
        }
    }

    /// Its control file is the leader's, which was taking writes: only `backup_label` tells that this is no crashed leader.
    @Test("A base backup that an operator has put in place follows, also a newer leader", .timeLimit(.minutes(30)))
    func baseBackup() async throws {
        try await TestCluster.with(.embedded) { cluster in
            let old = try cluster.leader()
            let others = cluster.members.filter { $0 !== old }
            let (next, member) = (others[0], others[1])
            try cluster.stop(member)
            try check(rename(member.dataDirectory, "\(member.volume)/gone") == 0, "rename")
            let source = "host=127.0.0.1 port=\(old.postgresPort) user=replicator password=\(cluster.password)"
            let program = "\(cluster.environment.postgres)/pg_basebackup"
            let copied = try CommandResult.run(
                [program, "-D", member.dataDirectory, "-c", "fast", "-d", source],
                account: cluster.environment.account, directory: member.directory, within: 60)
            try check(copied.status == 0, copied.output)
            try check(access("\(member.dataDirectory)/backup_label", F_OK) == 0, "the copy has no backup_label")
            let moved = try cluster.matriarch(["switchover", "--candidate", next.name, "--force"])
            try check(moved.status == 0, moved.output)
            _ = try cluster.query(next, "create table later (number int)")

            let began = wallNow()
            try cluster.start(member)
            try cluster.waitUntilHealthy()
            try waitUntil("\(member.name) has the table", within: 60) {
                try cluster.query(member, "select count(*) from later") == "0"
            }
            let own = try cluster.explain(since: began).filter { $0.member == member.name }.map(\.rule)
            try check(!own.contains { $0.contains("clone") || $0.contains("rewind") }, "it was not used: \(own)")
        }
    }

    @Test("A standby promoted by hand is stopped, and its writes are kept", .timeLimit(.minutes(30)))
    func promote() async throws {
        try await TestCluster.with(.embedded) { cluster in
            let leader = try cluster.leader()
            _ = try cluster.query(leader, "create table strays (number int)")
            guard let standby = cluster.members.first(where: { $0 !== leader }) else { return }
            try waitUntil("\(standby.name) has the table", within: 60) {
                try cluster.query(standby, "select count(*) from strays") == "0"
            }
            // They are usually so fast that no client gets anything in. Held for a moment, they have something to clean up.
            try cluster.send(SIGSTOP, to: standby, .agent, .guardProcess)
            let session = try Session(cluster.connectionString(standby))
            _ = try session.value("select pg_promote(true)")
            let count = 5
            for _ in 0..<count { _ = try session.value("insert into strays values (1)") }
            try cluster.send(SIGCONT, to: standby, .agent, .guardProcess)
            let freed = clockNow()
            try waitUntil("the session on \(standby.name) ends", within: 60, every: 0.01) { () -> Bool in
                guard session.send("select 1") else { return true }
                if case .broken = session.outcome(within: 60) { return true }
                return false
            }
            tell("promoted by hand: stopped after \(milliseconds(clockNow() - freed)) ms")
            try cluster.waitUntilStreams(standby)
            try check(try cluster.leader() === leader, "\(leader.name) leads no more")
            try check(try cluster.query(standby, "select count(*) from strays") == "0", "the rows are still there")
            let result = try CommandResult.run(
                [
                    "\(cluster.environment.programs)/matriarch", "diverged", "-c", standby.configuration, "--format",
                    "json",
                ], account: cluster.environment.account, directory: cluster.directory, within: 60)
            guard let start = result.output.firstIndex(of: "["),
                let rows = try? JSONValue.parse(String(result.output[start...])).array
            else { throw SystemFailure("matriarch diverged: \(result.status) \(result.output)") }
            let kept = rows.compactMap { $0["transactions"]?.integer }.reduce(0, +)
            try check(kept == count, "\(count) rows were acknowledged: \(result.output)")
            try cluster.auditIfRewound()
        }
    }

    @Test(
        "A standby promoted by hand while its agent is dead does not stream another timeline with the same number",
        .timeLimit(.minutes(30)))
    func promoteUnseen() async throws {
        try await TestCluster.with(.embedded) { cluster in
            let leader = try cluster.leader()
            let others = cluster.members.filter { $0 !== leader }
            let (standby, next) = (others[0], others[1])
            try cluster.killAgent(standby)
            _ = try? cluster.query(standby, "select pg_promote(true)")
            try waitUntil("the guard stops \(standby.name)", within: 60) { standby.postmasterPid == nil }
            let moved = try cluster.matriarch(["failover", "--candidate", next.name, "--force"])
            try check(moved.status == 0, moved.output)
            try waitUntil("\(next.name) leads", within: 30) { (try? cluster.isWritable(next)) == true }
            try cluster.start(standby)
            try cluster.waitUntilHealthy()
            let log = readText(standby.log) ?? ""
            try check(
                log.contains("another promotion used the same number as this member's timeline 2"),
                "the data was not copied again")
        }
    }

    @Test(
        "A standby that gets the REST address of an unfenced primary does not speak for it", .timeLimit(.minutes(30)))
    func addressOfUnfenced() async throws {
        try await TestCluster.with(.zooKeeper) { cluster in
            let old = try cluster.leader()
            let others = cluster.members.filter { $0 !== old }
            let (own, taken) = (":\(others[0].restPort)\n", ":\(old.restPort)\n")
            try Self.matriarch(cluster, "pause")
            try cluster.killAgent(old)
            try waitUntil("the keys of \(old.name) expire", within: 60, every: 0.2) {
                try !cluster.list().contains { $0["name"]?.string == old.name }
            }
            try cluster.edit(others[0], [(own, taken)])
            try cluster.killAgent(others[0])
            try cluster.start(others[0])
            try waitUntil("\(others[0].name) publishes its new address", within: 60, every: 0.2) {
                try cluster.list().contains { $0["api_url"]?.string?.contains(":\(old.restPort)/") == true }
            }
            let began = wallNow()
            try Self.matriarch(cluster, "resume")
            for member in others { try cluster.requireExplained(member, ["race.unfencedHolder"], since: began) }
            let end = clockNow() + Double(2 * cluster.ttl)
            try waitUntil("two leases have passed, or a standby is promoted", within: 120, every: 0.2) {
                try clockNow() > end || others.contains(where: cluster.isWritable)
            }
            try check(try cluster.members.filter(cluster.isWritable).map(\.name) == [old.name], "two primaries")

            try check(try Self.control(cluster, old, ["-m", "fast", "stop"]), "pg_ctl did not stop \(old.name)")
            try waitUntil("a standby is promoted", within: 60) { try others.contains(where: cluster.isWritable) }
            try cluster.edit(others[0], [(taken, own)])
            try cluster.replaceAgent(others[0])
            try cluster.start(old)
            try cluster.waitUntilHealthy()
        }
    }

    private static func matriarch(_ cluster: TestCluster, _ command: String) throws {
        let result = try cluster.matriarch([command, "--wait"])
        try check(result.status == 0, "matriarch \(command): \(result.output)")
    }

    /// Returns whether `pg_ctl` succeeded: the agent may have been faster.
    private static func control(
        _ cluster: TestCluster, _ member: TestCluster.Member, _ arguments: [String]
    ) throws -> Bool {
        try CommandResult.run(
            [
                "\(cluster.environment.postgres)/pg_ctl", "-D", member.dataDirectory, "-l",
                "\(member.directory)/hand.log",
            ]
                + arguments, account: cluster.environment.account, directory: member.directory, within: 60
        ).status == 0
    }
}
