import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// A recovery yields exactly the data of its target, or says why it does not.
@Suite(.serialized) struct RecoveryProofTests {
    @Test("A restore crosses CREATE TABLESPACE, a lock and DROP DATABASE", .timeLimit(.minutes(30)))
    func restore() async throws {
        let archive = "\(SystemEnvironment.workPlace)/wal.\(UInt32.random(in: 0 ... .max))"
        try makeDirectory(archive, account: try SystemEnvironment.read().account)
        defer { removeTree(archive) }
        var plan = ClusterPlan(.embedded, ttl: 20)
        plan.members = 1
        plan.topLines = ["wal_archive: {directory: '\(archive)'}"]
        try await TestCluster.with(plan) { cluster in
            let member = cluster.members[0]
            func sql(_ text: String) throws -> String { try cluster.query(member, text) }
            func run(_ words: [String], status: Int32 = 0, shows texts: String...) throws {
                let result = try cluster.matriarchWithoutURL(words + ["-c", member.configuration], within: 180)
                try check(
                    result.status == status && texts.allSatisfy { result.output.contains($0) },
                    "\(words): expected status \(status) and \(texts), but got \(result.status): \(result.output)")
            }
            let location = "\(member.directory)/space"
            try makeDirectory(location, account: cluster.environment.account)
            _ = try sql("create database shop")
            try run(["backup", "create", "--no-verify"])
            _ = try sql("create tablespace space location '\(location)'")
            _ = try sql("create table orders tablespace space as select generate_series(1, 1000) as number")
            let locked = try sql(
                "lock table orders; select pg_current_wal_insert_lsn(); delete from orders where number > 10")
            let target = try sql("select clock_timestamp()")
            _ = try sql("drop database shop")
            // DROP DATABASE runs a checkpoint after it has marked the database as invalid.
            let dropping = try sql("select checkpoint_lsn from pg_control_checkpoint()")
            _ = try sql("insert into orders values (0)")
            let later = try sql("select clock_timestamp()")
            let count = ["--sql", "select count(*) || ' orders' from orders"]

            try run(
                ["restore", "--to-lsn", locked, "--prepare-only"] + count, shows: "promoting the copy", " 1000 orders")
            _ = try sql("checkpoint")
            try check(try sql("select count(*) from orders") == "11", "the recovery has changed the live tablespace")
            try run(["restore", "--to", target, "--force"] + count, shows: " 10 orders", "The restore is complete")
            try check(
                try sql("select datconnlimit from pg_database where datname = 'shop'") == "-1", "shop is not back")
            try check(try sql("select count(*) from orders") == "10", "the tablespace is not that of the target")
            try check(try sql("select pg_tablespace_location(max(oid)) from pg_tablespace") == location, "it has moved")
            try run(["restore", "--to", later, "--dry-run"], shows: "has abandoned", "--timeline 1", "restore undo")
            try run(["backup", "rehearse"] + count, shows: " 10 orders")
            try run(
                ["restore", "--to-lsn", dropping, "--timeline", "1", "--force"], status: 1,
                shows: "database shop is invalid",
                "use --to-lsn", "data is unchanged")
            try run(["restore", "cancel", "--force"])
            try cluster.auditWithArchive(backups: archive)
        }
    }

