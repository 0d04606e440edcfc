import AgentConfiguration
import ClusterModel
import ConfigurationTree

/// Where a cluster's keys are.
struct StorePlace: Hashable, Sendable {
    /// An agent's or an operator's file with a store section.
    var file: String?
    /// The store given on the command line, in place of the one in the file.
    var url: StoreURL?
    /// The cluster's name, if it is not the one in the file.
    var scope: String?
    /// Whether a store that the first use would create is an error, as for a command that only asks.
    var mustExist = false
    /// Whether the root is the whole namespace instead of one cluster.
    var isNamespace = false
}

/// A store as patronictl's `--dcs-url` names it: `etcd3://10.0.0.9:2379/service`.
struct StoreURL: Hashable, Sendable {
    /// The name of the store's section in a configuration.
    var section: String
    var address: String
    /// nil means the file's, or `service`.
    var namespace: String?

    private static let ports = ["zookeeper": 2181, "consul": 8500, "etcd3": 2379]

    /// Without a scheme, the port tells the store.
    init(_ text: String) throws {
        func wrong(_ why: String) -> CommandFailure {
            CommandFailure("--dcs-url: \(why): use a URL such as etcd3://10.0.0.9:2379/service", status: 2)
        }
        let parts = text.firstRange(of: "://").map { (String(text[..<$0.lowerBound]), text[$0.upperBound...]) }
        guard let url = ServiceURL("store://" + (parts?.1 ?? text[...])) else { throw wrong("'\(text)' is not a URL") }
        // Patroni's `etcd` is the API that etcd 3.4 turned off.
        let scheme = parts?.0 == "etcd" ? "etcd3" : parts?.0
        section = scheme ?? Self.ports.first { $0.value == url.address.port }?.key ?? "etcd3"
        guard let port = Self.ports[section] else {
            throw wrong("'\(section)' is not a supported store (zookeeper, etcd3, consul)")
        }
        var address = url.address
        address.port = address.port ?? port
        self.address = "\(address)"
        let path = url.path.split(separator: "/").joined(separator: "/")
        namespace = path.isEmpty ? nil : path
    }

    /// The store's section, as a configuration file would have it.
    var storeSection: StoreSection {
        let mark = SourceMark(source: "--dcs-url")
        let host = ConfigurationNode(.scalar(text: address, isPlain: false), at: mark)
        let hosts = ConfigurationNode.Pair(
            key: "hosts", keyMark: mark, value: ConfigurationNode(.list([host]), at: mark))
        return StoreSection(name: section, node: ConfigurationNode(.map([hosts]), at: mark))
    }
}
