import ClusterModel
package import ConfigurationTree

/// Settings that Patroni supports and this release does not: the rows of ``SettingsTable`` that say what happens instead.
package enum UnsupportedSetting {
    static let newCluster = "bootstrap.dcs."

    private static let rows = SettingsTable.rows.filter { $0.unsupported != nil }

    /// A warning for each unsupported setting in a member's configuration, including `bootstrap.dcs`. It says what
    /// happens instead.
    package static func findings(in settings: Settings) -> [ConfigurationComplaint] {
        var found = findings(in: settings.tree, isCluster: false, prefix: "")
        if let node = settings.bootstrap?.dynamicNode {
            found += findings(in: node, isCluster: true, prefix: newCluster)
        }
        return found
    }

    /// The same for a dynamic configuration.
    package static func findings(in dynamic: DynamicSettings) -> [ConfigurationComplaint] {
        let prefix = dynamic.pathPrefix.isEmpty ? "" : dynamic.pathPrefix + "."
        return findings(in: dynamic.node, isCluster: true, prefix: prefix)
    }

    private static func findings(
        in node: ConfigurationNode, isCluster: Bool, prefix: String
    ) -> [ConfigurationComplaint] {
        rows.filter { ($0.place == .cluster) == isCluster }.flatMap { row in
            node.pairs(matching: row.key)
                .filter { path, pair in
                    // A name may have a row of its own.
                    SettingsTable.row(path.joined(separator: ".")) == row && row.differs(pair.value)
                }
                .map { path, pair in
                    ConfigurationComplaint(
                        .warning, at: pair.keyMark, path: prefix + path.joined(separator: "."),
                        "not supported by this release: \(row.unsupported ?? "")")
                }
        }
    }
}

extension ConfigurationNode {
    /// The pairs that the key of a row means, each with its path. In the key, `*` stands for any name.
    package func pairs(matching key: String) -> [(path: [String], pair: Pair)] {
        let parts = key.split(separator: ".", maxSplits: 1).map(String.init)
        let found = pairs.filter { parts.first == "*" || $0.key == parts.first }
        if parts.count < 2 { return found.map { ([$0.key], $0) } }
        return found.flatMap { outer in
            outer.value.pairs(matching: parts[1]).map { ([outer.key] + $0.path, $0.pair) }
        }
    }
}

extension ConfigurationComplaint {
    /// Whether it is about `bootstrap.dcs`, which only a new cluster uses.
    package var isOfNewCluster: Bool { path.hasPrefix(UnsupportedSetting.newCluster) }
}
