import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// The remedies that `doctor` and `list` print as commands work. These need only one member.
@Suite(.serialized) struct AdviceTests {
    private static var lone: ClusterPlan {
        var plan = ClusterPlan(.embedded, ttl: 30)
        plan.members = 1
        return plan
    }

    @Test(.timeLimit(.minutes(30))) func `files and settings`() async throws {
        try await TestCluster.with(Self.lone) { cluster in
            let advice = Advice(cluster, on: cluster.members[0])
            try Self.modes(advice)
            try Self.ownFile(advice)
            try Self.logins(advice)
            try Self.settings(advice)
            try Self.password(advice)
        }
    }

    private static func password(_ advice: Advice) throws {
        let (cluster, member) = (advice.cluster, advice.member)
        let right = "postgres, password: '\(cluster.password)'"
        let other = "postgres, password: 'other'"
        try advice.run(
            "ALTER ROLE postgres PASSWORD 'other'; COMMIT; SELECT pg_terminate_backend(pid) FROM pg_stat_activity "
                + "WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()")
        try advice.follow("correct the password", run: "matriarch reload") {
            try cluster.edit(member, [(right, other)])
        }
    }

    private static func modes(_ advice: Advice) throws {
        chmod(advice.member.stateDirectory, 0o755)
        try advice.follow("has mode 0755", run: "chmod 0700")
        var other = advice
        other.file = "\(advice.member.directory)/Ann's copy.yml"
        try writePrivate(try readFile(advice.file), to: other.file, account: advice.cluster.environment.account)
        chmod(other.file, 0o644)
        try other.follow("can be read by all users", run: "chmod 0600")
        chmod(other.file, 0o660)
        try other.follow("can be changed by its group", run: "chmod 0640")
    }

    private static func ownFile(_ advice: Advice) throws {
        let quiet = try advice.run("matriarch reload --force")
        try check(!quiet.contains("warning"), quiet)
        try advice.cluster.edit(advice.member, [("max_connections: 40", "max_connections: 260")])
        let told = try advice.run("matriarch reload --force")
        try check(told.contains("Success: reload") && told.contains("max_connections: must be the same on all"), told)

        let copied = try advice.paste("matriarch edit-config --dry-run --apply -", answers: "tag:\u{A0}x: 1\n").output
        try check(copied.contains("no-break space"), copied)

        try advice.cluster.edit(advice.member, [("    max_connections: 260\n", "    work_mem: 5MB\n")])
        try advice.run("matriarch reload --force")
        try advice.run("ALTER SYSTEM SET work_mem = '6MB'")
        try advice.run("SELECT pg_reload_conf()")
        try advice.follow("ALTER SYSTEM overrides", run: "ALTER SYSTEM RESET", "SELECT pg_reload_conf")
    }

    private static func logins(_ advice: Advice) throws {
        let (cluster, member) = (advice.cluster, advice.member)
        let path = "\(member.dataDirectory)/pg_hba.conf"
        let rules = try readFile(path)
        for (line, finding) in [
            ("host all all 127.0.0.1/32 trust", "without a password"), ("nonsense", "previous rules"),
        ] {
            try writePrivate(line + "\n" + rules, to: path, account: cluster.environment.account)
            try advice.run("SELECT pg_reload_conf()")
            try advice.follow(finding, run: "matriarch reload") {
                try writePrivate(rules, to: path, account: cluster.environment.account)
            }
        }
    }

    private static func settings(_ advice: Advice) throws {
        let cluster = advice.cluster
        try advice.run("matriarch pause")
        try advice.follow("Maintenance mode", run: "matriarch resume")
        try cluster.set(["postgresql": ["parameters": ["max_connections": 50]]])
        try advice.follow("need a restart", run: "matriarch restart --pending", answers: "now\ny\n")
        try cluster.set(["primary_stall_timeout": 0])
        try advice.follow("primary_stall_timeout is 0", run: "matriarch edit-config -s primary_stall_timeout")
        try cluster.set(["primary_start_timeout": 0])
        try advice.follow("with primary_start_timeout 0", run: "matriarch edit-config -s primary_start_timeout")
        if try cluster.query(advice.member, "select current_setting('server_version_num')::int >= 140000") == "t" {
            try advice.run("cd \(advice.member.dataDirectory)/base/1 && seq 900000 920000 | xargs touch")
            try advice.follow("files at about", run: "matriarch edit-config -p recovery_init_sync_method")
        }
        try advice.follow("the shortest ttl", run: "matriarch edit-config -s ttl")
    }

