public import ClusterModel
public import ConfigurationTree

/// A store as `--dcs-url` or `DCS_URL` names it: `etcd3://10.0.0.9:2379/service`, `directory:///shared/matriarch`.
///
/// A user, a password or a query in the URL is dropped, so that no message can show it.
public struct StoreURL: Hashable, Sendable {
    /// Nil if the URL has no host.
    public var address: HostAddress?
    /// The path as it was typed, with its leading slash; empty if the URL has none.
    public var path: String

    public init(address: HostAddress?, path: String) {
        self.address = address
        self.path = path
    }

    /// The path as a `namespace`, without slashes at its ends; nil if nothing else is left.
    public var namespace: String? {
        let names = path.split(separator: "/")
        return names.isEmpty ? nil : names.joined(separator: "/")
    }
}

/// What a ``StoreURL`` stands for in a configuration.
public struct StoreLocation: Hashable, Sendable {
    /// The store's section, which ``StoreFactory/makeStore(_:_:)`` gets.
    public var section: ConfigurationNode
    /// Nil: the `namespace` of the configuration, or `service`.
    public var namespace: String?

    public init(section: ConfigurationNode, namespace: String? = nil) {
        self.section = section
        self.namespace = namespace
    }

    /// A section of settings with one value each, and of settings with a list of values.
    public init(
        settings: KeyValuePairs<String, String> = [:], lists: KeyValuePairs<String, [String]> = [:],
        namespace: String? = nil
    ) {
        let mark = SourceMark(source: "--dcs-url")
        func scalar(_ text: String) -> ConfigurationNode {
            ConfigurationNode(.scalar(text: text, isPlain: false), at: mark)
        }
        var pairs = settings.map { ConfigurationNode.Pair(key: $0.key, keyMark: mark, value: scalar($0.value)) }
        for (key, values) in lists {
            let list = ConfigurationNode(.list(values.map(scalar)), at: mark)
            pairs.append(ConfigurationNode.Pair(key: key, keyMark: mark, value: list))
        }
        self.init(section: ConfigurationNode(.map(pairs), at: mark), namespace: namespace)
    }
}
