package import ClusterModel
package import ConfigurationTree
package import PluginInterfaces

/// Creates stores from the section `consul:`.
///
/// ```yaml
/// consul:
///   host: 127.0.0.1:8500        # the agent on this host
///   scheme: https
///   cacert: /etc/matriarch/consul-ca.pem
///   token: "..."
/// ```
package struct ConsulStoreFactory: StoreFactory {
    package init() {}

    package var section: String { "consul" }

    package func check(_ section: ConfigurationNode) -> [ConfigurationComplaint] {
        ConsulSettings.read(section, path: self.section).complaints
    }

    package func encryptedServers(_ section: ConfigurationNode) -> [HostAddress] {
        let endpoints = ConsulSettings.read(section, path: self.section).settings?.endpoints ?? []
        return endpoints.filter(\.isEncrypted).compactMap { ServiceURL($0.description)?.address }
    }

    package func makeStore(
        _ section: ConfigurationNode, _ context: PluginContext
    ) throws(ConfigurationComplaints) -> any CoordinationStore {
        let (settings, complaints) = ConsulSettings.read(section, path: self.section)
        guard let settings else { throw ConfigurationComplaints(complaints) }
        do throws(StoreError) {
            return try ConsulClusterStore(
                settings, root: context.root, scope: context.scope, memberName: context.memberName,
                logger: context.logger)
        } catch {
            throw ConfigurationComplaints(
                ConfigurationComplaint(at: section.mark, path: self.section, error.message))
        }
    }
}
