import AgentConfiguration
import ArgumentParser
import ClusterModel
import ConfigurationTree
import Testing

@testable import ClusterReports
@testable import OperatorCLI

/// Clusters with names, and the commands in messages about them.
@Suite struct FleetTests {
    private static let directory = "/etc/matriarch/clusters"

    /// The usual file is `main.yml`, for the cluster `demo` at 10.0.0.1. The directory has the others: `billing` at 10.0.1.1, and
    /// `west`, whose scope is `demo` too, at 10.0.2.1. All are paused.
    private func fleet(more: [String: String] = [:], variables: [String: String] = [:]) throws -> FakeCluster {
        func file(_ scope: String, _ net: Int) -> String {
            "{scope: \(scope), restapi: {connect_address: '10.0.\(net).1:8008'}}"
        }
        let texts = [
            "main.yml": file("demo", 0), "\(Self.directory)/billing.yml": file("billing", 1),
            "\(Self.directory)/west.yaml": file("demo", 2), "\(Self.directory)/notes.txt": "{}",
        ].merging(more) { $1 }
        let fake = FakeCluster(
            nodes: try texts.mapValues { try YAMLParser.parseWithWarnings(text: $0, source: "file").0 },
            variables: ["MATRIARCH_CONFIG_FILE": "main.yml"].merging(variables) { $1 })
        for (net, scope) in ["demo", "billing", "demo"].enumerated() {
            let text = JSONValue.object(FakeCluster.cluster().merging(["scope": .string(scope), "pause": true]))
                .serialized()
            fake.answer("GET http://10.0.\(net).1:8008/cluster", text.replacing("10.0.0.", with: "10.0.\(net)."))
        }
        fake.answer("GET /patroni", #"{"state":"running","replication_state":"streaming"}"#)
        fake.answer("PATCH /config", "{}")
        return fake
    }

    private static let selections: [([String], [String: String], Int)] = [
        ([], [:], 0), (["billing"], [:], 1), (["--cluster", "west"], [:], 2),
        (["billing"], ["MATRIARCH_CONFIG_FILE": "", "MATRIARCH_URL": "http://10.0.1.1:8008"], 1),
        (["-c", "\(directory)/west.yaml"], [:], 2),
        (["--cluster=billing"], ["MATRIARCH_URL": "http://10.0.0.1:8008"], 1),
        (["--url", "http://10.0.2.1:8008"], [:], 2),
    ]

    @Test(arguments: selections, [false, true])
    func `a pasted remedy acts on the cluster that was listed`(
        _ row: (arguments: [String], variables: [String: String], net: Int), isNameTaken: Bool
    ) async throws {
        let more =
            isNameTaken
            ? ["\(Self.directory)/demo.yml": "{scope: demo, restapi: {connect_address: '10.0.9.1:8008'}}"] : [:]
        let fake = try fleet(more: more, variables: row.variables)
        #expect(await fake.run(["list"] + row.arguments) == 0, "\(fake.complaints)")
        let remedy = try #require(fake.output.firstMatch(of: /`matriarch (resume [^`]+)`/)).1
        #expect(await fake.run(remedy.split(separator: " ").map(String.init)) == 0, "\(fake.complaints)")
        #expect(!fake.changes.isEmpty)
        #expect(fake.calls.allSatisfy { $0.base.hasPrefix("http://10.0.\(row.net).") }, "\(remedy)")
    }

    @Test(arguments: [["restart", "west", "pg2", "--force"], ["--cluster", "west", "restart", "pg2", "--force"]])
    func `a name that is not the scope may precede members`(arguments: [String]) async throws {
        let fake = try fleet()
        fake.answer("POST /restart", "restarted")
        #expect(await fake.run(arguments) == 0, "\(fake.complaints)")
        #expect(fake.changes.map { $0.prefix { $0 != "{" }.trimmed } == ["POST http://10.0.2.2:8008/restart"])
    }

    @Test(arguments: [["pause", "demo"], ["pause", "--cluster=demo"], ["validate", "--cluster=demo"]])
    func `a name of two clusters is refused`(arguments: [String]) async throws {
        let fake = try fleet(more: [
            "\(Self.directory)/demo.yml": "{scope: demo, restapi: {connect_address: '10.0.2.1:8008'}}"
        ])
        #expect(await fake.run(arguments) == 2)
        #expect(fake.calls.isEmpty && fake.complaints.contains("select one with -c"))
        #expect(await fake.run("list", "--all") == 1)
        #expect(fake.output.contains("`matriarch resume --cluster demo -c \(Self.directory)/demo.yml`"))
    }

    @Test func `two files with the same store and scope are one cluster`() async throws {
        let fake = try fleet(more: [
            "main.yml": "{scope: demo, namespace: /service/, zookeeper: {hosts: 'a:2181, b:2181'}}",
            "\(Self.directory)/demo.yml":
                "{scope: demo, zookeeper: {hosts: ['b:2181']}, restapi: {connect_address: '10.0.2.1:8008'}}",
        ])
        #expect(await fake.run("list", "demo") == 0, "\(fake.complaints)")
    }

    @Test func `an address does not fall back to the store of a cluster with the same name`() async throws {
        let fake = try fleet(
            more: ["\(Self.directory)/demo.yml": "{scope: demo, zookeeper: {hosts: 'a:2181'}}"],
            variables: ["MATRIARCH_CONFIG_FILE": ""])
        fake.store = MemoryStore(["initialize": "7277", "config": "{}"])
        #expect(await fake.run("pause", "demo", "--url=http://10.0.9.1:8008") == 1)
        #expect(fake.store?["config"] == "{}")
    }

    @Test func `the log keeps the text of operators and scripts`() {
        let line = "run matriarch list, or `matriarch resume` [pause.begin] reason=\"`matriarch resume` later\""
        #expect(
            ClusterMention(name: "a").added(toLogged: line)
                == line.replacing("resume` [", with: "resume --cluster a` ["))
    }

