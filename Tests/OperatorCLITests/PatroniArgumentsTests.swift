import AgentConfiguration
import ConfigurationTree
import PostgresControl
import Testing

@testable import OperatorCLI

/// Patroni's command line. What it accepts and refuses was compared with Patroni 4.1.6.
@Suite struct PatroniArgumentsTests {
    private func words(_ line: String) -> [String] { line.split(separator: " ").map(String.init) }

    @Test(arguments: [
        ("/usr/bin/patroni a.yml", "run -- a.yml"), ("patroni", "run"), ("patroni -i --dsn x a.yml", "run -- a.yml"),
        ("patroni -- --version", "run -- --version"), ("patroni list", "run -- list"),
        ("patroni run a.yml", "run a.yml"), ("patroni wal push -c a.yml x", "wal push -c a.yml x"),
        ("patroni upgrade check-agent -- a.yml", "upgrade check-agent -- a.yml"),
        ("matriarch run a.yml", "run a.yml"), ("matriarch --version", "--version"), ("patroni/matriarch a", "a"),
        ("patronictl -c a.yml list", "-c a.yml list"),
        ("matriarch pause --reason --validate-config", "pause --reason --validate-config"),
    ])
    func `a line is one of our commands`(line: String, command: String) {
        #expect(ProgramCall(words(line)) == .command(words(command)))
    }

    @Test func `an empty word is no file`() {
        #expect(ProgramCall(["patroni", ""]).agentArguments == [])
    }

    @Test(arguments: [
        ("patroni --ver", PatroniArguments(action: .version)), ("patroni a -ih", .init(action: .help)),
        ("patroni --bad --validate-config --version", .init(action: .version)),
        ("patroni --validate-config --validate-config", .init(action: .validate)),
        ("patroni a --val -ip", .init(action: .validate, file: "a", ignoresPorts: true, prints: true)),
        ("patroni --ignore-listen-port --validate-config a", .init(action: .validate, file: "a", ignoresPorts: true)),
        ("patroni --generate-config --dsn port=1 a", .init(action: .generate, file: "a", dsn: "port=1")),
        ("patroni --d=port=1 --generate-c", .init(action: .generate, dsn: "port=1")),
        ("patroni --generate-sample-config a", .init(action: .generateSample, file: "a")),
        ("matriarch --validate-config a --print", .init(action: .validate, file: "a", prints: true)),
        ("matriarch run --validate-config a", .init(action: .validate, file: "a")),
    ])
    func `a line has one of Patroni's options`(line: String, arguments: PatroniArguments) {
        #expect(ProgramCall(words(line)) == .patroni(arguments))
        #expect(ProgramCall(words(line)).agentArguments == nil)
    }

    @Test(arguments: [
        ("a b", "more than one file"), ("--v", "--validate-config or --version"), ("--dsn", "needs"),
        ("--dsn -i", "needs"), ("--print=1", "takes no value"), ("-ix", "unknown option -ix"),
        ("--bad=secret a", "unknown option --bad;"), ("--validate-config --generate-config", "cannot be combined"),
    ])
    func `wrong arguments have status 2`(line: String, message: String) {
        guard case .invalid(let failure) = ProgramCall(["patroni"] + words(line)) else {
            Issue.record("accepted")
            return
        }
        #expect(failure.status == 2 && failure.description.contains(message), "\(failure)")
    }

    @Test(
        arguments: [
            ("/usr/bin/python3 /usr/bin/patroni a.yml", ["a.yml"]), ("python3.11 -u -m patroni", []),
            ("/usr/libexec/platform-python -s ./patroni.py a.yml", ["a.yml"]),
            ("python3 /usr/bin/patronictl list", nil),
            ("/usr/bin/patroni a.yml", nil), ("tini -- patroni a.yml", nil), ("/bin/sh /usr/bin/patroni a.yml", nil),
        ] as [(String, [String]?)])
    func `only Python runs the real Patroni`(line: String, arguments: [String]?) {
        #expect(RivalAgent.patroniArguments(in: words(line)) == arguments)
    }

    @Test func `the connection string takes precedence over the variables`() throws {
        let variables = ["PGHOST": "/run", "PGPORT": "6000", "PGPASSWORD": "old", "PGSSLMODE": "require"]
        let target = try PatroniCommand.target(dsn: "postgres://admin:new@db1/shop") { variables[$0] }
        #expect(target.endpoint == ServerEndpoint(host: "db1", port: 6000) && target.database == "shop")
        #expect(target.login.user == "admin" && target.login.password == Password("new"))
        #expect(target.login.options == [ServerSetting("sslmode", "require")])
    }

    @Test(arguments: ["password secret", "port=1,2 password=secret", "service=shop password=secret"])
    func `an unusable connection string is refused, and not repeated`(dsn: String) {
        let failure = #expect(throws: CommandFailure.self) { try PatroniCommand.target(dsn: dsn) { _ in nil } }
        #expect(failure?.status == 1 && failure?.description.contains("secret") == false)
    }

    @Test func `the sample is valid with the store from the variables`() throws {
        var sample = GeneratedConfiguration.sample
        sample.store = nil
        #expect(sample.text.contains("Add the section of your store"))
        let variables = ["PATRONI_SCOPE": "shop", "PATRONI_ETCD3_HOSTS": "etcd1:2379"]
        sample.variables = ConfigurationLoader.tree(path: nil, environment: variables, knownStores: ["etcd3"]).tree
        #expect(!sample.text.contains("Add the section of your store"))
        let loaded = ConfigurationLoader.load(text: sample.text, source: "a", environment: [:], knownStores: ["etcd3"])
        let settings = try #require(loaded.settings, "\(loaded.complaints)")
        #expect(settings.scope == "shop" && settings.store.name == "etcd3")
    }
}
