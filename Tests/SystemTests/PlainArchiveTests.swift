import ClusterHarness
import Glibc
import TestServers
import Testing

/// Clusters whose `archive_command` refuses a file that the archive has already, as the one in PostgreSQL's manual does.
@Suite(.serialized) struct PlainArchiveTests {
    /// The archive is a directory relative to the data directory. It is unreachable while it has the file `down`.
    private static func plan(members: Int, archive: String, mode: String = "on") -> ClusterPlan {
        var plan = ClusterPlan(.embedded, ttl: 10)
        plan.members = members
        plan.initdbLines = ["    - wal-segsize: '1'"]
        let command =
            "test ! -e \(archive)/down && test ! -e \(archive)/%f && cp %p \(archive)/new.$$ && "
            + "mv \(archive)/new.$$ \(archive)/%f"
        plan.parameters = ["archive_mode": "'\(mode)'", "archive_command": "'\(command)'"]
        plan.dynamicLines = ["      parameters: {wal_keep_size: 64MB}"]
        return plan
    }

    private static func wait(for segments: [String], in archive: String) throws {
        try waitUntil("\(archive) has \(segments)", within: 240, every: 0.1) {
            segments.allSatisfy { access("\(archive)/\($0)", F_OK) == 0 }
        }
    }

    /// Leaves the store as Patroni does, or a leader that is lost before it has published its progress.
    private static func removeProgress(_ cluster: TestCluster) throws {
        let statements = """
            begin immediate;
            update meta set revision = revision + 1;
            update entries set version = version + 1, modified = (select revision from meta),
                value = cast(json_remove(cast(value as text), '$.x_matriarch.archive') as blob) where key like '%status';
            commit;
            """
        let script = "import sqlite3, sys; sqlite3.connect('store.db', timeout=30).executescript(sys.argv[1])"
        let result = try CommandResult.run(
            ["/usr/bin/python3", "-c", script, statements], account: cluster.environment.account,
            directory: cluster.directory)
        try check(result.status == 0, result.output)
    }

