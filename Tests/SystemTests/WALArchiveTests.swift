import ClusterHarness
import ClusterModel
import Glibc
import Synchronization
import TestServers
import Testing

/// The section `wal_archive`: PostgreSQL, the agents and the operator use one archive.
@Suite(.serialized) struct WALArchiveTests {
    private static func succeed(_ result: CommandResult) throws -> String {
        try check(result.status == 0, result.output)
        return result.output
    }

    private static func makeArchive() throws -> String {
        let archive = "\(SystemEnvironment.workPlace)/wal.\(UInt32.random(in: 0 ... .max))"
        try makeDirectory(archive, account: try SystemEnvironment.read().account)
        return archive
    }

    private static func writeArchive(_ plan: inout ClusterPlan, _ archive: String) {
        plan.topLines = ["wal_archive: {directory: '\(archive)', fetch_ahead: 2}"]
    }

    @Test("A dropped table is back in a new cluster, as of the moment before", .timeLimit(.minutes(30)))
    func pointInTime() async throws {
        let archive = try Self.makeArchive()
        defer { removeTree(archive) }
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        Self.writeArchive(&plan, archive)
        plan.postgresqlLines = ["  create_replica_methods: [wal_archive, basebackup]"]
        let moment = Mutex("")
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            let standby = try #require(cluster.members.first { $0.name != leader.name })
            func backup(_ words: String...) throws -> String {
                try Self.succeed(
                    try cluster.matriarchWithoutURL(
                        ["backup", words[0], "-c", leader.configuration] + words.dropFirst()))
            }
            func sql(_ text: String) throws -> String { try cluster.query(leader, text) }
            try check(try sql("show archive_timeout") == "5min", "archive_timeout has no default")
            _ = try sql("create table orders as select generate_series(1, 1000) as number; create table kept()")
            let made = try backup("create")
            try check(made.contains("of \(standby.name) is complete") && made.contains("checked"), made)
            try check(made.contains("compressed to"), made)
            // More segments than are fetched ahead.
            for _ in 0..<6 { _ = try sql("insert into orders select 1; select pg_switch_wal()") }
            _ = try sql("create database shop")
            let now = try sql("select clock_timestamp()")
            moment.withLock { $0 = now }
            _ = try sql("drop database shop")
            _ = try sql("drop table orders")
            // Moves the leadership as well, so that there is a history.
            _ = try Self.succeed(try cluster.matriarch(["switchover", "--force"]))
            let new = try cluster.waitForLeader(otherThan: leader, within: 60)
            let last = try cluster.query(new, "select pg_walfile_name(pg_switch_wal())")
            try cluster.waitUntilArchived(last, by: new)

            // The former leader archives its last WAL once it runs as a standby.
            let rehearsed = try waitUntil("the archive is whole", within: 60, every: 1) {
                try backup("rehearse", "--sql", "select 'kept: ' || count(*) from kept")
            }
            let examined = try cluster.matriarchWithoutURL(["doctor", leader.configuration]).output
            try check(examined.contains("the time of the last archived commit"), examined)
            try check(rehearsed.contains("kept: 0") && rehearsed.contains("would be ready in about"), rehearsed)
            try check(access(leader.dataDirectory + ".rehearsal", F_OK) != 0, "the rehearsal has left its data")

            // A new member takes its data from the archive, also after an attempt that was killed half-way.
            try cluster.stop(leader)
            removeTree(leader.dataDirectory)
            try cluster.start(leader)
            func restores() -> Int { readText(leader.log)?.ranges(of: "restoring the backup").count ?? 0 }
            try waitUntil("the archive is used", within: 60, every: 0.01) { restores() == 1 }
            try cluster.killAgent(leader)
            try check(access(leader.dataDirectory + "/postmaster.pid", F_OK) != 0, "the restore had ended already")
            try cluster.start(leader)
            try cluster.waitUntilStreams(leader)
            try check(restores() == 2, "the archive was used \(restores()) times")

            func shell(_ script: String) throws -> String {
                try Self.succeed(try CommandResult.run(["/bin/sh", "-ec", script], directory: archive, within: 60))
            }
            func damage(_ name: String, shows words: String) throws {
                let damaged = "$(ls -d demo/*/backups/* | tail -n 1)/\(name)"
                _ = try shell("cp -p \(damaged) whole; truncate -s 100 \(damaged)")
                let verified = try cluster.matriarchWithoutURL(["backup", "verify", "-c", leader.configuration])
                try check(verified.status == 1 && verified.output.contains(words), verified.output)
                _ = try shell("mv whole \(damaged)")
                _ = try backup("verify")
            }
            try damage("data.tar.zst", shows: "is truncated")
            _ = try backup("create", "--no-compress", "--member", new.name)
            try damage("data/global/pg_filenode.map", shows: "pg_filenode.map")
            try cluster.auditWithArchive(backups: archive)
        }
        var restored = ClusterPlan(.embedded)
        restored.members = 1
        Self.writeArchive(&restored, archive)
        restored.bootstrapLines = [
            "  method: wal_archive", "  wal_archive:", "    recovery_target_time: '\(moment.withLock { $0 })'",
        ]
        try await TestCluster.with(restored) { cluster in
            let count = try cluster.query(try cluster.leader(), "select count(*) from orders")
            try check(count == "1006", "the new cluster has \(count) orders")
            try cluster.auditWithArchive(backups: archive)
        }
        // A cluster with another name, on the history in which the database was dropped.
        try check(rename("\(archive)/demo", "\(archive)/original") == 0, "cannot rename the archive")
        restored.bootstrapLines += [
            "    scope: original", "    recovery_target_timeline: 2", "    recovery_target_inclusive: f",
        ]
        try await TestCluster.with(restored) { cluster in
            let limit = try cluster.query(
                try cluster.leader(), "select datconnlimit from pg_database where datname = 'shop'")
            try check(limit == "-1", "the dropped database is not back: \(limit)")
        }
    }

    @Test("A site's own archive_command leaves archiving on", .timeLimit(.minutes(30)))
    func ownCommand() async throws {
        let archive = try Self.makeArchive()
        defer { removeTree(archive) }
        var plan = ClusterPlan(.embedded)
        plan.members = 1
        Self.writeArchive(&plan, archive)
        plan.parameters = ["archive_command": "/bin/true"]
        try await TestCluster.with(plan) { cluster in
            let found = try ["mode", "command"].map { try cluster.query(cluster.leader(), "show archive_\($0)") }
            try check(found == ["on", "/bin/true"], "archive_mode and archive_command are \(found)")
        }
    }

    @Test("Members make backups by the schedule, and an archive that is gone is shown", .timeLimit(.minutes(30)))
    func schedule() async throws {
        let archive = try Self.makeArchive()
        defer { removeTree(archive) }
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        Self.writeArchive(&plan, archive)
        plan.dynamicLines = ["    backup: {schedule: '0 3 * * *', keep: 2}"]
        plan.parameters = ["archive_timeout": "0"]
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            try check(try cluster.query(leader, "show archive_timeout") == "0", "the default overrides the site")
            let standby = try #require(cluster.members.first { $0.name != leader.name })
            var backups: [JSONValue] = []
            try waitUntil("the first backup is there", within: 90) {
                let list = try cluster.matriarchWithoutURL([
                    "backup", "list", "-c", leader.configuration, "--format", "json",
                ])
                backups = (try? JSONValue.parse(list.output))?.array ?? []
                return backups.first?["state"]?.string == "complete"
            }
            try check(backups.count == 1 && backups[0]["member"]?.string == standby.name, "\(backups)")
            try check(rename(archive, archive + ".gone") == 0, "cannot move the archive")
            try waitUntil("the list says that the archive is gone", within: 60) {
                try cluster.matriarch(["list"]).output.contains(
                    "the WAL archive cannot be read: cannot reach the archive")
            }
            // PostgreSQL asks for the history of the old timeline while it is promoted.
            _ = try Self.succeed(try cluster.matriarch(["switchover", "--force"]))
            _ = try cluster.waitForLeader(otherThan: leader, within: 60)
            try check(rename(archive + ".gone", archive) == 0, "cannot move the archive back")
            try waitUntil("the list has no warning", within: 60) {
                try !cluster.matriarch(["list"]).output.contains("archive")
            }
        }
    }

    @Test(
        "An incremental backup is restored together with the one before, from PostgreSQL 17 on",
        .timeLimit(.minutes(30))
    )
    func incremental() async throws {
        let archive = try Self.makeArchive()
        defer { removeTree(archive) }
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        Self.writeArchive(&plan, archive)
        let isSupported = PostgresServer.majorVersion >= 17
        if isSupported { plan.parameters = ["summarize_wal": "'on'"] }
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            func backup(_ words: String...) throws -> String {
                try Self.succeed(
                    try cluster.matriarchWithoutURL(
                        ["backup", words[0], "-c", leader.configuration] + words.dropFirst()))
            }
            _ = try cluster.query(leader, "create table one as select generate_series(1, 1000) as number")
            _ = try backup("create")
            _ = try cluster.query(leader, "create table two as select generate_series(1, 2000) as number")
            guard isSupported else {
                let refused = try cluster.matriarchWithoutURL([
                    "backup", "create", "--incremental", "-c", leader.configuration,
                ])
                try check(refused.status == 1 && refused.output.contains("need PostgreSQL 17 or later"), refused.output)
                return
            }
            _ = try backup("create", "--incremental")
            let rehearsed = try backup(
                "rehearse", "--sql", "select (select count(*) from one) + (select count(*) from two)")
            try check(rehearsed.contains(" 3000"), rehearsed)
            try cluster.auditWithArchive(backups: archive)
        }
    }

    @Test("A rehearsal fails if the last archived segments are missing", .timeLimit(.minutes(30)))
    func missingEnd() async throws {
        let archive = try Self.makeArchive()
        defer { removeTree(archive) }
        var plan = ClusterPlan(.embedded)
        plan.members = 1
        Self.writeArchive(&plan, archive)
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            func backup(_ word: String) throws -> CommandResult {
                try cluster.matriarchWithoutURL(["backup", word, "-c", leader.configuration])
            }
            _ = try Self.succeed(try backup("create"))
            let last = try (0..<3).map { _ in
                try cluster.query(leader, "select txid_current(); select pg_walfile_name(pg_switch_wal())")
            }.suffix(2)
            for name in last {
                try cluster.waitUntilArchived(name, by: leader)
                let removal = ["find", ".", "-type", "f", "-name", name + "*", "-delete"]
                _ = try Self.succeed(try CommandResult.run(removal, directory: archive, within: 60))
            }
            try waitUntil("the rehearsal fails", within: 60, every: 1) {
                let result = try backup("rehearse")
                return result.status == 1 && result.output.contains("is missing, and the leader's WAL extends to")
            }
        }
    }

    @Test("An encrypted archive has nothing of the data in plain text", .timeLimit(.minutes(30)))
    func encrypted() async throws {
        let archive = try Self.makeArchive()
        defer { removeTree(archive) }
        let digits = (0..<64).map { _ in "0123456789abcdef".randomElement().map(String.init) ?? "0" }.joined()
        try writeFile(archive + ".key", digits + "\n")
        defer { unlink(archive + ".key") }
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        plan.topLines = [
            "wal_archive: {directory: '\(archive)', compression: none, encryption_key_file: '\(archive).key'}"
        ]
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            func backup(_ words: String...) throws -> CommandResult {
                try cluster.matriarchWithoutURL(["backup", words[0], "-c", leader.configuration] + words.dropFirst())
            }
            func write(_ text: String) throws {
                _ = try cluster.query(leader, "insert into names select '\(text)'")
                let last = try cluster.query(leader, "select pg_walfile_name(pg_switch_wal())")
                try cluster.waitUntilArchived(last, by: leader)
            }
            _ = try cluster.query(leader, "create table names (name text)")
            try write("Ada Lovelace")
            let made = try Self.succeed(try backup("create"))
            try check(made.contains("is complete") && made.contains("checked"), made)
            try write("Grace Hopper")
            let rehearsed = try backup("rehearse", "--sql", "select string_agg(name, ', ') from names")
            try check(rehearsed.output.contains("Ada Lovelace, Grace Hopper"), rehearsed.output)
            let found = try CommandResult.run(["grep", "-rlE", "Lovelace|Hopper", "."], directory: archive, within: 60)
            try check(found.status == 1, "plain text in the archive: \(found.output)")
            try cluster.auditWithArchive(backups: nil)

            _ = try Self.succeed(try backup("verify"))
            let damaging = "f=$(ls demo/*/backups/*/data.tar.enc) && truncate -s -100 $f"
            _ = try Self.succeed(try CommandResult.run(["/bin/sh", "-ec", damaging], directory: archive, within: 60))
            let verified = try backup("verify")
            try check(verified.status == 1 && verified.output.contains("damaged"), verified.output)
        }
    }

    /// A new primary accepts writes a moment before its state is in the store, where `backup create` looks for a source.
    private static func waitUntilListed(_ cluster: TestCluster) throws {
        try waitUntil("the member is listed as running", within: 60) {
            try cluster.list().contains { $0["state"]?.string == "running" }
        }
    }

    @Test("A recovery stops before a transaction, and leaves a newer tablespace alone", .timeLimit(.minutes(30)))
    func rehearsalTarget() async throws {
        let archive = try Self.makeArchive()
        defer { removeTree(archive) }
        let live = archive + "/live"
        try makeDirectory(live, account: try SystemEnvironment.read().account)
        var plan = ClusterPlan(.embedded)
        plan.members = 1
        Self.writeArchive(&plan, archive)
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            func sql(_ text: String) throws -> String { try cluster.query(leader, text) }
            func backup(_ words: String...) throws -> CommandResult {
                try cluster.matriarchWithoutURL(["backup", words[0], "-c", leader.configuration] + words.dropFirst())
            }
            try Self.waitUntilListed(cluster)
            _ = try Self.succeed(try backup("create"))
            _ = try sql("create tablespace fast location '\(live)'")
            _ = try sql("create table orders tablespace fast as select generate_series(1, 1000)")
            let deletion = try sql("truncate orders; select txid_current()")
            let last = try sql("select pg_walfile_name(pg_switch_wal())")
            try cluster.waitUntilArchived(last, by: leader)
            defer { _ = try? backup("rehearse", "--stop") }
            let rehearsed = try Self.succeed(
                try backup(
                    "rehearse", "--before-xid", deletion, "--keep-running", "--sql",
                    "select 'found ' || count(*) from orders", "--sql",
                    "select pg_tablespace_location(oid) from pg_tablespace"))
            try check(rehearsed.contains("found 1000") && rehearsed.contains("pg_dump -h /tmp/"), rehearsed)
            try check(rehearsed.contains(".rehearsal/tablespaces/") && !rehearsed.contains(live), rehearsed)
            try check(try sql("select count(*) from orders") == "0", "the live table has changed")
            // The copy stays, also after its server has stopped, as it does in a reboot.
            let kept = leader.dataDirectory + ".rehearsal/data"
            let stop = ["\(cluster.environment.postgres)/pg_ctl", "stop", "-D", kept, "-m", "immediate"]
            for _ in 1...2 {
                let second = try backup("rehearse")
                try check(second.status == 1 && second.output.contains("has been kept"), second.output)
                _ = try CommandResult.run(stop, account: cluster.environment.account, directory: "/", within: 60)
                try check(access(kept + "/postmaster.pid", F_OK) != 0, "the rehearsal's server is still running")
                try check(access(kept + "/PG_VERSION", F_OK) == 0, "the kept copy was removed")
            }
            _ = try Self.succeed(try backup("rehearse", "--stop"))
            try check(access(leader.dataDirectory + ".rehearsal", F_OK) != 0, "the rehearsal has left its data")

            // The statement starts a second rehearsal while the first is in progress.
            let command = "\(cluster.environment.programs)/matriarch backup rehearse -c \(leader.configuration)"
            let nested = try Self.succeed(
                try backup(
                    "rehearse", "--sql", "create table said (line text)", "--sql",
                    "copy said from program '\(command) 2>&1; true'",
                    "--sql", "table said"))
            try check(nested.contains("another rehearsal is in progress"), nested)

            // The trial of a restore pauses while the transaction holds its lock on the table.
            defer {
                _ = try? cluster.matriarchWithoutURL(["restore", "cancel", "-c", leader.configuration, "--force"])
            }
            let tried = try Self.succeed(
                try cluster.matriarchWithoutURL([
                    "restore", "-c", leader.configuration, "--before-xid", deletion, "--prepare-only", "--force",
                    "--sql", "select 'found ' || count(*) from orders",
                ]))
            try check(tried.contains("found 1000"), tried)
            try check(try sql("select count(*) from orders") == "0", "the live table has changed")
            try cluster.auditWithArchive(backups: archive)
        }
    }

    @Test("Tablespaces are kept, and restored to other directories", .timeLimit(.minutes(30)))
    func tablespaces() async throws {
        let archive = try Self.makeArchive()
        defer { removeTree(archive) }
        let account = try SystemEnvironment.read().account
        let (old, new) = (archive + "/old disk", archive + "/new=disk")
        for directory in [old, new] { try makeDirectory(directory, account: account) }
        var plan = ClusterPlan(.embedded)
        plan.members = 1
        Self.writeArchive(&plan, archive)
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            for statement in [
                "create tablespace slow location '\(old)'",
                "create table orders tablespace slow as select generate_series(1, 1000) as number",
            ] { _ = try cluster.query(leader, statement) }
            try Self.waitUntilListed(cluster)
            let made = try cluster.matriarchWithoutURL(["backup", "create", "-c", leader.configuration])
            try check(made.status == 0, made.output)
            let rehearsed = try cluster.matriarchWithoutURL([
                "backup", "rehearse", "-c", leader.configuration, "--sql", "select 'found ' || count(*) from orders",
            ])
            try check(rehearsed.output.contains("found 1000"), rehearsed.output)
        }
        plan.bootstrapLines = [
            "  method: wal_archive", "  wal_archive:", "    tablespace_mapping: {'\(old)': '\(new)'}",
        ]
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            let place = "select pg_tablespace_location(oid) from pg_tablespace where spcname = 'slow'"
            try check(try cluster.query(leader, "select count(*) from orders") == "1000", "the orders are not there")
            let found = try cluster.query(leader, place)
            try check(found == new, found)
            try cluster.auditWithArchive(backups: archive)
        }
    }
}
