import AgentConfiguration
import ArgumentParser
import ClusterModel
import ConfigurationTree
import Foundation
import HighAvailability
import PluginInterfaces
import Testing
import WALArchive

@testable import MatriarchMain
@testable import OperatorCLI
@testable import PostgresControl

/// Every command either writes nothing but the format that was asked for to standard output, or refuses that format.
@Suite struct FormatTests {
    /// One way through a command. It returns the exit status and standard output for a format.
    struct Example: Sendable {
        var name: String
        var run: @Sendable (_ format: String) async throws -> (status: Int32, output: String)
    }

    /// A command that has `--format` needs examples here, one for each branch that writes something.
    private static let examples: [String: [Example]] = [
        "list": [
            example("list \(url)"),
            example("list --all --dcs-url=zookeeper://10.0.0.9/service") {
                $0.store = MemoryStore(["demo/config": "{}", "demo/denied": "x"])
            },
        ],
        "topology": [
            example("topology \(url)"),
            example("topology -W \(url)") { fake in
                fake.answer("GET /cluster", JSONValue.object(FakeCluster.cluster()).serialized(), "no cluster")
            },
        ],
        "explain": [example("explain \(url)")],
        "history": [example("history \(url)")],
        "callbacks": [example("callbacks \(url)")],
        "plan switchover": [example("plan switchover \(url)")],
        "plan failover": [example("plan failover --candidate pg2 \(url)")],
        "plan restart": [example("plan restart \(url)"), example("plan restart --switchover \(url)")],
        "what-if": [example("what-if --lose pg1 \(url)"), example("what-if --crash -c pg1.yml \(url)")],
        "remove": [example("remove -c pg1.yml demo") { $0.reply("demo", "Yes I am aware") }],
        "show-config": [example("show-config \(url)")],
        "settings": [example("settings"), example("settings ttl")],
        "query": [query(QueryResult(columns: ["a", "b"], rows: [["1", nil]])), query(QueryResult())],
        "store migrate": [
            example("store migrate --to new.yml --allow-plain-http --dry-run \(url)"),
            example("store migrate --to new.yml --allow-plain-http \(url)") { $0.reply("n") },
        ],
        "backup list": [example("backup list -c pg1.yml")],
        "validate": [example("validate pg1.yml"), example("validate wrong.yml")],
        "doctor": [example("doctor pg1.yml"), example("doctor --quiet pg1.yml")],
        "diverged list": [example("diverged -c pg1.yml")],
        "diverged show": [example("diverged show KEPT -c pg1.yml")],
        "version": [example("version"), example("version \(url)")],
    ]

    private static func example(_ line: String, prepare: @escaping @Sendable (FakeCluster) -> Void = { _ in })
        -> Example
    {
        Example(name: line) { format in
            let root = NSTemporaryDirectory() + "matriarch-format-\(UInt64.random(in: .min ... .max))"
            try FileManager.default.createDirectory(atPath: root, withIntermediateDirectories: true)
            defer { try? FileManager.default.removeItem(atPath: root) }
            let fake = cluster(in: root)
            prepare(fake)
            let words = try line.split(separator: " ").map {
                $0 == "KEPT" ? try keepDivergedData(in: root) : String($0)
            }
            var environment = fake.environment
            environment.archive = WALArchivePlugin()
            let status = await CommandEnvironment.$current.withValue(environment) {
                await CommandLineTool.run(Root.self, arguments: words + ["--format", format])
            }
            #expect(status == 2 || !fake.output.isEmpty, "\(line): \(fake.complaints)")
            return (status, fake.output)
        }
    }

    /// The statement itself needs a server.
    private static func query(_ result: QueryResult) -> Example {
        Example(name: "query with \(result.columns.count) columns") { format in
            guard let command = try? QueryCommand.parse(["--command", "select", "--format", format]) else {
                return (2, "")
            }
            return (0, command.text(of: result))
        }
    }

