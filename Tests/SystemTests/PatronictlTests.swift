import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// `alias patronictl=matriarch`: the same words to the stock `patronictl` and to `matriarch`, on one cluster.
@Suite(.serialized) struct PatronictlTests {
    private static let stock = SystemEnvironment.variable("MATRIARCH_PATRONICTL")

    private struct Tool {
        var name: String
        var program: String
        var cluster: TestCluster

        /// Runs a command that must succeed.
        @discardableResult
        func run(_ arguments: String..., input: String? = nil) throws -> String {
            let result = try attempt(["-c", cluster.members[0].configuration] + arguments, input: input)
            try check(result.status == 0, "\(name) \(arguments.joined(separator: " ")): \(result.output)")
            return result.output
        }

        func attempt(_ arguments: [String], input: String? = nil) throws -> CommandResult {
            try CommandResult.run(
                [program] + arguments, account: cluster.environment.account, directory: cluster.directory, within: 120,
                environment: ["HOME": cluster.directory, "PGUSER": "postgres", "PGPASSWORD": cluster.password],
                input: input)
        }

        func rows(_ arguments: String...) throws -> [JSONObject] {
            let result = try attempt(["-c", cluster.members[0].configuration] + arguments)
            guard result.status == 0, let start = result.output.firstIndex(of: "["),
                let rows = try? JSONValue.parse(String(result.output[start...])).array
            else { throw SystemFailure("\(name) \(arguments.joined(separator: " ")): \(result.output)") }
            return rows.compactMap(\.object)
        }
    }

    private static func tools(_ cluster: TestCluster) throws -> (stock: Tool, ours: Tool) {
        guard let stock else { throw SystemFailure("there is no patronictl") }
        return (
            Tool(name: "patronictl", program: stock, cluster: cluster),
            Tool(name: "matriarch", program: "\(cluster.environment.programs)/matriarch", cluster: cluster)
        )
    }

    /// Waits until both say the same: positions move on between two commands.
    private static func compare<Answer: Equatable>(
        _ cluster: TestCluster, _ what: String, _ ask: (Tool) throws -> Answer
    ) throws {
        let (stock, ours) = try tools(cluster)
        try waitUntil("both tools show the same \(what)", within: 60, every: 0.2) {
            let (theirs, own) = (try ask(stock), try ask(ours))
            if theirs == own { return true }
            throw SystemFailure("patronictl: \(theirs)\nmatriarch: \(own)")
        }
    }

    @Test("Commands that only read show what patronictl shows", .timeLimit(.minutes(30)), .enabled(if: stock != nil))
    func reading() async throws {
        try await TestCluster.with(.zooKeeper) { cluster in
            let (stock, ours) = try Self.tools(cluster)
            let old = try cluster.leader()
            guard let new = cluster.members.first(where: { $0 !== old }) else { return }
            try ours.run("switchover", "demo", "--leader", old.name, "--candidate", new.name, "--force")
            try cluster.waitUntilHealthy()

            func list(_ tool: Tool) throws -> [JSONObject] {
                try tool.rows("list", "demo", "-e", "-f", "json").map { row in
                    var row = row
                    // Ours on top.
                    for key in ["Fence", "API", "Findings"] { row[key] = nil }
                    return JSONObject(row.members.sorted { $0.key < $1.key })
                }
            }
            try Self.compare(cluster, "list", list)
            try Self.compare(cluster, "topology") { tool in
                try tool.run("topology", "demo").split(separator: "\n").filter { $0.hasPrefix("|") }
                    .map { $0.split(separator: "|")[0] }
            }
            try Self.compare(cluster, "history") {
                try $0.rows("history", "demo", "-f", "json").map {
                    $0.merging(["Cause": .null, "Seconds Without Primary": .null])
                }
            }
            let causes = try ours.run("history", "demo")
            try check(causes.contains("switchover requested by"), causes)
            for words in [["-r", "leader"], ["-r", "replica"], ["-m", new.name], []] {
                try Self.compare(cluster, "dsn \(words)") {
                    try $0.attempt(["-c", cluster.members[0].configuration, "dsn", "demo"] + words).output
                }
            }
            try Self.compare(cluster, "configuration") {
                try $0.run("show-config", "demo").split(separator: "\n").map(String.init).sorted()
            }
            let sql = "select 1 as n, 'x' as t, true as b, null as e, 1.5::float8 as f"
            try Self.compare(cluster, "query") { try $0.rows("query", "demo", "--format", "json", "-c", sql) }
            try Self.compare(cluster, "query of a replica") {
                try $0.run(
                    "query", "demo", "-r", "replica", "-d", "postgres", "-c", "select pg_is_in_recovery()::int as r")
            }
            try Self.compare(cluster, "versions") { tool in
                try tool.run("version", "demo").split(separator: "\n").filter { $0.hasPrefix("pg") }.count
            }
            for tool in [stock, ours] {
                let store = "zookeeper://\(cluster.storeServers[0].address)"
                let result = try tool.attempt(["-d", store, "list", "demo"])
                try check(
                    result.status == 0 && result.output.contains("| Leader "), "\(tool.name) -d: \(result.output)")
            }
        }
    }

