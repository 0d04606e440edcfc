import AgentConfiguration
import ClusterModel
import ConfigurationTree
import PluginInterfaces

/// Where a cluster's keys are.
struct StorePlace: Hashable, Sendable {
    /// An agent's or an operator's file with a store section.
    var file: String?
    /// The store given on the command line, in place of the one in the file.
    var url: GivenStore?
    /// The cluster's name, if it is not the one in the file.
    var scope: String?
    /// Whether a store that the first use would create is an error, as for a command that only asks.
    var mustExist = false
    /// Whether the root is the whole namespace instead of one cluster.
    var isNamespace = false
    /// How long the store may take to answer in a member's place, in seconds.
    var patience = 10
}

/// A store as patronictl's `--dcs-url` names it: `etcd3://10.0.0.9:2379/service`.
struct GivenStore: Hashable, Sendable {
    /// The name of the store's section in a configuration, which is the URL's scheme.
    var name: String
    var location: StoreLocation

    private static let ports = ["zookeeper": 2181, "consul": 8500, "etcd3": 2379]

    /// Without a scheme, the port tells the store. No error repeats the URL, because it may contain a password.
    init(_ text: String, plugins: PluginRegistry) throws {
        var (scheme, url) = try Self.parse(text)
        // Patroni's `etcd` is the API that etcd 3.4 turned off.
        if scheme == "etcd", plugins.store(section: "etcd") == nil { scheme = "etcd3" }
        let port = url.address?.port
        let name = scheme ?? Self.ports.first { $0.value == port }?.key ?? "etcd3"
        guard let factory = plugins.store(section: name) else {
            throw Self.failure("this program has no store '\(name)'; it has: \(plugins.storeNames)")
        }
        url.address?.port = port ?? Self.ports[name]
        self.name = name
        do {
            location = try factory.location(of: url)
        } catch {
            throw Self.failure(error.description)
        }
    }

    /// The store's section, as a configuration file would have it.
    var storeSection: StoreSection { StoreSection(name: name, node: location.section) }

    private static func parse(_ text: String) throws -> (scheme: String?, url: StoreURL) {
        let invalid = failure("the value is not a URL: use one such as etcd3://10.0.0.9:2379/service")
        let mark = text.firstRange(of: "://")
        let scheme = mark.map { String(text[..<$0.lowerBound]) }
        if let scheme, !scheme.allSatisfy({ $0.isLetter || $0.isNumber || "+-._".contains($0) }) { throw invalid }
        let rest = text[(mark?.upperBound ?? text.startIndex)...]
        let authority = rest.prefix { !"/?#".contains($0) }
        let tail = rest[authority.endIndex...]
        // A password with a slash would be taken for a port and a namespace, which messages show.
        if authority.contains(":"), tail.contains("@") {
            throw failure("the URL seems to contain a password: leave it out, or use a configuration file with -c FILE")
        }
        let address = ServiceURL("store://" + authority)?.address
        if address == nil, !authority.isEmpty || scheme == nil { throw invalid }
        return (scheme, StoreURL(address: address, path: String(tail.prefix { !"?#".contains($0) })))
    }

    private static func failure(_ why: String) -> CommandFailure { CommandFailure("--dcs-url: \(why)", status: 2) }
}