    @Test func `a word that may be a member is not taken for a cluster on a guess`() async throws {
        let fake = try fleet()
        fake.silence("GET http://10.0.0.1:8008/cluster")
        #expect(await fake.run("restart", "west", "--force") == 2)
        #expect(fake.changes.isEmpty)
    }

    @Test(arguments: [
        ["validate", "--cluster=crm"], ["backup", "list", "--cluster=crm"], ["pause", "west", "--cluster=billing"],
    ])
    func `a command does not fall back to another cluster's file`(arguments: [String]) async throws {
        let fake = try fleet()
        #expect(await fake.run(arguments) == 2)
        #expect(fake.calls.isEmpty && fake.output.isEmpty)
    }

    @Test func `each named cluster has a row, with the findings of list`() async throws {
        let fake = try fleet(more: ["\(Self.directory)/gone.yml": "{scope: gone}"])
        #expect(await fake.run("list", "--all", "--format=json") == 3)
        let rows = try #require(try JSONValue.parse(fake.output).array)
        #expect(rows.map { $0["Cluster"] } == ["gone", "billing", "west"])
        #expect(rows.map { $0["Status"] } == ["unknown", "warning", "warning"])
        let alone = try fleet()
        #expect(await alone.run("list", "west", "--format=json") == 0)
        #expect(try JSONValue.parse(alone.output).array?.first?["Findings"] == rows.last?["Findings"])
    }

    @Test func `a chosen directory without clusters is not healthy`() async throws {
        #expect(try await fleet(variables: ["MATRIARCH_CLUSTERS": "/none"]).run("list", "--all") == 3)
    }

    @Test(
        arguments: [
            ("run `matriarch resume`.", "run `matriarch resume --cluster 'a b' -k`."),
            ("(see matriarch explain -- -x)", "(see matriarch explain --cluster 'a b' -k -- -x)"),
            ("matriarch backup create", "matriarch backup create --cluster 'a b' -c f"),
            (
                "`matriarch restore` or `matriarch restore undo`",
                "`matriarch restore --cluster 'a b' -c f` or `matriarch restore undo --cluster 'a b' -c f`"
            ),
        ]
            + [
                "`matriarch restore undo -c other.yml`", "`matriarch demote-cluster --cluster THAT_SITE`",
                "`matriarch upgrade undo FILE`",
                "`matriarch upgrade undo /etc/x.yml`", "run matriarch as that user", "/usr/bin/matriarch list",
                "matriarch listing", "matriarch ",
                "`matriarch list --all`",
            ].map { ($0, $0) })
    func `only commands without a cluster get one`(text: String, expected: String) {
        #expect(
            ClusterMention(name: "a b", remoteOptions: ["-k"], localOptions: ["-c", "f"]).added(to: text) == expected)
    }

    @Test func `the table of commands agrees with their options`() {
        var remote: Set<String> = []
        var local: Set<String> = []
        func visit(_ command: any ParsableCommand.Type, _ path: [String]) {
            let configuration = command.configuration
            for child in configuration.subcommands { visit(child, path + [child._commandName]) }
            let help = (configuration.defaultSubcommand ?? command).helpMessage(columns: 200)
            guard configuration.shouldDisplay, help.contains("--cluster <name>") else { return }
            if help.contains("--url <url>") {
                remote.insert(path.joined(separator: " "))
            } else {
                local.insert(path.joined(separator: " "))
            }
        }
        for command in CommandLineTool.operatorCommands { visit(command, [command._commandName]) }
        // Messages name these only as examples, with a cluster's name, or with a file of their own.
        #expect(remote.subtracting(ClusterMention.remoteCommands) == ["query", "remove", "settings", "version"])
        #expect(local.subtracting(ClusterMention.localCommands) == ["store clear", "wal fetch", "wal push"])
        #expect(
            remote.isSuperset(of: ClusterMention.remoteCommands) && local.isSuperset(of: ClusterMention.localCommands))
    }
}
