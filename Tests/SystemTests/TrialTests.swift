import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// What only a failover uses is broken on a healthy cluster. `doctor` and `list` must report it, and their advice must work.
@Suite(.serialized) struct TrialTests {
    private typealias Finding = (text: String, remedy: String)

    private static func listed(_ cluster: TestCluster) throws -> [Finding] {
        // A member shows its findings only for its own password, which one test changes.
        let rows = try cluster.members.flatMap { member in
            let arguments = ["list", "--config", member.configuration, "--format", "json"]
            return try JSONValue.parse(try cluster.matriarchWithoutURL(arguments).output).array ?? []
        }
        let findings: [JSONValue] = rows.flatMap { $0["Findings"]?.array ?? [] }
        return findings.compactMap { finding -> Finding? in
            let text: String = finding["text"]?.string ?? ""
            let code: String = finding["code"]?.string ?? ""
            guard code == "trial" || code == "mismatch", !text.contains("******") else { return nil }
            return (text, finding["remedy"]?.string ?? "")
        }
    }

    /// Waits until `list` has a finding with each of these texts, and no other. Returns their remedies.
    @discardableResult
    private static func waitForList(_ texts: String..., in cluster: TestCluster) throws -> [String] {
        var found: [Finding] = []
        try waitUntil("list reports \(texts)", within: 240, every: 1) {
            found = try listed(cluster)
            let isComplete = texts.allSatisfy { text in found.contains { $0.text.contains(text) } }
            try check(isComplete && found.allSatisfy { texts.contains(where: $0.text.contains) }, "\(found)")
            return true
        }
        return texts.compactMap { text in found.first { $0.text.contains(text) }?.remedy }
    }

    private static func doctor(_ member: TestCluster.Member, _ cluster: TestCluster, shows texts: String...) throws {
        let output = try cluster.matriarchWithoutURL(["doctor", member.configuration]).output
        try check(texts.allSatisfy(output.contains), "doctor does not report \(texts): \(output)")
    }

    private static func reload(_ cluster: TestCluster) throws {
        for member in cluster.members { try cluster.send(SIGHUP, to: member, .agent) }
    }

    private static func pair(_ cluster: TestCluster) throws -> (TestCluster.Member, TestCluster.Member) {
        let leader = try cluster.leader()
        return (leader, try #require(cluster.members.first { $0.name != leader.name }))
    }

    @Test("Logins are tried in both directions, and a refused one only once", .timeLimit(.minutes(30)))
    func logins() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        try await TestCluster.with(plan) { cluster in
            let (leader, standby) = try Self.pair(cluster)
            try Self.doctor(standby, cluster, shows: "and files have passed\n")

            // Only the leader would notice this rule, after a switchover.
            let hba = standby.dataDirectory + "/pg_hba.conf"
            let rules = try #require(readText(hba))
            try writePrivate("host replication all all reject\n" + rules, to: hba, account: cluster.environment.account)
            _ = try cluster.query(standby, "select pg_reload_conf()")
            _ = try cluster.query(leader, "revoke execute on function pg_read_binary_file(text) from rewinder")
            try cluster.waitUntilReplayed(from: leader, by: standby)
            let rejected = "\(leader.name): the replication login of replicator on \(standby.name) fails"
            try Self.doctor(leader, cluster, shows: rejected, "rewinder lacks privileges")
            try Self.reload(cluster)
            let remedies = try Self.waitForList("rewinder lacks privileges", rejected, in: cluster)
            let planned = try cluster.matriarch(["plan", "switchover", "--candidate", standby.name]).output
            try check(planned.contains("pg_hba.conf rejects"), planned)

            // The agents notice both repairs without a reload, and so they do a new password.
            let grant = String(remedies[0].split(separator: "`")[1])
            try check(grant.hasPrefix("GRANT"), grant)
            _ = try cluster.query(leader, grant)
            try writePrivate(rules, to: hba, account: cluster.environment.account)
            _ = try cluster.query(standby, "select pg_reload_conf()")
            try Self.waitForList(in: cluster)
            let verifier = try cluster.query(leader, "select rolpassword from pg_authid where rolname = 'rewinder'")
            _ = try cluster.query(leader, "alter role rewinder password 'another'")
            let refused = "password authentication failed for user \"rewinder\""
            try Self.waitForList("\(leader.name): the rewind login", "\(standby.name): the rewind login", in: cluster)

            // A finding that comes later shows that the standby has made further rounds.
            func failures() -> Int { readText(leader.stateDirectory + "/postgres.log")?.ranges(of: refused).count ?? 0 }
            let stray = standby.dataDirectory + "/pg_hba.conf.old"
            func setStray(mode: mode_t, reported: Bool) throws {
                try writePrivate("", to: stray, account: cluster.environment.account)
                chmod(stray, mode)
                try waitUntil("the next round", within: 240, every: 1) {
                    try Self.listed(cluster).contains { $0.text.contains("\(stray) is not writable") } == reported
                }
            }
            try setStray(mode: 0o400, reported: true)
            let before = failures()
            unlink(stray)
            try setStray(mode: 0o600, reported: false)
            try check(before > 0 && failures() == before, "\(before) failed logins have become \(failures())")
            try Self.doctor(standby, cluster, shows: refused)
            try check(failures() > before, "doctor has not tried the login")

            // No trial makes a member ineligible.
            _ = try cluster.query(leader, "alter role rewinder password '\(verifier)'")
            try cluster.handOver(to: standby)
            try Self.waitForList(in: cluster)
        }
    }

