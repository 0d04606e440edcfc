import ClusterModel
package import ConfigurationTree

/// What a program tells about its plugins: in `matriarch version`, and when a configuration selects one that it lacks.
extension PluginRegistry {
    package var storeNames: String { Self.list(stores.map(\.section)) }
    package var bootstrapNames: String { Self.list(bootstraps.map(\.name) + archiveMethods) }
    package var replicaNames: String { Self.list(replicas.map(\.name) + archiveMethods) }
    package var callbackNames: String { Self.list(callbacks.map(\.displayName)) }
    package var healthCheckNames: String { Self.list(healthChecks.map(\.name)) }

    private var archiveMethods: [String] { archive == nil ? [] : ["wal_archive"] }

    private static func list(_ names: [String]) -> String {
        names.isEmpty ? "none" : Set(names).sorted().joined(separator: ", ")
    }

    /// Says that neither a plugin nor a command provides this bootstrap method; nil if one does.
    package func lack(ofBootstrapMethod name: String, _ section: ConfigurationNode?) -> String? {
        let isScript = commands != nil && (section?["command"] ?? section?["staging_command"]) != nil
        if bootstrap(name: name) != nil || archiveMethods.contains(name) || isScript { return nil }
        return "this program has no bootstrap method '\(name.printable)'; it has: \(bootstrapNames)"
            + (commands == nil ? "" : ". To run a script, set bootstrap.\(name.printable).command")
    }

    /// Says that no plugin provides this replica method and that it has no `command`; nil otherwise.
    ///
    /// That alone is no error, because the method's name is then taken for a command.
    package func lack(ofReplicaMethod name: String, _ section: ConfigurationNode?) -> String? {
        let isScript = commands != nil && section?["command"] != nil
        if replica(name: name) != nil || archiveMethods.contains(name) || isScript { return nil }
        return "this program has no replica method '\(name.printable)'; it has: \(replicaNames)"
    }

    /// A warning for each section below `postgresql.callbacks` from which no plugin makes a handler.
    package func complaints(aboutCallbacks section: ConfigurationNode?) -> [ConfigurationComplaint] {
        (section?.pairs ?? []).filter { $0.value.isMap && !isHandled($0) }.map { pair in
            ConfigurationComplaint(
                .warning, at: pair.keyMark, path: "postgresql.callbacks.\(pair.key.printable)",
                "no callback handler of this program uses this section, so it is ignored; it has: \(callbackNames)")
        }
    }

    private func isHandled(_ pair: ConfigurationNode.Pair) -> Bool {
        let alone = ConfigurationNode(.map([pair]), at: pair.keyMark)
        return callbacks.contains { factory in
            do {
                return try factory.displayName == pair.key || factory.makeHandler(alone) != nil
            } catch {
                // A plugin that finds fault with the section knows it.
                return true
            }
        }
    }
}
