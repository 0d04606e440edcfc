import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// `matriarch upgrade`: a new major version of PostgreSQL for a whole cluster, and the way back.
///
/// `MATRIARCH_PG_BIN_NEW` names the directory with the newer version's programs.
@Suite(.serialized) struct MajorVersionTests {
    static let new = SystemEnvironment.variable("MATRIARCH_PG_BIN_NEW")

    @Test(
        "A cluster is rehearsed, upgraded, taken back and upgraded again, with all its data", .timeLimit(.minutes(30)),
        .enabled(if: new != nil, "MATRIARCH_PG_BIN_NEW does not name the programs of a newer PostgreSQL"))
    func upgradeAndUndo() async throws {
        let new = try #require(Self.new)
        var plan = ClusterPlan(.embedded)
        plan.dynamicLines = ["      parameters: {max_locks_per_transaction: 70}"]
        try await TestCluster.with(plan) { cluster in
            // On a timeline above 1, to which the new data does not belong.
            let first = try cluster.leader()
            try check(try cluster.matriarch(["switchover", "--force"]).status == 0, "switchover")
            let leader = try cluster.waitForLeader(otherThan: first, within: 60)
            try cluster.waitUntilHealthy()
            _ = try cluster.query(leader, "create table kept as select number from generate_series(1, 10000) number")
            _ = try cluster.query(leader, "alter system set work_mem = '5MB'")
            let replicas = cluster.members.filter { $0 !== leader }
            let old = try version(cluster, leader)

            let rehearsal = try upgrade(cluster, ["rehearse", replicas[0].configuration, "--to", new])
            try check(rehearsal.status == 0 && rehearsal.output.contains("the upgrade works"), rehearsal.output)
            try check(access("\(replicas[0].dataDirectory).rehearsal", F_OK) != 0, "the copy is left behind")
            let early = try upgrade(cluster, ["run", leader.configuration, "--to", new, "--force"])
            try check(early.status == 1 && early.output.contains("is running"), "while it runs: \(early.output)")

            try stopAll(cluster, leader)
            let stale = try upgrade(cluster, ["run", replicas[0].configuration, "--to", new, "--force"])
            try check(
                stale.status == 1 && stale.output.contains("not the cluster's newest"), "a replica: \(stale.output)")
            try run(cluster, leader, replicas, new, "--copy")
            try check(try version(cluster, leader) > old, "the version is still \(old)")
            let halvesLocks = try version(cluster, leader) >= 19 && old < 19
            #expect(rehearsal.output.contains("max_locks_per_transaction=140") == halvesLocks)
            #expect(
                try cluster.members.map { try cluster.query($0, "show max_locks_per_transaction") } == [
                    "70", "70", "70",
                ])

            // Nobody has written yet.
            try stopAll(cluster, leader)
            for member in [leader] + replicas {
                let undone = try upgrade(cluster, ["undo", member.configuration, "--force"])
                try check(undone.status == 0, "undo on \(member.name): \(undone.output)")
                try setPrograms(cluster, member, cluster.environment.postgres)
            }
            try startAll(cluster, leader, replicas)
            try check(try version(cluster, leader) == old, "the old version does not run again")
            try cluster.audit()
            _ = try cluster.query(leader, "insert into kept values (0)")
            _ = try cluster.query(leader, "delete from kept where number = 0")

            try requireRows(cluster)
            for member in cluster.members { try removeUndone(member) }
            try stopAll(cluster, leader)
            try run(cluster, leader, replicas, new, "--link")
            // The audit writes, so it cannot follow the upgrades whose undo depends on the number of writes.
            try cluster.audit(postgres: new)
            _ = try cluster.query(leader, "insert into kept values (10001)")
            try stopAll(cluster, leader)
            let refused = try upgrade(cluster, ["undo", leader.configuration, "--force"])
            try check(refused.status == 1 && refused.output.contains("host of a replica"), "undo: \(refused.output)")

            // A replica's old data is the way back.
            for member in replicas + [leader] {
                let undone = try upgrade(cluster, ["undo", member.configuration, "--force", "--discard-writes"])
                try check(undone.status == 0, "undo on \(member.name): \(undone.output)")
                try setPrograms(cluster, member, cluster.environment.postgres)
            }
            try startAll(cluster, replicas[0], [replicas[1], leader])
            try cluster.audit()

            // A write is noticed, although the old data is there.
            _ = try cluster.query(replicas[0], "alter system set work_mem = '5MB'")
            for member in cluster.members { try removeUndone(member) }
            try stopAll(cluster, replicas[0])
            try run(cluster, replicas[0], [replicas[1], leader], new, "--copy")
            _ = try cluster.query(replicas[0], "insert into kept values (10001)")
            try stopAll(cluster, replicas[0])
            let late = try upgrade(cluster, ["undo", replicas[0].configuration, "--force"])
            try check(
                late.status == 1 && late.output.contains("has taken writes (transactions: 1)"),
                "undo after a write: \(late.output)")
        }
    }

    private func upgrade(_ cluster: TestCluster, _ arguments: [String]) throws -> CommandResult {
        try cluster.matriarchWithoutURL(["upgrade"] + arguments, within: 300)
    }

    /// The whole procedure, as `docs/tasks/major-upgrade.md` has it.
    private func run(
        _ cluster: TestCluster, _ leader: TestCluster.Member, _ replicas: [TestCluster.Member], _ new: String,
        _ transfer: String
    ) throws {
        let result = try upgrade(cluster, ["run", leader.configuration, "--to", new, transfer, "--force"])
        try check(result.status == 0, "upgrade run \(transfer): \(result.output)")
        for member in cluster.members { try setPrograms(cluster, member, new) }
        for replica in replicas {
            let moved = try upgrade(cluster, ["replica", replica.configuration])
            try check(moved.status == 0, "upgrade replica: \(moved.output)")
        }
        try startAll(cluster, leader, replicas)
        try check(try cluster.query(leader, "show work_mem") == "5MB", "what ALTER SYSTEM set is lost")
    }

    private func stopAll(_ cluster: TestCluster, _ leader: TestCluster.Member) throws {
        for member in cluster.members where member !== leader { try cluster.stop(member) }
        try cluster.stop(leader)
        for member in cluster.members {
            try waitUntil("the guard of \(member.name) is gone", within: 60) { member.guardPid == nil }
        }
    }

    /// Starts the agents, and checks the data that was there before on all of them.
    private func startAll(
        _ cluster: TestCluster, _ leader: TestCluster.Member, _ replicas: [TestCluster.Member]
    ) throws {
        try cluster.start(leader)
        try waitUntil("\(leader.name) leads", within: 60, every: 0.2) { try cluster.isWritable(leader) }
        for replica in replicas { try cluster.start(replica) }
        try cluster.waitUntilHealthy(within: 120)
        try requireRows(cluster)
    }

    private func requireRows(_ cluster: TestCluster) throws {
        for member in cluster.members {
            try waitUntil("\(member.name) has the rows", within: 60, every: 0.2) {
                let found = try cluster.query(member, "select count(*) || ' ' || sum(number) from kept")
                if found != "10000 50005000" { throw SystemFailure("it has \(found)") }
                return true
            }
        }
    }

    private func version(_ cluster: TestCluster, _ member: TestCluster.Member) throws -> Int {
        Int(try cluster.query(member, "select current_setting('server_version_num')::int / 10000")) ?? 0
    }

    private func setPrograms(_ cluster: TestCluster, _ member: TestCluster.Member, _ directory: String) throws {
        let lines = try readFile(member.configuration).split(separator: "\n", omittingEmptySubsequences: false)
        let text = lines.map { $0.hasPrefix("  bin_dir:") ? "  bin_dir: \(directory)" : String($0) }
        try writePrivate(text.joined(separator: "\n"), to: member.configuration, account: cluster.environment.account)
    }

    /// As an operator does it, with the command that `undo` prints.
    private func removeUndone(_ member: TestCluster.Member) throws {
        guard let directory = opendir(member.volume) else { throw SystemFailure("cannot list \(member.volume)") }
        defer { closedir(directory) }
        var names: [String] = []
        while let entry = readdir(directory) {
            names.append(
                withUnsafeBytes(of: entry.pointee.d_name) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) })
        }
        for name in names where name.contains(".undone-upgrade-") { removeTree("\(member.volume)/\(name)") }
    }
}
