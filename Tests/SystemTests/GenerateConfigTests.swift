import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// A server that was set up by hand, and gets an agent.
@Suite(.serialized) struct GenerateConfigTests {
    @Test("An agent takes a running server over with the configuration that was made from it", .timeLimit(.minutes(30)))
    func takeOver() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 1
        try await TestCluster.with(plan, starts: false) { cluster in
            let member = cluster.members[0]
            let account = cluster.environment.account
            let programs = cluster.environment.postgres
            func run(_ words: [String]) throws -> CommandResult {
                try CommandResult.run(words, account: account, directory: member.directory, within: 60)
            }
            let made = try run([
                "\(programs)/initdb", "-D", member.dataDirectory, "-U", "postgres", "-A", "trust", "-N",
            ])
            try check(made.status == 0, made.output)
            let options =
                "-c listen_addresses=127.0.0.1 -c port=\(member.postgresPort) -c unix_socket_directories=\(member.directory)"
            let settings = "cluster_name = 'shop'\nwork_mem = '7MB'\nmax_connections = 77\narchive_command = 'exit 1'\n"
            let maps = "\(member.directory)/maps.conf"
            try writePrivate("", to: maps, account: account)
            try writePrivate(
                settings + "ident_file = '\(maps)'\n", to: "\(member.dataDirectory)/more.conf", account: account)
            let included = try run([
                "/bin/sh", "-c", "echo \"include 'more.conf'\" >> \(member.dataDirectory)/postgresql.conf",
            ])
            try check(included.status == 0, included.output)
            let started = try run([
                "\(programs)/pg_ctl", "-D", member.dataDirectory, "-l", "\(member.directory)/server.log", "-w", "-o",
                options,
                "start",
            ])
            try check(started.status == 0, started.output)
            let pid = member.postmasterPid

            let result = try run([
                "\(cluster.environment.programs)/matriarch", "generate-config", member.dataDirectory, "--user",
                "postgres",
                "--name", member.name,
            ])
            try check(result.status == 0, result.output)
            try check(result.output.contains("scope: shop") && result.output.contains("max_connections"), result.output)
            try check(result.output.contains("archive_command: exit 1"), result.output)
            try check(result.output.contains("ident_file: \(maps)"), result.output)
            let store = "embedded:\n  path: \(cluster.directory)/store.db"
            let text = result.output.replacing(/zookeeper:(\n  .*)+/, with: store)
                .replacing("0.0.0.0:8008", with: "127.0.0.1:\(member.restPort)")
                .split(separator: "\n").map { line in
                    line.contains("connect_address:")
                        ? "  connect_address: 127.0.0.1:\(line.hasSuffix("8008") ? member.restPort : member.postgresPort)"
                        : String(line)
                }.joined(separator: "\n")
            try writePrivate(text + "\n", to: member.configuration, account: account)
            let valid = try run(["\(cluster.environment.programs)/matriarch", "validate", member.configuration])
            try check(valid.status == 0, "\(valid.output)\n\(text)")

            try cluster.start(member)
            try waitUntil("\(member.name) leads", within: 60) { try cluster.leader() === member }
            try check(member.postmasterPid == pid, "PostgreSQL was restarted")
            try check(try cluster.query(member, "show work_mem") == "7MB", "work_mem")
        }
    }
}