    @Test("A standby's scripts, programs, libraries and archive are tried", .timeLimit(.minutes(30)))
    func host() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        plan.hasSecrets = true
        plan.hasFailsafe = true
        plan.topLines = ["wal_archive: {directory: @DIR@/..}"]
        try await TestCluster.with(plan) { cluster in
            let (leader, standby) = try Self.pair(cluster)
            let account = cluster.environment.account
            let script = standby.directory + "/script"
            try writePrivate("#!/bin/sh\ntouch \(script).ran\n", to: script, account: account)
            try cluster.waitUntilArchived(cluster.completeSegment(on: leader), by: leader)
            // An error in one database must not hide what the next one lacks.
            for statement in [
                "create database a", "alter database a set session_preload_libraries = 'gone'",
                "create function f(text) returns text as 'fuzzystrmatch', 'soundex' language c",
                "update pg_proc set probin = '$libdir/absent' where proname = 'f'",
            ] { _ = try cluster.query(leader, statement) }
            try cluster.waitUntilReplayed(from: leader, by: standby)
            let changes = [
                ("\npostgresql:\n", "\npostgresql:\n  pre_promote: \(script) secret\n  rewind: [no-such-option]\n"),
                ("{directory: \(standby.directory)/..}", "{directory: \(standby.directory)}"),
                ("username: operator", "username: other"),
            ]
            try cluster.edit(standby, changes)
            try Self.reload(cluster)
            try Self.waitForList(
                "pre_promote cannot be started: \(script): is not executable", "unrecognized option '--no-such-option'",
                "it has no WAL of this cluster", "rejects this member's requests", "no session can begin",
                "the library $libdir/absent is not installed", in: cluster)
            try Self.doctor(
                standby, cluster, shows: "pre_promote cannot be started", "no-such-option", "no WAL of this")

            chmod(script, 0o700)
            try cluster.edit(standby, changes.dropFirst().map { ($1, $0) } + [("  rewind: [no-such-option]\n", "")])
            for statement in ["alter database a reset all", "drop function f"] {
                _ = try cluster.query(leader, statement)
            }
            try cluster.waitUntilReplayed(from: leader, by: standby)
            try Self.reload(cluster)
            try Self.waitForList(in: cluster)
            try Self.doctor(standby, cluster, shows: "have passed")
            try check(access(script + ".ran", F_OK) != 0, "a trial has run the site's script")
        }
    }

    @Test("Files are still checked while the superuser is refused", .timeLimit(.minutes(30)))
    func files() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        plan.postgresqlLines = ["  callbacks: {on_restart: TOKEN=hidden /bin/true}"]
        try await TestCluster.with(plan) { cluster in
            let (leader, standby) = try Self.pair(cluster)
            func sh(_ line: String) throws {
                let result = try CommandResult.run(
                    ["/bin/sh", "-c", line], account: cluster.environment.account, directory: standby.dataDirectory,
                    within: 60)
                try check(result.status == 0, result.output)
            }
            let issue = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365 -subj /CN=pg"
            try sh("umask 077; \(issue) -keyout server.key -out server.crt; \(issue) -keyout other.key -out other.crt")
            for statement in ["alter system set ssl = on", "select pg_reload_conf()"] {
                _ = try cluster.query(standby, statement)
            }
            try waitUntil("TLS is on", within: 60) { try cluster.query(standby, "show ssl") == "on" }
            _ = try cluster.query(
                leader, "do $$ begin execute format('alter role rewinder valid until %L', now() + '2 days'); end $$")
            _ = try cluster.query(standby, "alter system set shared_preload_libraries = 'gone'")
            try Self.doctor(standby, cluster, shows: "the library gone is not installed")
            _ = try cluster.query(standby, "alter system reset shared_preload_libraries")
            try sh("cp server.crt good.crt; head -n 5 good.crt > server.crt")
            try Self.doctor(standby, cluster, shows: "contains no complete certificate")
            try sh("cp other.crt server.crt; mkdir -m 0 pg_wal/lost+found")
            try Self.reload(cluster)
            let (callback, expiry) = ("begins with the assignment of a variable", "the role rewinder expires on")
            try Self.waitForList(
                callback, expiry, "does not belong to the certificate", "lost+found is not readable", in: cluster)
            try check(!(try Self.listed(cluster)).contains { $0.text.contains("hidden") }, "a secret is shown")

            let session = try Session(cluster.connectionString(leader))
            let verifier = try session.value("select rolpassword from pg_authid where rolname = 'postgres'")
            _ = try session.value("alter role postgres password 'another'")
            try sh("cp good.crt server.crt; rmdir pg_wal/lost+found; chmod 0 \(standby.directory)/pgpass")
            let refused = "\(standby.name): PostgreSQL refuses the login of postgres"
            try Self.waitForList(
                callback, expiry, refused, "\(leader.name): PostgreSQL refuses the login", "pgpass is not readable",
                in: cluster)
            try Self.doctor(standby, cluster, shows: refused)
            try sh("chmod 600 \(standby.directory)/pgpass")
            _ = try session.value(
                "alter role postgres password '\(verifier)'; alter role rewinder valid until 'infinity'")
            try Self.waitForList(callback, in: cluster)
        }
    }

    @Test("The commands for another version of a collation end that finding", .timeLimit(.minutes(30)))
    func collations() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 1
        try await TestCluster.with(plan) { cluster in
            let member = cluster.members[0]
            // Earlier versions do not record the version of a database's locale.
            guard try cluster.query(member, "select current_setting('server_version_num')::int >= 150000") == "t" else {
                return
            }
            var advice = Advice(cluster, on: member)
            try advice.run("CREATE DATABASE shop LOCALE_PROVIDER icu ICU_LOCALE 'en' TEMPLATE template0")
            advice.server = cluster.connectionString(member) + " dbname=shop"
            try advice.run(
                "CREATE COLLATION old (provider = icu, locale = 'de', version = '1'); CREATE TABLE t (a text COLLATE old UNIQUE)"
            )
            try advice.follow(
                "the collation old has version", run: "REINDEX DATABASE", "ALTER COLLATION",
                blanks: [" NAME": " shop", "COLLNAME": "old"])
            try advice.run("UPDATE pg_database SET datcollversion = '1' WHERE datname = 'shop'")
            try advice.follow(
                "the collation en has version", run: "REINDEX DATABASE", "ALTER DATABASE", blanks: [" NAME": " shop"])
        }
    }
}