    @Test(
        "A failover returns to the former history although the restored timeline is archived", .timeLimit(.minutes(30)))
    func restoringHostLost() async throws {
        let archive = "\(SystemEnvironment.workPlace)/wal.\(UInt32.random(in: 0 ... .max))"
        try makeDirectory(archive, account: try SystemEnvironment.read().account)
        defer { removeTree(archive) }
        var plan = ClusterPlan(.embedded, ttl: 10)
        plan.members = 2
        plan.topLines = ["wal_archive: {directory: '\(archive)'}"]
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            let standby = try #require(cluster.members.first { $0 !== leader })
            let backup = try cluster.matriarchWithoutURL([
                "backup", "create", "--member", leader.name, "-c", leader.configuration,
            ])
            try check(backup.status == 0, backup.output)
            // The new copy would take minutes.
            try cluster.set(["postgresql": ["basebackup": ["max-rate": "32k"]]])
            let target = try cluster.query(leader, "select clock_timestamp()")
            _ = try cluster.query(leader, "create table later ()")
            let command = try LocalProcess(
                "matriarch restore",
                [
                    "\(cluster.environment.programs)/matriarch", "restore", "--to", target, "--force", "-c",
                    leader.configuration,
                ],
                account: cluster.environment.account, directory: cluster.directory,
                log: "\(cluster.directory)/restore.log")
            defer { command.send(SIGKILL) }
            try waitUntil("the restored timeline is archived", within: 120) {
                try cluster.query(leader, "select last_archived_wal like '00000002%' from pg_stat_archiver") == "t"
            }
            try cluster.killAll(leader)
            try waitUntil("the ordered failover works", within: 90, every: 1) {
                _ = try cluster.matriarch(["failover", "--candidate", standby.name, "--force"])
                return try cluster.isWritable(standby)
            }
            try check(try cluster.query(standby, "select count(*) from later") == "0", "it lacks the former history")
            let status = try LocalHTTP.call("GET", port: standby.restPort, "/patroni", within: 30).body
            try check(!"\(status)".contains("pending_restart"), "a restart is pending: \(status)")
            try cluster.set(["postgresql": ["basebackup": .null]])
            try cluster.start(leader)
            try cluster.waitUntilHealthy()
            try cluster.auditWithArchive(backups: archive)
        }
    }

    @Test("A bootstrap without a target fails at a damaged record", .timeLimit(.minutes(30)))
    func damagedArchive() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 1
        plan.bootstrapLines = [
            "  method: backup", "  backup:", "    command: cp -a @DIR@/backup @DIR@/volume/data", "    no_params: true",
            "    recovery_conf:", "      restore_command: cp @DIR@/archive/%f \"%p\"",
        ]
        try await TestCluster.with(plan, starts: false) { cluster in
            let member = cluster.members[0]
            let archive = "\(member.directory)/archive"
            let old = try OldServer(cluster, settings: "archive_mode = on\narchive_command = 'cp %p \(archive)/%f'")
            try old.run("mkdir \(archive)")
            try old.backUp(to: "\(member.directory)/backup")
            try old.sql("create table seen as select 'a row that gets damaged' as what", "select pg_switch_wal()")
            try old.stop()
            try old.run("sed -i 's/a row that gets damaged/A ROW THAT GETS DAMAGED/' \(archive)/*")

            try cluster.start(member)
            try waitUntil("the agent reports the damage", within: 60) {
                member.logText.contains("before the end of the archive: error in WAL record")
            }
            try check(!member.logText.contains("[bootstrap.finish]"), "the cluster was registered")
        }
    }

    @Test("A standby whose hint bits pg_rewind would keep is reinitialized after a failover", .timeLimit(.minutes(30)))
    func hintBits() async throws {
        try await TestCluster.with(ClusterPlan(.embedded)) { cluster in
            let old = try cluster.leader()
            let others = cluster.members.filter { $0 !== old }
            let (heir, ahead) = (others[0], others[1])
            _ = try cluster.query(
                old, "create table orders as select generate_series(1, 10000) as number; create table scratch ()")
            _ = try cluster.query(old, "vacuum orders")
            let session = try Session(cluster.connectionString(old))
            _ = try session.value("begin; delete from orders where number <= 1000; checkpoint")
            let end = try cluster.query(old, "select pg_current_wal_lsn()")
            try waitUntil("\(heir.name) has the checkpoint", within: 60) {
                try cluster.query(heir, "select pg_last_wal_replay_lsn() >= '\(end)'") == "t"
            }
            let sender = try cluster.query(
                old, "select pid from pg_stat_replication where application_name like '\(heir.name)%'")
            kill(try #require(pid_t(sender)), SIGSTOP)
            _ = try session.value("commit")
            // Removing a file lets the standby set hint bits for the commit.
            _ = try cluster.query(old, "drop table scratch")
            try waitUntil("\(ahead.name) has the commit", within: 60) {
                try cluster.query(ahead, "select count(*) from orders where to_regclass('scratch') is null") == "9000"
            }
            // It is shut down during the election, so that the standby with less WAL is promoted.
            try cluster.stop(ahead)
            try cluster.killAll(old)
            try waitUntil("\(heir.name) is the primary", within: 90) {
                try cluster.isWritable(heir)
            }
            try cluster.start(ahead)
            try cluster.waitUntilStreams(ahead)
            let rows = try cluster.query(ahead, "select count(*) from orders")
            try check(rows == "10000", "\(ahead.name) has \(rows) of 10000 rows")
            try check(ahead.logText.contains("could leave wrong hint bits"), "the log does not give the reason")
            try cluster.start(old)
            try cluster.waitUntilStreams(old)
            try cluster.audit()
        }
    }
}
