import ClusterHarness
import Glibc
import TestServers
import Testing

/// Restores that go wrong: nothing half-made is ever started, and the next attempt begins cleanly.
@Suite(.serialized) struct RestoreFaultTests {
    /// What a script can do instead of a restore, and what the agent says then. `$data` and `$backup` are set.
    static let badScripts: [(script: String, complaint: String)] = [
        ("exit 255", "exited with status 255"),
        ("yes 'a file is restored' | head -n 200000; echo no space; exit 3", "a file is restored | no space"),
        ("kill -KILL $$", "ended by signal 9"),
        ("mkdir -p $data; echo 15 > $data/PG_VERSION", "there is no complete data directory in"),
        (
            "mkdir -p $data; cp -a $backup/. $data; setsid sleep 600 > $data/more & sleep 0.2",
            "was still writing to"
        ),
    ]

    private static func write(
        _ script: String, _ member: TestCluster.Member, _ backup: String, mode: mode_t = 0o700
    ) throws {
        // As a package manager replaces it: a running one goes on with the old file.
        let path = "\(member.directory)/restore.sh"
        let account = SystemEnvironment.variable("MATRIARCH_ACCOUNT")
        try writePrivate(
            """
            #!/bin/sh
            for word; do case $word in --datadir=*) data=${word#*=} ;; esac; done
            backup=\(backup)
            echo x >> "$0.runs"
            \(script)

            """, to: path + ".new", account: geteuid() == 0 ? account : nil)
        try check(chmod(path + ".new", mode) == 0, "chmod")
        try check(rename(path + ".new", path) == 0, "rename")
    }

    private static let goodScript = "mkdir -p -m 700 $data && cp -a $backup/. $data"

    private static func runs(_ member: TestCluster.Member) -> Int {
        (readText("\(member.directory)/restore.sh.runs") ?? "").count { $0 == "x" }
    }

    private static func waitUntilSays(_ member: TestCluster.Member, _ text: String, within seconds: Double = 30) throws
    {
        try waitUntil("\(member.name) says: \(text)", within: seconds) { readText(member.log)?.contains(text) == true }
    }

