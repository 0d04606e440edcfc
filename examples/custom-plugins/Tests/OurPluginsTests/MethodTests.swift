import BuiltInPlugins
import MethodConformance
import PluginInterfaces
import Testing

@testable import OurPlugins

/// What every bootstrap and replica method must do. The cases start PostgreSQL themselves.
@Suite(.serialized) struct MethodTests {
    @Test(arguments: BootstrapCases.all) func schema(_ methodCase: BootstrapCase) async throws {
        var registry = PluginRegistry()
        BuiltInPlugins.register(in: &registry)
        let initdb = try #require(registry.bootstrap(name: "initdb")).makeMethod(nil)
        try await methodCase.run { site in
            SchemaBootstrap(initdb: initdb, file: try site.write("schema.sql", "CREATE TABLE stock (item text);\n\n"))
        }
    }

    @Test(arguments: ReplicaCases.all) func nightly(_ methodCase: ReplicaCase) async throws {
        try await methodCase.run { site in
            NightlyReplica(backup: try await site.takeBackup("--format=tar", "--gzip"))
        }
    }
}
