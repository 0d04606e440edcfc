import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// How a cluster begins, with real servers.
@Suite(.serialized) struct BootstrapTests {
    @Test(.timeLimit(.minutes(30)))
    func `without a configured pg_hba no client gets in without a password`() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        plan.hasHBA = false
        try await TestCluster.with(plan) { cluster in
            for member in cluster.members {
                // The tests run under another account than the cluster.
                for host in [member.directory, "127.0.0.1"] {
                    for role in ["postgres", "replicator", "postgres replication=true"] {
                        let way =
                            "host=\(host) port=\(member.postgresPort) user=\(role) dbname=postgres passfile=/dev/null"
                        try check((try? Session(way)) == nil, "\(member.name) lets in: \(way)")
                    }
                }
                try check(try cluster.query(member, "select 1") == "1", "\(member.name) takes the password")
            }
        }
    }

    /// Release 0.1 left these lines at the top of the file.
    @Test(.timeLimit(.minutes(30)))
    func `a pg_hba.conf with trust for all clients gives a warning with its lines`() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 1
        plan.hasHBA = false
        try await TestCluster.with(plan) { cluster in
            let member = cluster.members[0]
            let path = "\(member.dataDirectory)/pg_hba.conf"
            try cluster.stop(member)
            let rules = readText(path) ?? ""
            try writePrivate(
                "# as it was\nlocal all all trust\nlocal replication all trust\n\(rules)", to: path,
                account: cluster.environment.account)
            try cluster.start(member)
            try cluster.waitUntilHealthy()
            let log = readText(member.log) ?? ""
            let lines = "line 2 (local all all trust), line 3 (local replication all trust)"
            try check(log.contains("WARNING: \(path) lets clients in"), "the agent says nothing of it")
            try check(log.contains(lines), "the agent does not name the lines")
            let doctor = try cluster.matriarchWithoutURL(["doctor", member.configuration, "--format", "json"])
            try check(doctor.output.contains(lines), "doctor does not name the lines: \(doctor.output)")
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `post_bootstrap fails: nothing is left of the cluster, and the next attempt succeeds`() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 1
        plan.bootstrapLines = ["  post_bootstrap: @DIR@/first.sh"]
        plan.postgresqlLines = ["  use_unix_socket: true"]
        try await TestCluster.with(plan, starts: false) { cluster in
            let member = cluster.members[0]
            // It connects by the configured socket, fails once, and makes a role that the agent makes otherwise.
            let script = """
                #!/bin/sh
                psql="\(cluster.environment.postgres)/psql -X -v ON_ERROR_STOP=1"
                $psql "$1" -c 'create role replicator replication' || exit 2
                $psql -h \(member.directory) -p \(member.postgresPort) -U postgres -c 'create database application' || exit 2
                test -e "$0.tried" && exit 0
                touch "$0.tried"
                exit 3
                """
            let path = "\(member.directory)/first.sh"
            try writePrivate(script, to: path, account: cluster.environment.account)
            try check(chmod(path, 0o700) == 0, "chmod")
            try cluster.start(member)
            try member.agent?.waitForEnd(within: 120)
            try check(member.agent?.exitStatus == 1, "the agent ended with \(member.agent?.exitStatus ?? -1)")
            let log = readText(member.log) ?? ""
            let word = "CRITICAL: the bootstrap failed: post_bootstrap exited with status 3"
            try check(log.contains(word), "the log does not say why")
            try check(readText("\(member.dataDirectory)/PG_VERSION") == nil, "the data is still in its place")
            try cluster.start(member)
            try cluster.waitUntilHealthy(within: 120)
            let databases = "select count(*) from pg_database where datname = 'application'"
            try check(try cluster.query(member, databases) == "1", "the script's database is there")
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `a replica script creates the data directory itself`() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        plan.postgresqlLines = ["  create_replica_methods: [copy]", "  copy: {command: @DIR@/copy.sh}"]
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
                    mkdir -m 700 "$data" && exec "\(cluster.environment.postgres)/pg_basebackup" -D "$data" -d "$from" -c fast
                    """
                let path = "\(member.directory)/copy.sh"
                try writePrivate(script, to: path, account: cluster.environment.account)
                try check(chmod(path, 0o700) == 0, "chmod")
            }
            try cluster.startAll(within: 180)
        }
    }
}
