import BaseBackupReplica
import EmbeddedStore
import InitDBBootstrap
public import PluginInterfaces
import ScriptHooks
import WALArchive

#if Consul
    import ConsulStore
#endif
#if Etcd
    import EtcdStore
#endif
#if ZooKeeper
    import ZooKeeperStore
#endif

/// The plugins that come with Matriarch.
public struct BuiltInPlugins {
    /// Registers them. If several plugins have the same name, the last one registered wins.
    public static func register(in registry: inout PluginRegistry) {
        #if ZooKeeper
            registry.register(ZooKeeperStoreFactory())
        #endif
        #if Etcd
            registry.register(EtcdStoreFactory())
        #endif
        #if Consul
            registry.register(ConsulStoreFactory())
        #endif
        registry.register(EmbeddedStoreFactory())
        registry.register(InitDBBootstrapFactory())
        registry.register(BaseBackupReplicaFactory())
        registry.register(ScriptCommandFactory())
        registry.register(ScriptCallbackFactory())
        registry.register(ScriptHealthCheckFactory())
        registry.register(WALArchivePlugin())
    }
}
