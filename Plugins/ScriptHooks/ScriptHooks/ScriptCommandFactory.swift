package import ConfigurationTree
package import PluginInterfaces

/// Creates bootstrap and replica creation methods from sections with a `command:`.
package struct ScriptCommandFactory: CommandFactory {
    package init() {}

    /// `bootstrap.<name>`; `command` is required.
    package func makeBootstrapMethod(name: String, _ section: ConfigurationNode?) throws(ConfigurationComplaints)
        -> any BootstrapMethod
    {
        let path = "bootstrap.\(name)"
        let recovery = try ScriptBootstrap.recovery(section, path: path)
        func bootstrap() throws(ConfigurationComplaints) -> ScriptBootstrap {
            ScriptBootstrap(
                name: name,
                section: try ScriptSection(section, path: path, defaultCommand: nil, ignored: ScriptBootstrap.reserved),
                recovery: recovery)
        }
        guard let staging = section?[ScriptStaging.key] else { return try bootstrap() }
        return try ScriptStaging(
            name: name, staging, recovery: recovery, bootstrap: section?["command"] == nil ? nil : bootstrap())
    }

    /// `postgresql.<name>`; without `command`, the method's name is the command.
    package func makeReplicaMethod(name: String, _ section: ConfigurationNode?) throws(ConfigurationComplaints)
        -> any ReplicaCreationMethod
    {
        ScriptReplica(
            name: name,
            section: try ScriptSection(section, path: "postgresql.\(name)", defaultCommand: name, ignored: []))
    }
}
