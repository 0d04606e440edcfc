import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// Clusters and replicas from the repositories of backup tools, with the sections of `examples/backups`.
@Suite(.serialized) struct BackupToolTests {
    private static func isInstalled(_ program: String) -> Bool { access(programPath(program), X_OK) == 0 }

    @Test(.timeLimit(.minutes(30)), .enabled(if: isInstalled("barman"), "barman is not installed"))
    func `Barman restores a new cluster as of a given moment, and replicas with and without a leader`() async throws {
        try await restore("barman", BarmanRepository.init)
    }

    @Test(.timeLimit(.minutes(30)), .enabled(if: isInstalled("pgbackrest"), "pgbackrest is not installed"))
    func `pgBackRest restores a new cluster as of a given moment, and replicas with and without a leader`() async throws
    {
        try await restore("pgbackrest", PgBackRestRepository.init)
    }

    @Test(.timeLimit(.minutes(30)))
    func `a scheduled command runs once on a standby, and one that hangs is terminated and reported`() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            let standby = try #require(cluster.members.first { $0 !== leader })
            let file = standby.dataDirectory + ".backups"
            let command = #"sh -c 'echo "$0 $1 $PGDATA" >>\#(file)' {name} {datadir}"#
            try cluster.set([
                "backup": [
                    "schedule": "0 0 1 1 *", "command": .string(command), "run_on": "standby", "timeout": "3s",
                    "jobs": [
                        "piped": ["schedule": "0 0 1 1 *", "command": "echo dump | gzip"],
                        "slow": [
                            "schedule": "0 0 1 1 *", "command": "sh -c 'echo no room >&2; echo 0 errors; sleep 600'",
                        ],
                    ],
                ]
            ])
            try waitUntil("list reports the failure", within: 120) {
                let output = try cluster.matriarch(["list"]).output
                return output.contains("the backup slow failed on \(standby.name): sh ")
                    && output.contains(": no room | 0 errors; ")
            }
            let runs = readText(file)
            try check(
                runs == "\(standby.name) \(standby.dataDirectory) \(standby.dataDirectory)\n",
                "the runs: \(runs ?? "none")")
            let report = try cluster.matriarchWithoutURL(["doctor", "-c", leader.configuration]).output
            try check(report.contains("the backup default last succeeded") && report.contains("needs a shell"), report)
        }
    }

    private func restore(
        _ tool: String, _ make: @escaping @Sendable (TestCluster) throws -> any BackupRepository
    ) async throws {
        try await TestCluster.with(try Self.plan(tool), starts: false) { cluster in
            let (first, second) = (cluster.members[0], cluster.members[1])
            let repository = try make(cluster)
            func start(_ member: TestCluster.Member) throws {
                try cluster.start(member, environment: repository.environment(member))
            }
            let old = try OldServer(cluster, settings: repository.settings)
            try old.sql("create table seen (what text)")
            try repository.backUp(old)
            try old.sql(
                "insert into seen values ('good')", "select pg_create_restore_point('good')",
                "insert into seen values ('mistake')")
            try repository.archive(old)
            try old.stop()

            func checkRows(_ member: TestCluster.Member, _ wanted: String) throws {
                let rows = try cluster.query(member, "select string_agg(what, ',' order by what) from seen")
                try check(rows == wanted, "\(member.name) has the rows \(rows)")
            }
            try start(first)
            try waitUntil("\(first.name) leads", within: 60) {
                try cluster.leader() === first && cluster.isWritable(first)
            }
            try checkRows(first, "good")

            try repository.backUp(first)
            _ = try cluster.query(first, "insert into seen values ('later')")
            try start(second)
            try cluster.waitUntilStreams(second)
            let log = readText(second.log) ?? ""
            try check(log.contains("\(tool): copying \(first.name)"), "the replica does not come from the backup")
            try check(!log.contains("basebackup: copying"), "the leader was copied")

            // All members are lost.
            try repository.archive(first)
            try repository.end()
            try cluster.stopAll()
            for member in cluster.members { try old.run("rm -r \(member.dataDirectory)") }
            try start(second)
            try waitUntil("\(second.name) leads", within: 60) {
                try cluster.leader() === second && cluster.isWritable(second)
            }
            try checkRows(second, "good,later")
            try check(readText(second.log)?.contains("clone.withoutLeader") == true, "it had a leader")
            try cluster.audit(repository.auditOptions, variables: repository.environment(second))
        }
    }

    /// Two members with the sections of the example, whose target is here a restore point.
    private static func plan(_ tool: String) throws -> ClusterPlan {
        let place = #filePath.split(separator: "/").dropLast(3).joined(separator: "/")
        guard let text = readText("/\(place)/examples/backups/\(tool).yml") else { throw SystemFailure("no example") }
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        var section = ""
        var subsection = ""
        for line in text.replacing("# method:", with: "method:").split(separator: "\n").map(String.init) {
            let indentation = line.prefix { $0 == " " }.count
            if indentation == 0 { section = line }
            if indentation == 2 { subsection = line.filter { $0 != " " } }
            if indentation == 0 || line.dropFirst(indentation).hasPrefix("#") { continue }
            let line = line.replacing("/var/lib/postgresql/demo", with: "@DIR@/volume/data")
                .replacing("/var/lib/barman", with: "$HOME")
                .replacing("--type=time --target='2026-01-31 10:00:00+00'", with: "--type=name --target=good")
                .replacing("--target-time '2026-01-31 10:00:00+00'", with: "--target-name good")
            switch (section, subsection) {
            // pgBackRest's scheduled backups have a campaign of their own, `Tests/run.sh backups`.
            case ("bootstrap:", "dcs:"): if indentation > 2, tool != "pgbackrest" { plan.dynamicLines.append(line) }
            case ("bootstrap:", _): plan.bootstrapLines.append(line)
            case ("postgresql:", "parameters:"):
                let parts = line.split(separator: ":", maxSplits: 1)
                if indentation > 2 { plan.parameters[parts[0].filter { $0 != " " }] = String(parts[1]) }
            default: plan.postgresqlLines.append(line)
            }
        }
        return plan
    }
}
