import ArgumentParser
import ClusterModel
import ClusterReports
import ConfigurationTree

/// Options that select a cluster and say how to reach its members.
package struct ConnectionOptions: ParsableArguments, ClusterSelection {
    @Option(
        name: [.customShort("c"), .customLong("config"), .customLong("config-file")],
        help: ArgumentHelp(
            "The YAML file of any agent of the cluster, with the member's address and credentials.",
            discussion: """
                Default: $MATRIARCH_CONFIG_FILE, $PATRONICTL_CONFIG_FILE, then \
                ~/.config/patroni/patronictl.yaml.
                """, valueName: "file"))
    var config: String?

    @Option(name: .customLong("cluster"), help: NamedClusters.optionHelp) var clusterName: String?

    @Option(
        name: .customLong("url"),
        help: ArgumentHelp(
            "The REST API of any member, such as http://10.0.0.1:8008; separate several with commas.",
            discussion: "Default: $MATRIARCH_URL, then the address in the file.", valueName: "url"))
    var urls: [String] = []

    @Option(
        name: [.customShort("d"), .customLong("dcs-url"), .customLong("dcs")],
        help: ArgumentHelp(
            "The store, such as etcd3://10.0.0.9:2379/service, in place of the one in the file.",
            discussion: "The scheme is one of the stores that `matriarch version` lists. Default: $DCS_URL.",
            valueName: "url"))
    var storeURL: String?

    @Flag(name: [.customShort("k"), .customLong("insecure")], help: "Do not verify the members' certificates.")
    var insecure = false

    @Option(help: .hidden) var group: String?

    @Option(help: ConnectionOptions.reasonHelp) var reason: String?

    static let reasonHelp = ArgumentHelp(
        "Why you make a change; the member logs it with the request.", valueName: "text")

    package init() {}

    package func validate() throws { try refuseGroup() }
}

/// The same, followed by the name of a cluster, as patronictl's commands take it.
struct ClusterOptions: ParsableArguments {
    @OptionGroup var connection: ConnectionOptions

    @Argument(help: ArgumentHelp("The cluster's name (optional).", valueName: "cluster"))
    var name: String?

    func withAccess(_ body: (ClusterAccess) async throws -> Void) async throws {
        try await ClusterAccess.with(connection, cluster: name, body)
    }
}

/// The connection options without `-c` and `-d`, which mean something else to `query`.
struct LongConnectionOptions: ParsableArguments, ClusterSelection {
    @Option(
        name: [.customLong("config-file"), .customLong("config")],
        help: ArgumentHelp("The YAML file of any agent of the cluster.", valueName: "file"))
    var config: String?

    @Option(name: .customLong("cluster"), help: NamedClusters.optionHelp) var clusterName: String?

    @Option(name: .customLong("url"), help: ArgumentHelp("The REST API of any member.", valueName: "url"))
    var urls: [String] = []

    @Option(
        name: [.customLong("dcs-url"), .customLong("dcs")],
        help: ArgumentHelp("The store, in place of the one in the file.", valueName: "url"))
    var storeURL: String?

    @Flag(name: [.customShort("k"), .customLong("insecure")], help: "Do not verify the members' certificates.")
    var insecure = false

    @Option(help: .hidden) var group: String?

    func validate() throws { try refuseGroup() }
}

/// What the user said about the cluster and how to reach it.
protocol ClusterSelection {
    var config: String? { get }
    var clusterName: String? { get }
    var urls: [String] { get }
    var storeURL: String? { get }
    var insecure: Bool { get }
    /// patronictl's option for Citus.
    var group: String? { get }
    var reason: String? { get }
}

extension ClusterSelection {
    var reason: String? { nil }
    var clusterName: String? { nil }

    func refuseGroup() throws {
        if group != nil { throw ValidationError("--group: Citus is not supported; leave the option out") }
    }

