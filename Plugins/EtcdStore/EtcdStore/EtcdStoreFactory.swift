package import ClusterModel
package import ConfigurationTree
import NetworkClients
package import PluginInterfaces

/// Creates stores from the section `etcd3:`.
///
/// ```yaml
/// etcd3:
///   hosts: [etcd1:2379, etcd2:2379, etcd3:2379]
///   protocol: https
///   cacert: /etc/matriarch/etcd-ca.crt
///   username: matriarch
///   password: "secret"
/// ```
package struct EtcdStoreFactory: StoreFactory {
    package init() {}

    package var section: String { "etcd3" }

    package func check(_ section: ConfigurationNode) -> [ConfigurationComplaint] {
        EtcdSettings.read(section, path: self.section).complaints
    }

    package func encryptedServers(_ section: ConfigurationNode) -> [HostAddress] {
        let endpoints = EtcdSettings.read(section, path: self.section).settings?.endpoints ?? []
        return endpoints.filter(\.isSecure).compactMap { ServiceURL($0.url)?.address }
    }

    package func makeStore(
        _ section: ConfigurationNode, _ context: PluginContext
    ) throws(ConfigurationComplaints) -> any CoordinationStore {
        let (settings, complaints) = EtcdSettings.read(section, path: self.section)
        guard let settings else { throw ConfigurationComplaints(complaints) }
        do {
            return try EtcdCoordinationStore(settings, keys: EtcdKeys(root: context.root), logger: context.logger)
        } catch {
            // This only reads certificates and the key.
            throw ConfigurationComplaints(EtcdSettings.complaint(unreadable: section, path: self.section, error))
        }
    }
}

extension EtcdSettings {
    /// The files that cannot be used.
    static func complaint(
        unreadable section: ConfigurationNode, path: String, _ error: any Error
    ) -> ConfigurationComplaint {
        let problem = error as? TLSFileProblem
        let message = problem?.message ?? "\(error)"
        return ConfigurationComplaint(key: problem?.file.rawValue, in: section, path: path, message)
    }
}