    @Test(.timeLimit(.minutes(30)))
    func `a bootstrap whose restore fails or is killed leaves nothing in the way of the next one`() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 1
        plan.bootstrapLines = ["  method: restore", "  restore: {command: @DIR@/restore.sh}"]
        try await TestCluster.with(plan, starts: false) { cluster in
            let member = cluster.members[0]
            let old = try OldServer(cluster)
            try old.sql("create table kept as select 1")
            try old.backUp(to: "backup")
            try old.stop()
            let backup = "\(old.directory)/backup"
            func fail(_ complaint: String) throws {
                try cluster.start(member)
                try member.agent?.waitForEnd(within: 60)
                try check(
                    member.agent?.exitStatus == 1, "\(complaint): it ended with \(member.agent?.exitStatus ?? -1)")
                try Self.waitUntilSays(member, complaint, within: 1)
                try check(
                    readText("\(member.dataDirectory)/PG_VERSION") == nil, "\(complaint): the data is in its place")
            }
            for (script, complaint) in Self.badScripts {
                try Self.write(script, member, backup)
                try fail(complaint)
            }
            try Self.write(Self.goodScript, member, backup, mode: 0o600)
            try fail("is not executable by this user")
            try check((readText(member.log) ?? "").utf8.count < 1_000_000, "the log has all that a script prints")

            // The agent is killed; the restore goes on, out of its process group.
            try Self.write(
                "mkdir $data; setsid sh -c 'while :; do mkdir -p $0; echo 15 > $0/PG_VERSION; done' $data; exit 1",
                member,
                backup)
            try cluster.start(member)
            try waitUntil("the restore runs", within: 60) { readText("\(member.dataDirectory)/PG_VERSION") != nil }
            try cluster.killAgent(member)
            try Self.write(Self.goodScript, member, backup)
            try cluster.start(member)
            try cluster.waitUntilHealthy()
            try check(try cluster.query(member, "select count(*) from kept") == "1", "the backup's data")
            try cluster.audit()

            // The store knows this cluster, so the backup does not become another one.
            let runs = Self.runs(member)
            try cluster.stop(member)
            try old.run("mv \(member.dataDirectory) lost")
            try cluster.start(member)
            try Self.waitUntilSays(member, "delete the key 'initialize' in the store to create a new cluster")
            pauseFor(2)
            try check(Self.runs(member) == runs, "it was restored over the cluster in the store")
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `a replica whose restore fails is made by a later attempt, and another cluster's backup by none`() async throws
    {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        plan.postgresqlLines = [
            "  create_replica_methods: [restore]", "  restore: {command: @DIR@/restore.sh, no_leader: true}",
        ]
        try await TestCluster.with(plan, starts: false) { cluster in
            let (leader, member) = (cluster.members[0], cluster.members[1])
            let old = try OldServer(cluster)
            try old.backUp(to: "foreign")
            try old.stop()
            let (backup, foreign) = ("\(cluster.directory)/backup", "\(old.directory)/foreign")
            try cluster.start(leader)
            try waitUntil("\(leader.name) leads", within: 60) {
                try cluster.leader() === leader && cluster.isWritable(leader)
            }
            let login = "-d '\(cluster.connectionString(leader)) user=replicator' -X fetch -c fast"
            try old.run("\(cluster.environment.postgres)/pg_basebackup -D \(backup) \(login)")

            try Self.write(Self.badScripts[0].script, member, backup)
            try cluster.start(member)
            for (script, complaint) in Self.badScripts {
                try Self.write(script, member, backup)
                try Self.waitUntilSays(member, complaint)
            }
            try Self.write(Self.goodScript, member, backup, mode: 0o600)
            try Self.waitUntilSays(member, "is not executable by this user")
            // It never ends, and is replaced while it runs. A stop of the agent ends it; after a kill, the next one does.
            try Self.write("mkdir -p $data; echo waits; while :; do sleep 1; done", member, backup)
            try Self.waitUntilSays(member, "restore: waits")
            func checkEnded() throws {
                let left = cluster.processes().map(describeProcess).filter { $0.contains("restore.sh") }
                try check(left.isEmpty, "the script runs on: \(left)")
            }
            try cluster.stop(member)
            try checkEnded()
            var before = Self.runs(member)
            try cluster.start(member)
            try waitUntil("the script runs again", within: 60) { Self.runs(member) > before }
            try Self.write(Self.goodScript, member, foreign)
            try cluster.killAgent(member)

            // The next copy is the leader's own.
            before = Self.runs(member)
            try cluster.start(member)
            try cluster.waitUntilStreams(member)
            try checkEnded()
            let identifier = try cluster.query(leader, "select system_identifier from pg_control_system()")
            try Self.waitUntilSays(member, "this cluster's is \(identifier)", within: 1)
            try check(
                Self.runs(member) == before + 1, "the foreign backup was restored \(Self.runs(member) - before) times")

            // Without a leader there is nothing else to copy: it waits until the backup is repaired.
            try cluster.stopAll()
            try old.run("mv \(member.dataDirectory) \(old.directory)/away")
            try cluster.start(member)
            try Self.waitUntilSays(member, "not restoring the same backup again")
            let runs = Self.runs(member)
            try Self.write(Self.goodScript, member, "\(old.directory)/away")
            pauseFor(3)
            try check(Self.runs(member) == runs, "the backup was restored again")
            try cluster.send(SIGHUP, to: member, .agent)
            try waitUntil("\(member.name) leads", within: 60) {
                try cluster.leader() === member && cluster.isWritable(member)
            }
            try cluster.start(leader)
            try cluster.waitUntilHealthy()
            try cluster.audit()
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `a recovery that cannot reach its target is told and not repeated, and its data is kept`() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 1
        plan.bootstrapLines = [
            "  method: restore", "  restore:", "    command: @DIR@/restore.sh", "    recovery_conf:",
            "      restore_command: sh @DIR@/fetch.sh %f \"%p\"", "      recovery_target_name: good",
        ]
        try await TestCluster.with(plan, starts: false) { cluster in
            let member = cluster.members[0]
            let old = try OldServer(cluster, settings: "archive_mode = on\narchive_command = 'cp %p ../archive/%f'")
            try old.run("mkdir archive")
            try old.backUp(to: "backup")
            try Self.write(Self.goodScript, member, "\(old.directory)/backup")
            func fetch(_ script: String) throws {
                try writePrivate(script, to: "\(member.directory)/fetch.sh", account: cluster.environment.account)
            }
            // The archive has nothing: PostgreSQL ends before its target.
            try fetch("exit 1")
            try cluster.start(member)
            try Self.waitUntilSays(member, "recovery ended before configured recovery target was reached")
            try Self.waitUntilSays(member, "the archive ends at WAL position")
            try Self.waitUntilSays(member, "not restoring the same backup again")
            try Self.waitUntilSays(
                member, "the data of the failed bootstrap is kept in \(member.dataDirectory).failed-")
            pauseFor(3)
            try check(Self.runs(member) == 1, "the backup was restored \(Self.runs(member)) times")
            try check(member.agentPid != nil, "the agent has ended")

            // An archive that hangs is told. A stop of the agent ends the waiting.
            try fetch("exec sleep 1000")
            try cluster.send(SIGHUP, to: member, .agent)
            try Self.waitUntilSays(member, "restore_command (process ", within: 60)
            try cluster.stop(member)
            try check(cluster.processes().allSatisfy { !describeProcess($0).contains("sleep") }, "it hangs on")

            try old.sql("select pg_create_restore_point('good')", "select pg_switch_wal()")
            try old.stop()
            try fetch("cp \(old.directory)/archive/$1 \"$2\"")
            try cluster.start(member)
            try cluster.waitUntilHealthy()
            try cluster.audit()
        }
    }
}
