import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// The program behind a link named `patroni`.
@Suite(.serialized) struct PatroniNameTests {
    @Test("The link runs the agent, and checks and generates its configuration", .timeLimit(.minutes(30)))
    func throughLink() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 1
        try await TestCluster.with(plan, starts: false) { cluster in
            let member = cluster.members[0]
            let account = cluster.environment.account
            let link = "\(member.directory)/patroni"
            try check(symlink("\(cluster.environment.programs)/matriarch", link) == 0, "cannot make the link")
            func run(_ words: String..., status: Int32) throws -> String {
                let result = try CommandResult.run(
                    [link] + words, account: account, directory: member.directory, within: 60)
                try check(result.status == status, "\(words): \(result.status): \(result.output)")
                return result.output
            }
            func lead() throws {
                try cluster.startPatroni(member, link)
                try waitUntil("\(member.name) leads", within: 60) { try cluster.isWritable(member) }
            }
            try check(try run("--version", status: 0).wholeMatch(of: /patroni [0-9.]+\n/) != nil, "--version")
            try lead()

            try cluster.edit(member, [("shared_buffers: 16MB", "shared_buffers: 16MB\n    work_mem: 7MB")])
            member.agent?.send(SIGHUP)
            try waitUntil("the file is reloaded", within: 60) { try cluster.query(member, "show work_mem") == "7MB" }
            let upgrade = try run("upgrade", "agent", "-c", member.configuration, status: 0)
            try check(upgrade.contains("already runs the installed program, \(link)"), upgrade)

            try check(try run("--validate-config", member.configuration, status: 1).contains("in use"), "the ports")
            try check(try run("--validate-config", "-ip", member.configuration, status: 0).contains("7MB"), "-p")

            let generated = "\(member.directory)/new/patroni.yml"
            let dsn = "host=127.0.0.1 port=\(member.postgresPort) user=postgres password=\(cluster.password)"
            _ = try run("--generate-config", "--dsn", dsn, generated, status: 0)
            try cluster.stop(member)
            try check(member.postmasterPid == nil, "PostgreSQL outlived its agent")

            let text = (readText(generated) ?? "").replacing("change-me", with: cluster.password)
                .replacing("0.0.0.0:8008", with: "127.0.0.1:\(member.restPort)").replacing("*:", with: "127.0.0.1:")
                .replacing(/connect_address: .*:8008'?/, with: "connect_address: 127.0.0.1:\(member.restPort)")
                .replacing(/\nname: .*/, with: "\nname: \(member.name)")
            let store = "embedded:\n  path: \(cluster.directory)/store.db\n"
            try writePrivate(text + store, to: member.configuration, account: account)
            try lead()
            try check(try cluster.query(member, "show work_mem") == "7MB", "work_mem")
        }
    }

    private static var patroni: String? {
        SystemEnvironment.variable("MATRIARCH_PATRONICTL").map { String($0.dropLast("ctl".count)) }
    }

    @Test(
        "A second agent refuses a data directory that has one", .timeLimit(.minutes(30)),
        arguments: patroni == nil ? [false] : [false, true])
    func secondAgent(isFirstPatroni: Bool) async throws {
        var plan = ClusterPlan(isFirstPatroni ? .etcd : .embedded, ttl: 20)
        plan.members = 1
        plan.retryTimeout = 3
        try await TestCluster.with(plan, starts: false) { cluster in
            let member = cluster.members[0]
            let account = cluster.environment.account
            if isFirstPatroni, let patroni = Self.patroni {
                try cluster.startPatroni(member, patroni)
            } else {
                try cluster.start(member)
            }
            try waitUntil("\(member.name) leads", within: 60) { try cluster.isWritable(member) }
            let postmaster = member.postmasterPid

            // Another name, another state_dir, and another path to the same data.
            let (file, state) = ("\(member.directory)/second.yml", "\(member.directory)/second")
            try check(symlink(member.dataDirectory, "\(member.directory)/alias") == 0, "cannot make the link")
            let text = (readText(member.configuration) ?? "").replacing("name: \(member.name)", with: "name: second")
                .replacing("data_dir: \(member.dataDirectory)", with: "data_dir: alias")
            try writePrivate(text + "\nstate_dir: \(state)\n", to: file, account: account)
            let second = try CommandResult.run(
                ["\(cluster.environment.programs)/matriarch", "run", file], account: account,
                directory: member.directory, within: 60)
            let refusal = "\(isFirstPatroni ? "Patroni" : "another agent") (process \(member.agentPid ?? 0)"
            try check(second.status == 1 && second.output.contains(refusal), second.output)
            try check(access("\(state)/guard.lock", F_OK) != 0, "the second agent has started a guard")
            try check(try cluster.isWritable(member) && member.postmasterPid == postmaster, "PostgreSQL was touched")
        }
    }
}