    @Test(.timeLimit(.minutes(30)), arguments: [false, true])
    func `a rewind neither drops the old primary's backlog nor gives it the new primary's`(losesRecord: Bool)
        async throws
    {
        try await TestCluster.with(Self.plan(members: 2, archive: "../../../archive"), starts: false) { cluster in
            let (archive, account) = ("\(cluster.directory)/archive", cluster.environment.account)
            try makeDirectory(archive, account: account)
            try cluster.startAll(within: 180)
            let old = try cluster.leader()
            let new = try #require(cluster.members.first { $0 !== old })
            try Self.wait(for: [try cluster.completeSegment(on: old)], in: archive)

            try writePrivate("", to: "\(archive)/down", account: account)
            var backlog = try (0..<3).map { _ in try cluster.completeSegment(on: old) }
            _ = try cluster.query(old, "create table sent ()")
            try cluster.waitUntilReplayed(from: old, by: new)
            try cluster.killAfterUnsentCommit(old)
            if losesRecord { try Self.removeProgress(cluster) }
            _ = try cluster.waitForLeader(otherThan: old, within: 120)
            // pg_rewind copies the status files of these segments, and of those that the new primary had received.
            let queued = try (0..<2).map { _ in try cluster.completeSegment(on: new) }
            backlog += queued
            try cluster.start(old)
            try cluster.waitUntilHealthy(within: 180)
            try check(old.logText.contains("[rejoin.rewind]"), "\(old.name) was not rewound")
            for name in queued {
                let status = "\(old.dataDirectory)/pg_wal/archive_status/\(name).ready"
                try check(access(status, F_OK) != 0, "\(old.name) would archive \(name) as well")
            }

            unlink("\(archive)/down")
            try Self.wait(for: backlog + [try cluster.completeSegment(on: new)], in: archive)
            try cluster.handOver(to: old)
            try Self.wait(for: [try cluster.completeSegment(on: old)], in: archive)
            try cluster.audit()
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `with archive_mode always, a refused last segment of a timeline holds up no standby`() async throws {
        let plan = Self.plan(members: 3, archive: "../../archive", mode: "always")
        try await TestCluster.with(plan, starts: false) { cluster in
            let account = cluster.environment.account
            for member in cluster.members { try makeDirectory("\(member.directory)/archive", account: account) }
            try cluster.startAll(within: 180)
            let old = try cluster.leader()
            let others = cluster.members.filter { $0 !== old }
            let (next, bystander) = (others[0], others[1])
            let archive = "\(bystander.directory)/archive"
            // The timeline ends in one of these. Each standby's copy has other bytes after that end.
            for ahead in 0..<4 {
                let name = try cluster.query(old, "select pg_walfile_name(pg_current_wal_lsn() + \((ahead << 20) + 1))")
                try writePrivate("another standby's copy", to: "\(archive)/\(name)", account: account)
            }
            try cluster.handOver(to: next)
            try Self.wait(for: [try cluster.completeSegment(on: next)], in: archive)
            let failures = try cluster.query(bystander, "select failed_count from pg_stat_archiver")
            try check(failures != "0", "the archive has refused nothing")
            try cluster.handOver(to: bystander)
            try Self.wait(for: [try cluster.completeSegment(on: bystander)], in: archive)
            try cluster.auditIfRewound()
        }
    }

    /// A recovery to the latest timeline stops searching at the first number that has no history file.
    @Test(.timeLimit(.minutes(30)))
    func `the archive gets a history file for a timeline that was lost with its host`() async throws {
        var plan = Self.plan(members: 3, archive: "../../../archive")
        plan.dynamicLines.append("    maximum_lag_on_failover: 1073741824")
        plan.postgresqlLines = ["  recovery_conf: {restore_command: 'cp ../../../archive/%f %p'}"]
        try await TestCluster.with(plan, starts: false) { cluster in
            let (archive, account) = ("\(cluster.directory)/archive", cluster.environment.account)
            try makeDirectory(archive, account: account)
            try cluster.startAll(within: 180)
            let first = try cluster.leader()
            let others = cluster.members.filter { $0 !== first }
            let (second, last) = (others[0], others[1])
            try writePrivate("", to: "\(archive)/down", account: account)
            try cluster.stop(last)
            try cluster.killAll(first)
            try waitUntil("\(second.name) is promoted", within: 180, every: 0.1) { try cluster.isWritable(second) }
            try cluster.killAll(second)
            unlink("\(archive)/down")
            try cluster.start(last)
            try waitUntil("\(last.name) is promoted", within: 180, every: 0.1) { try cluster.isWritable(last) }
            let segment = try cluster.completeSegment(on: last)
            try check(segment.hasPrefix("00000003"), "the new leader writes \(segment)")
            try Self.wait(for: ["00000002.history", "00000003.history", segment], in: archive)
        }
    }

    /// While the new leader is idle, the standby's receiver may wait on the new timeline. Otherwise it gets WAL that it cannot use.
    @Test(.timeLimit(.minutes(30)), arguments: [false, true])
    func `a standby that restores the old primary's WAL beyond the switchpoint rejoins`(isLeaderBusy: Bool) async throws
    {
        var plan = Self.plan(members: 3, archive: "../../../archive")
        // The old primary's last segment reaches the archive only after the standby has chosen the new timeline.
        plan.postgresqlLines = [
            "  recovery_conf: {restore_command: 'test -e pg_wal/00000002.history && cp ../../../archive/%f %p'}"
        ]
        try await TestCluster.with(plan, starts: false) { cluster in
            let archive = "\(cluster.directory)/archive"
            try makeDirectory(archive, account: cluster.environment.account)
            let standby = cluster.members[2]
            try cluster.edit(standby, [("scope: demo\n", "scope: demo\ntags: {nofailover: true}\n")])
            try cluster.startAll(within: 180)
            let old = try cluster.leader()
            let new = try #require(cluster.members.first { $0 !== old && $0 !== standby })
            try Self.wait(for: [try cluster.completeSegment(on: old)], in: archive)
            _ = try cluster.query(old, "create table accounts (number int)")
            for member in [new, standby] { try cluster.waitUntilReplayed(from: old, by: member) }

            // The standby is frozen first, so that it cannot receive more than the new leader.
            for member in [standby, new] {
                let sender = "select pid from pg_stat_replication where application_name = '\(member.name)'"
                kill(try #require(pid_t(try cluster.query(old, sender))), SIGSTOP)
            }
            _ = try cluster.query(old, "insert into accounts values (1)")
            let last = try cluster.completeSegment(on: old)
            try Self.wait(for: [last], in: archive)
            let began = wallNow()
            try cluster.killAll(old)
            try waitUntil("\(standby.name) has the row that is lost", within: 180, every: 0.05) {
                (try? cluster.query(standby, "select count(*) from accounts")) == "1"
            }
            _ = try cluster.query(new, "insert into accounts values (2)")
            if isLeaderBusy { for _ in 0..<2 { _ = try cluster.completeSegment(on: new) } }
            try waitUntil("\(standby.name) has only the leader's row", within: 120, every: 0.2) {
                (try? cluster.query(standby, "select string_agg(number::text, ' ') from accounts")) == "2"
            }
            try cluster.requireExplained(standby, ["follow.diverged", "rejoin.rewind"], since: began)
            try cluster.start(old)
            try cluster.waitUntilStreams(old)
            try cluster.audit()
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `a standby that reads only the archive is not taken for diverged`() async throws {
        var plan = Self.plan(members: 2, archive: "../../../archive")
        // The standby then often has WAL beyond the position that the leader has reported last.
        (plan.ttl, plan.loopWait) = (30, 10)
        plan.parameters["wal_retrieve_retry_interval"] = "100ms"
        plan.postgresqlLines = ["  recovery_conf: {restore_command: 'cp ../../../archive/%f %p'}"]
        try await TestCluster.with(plan, starts: false) { cluster in
            try makeDirectory("\(cluster.directory)/archive", account: cluster.environment.account)
            let (leader, standby) = (cluster.members[0], cluster.members[1])
            try cluster.edit(standby, [("scope: demo\n", "scope: demo\ntags: {nostream: true}\n")])
            try cluster.start(leader)
            try waitUntil("\(leader.name) leads", within: 180, every: 0.2) { try cluster.leader() === leader }
            try cluster.start(standby)
            try waitUntil("\(standby.name) accepts connections", within: 180, every: 0.5) {
                try cluster.completeSegment(on: leader)
                return try !cluster.isWritable(standby)
            }
            let postmaster = standby.postmasterPid
            let end = clockNow() + Double(cluster.plan.loopWait) + 2
            repeat {
                let position = try cluster.query(leader, "select txid_current(); select pg_switch_wal()")
                try waitUntil("\(standby.name) has replayed \(position)", within: 120, every: 0.2) {
                    try cluster.query(standby, "select pg_last_wal_replay_lsn() >= '\(position)'") == "t"
                }
            } while clockNow() < end
            try check(try cluster.query(standby, "select count(*) from pg_stat_wal_receiver") == "0", "it streams")
            try check(
                standby.postmasterPid == postmaster && !standby.logText.contains("[follow.diverged]"),
                "\(standby.name) was stopped")
        }
    }
}