    /// Combines the file, the environment variables and the options; options win.
    ///
    /// A name selects its file in the directory of clusters, or else a cluster in the usual file's store.
    func resolve(cluster argument: String? = nil) throws -> ControlConfiguration {
        let environment = CommandEnvironment.current
        let cluster = try agreed(argument, clusterName, "cluster")
        let file = try file(of: cluster)
        let node = try environment.readConfiguration(file)
        var configuration = ControlConfiguration(node: node)
        if file != nil || environment.namesStore(node) { configuration.store = StorePlace(file: file) }
        // The variables may be there for another cluster than that of this file.
        let isListed = cluster != nil && file.flatMap(NamedClusters().cluster) == cluster
        if isListed, let config { try NamedClusters().refuseVariables(over: config) }
        func variable(_ name: String) -> String? { isListed ? nil : environment.nonEmptyVariable(name) }
        let texts = urls.isEmpty ? [variable("MATRIARCH_URL") ?? ""] : urls
        let list = texts.flatMap { $0.split(separator: ",") }.map(\.trimmed).filter { !$0.isEmpty }
        var options = file.map { ["-c", $0] } ?? []
        if file == nil, !list.isEmpty {
            // The variables are those of this host's agent, but the member may be another cluster's.
            configuration.scope = nil
            configuration.store = nil
        }
        if let url = storeURL ?? (list.isEmpty ? variable("DCS_URL") : nil) {
            options += ["--dcs-url", url.replacing(/[^\/]*@/, with: "").prefix { !"?#".contains($0) }.description]
            let store = try GivenStore(url, plugins: environment.plugins)
            // The address in the file may be that of a member of another cluster.
            configuration.store = StorePlace(file: configuration.store?.file, url: store)
            configuration.bases = []
        }
        if !list.isEmpty {
            configuration.bases = try list.map { text in
                guard let base = ServiceURL.apiBase(of: text) else {
                    throw CommandFailure("--url: '\(text)' is not an address such as http://10.0.0.1:8008", status: 2)
                }
                return base
            }
            options += ["--url", configuration.bases.joined(separator: ",")]
        } else if let cluster, !isListed || configuration.scope == nil, cluster != configuration.scope,
            configuration.store != nil
        {
            configuration.scope = cluster
            configuration.bases = []
        }
        configuration.expectedScope = isListed ? nil : cluster
        configuration.selection = CommandSubject.Selection(
            name: cluster ?? file.flatMap(NamedClusters().cluster) ?? configuration.scope, file: file,
            options: options + (insecure ? ["-k"] : []),
            isTyped: config != nil || !urls.isEmpty || storeURL != nil || insecure)
        if insecure { configuration.isInsecure = true }
        configuration.reason = reason
        guard !configuration.bases.isEmpty || configuration.store != nil else {
            throw CommandFailure(
                "no cluster given: specify an agent's configuration file with -c FILE, a name with --cluster NAME, or a member with "
                    + "--url http://host:port", status: 2)
        }
        configuration.store?.scope = configuration.scope
        return configuration
    }

    private func file(of cluster: String?) throws -> String? {
        let environment = CommandEnvironment.current
        guard let cluster, usesNames else { return try environment.usualFile(config) }
        let named = try NamedClusters().file(of: cluster) {
            try hasAddressVariable || environment.usualFile(nil) != nil
                || !environment.readConfiguration(nil).pairs.isEmpty
        }
        return try named ?? environment.usualFile(nil)
    }

    /// Whether a name is looked up in the directory of clusters. Otherwise an address has already said where the cluster is.
    var usesNames: Bool {
        config == nil && urls.isEmpty && storeURL == nil && (clusterName != nil || !hasAddressVariable)
    }

    private var hasAddressVariable: Bool {
        ["MATRIARCH_URL", "DCS_URL"].contains { CommandEnvironment.current.nonEmptyVariable($0) != nil }
    }

    /// Whether a cluster was given (`version` also works without one).
    var isGiven: Bool { config != nil || !urls.isEmpty || storeURL != nil || clusterName != nil }
}