    @Test(
        "Commands that change something do what patronictl's do", .timeLimit(.minutes(30)), .enabled(if: stock != nil))
    func changing() async throws {
        try await TestCluster.with(.zooKeeper) { cluster in
            let (stock, ours) = try Self.tools(cluster)
            for (tool, other) in [(stock, ours), (ours, stock)] {
                tell("with \(tool.name)")
                try tool.run("pause", "demo", "--wait")
                try check(try other.run("list", "demo").contains("Maintenance mode: on"), "not paused")
                try tool.run("resume", "demo", "--wait")
                try tool.run("edit-config", "demo", "-q", "-s", "maximum_lag_on_failover=\(tool.name.count)", "--force")
                try tool.run("edit-config", "demo", "-p", "work_mem=8MB", "--force")
                let configuration = try other.run("show-config", "demo")
                try check(configuration.contains("maximum_lag_on_failover: \(tool.name.count)"), configuration)
                try check(configuration.replacing("'", with: "").contains("work_mem: 8MB"), configuration)

                let old = try cluster.leader()
                guard let replica = cluster.members.last(where: { $0 !== old }) else { return }
                let later = "2035-01-01T00:00:00+00:00"
                try tool.run("restart", "demo", replica.name, "--scheduled", later, "--force")
                try waitUntil("\(other.name) lists the scheduled restart", within: 60, every: 0.5) {
                    try other.rows("list", "demo", "-f", "json").contains { $0["Scheduled restart"] != nil }
                }
                try other.run("flush", "demo", replica.name, "restart", "--force")
                try tool.run("switchover", "demo", "--scheduled", later, "--force")
                try waitUntil("\(other.name) shows the scheduled switchover", within: 60, every: 0.5) {
                    try other.run("list", "demo").contains("Switchover scheduled at: \(later)")
                }
                try other.run("flush", "demo", "switchover", "--force")
                try waitUntil("\(tool.name) shows none", within: 60, every: 0.5) {
                    try !tool.run("list", "demo").contains("Switchover scheduled")
                }

                try tool.run("reload", "demo", "--force")
                try tool.run("restart", "demo", replica.name, "--force")
                try cluster.waitUntilStreams(replica)
                try tool.run("reinit", "demo", replica.name, "--force", "--wait")
                try cluster.waitUntilStreams(replica)
                try tool.run("failover", "demo", "--candidate", replica.name, "--force")
                try waitUntil("\(replica.name) leads", within: 60) { try cluster.leader() === replica }
                try cluster.waitUntilHealthy()
            }
        }
    }

    @Test("Without any agent the store answers", .timeLimit(.minutes(30)), .enabled(if: stock != nil))
    func withoutAgents() async throws {
        try await TestCluster.with(.zooKeeper) { cluster in
            let (stock, ours) = try Self.tools(cluster)
            for member in cluster.members { try cluster.stop(member) }
            try Self.compare(cluster, "configuration") {
                try $0.run("show-config", "demo").split(separator: "\n").map(String.init).sorted()
            }
            try ours.run("edit-config", "demo", "-s", "maximum_lag_on_failover=7", "--force")
            try check(try stock.run("show-config", "demo").contains("maximum_lag_on_failover: 7"), "not changed")
            try ours.run("pause", "demo")
            try check(try stock.run("list", "demo").contains("Maintenance mode: on"), "not paused")
            let answers = "demo\nYes I am aware\n"
            try waitUntil("the cluster can be removed", within: 60, every: 1) {
                try ours.run("remove", "demo", input: answers)
                return true
            }
            try check(try stock.run("list", "demo").contains("uninitialized"), "the keys are still there")
        }
    }
}
