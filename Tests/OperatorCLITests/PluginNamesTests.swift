import AgentConfiguration
import ClusterModel
import ConfigurationTree
import PluginInterfaces
import Synchronization
import Testing

@testable import OperatorCLI

/// A store with the default reading of URLs. Its refusal to open tells what it was given.
private struct NamedStore: StoreFactory {
    let section: String

    func check(_ section: ConfigurationNode) -> [ConfigurationComplaint] { [] }

    func makeStore(_ section: ConfigurationNode, _ context: PluginContext) throws(ConfigurationComplaints)
        -> any CoordinationStore
    {
        let given = "\(section.json.serialized()) at \(context.root)"
        throw ConfigurationComplaints(ConfigurationComplaint(at: section.mark, path: self.section, given))
    }
}

/// A store that reads URLs in its own way.
private struct FileStore: StoreFactory {
    let section = "file"

    func check(_ section: ConfigurationNode) -> [ConfigurationComplaint] { [] }

    func makeStore(_ section: ConfigurationNode, _ context: PluginContext) throws(ConfigurationComplaints)
        -> any CoordinationStore
    {
        try NamedStore(section: self.section).makeStore(section, context)
    }

    func location(of url: StoreURL) throws(PluginFailure) -> StoreLocation {
        if url.address != nil { throw PluginFailure("a file has no host") }
        return StoreLocation(settings: ["path": url.path])
    }
}

private struct Schema: BootstrapFactory, BootstrapMethod {
    let name = "schema"

    func makeMethod(_ section: ConfigurationNode?) throws(ConfigurationComplaints) -> any BootstrapMethod { self }
    func createDataDirectory(_ context: JobContext) async throws(PluginFailure) { throw PluginFailure("not to be run") }
}

/// A handler without a `displayName`, for the section `pager`.
private struct PagerFactory: CallbackFactory, CallbackHandler {
    func makeHandler(_ section: ConfigurationNode?) throws(ConfigurationComplaints) -> (any CallbackHandler)? {
        section?["pager"] == nil ? nil : self
    }

    func handle(_ event: CallbackEvent, run: @escaping @Sendable (PluginCommand) async -> CommandEnd) async
        -> PluginFailure?
    {
        PluginFailure("not to be run")
    }
}

extension PluginRegistry {
    static var withUsualStores: PluginRegistry {
        var registry = PluginRegistry()
        for name in ["zookeeper", "etcd3", "consul"] { registry.register(NamedStore(section: name)) }
        return registry
    }
}

/// How commands name and find the plugins of a third party's program.
@Suite struct PluginNamesTests {
    private let plugins: PluginRegistry = {
        var registry = PluginRegistry.withUsualStores
        registry.register(NamedStore(section: "redis"))
        registry.register(NamedStore(section: "consul"))
        registry.register(FileStore())
        registry.register(Schema())
        registry.register(PagerFactory() as any CallbackFactory)
        return registry
    }()

    /// Runs a command. Returns its status, and each piece that it wrote.
    private func run(_ arguments: String..., variables: [String: String] = [:]) async -> (Int32, [String]) {
        let written = Mutex<[String]>([])
        var environment = CommandEnvironment.live(plugins: plugins)
        environment.variable = { variables[$0] }
        environment.write = { text in written.withLock { $0.append(text) } }
        environment.complain = environment.write
        let status = await CommandEnvironment.$current.withValue(environment) {
            await CommandLineTool.run(Root.self, arguments: arguments)
        }
        return (status, written.withLock { $0 })
    }

    @Test func `version lists the plugins below its first line, in one write`() async {
        let (status, written) = await run("version")
        let expected = """
            \(VersionCommand.line)
            stores: consul, etcd3, file, redis, zookeeper
            bootstrap methods: schema
            replica methods: none
            callback handlers: PagerFactory
            health checks: none

            """
        #expect(status == 0)
        #expect(written == [expected])
    }

    @Test func `the versions of a cluster have no line that could be taken for a member`() async {
        let fake = FakeCluster.three()
        #expect(await fake.run("version", url) == 0)
        #expect(fake.output.split(separator: "\n").dropFirst().map { $0.prefix(4) } == ["pg1:", "pg2:", "pg3:"])
    }

    @Test(arguments: [
        ("etcd3://10.0.0.9:2399/a/b", "etcd3", "10.0.0.9:2399", "a/b"), ("etcd://h", "etcd3", "h:2379", nil),
        ("h:2181", "zookeeper", "h:2181", nil), ("h:8500/", "consul", "h:8500", nil), ("h", "etcd3", "h:2379", nil),
        ("redis://h/a", "redis", "h", "a"), ("redis://[::1]:6379", "redis", "[::1]:6379", nil),
        ("zookeeper://me:secret@h,i/a?token=secret", "zookeeper", "h:2181", "a"),
    ]) func storeURLs(text: String, name: String, address: String, namespace: String?) throws {
        let store = try GivenStore(text, plugins: plugins)
        #expect(store.name == name)
        #expect(store.location == StoreLocation(lists: ["hosts": [address]], namespace: namespace))
    }

    @Test(arguments: [
        ("redis://h:6379/ours", #"{"hosts":["h:6379"]} at /ours/"#),
        ("file:///my disk/a@b", #"{"path":"/my disk/a@b"} at /service/"#),
    ]) func `the store of a third party gets its section`(text: String, given: String) async {
        let (_, byOption) = await run("list", "--all", "--dcs-url", text)
        let (_, byVariable) = await run("list", "--all", variables: ["DCS_URL": text])
        #expect(byOption.joined().contains(given))
        #expect(byVariable == byOption)
    }

    @Test(arguments: [
        ("nats://me:secret@h", "this program has no store 'nats'; it has: consul, etcd3, file, redis, zookeeper"),
        ("file://me:secret@h/a", "a file has no host"), ("redis:///a?secret", "the host is missing"),
        ("redis://me:secret@h:port", "is not a URL"), ("me:secret@h://h", "is not a URL"), ("/a", "is not a URL"),
        ("redis://me:12/secret@h", "seems to contain a password"),
    ]) func `a wrong URL is refused without its password`(text: String, reason: String) async {
        let (status, written) = await run("list", "--dcs-url", text)
        #expect(status == 2)
        #expect(written.joined().contains(reason))
        #expect(!written.joined().contains("secret"))
    }

    @Test func `a missing method is named with those that the program has`() {
        #expect(plugins.lack(ofBootstrapMethod: "schema", nil) == nil)
        #expect(
            plugins.lack(ofBootstrapMethod: "clone", nil)
                == "this program has no bootstrap method 'clone'; it has: schema")
        #expect(
            plugins.lack(ofReplicaMethod: "nightly", nil)
                == "this program has no replica method 'nightly'; it has: none")
    }

    @Test func `a section of callbacks that no handler uses is reported`() throws {
        let text = "{on_start: /bin/true, pager: {to: me}, journal: {file: /a}}"
        let (section, _) = try YAMLParser.parseWithWarnings(text: text, source: "a.yml")
        let complaints = plugins.complaints(aboutCallbacks: section)
        #expect(complaints.map(\.path) == ["postgresql.callbacks.journal"])
        #expect(complaints.first?.message.hasSuffix("it has: PagerFactory") == true)
    }
}
