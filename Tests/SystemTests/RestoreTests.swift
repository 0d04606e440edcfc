import ClusterHarness
import Glibc
import TestServers
import Testing

/// A new cluster from a backup and a WAL archive.
@Suite(.serialized) struct RestoreTests {
    @Test("A new cluster has the data of a backup, up to a chosen moment", .timeLimit(.minutes(30)))
    func pointInTime() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        plan.bootstrapLines = [
            "  method: backup", "  backup:", "    command: cp -a @DIR@/backup @DIR@/volume/data", "    no_params: true",
            "    recovery_conf:", "      restore_command: cp @DIR@/archive/%f \"%p\"",
            "      recovery_target_name: good",
        ]
        // A replica from the same backup, which is older than the leader's timeline.
        plan.postgresqlLines = [
            "  create_replica_methods: [old]", "  old:", "    command: cp -a @DIR@/../pg1/backup @DIR@/volume/data",
            "    no_params: true", "  recovery_conf:", "    restore_command: cp @DIR@/../pg1/archive/%f \"%p\"",
        ]
        try await TestCluster.with(plan, starts: false) { cluster in
            let (member, second) = (cluster.members[0], cluster.members[1])
            let old = try OldServer(
                cluster, settings: "archive_mode = on\narchive_command = 'cp %p \(member.directory)/archive/%f'")
            try old.run("mkdir \(member.directory)/archive")
            try old.sql("create table seen (what text)")
            try old.backUp(to: "\(member.directory)/backup")
            try old.sql(
                "insert into seen values ('good')", "select pg_create_restore_point('good')",
                "insert into seen values ('mistake')", "select pg_switch_wal()")
            try old.stop()

            try cluster.start(member)
            try waitUntil("\(member.name) leads", within: 60) { try cluster.leader() === member }
            try waitUntil("it has the data of the chosen moment", within: 60) {
                let found = try cluster.query(member, "select string_agg(what, ',') from seen")
                if found != "good" { throw SystemFailure("it has \(found)") }
                return true
            }
            try cluster.start(second)
            try cluster.waitUntilStreams(second)
            let copies = (readText(second.log) ?? "").split(separator: "\n").count { $0.contains("done: clone") }
            // The archive leads it past the chosen moment. The second copy is the leader's.
            try check(copies <= 2, "the data was copied \(copies) times")
            try cluster.audit(["--restore-command", "cp \(member.directory)/archive/%f %p"])
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `a replica method with keep_data gets the old data to work on`() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        plan.postgresqlLines = [
            "  create_replica_methods: [delta]", "  delta: {command: @DIR@/delta.sh, keep_data: true}",
        ]
        try await TestCluster.with(plan, starts: false) { cluster in
            for member in cluster.members {
                let script = """
                    #!/bin/sh
                    for word; do
                        case $word in
                        --datadir=*) data=${word#*=} ;;
                        --connstring=*) from=${word#*=} ;;
                        esac
                    done
                    test -e "$data/PG_VERSION" && echo "there is old data" && rm -r "$data"/*
                    exec \(cluster.environment.postgres)/pg_basebackup -D "$data" -d "$from" -c fast
                    """
                let path = "\(member.directory)/delta.sh"
                try writePrivate(script, to: path, account: cluster.environment.account)
                try check(chmod(path, 0o700) == 0, "chmod")
            }
            try cluster.startAll()
            let leader = try cluster.leader()
            guard let replica = cluster.members.first(where: { $0 !== leader }) else {
                throw SystemFailure("no replica")
            }
            let answer = try cluster.matriarch(["reinit", replica.name, "--force"])
            try check(answer.status == 0, answer.output)
            try waitUntil("the method has seen the old data", within: 60) {
                readText(replica.log)?.contains("delta: there is old data") == true
            }
            try cluster.waitUntilHealthy()
            try cluster.audit()
        }
    }
}