    @Test(.timeLimit(.minutes(30))) func `backups, programs and stalls`() async throws {
        var plan = Self.lone
        let archive = "\(SystemEnvironment.workPlace)/wal.\(UInt32.random(in: 0 ... .max))"
        try makeDirectory(archive, account: try SystemEnvironment.read().account)
        defer { removeTree(archive) }
        plan.topLines = ["wal_archive: {directory: '\(archive)'}"]
        try await TestCluster.with(plan, starts: false) { cluster in
            let member = cluster.members[0]
            let programs = try InstalledPrograms(cluster, release: cluster.environment.programs)
            try cluster.start(member, of: programs.directory)
            try cluster.waitUntilHealthy(within: 180)
            var advice = Advice(cluster, on: member)
            advice.programs = programs.directory

            try cluster.waitUntilArchived(try cluster.completeSegment(on: member), by: member)
            try advice.follow("there is no base backup", run: "matriarch backup create")
            let segments = try (1...3).map { _ in try cluster.completeSegment(on: member) }
            try cluster.waitUntilArchived(segments[2], by: member)
            // Otherwise the agent would archive it again.
            try advice.run("CHECKPOINT")
            try advice.run("find \(archive) -name '\(segments[1])*' -delete")
            try advice.follow("is missing from the WAL archive", run: "matriarch backup create")

            try programs.installOther("matriarch-guard")
            try advice.follow("The guard is outdated", run: "matriarch restart", answers: "now\ny\n")
            try programs.installOther("matriarch")
            try advice.follow("The agent is outdated", run: "matriarch upgrade agent")
            try Self.stall(advice)
        }
    }

    private static func stall(_ advice: Advice) throws {
        let (cluster, member) = (advice.cluster, advice.member)
        try cluster.set(["primary_stall_timeout": 40])
        try cluster.send(SIGSTOP, to: member, .postmaster)
        do {
            defer { try? cluster.send(SIGCONT, to: member, .postmaster) }
            try waitUntil("the stall is noticed", within: 120, every: 0.2) {
                try advice.run("matriarch list").contains("has been stalled")
            }
            // The subject is a stall of more than half the timeout.
            pauseFor(21)
        }
        try advice.follow("close to the stall timeout", run: "matriarch edit-config -s primary_stall_timeout")
    }

    @Test(.timeLimit(.minutes(30)), .enabled(if: geteuid() == 0, "networks need root"))
    func `what keeps replicas from joining`() async throws {
        var plan = Self.lone
        plan.hasNetwork = true
        try await TestCluster.with(plan) { cluster in
            let member = cluster.members[0]
            let advice = Advice(cluster, on: member)
            try advice.run("ALTER ROLE replicator NOREPLICATION")
            try advice.follow("may not replicate", run: "ALTER ROLE")
            try advice.run("DROP ROLE replicator")
            try advice.follow(
                "has no role replicator", run: "CREATE ROLE", "\\password",
                answers: "\(cluster.password)\n\(cluster.password)\n")

            let listen = ["\(member.host.address)", "127.0.0.1"].map { "  listen: \($0):\(member.postgresPort)" }
            try cluster.edit(member, [(listen[0], listen[1])])
            try advice.run("matriarch reload --force && matriarch restart --force")
            try cluster.edit(member, [(listen[1], listen[0])])
            try advice.run("matriarch reload --force")
            try advice.follow("until its next restart", run: "matriarch restart", answers: "now\ny\n")
        }
    }
}

extension InstalledPrograms {
    /// Installs a program that differs from the running one by a byte at its end.
    func installOther(_ name: String) throws {
        let script = "cp \(name) new && echo >>new && mv new \(name)"
        let result = try CommandResult.run(
            ["/bin/sh", "-c", "cd \(directory) && \(script)"], directory: cluster.directory, within: 120)
        try check(result.status == 0, result.output)
    }
}

extension MajorVersionTests {
    @Test(
        .timeLimit(.minutes(30)),
        .enabled(if: new != nil, "MATRIARCH_PG_BIN_NEW does not name the programs of a newer PostgreSQL"))
    func `an operator who declines to give up unlogged tables can still save their rows`() async throws {
        let new = try #require(Self.new)
        var plan = ClusterPlan(.embedded, ttl: 30)
        plan.members = 1
        try await TestCluster.with(plan) { cluster in
            let member = cluster.members[0]
            let advice = Advice(cluster, on: member)
            try advice.run("CREATE UNLOGGED TABLE staging AS SELECT generate_series(1, 1000)")
            let upgrade = "matriarch upgrade run \(member.configuration) --to \(new)"
            try cluster.stopAll()
            let declined = try advice.paste(upgrade, answers: "n\n")
            let statement = try #require(declined.output.split(separator: "`").first { $0.hasPrefix("ALTER TABLE") })
            try cluster.startAll()
            try advice.run(statement.replacing("...", with: "staging").description)
            try cluster.stopAll()
            let told = try advice.run(upgrade)
            try check(!told.contains("nlogged"), told)
            try cluster.edit(member, [("bin_dir: \(cluster.environment.postgres)", "bin_dir: \(new)")])
            try cluster.startAll()
            try check(try cluster.query(member, "select count(*) from staging") == "1000", "the rows are lost")
        }
    }
}