    private static func cluster(in root: String) -> FakeCluster {
        let mark = SourceMark(source: "pg1.yml")
        let empty = ConfigurationNode(.map([]), at: mark)
        let fake = FakeCluster(
            nodes: ["pg1.yml": empty],
            complaints: ["wrong.yml": [ConfigurationComplaint(at: mark, path: "ttl", "is wrong")]],
            pauses: 1)
        fake.answer("GET /cluster", JSONValue.object(FakeCluster.cluster()).serialized())
        for number in 1...3 {
            let role =
                number == 1
                ? #""role":"primary","xlog":{"location":67108960}"#
                : #""role":"replica","replication_state":"streaming","xlog":{"received_location":67108960}"#
            fake.answer(
                "GET http://10.0.0.\(number):8008/patroni",
                #"{"state":"running","timeline":5,\#(role),"x_matriarch":{"fence":"guarded","version":"0.5.0"}}"#)
        }
        fake.answer("GET /config", #"{"ttl":30}"#)
        fake.answer("GET /history", "[]")
        fake.answer("GET /decisions", #"{"decisions":[]}"#)
        fake.answer("PUT /store/migration", "ready")
        var settings = Settings(scope: "demo", name: "pg1", store: StoreSection(name: "etcd3", node: empty))
        settings.tree = ConfigurationNode(["wal_archive": ["directory": .string(root)]], at: mark)
        settings.stateDirectory = root
        settings.postgresql.binDirectory = root
        settings.postgresql.dataDirectory = root + "/data"
        fake.settings = settings
        let recovery = CrashRecovery(files: 1000, walBytes: 0, syncMethod: "fsync")
        fake.facts = DoctorFacts(complaints: [], settings: settings, host: HostFacts(crashRecovery: recovery))
        fake.store = MemoryStore(["config": "{}"])
        return fake
    }

    /// Returns its name. A script stands in for pg_waldump.
    private static func keepDivergedData(in root: String) throws -> String {
        try "#!/bin/sh\n".write(toFile: root + "/pg_waldump", atomically: true, encoding: .utf8)
        try FileManager.default.setAttributes([.posixPermissions: 0o700], ofItemAtPath: root + "/pg_waldump")
        let place = DivergedDirectory(stateDirectory: root)
        try place.prepare()
        return try place.add(
            DivergedData(
                time: WallTime(seconds: 1_800_000_000), member: "pg1", timeline: Timeline(1), fork: LSN(0x152_0000),
                end: LSN(0x152_8000), transactions: 0, size: 16 << 20)
        ).name
    }

    /// The formats that each command's help offers.
    private static let offered = formats(below: RootCommand.self, [])

    private static func formats(below parent: any ParsableCommand.Type, _ path: [String])
        -> [String: [String]]
    {
        var found: [String: [String]] = [:]
        for command in parent.configuration.subcommands {
            let path = path + [command._commandName]
            let help = RootCommand.helpMessage(for: command, columns: 1000)
            if help.contains("--format <format>") {
                let values = help.firstMatch(of: #/--format <format>[^(]*(?:\([^v][^(]*)?\(values: ([a-z, ]+)/#)
                found[path.joined(separator: " ")] = values?.1.split(separator: ", ").map(String.init) ?? []
            }
            found.merge(formats(below: command, path)) { first, _ in first }
        }
        return found
    }

    @Test func `every command with the option has examples`() {
        #expect(Set(Self.offered.keys).symmetricDifference(Self.examples.keys).sorted() == [])
    }

    @Test(arguments: examples.keys.sorted()) func `a format is carried out or refused`(command: String) async throws {
        let offered = try #require(Self.offered[command])
        #expect(offered.contains("json"))
        for example in Self.examples[command] ?? [] {
            let document = try JSONValue.parse(try await example.run("json").output)
            for format in ["table", "yaml", "tsv", "markdown"] {
                let (status, output) = try await example.run(format)
                let comment: Comment = "\(example.name) --format \(format): \(output)"
                // `list --all` has the same status for a critical cluster.
                let isRefused = status == 2 && output.isEmpty
                #expect(isRefused != offered.contains(format), comment)
                if isRefused { continue }
                switch format {
                case "yaml":
                    #expect(
                        Self.shape(try CommandEnvironment.live.readYAML(output, "output")) == Self.shape(document),
                        comment)
                case "tsv":
                    let widths = Set(output.split(separator: "\n").map { $0.count { $0 == "\t" } })
                    #expect(widths.count <= 1 && !widths.contains(0), comment)
                default: #expect((try? JSONValue.parse(output)) == nil, comment)
                }
            }
        }
    }

    /// The keys of an object, or the length of an array.
    private static func shape(_ value: JSONValue) -> String {
        value.object.map { "\($0.keys)" } ?? value.array.map { "\($0.count) rows" } ?? value.serialized()
    }

    @Test func `version names the release and the plugins`() async throws {
        let fake = FakeCluster()
        #expect(await fake.run("version", "--format", "json") == 0)
        let document = try JSONValue.parse(fake.output)
        #expect(document["version"]?.string == matriarchVersion)
        #expect(document["stores"]?.array?.contains("zookeeper") == true)
        #expect(document["health_checks"] == [])
    }

    @Test func `an answer that concerns no member is not lost in tsv`() async throws {
        let (_, output) = try await Self.example("what-if --crash -c pg1.yml \(url)").run("tsv")
        #expect(output.contains("\tCommits would continue after"))
    }
}
