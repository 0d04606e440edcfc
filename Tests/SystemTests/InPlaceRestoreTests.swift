import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// `matriarch restore` and its undo, while clients write.
@Suite(.serialized) struct InPlaceRestoreTests {
    @Test("A dropped table is restored in place and that is undone, in spite of kills", .timeLimit(.minutes(30)))
    func restoreAndUndo() async throws {
        let archive = "\(SystemEnvironment.workPlace)/wal.\(UInt32.random(in: 0 ... .max))"
        try makeDirectory(archive, account: try SystemEnvironment.read().account)
        defer { removeTree(archive) }
        var plan = ClusterPlan(.embedded, ttl: 10)
        plan.synchronousMode = "quorum"
        plan.hasSecrets = true
        plan.topLines = ["wal_archive: {directory: '\(archive)'}"]
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            // On a standby, so that the cut-over includes a switchover.
            let host = Operator(cluster, on: try #require(cluster.members.first { $0.name != leader.name }))
            let writers = try Writers(cluster)
            func now() throws -> String { try cluster.query(leader, "select clock_timestamp()") }
            let beforeBackup = try now()
            _ = try cluster.query(leader, "create table orders as select generate_series(1, 1000) as number")
            try host.run(["backup", "create", "--member", leader.name, "--no-verify"])
            let early = try now()
            _ = try cluster.query(leader, "insert into orders select generate_series(1001, 1500)")
            let (before, target, after) = (clockNow(), try now(), clockNow())
            _ = try cluster.query(leader, "delete from orders where number > 10")
            // At this position the table is locked, but not yet dropped.
            let dropping = try cluster.query(
                leader, "lock table orders; select pg_current_wal_insert_lsn(); drop table orders")

            try host.checkRefusals(target: target, beforeBackup: beforeBackup)
            try host.lookAndCancel(early: early, later: dropping)
            let (recovering, dropped) = (clockNow(), try now())
            let restored = try host.restoreWithKills(to: target)
            try host.requireOrders("1500", writers)
            try host.requireWrites(
                writers, kept: { $0.acknowledged < before || $0.timeline >= restored },
                abandoned: { $0.sent > after && $0.timeline < restored })
            try check(
                writers.acknowledgements.contains { $0.sent > recovering && $0.timeline < restored },
                "no client wrote during the recovery")
            try host.run(["restore", "--to", dropped, "--dry-run"], shows: "has abandoned", "matriarch restore undo")
            let onRestored = try cluster.query(host.member, "select pg_current_wal_lsn()")

            let undone = try host.undoWithKilledAgent()
            try host.requireOrders(nil, writers)
            try writers.stop()
            let history = try host.run(["history", "--format", "tsv"], shows: "in-place restore")
            let cells = history.split(separator: "\n").flatMap {
                $0.split(separator: "\t", omittingEmptySubsequences: false).prefix(5)
            }
            try check(!cells.contains(""), "a row lacks its time or its leader: \(history)")
            let failure = try host.run(["backup", "rehearse", "--sql", "select nonsense"], status: 1)
            try check(failure.ranges(of: "does not exist").count == 1, failure)
            try cluster.auditWithArchive(backups: archive)
            let abandoned = restored..<undone
            try host.requireWrites(
                writers, kept: { !abandoned.contains($0.timeline) }, abandoned: { abandoned.contains($0.timeline) })
            try Writers.requireOneWriter(writers.acknowledgements)

            // The one backup recovers both histories.
            let rows = try cluster.query(host.member, "select count(*) from writes")
            let last = try cluster.query(host.member, "select pg_walfile_name(pg_switch_wal())")
            try cluster.waitUntilArchived(last, by: host.member)
            try host.run(
                ["backup", "rehearse", "--sql", "select count(*) || ' rows' from writes"], shows: " \(rows) rows")
            try host.run(
                ["backup", "rehearse", "--timeline", "\(restored)", "--to-lsn", onRestored] + Operator.countOrders,
                shows: " 1500 orders")
        }
    }
}

/// The operator at the shell of one member's host.
private struct Operator {
    let cluster: TestCluster
    let member: TestCluster.Member

    static let countOrders = ["--sql", "select count(*) || ' orders' from orders"]

    init(_ cluster: TestCluster, on member: TestCluster.Member) {
        self.cluster = cluster
        self.member = member
    }

    private var staged: String { member.dataDirectory + ".restore/staged" }

    private func line(_ words: [String]) -> [String] {
        ["\(cluster.environment.programs)/matriarch"] + words + ["-c", member.configuration]
    }

    @discardableResult
    func run(_ words: [String], answers: String? = nil, status: Int32 = 0, shows texts: String...) throws -> String {
        let result = try CommandResult.run(
            line(words), account: cluster.environment.account, directory: cluster.directory, within: 180, input: answers
        )
        try check(
            result.status == status && texts.allSatisfy { result.output.contains($0) },
            "\(words): expected status \(status) and \(texts), but got \(result.status): \(result.output)")
        return result.output
    }

