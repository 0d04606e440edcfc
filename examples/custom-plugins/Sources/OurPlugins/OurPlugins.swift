public import PluginInterfaces

/// A plugin of each kind.
public enum OurPlugins {
    /// Registers them. Call this after the built-in plugins were registered, because one of ours uses one of those.
    public static func register(in registry: inout PluginRegistry) {
        registry.register(DirectoryStoreFactory())
        if let initdb = registry.bootstrap(name: "initdb") { registry.register(SchemaBootstrapFactory(initdb: initdb)) }
        registry.register(NightlyReplicaFactory())
        registry.register(JournalFactory())
        registry.register(MountCheckFactory())
    }
}
