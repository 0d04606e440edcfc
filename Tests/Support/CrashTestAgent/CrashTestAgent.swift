import BuiltInPlugins
import MatriarchMain
import PluginInterfaces

/// `matriarch` with the plugins that come with it, except that each store can end the process during a migration.
///
/// The system tests run it as the members' agent. See ``MigrationCrash``, and ``CallbackCrash`` for another use.
@main
struct CrashTestAgent {
    static func main() async throws {
        if CommandLine.arguments.dropFirst().first == "callbacks" { return try await CallbackCrash.run() }
        await MatriarchMain.run { registry in
            var builtIn = PluginRegistry()
            BuiltInPlugins.register(in: &builtIn)
            let crash = MigrationCrash()
            for factory in builtIn.stores { registry.register(CrashingStoreFactory(base: factory, crash: crash)) }
            for factory in builtIn.bootstraps { registry.register(factory) }
            for factory in builtIn.replicas { registry.register(factory) }
            if let factory = builtIn.commands { registry.register(factory) }
            for factory in builtIn.callbacks { registry.register(factory) }
        }
    }
}