    /// Starts a command, acts as soon as it has printed a text, and returns its output when it has ended.
    private func run(_ words: [String], until text: String, then act: (LocalProcess) throws -> Void) throws -> String {
        let log = "\(cluster.directory)/restore.log"
        unlink(log)
        let command = try LocalProcess(
            "matriarch restore", line(words), account: cluster.environment.account, directory: cluster.directory,
            log: log)
        defer { command.send(SIGKILL) }
        try waitUntil("the command prints '\(text)'", within: 180, every: 0.005) {
            !command.isRunning || readText(log)?.contains(text) == true
        }
        try check(readText(log)?.contains(text) == true, "the command ended before '\(text)': \(readText(log) ?? "")")
        try act(command)
        try command.waitForEnd(within: 180)
        return readText(log) ?? ""
    }

    // MARK: - Acts

    func checkRefusals(target: String, beforeBackup: String) throws {
        if let account = cluster.environment.account {
            let root = try CommandResult.run(line(["restore", "--to", target]), directory: cluster.directory)
            try check(root.status == 1 && root.output.contains("sudo -u \(account) "), root.output)
        }
        try run(["restore", "--to", beforeBackup, "--force"], status: 1, shows: "backup")
        try run(["restore", "undo", "--force"], status: 1, shows: "no former data")
        try run(["restore", "--to", target, "--dry-run"], shows: "EVERY COMMIT AFTER THE TARGET")
        try run(["restore", "--to", target], status: 2, shows: "--force")
        try check(access(staged, F_OK) != 0, "a command that was refused has left data")
    }

    func lookAndCancel(early: String, later: String) throws {
        try run(["restore", "--to", early, "--prepare-only"] + Self.countOrders, shows: " 1000 orders")
        try run(
            ["restore", "--to", early] + Self.countOrders, answers: "sql select nonsense\nto \(later)\nno\n",
            status: 1,
            shows: "data of an earlier command", "does not exist", " 10 orders", "data is unchanged")
        try run(["restore", "status"], shows: "is being prepared")
        try run(["restore", "cancel", "--force"], shows: "is cancelled")
        try check(access(staged, F_OK) != 0, "the recovered data is still there")
    }

    /// Kills the command at each step. Returns the restored timeline.
    func restoreWithKills(to target: String) throws -> Int {
        let words = ["restore", "--to", target, "--force"]
        var output = ""
        for step in ["Step 1 of 4", "has reached the target", "Step 2 of 4", "Step 3 of 4", "Step 4 of 4"] {
            output = try run(words, until: step) { $0.send(SIGKILL) }
            // On a busy machine, the command may get further before the signal arrives.
            if output.contains("The restore is complete") { return try Self.timeline(in: output) }
        }
        let timeline = try Self.timeline(in: output)
        output = try run(words, shows: "An earlier command has requested", "The restore is complete", "rm -rf ")
        try check(try Self.timeline(in: output) == timeline, "the repeated command has restored again: \(output)")
        return timeline
    }

    /// Kills the agent during the cut-over. Returns the new timeline.
    func undoWithKilledAgent() throws -> Int {
        let words = ["restore", "undo", "--force"]
        let output = try run(words, until: "Step 3 of 4") { command in
            try waitUntil("the cut-over is committed", within: 120, every: 0.002) {
                !command.isRunning || readText(member.log)?.ranges(of: "[restore.committed]").count == 2
            }
            try cluster.killAgent(member)
            try cluster.start(member)
        }
        try check(output.contains("The undo is complete"), output)
        return try Self.timeline(in: output)
    }

    private static func timeline(in output: String) throws -> Int {
        let rest = output.firstRange(of: "runs as the primary on timeline ").map { output[$0.upperBound...] }
        return try #require(rest.flatMap { Int($0.prefix(while: \.isNumber)) }, "no timeline in: \(output)")
    }

    // MARK: - Checks

    /// Requires that this member takes writes, and that all members have this many orders; nil stands for no table.
    func requireOrders(_ count: String?, _ writers: Writers) throws {
        try writers.waitForWrite(after: clockNow(), on: member.name, within: 60)
        try cluster.waitUntilHealthy()
        let query = count == nil ? "select to_regclass('orders') is null" : "select count(*) from orders"
        for member in cluster.members {
            try waitUntil("\(member.name) has \(count ?? "no") orders", within: 60) {
                try cluster.query(member, query) == count ?? "t"
            }
        }
    }

    /// Requires that the cluster has all acknowledged writes of one kind, and none of the other.
    func requireWrites(_ writers: Writers, kept: (Acknowledgement) -> Bool, abandoned: (Acknowledgement) -> Bool) throws
    {
        let all = writers.acknowledgements
        let (kept, abandoned) = (all.filter(kept), all.filter(abandoned))
        try check(!kept.isEmpty && !abandoned.isEmpty, "\(kept.count) writes to keep, \(abandoned.count) to abandon")
        let lost = try writers.lost(kept, on: member)
        try check(lost == 0, "\(lost) of \(kept.count) writes are lost")
        let present = abandoned.count - (try writers.lost(abandoned, on: member))
        try check(present == 0, "\(present) of \(abandoned.count) abandoned writes are present")
    }
}
