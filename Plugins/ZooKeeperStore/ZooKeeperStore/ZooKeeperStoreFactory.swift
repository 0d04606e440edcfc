#if ZooKeeper
    package import ClusterModel
    package import ConfigurationTree
    package import PluginInterfaces

    /// Creates stores from the section `zookeeper:`.
    ///
    /// ```yaml
    /// zookeeper:
    ///   hosts: [zk1:2181, zk2:2181, zk3]    # or one text: zk1:2181,zk2:2181,zk3/a/chroot
    ///   use_ssl: true                        # with cacert, cert, key
    ///   chroot: /databases
    ///   auth_data: {digest: "user:password"}
    ///   tick_time: 2000                      # the servers' own, in milliseconds
    /// ```
    package struct ZooKeeperStoreFactory: StoreFactory {
        package init() {}

        package var section: String { "zookeeper" }

        package func check(_ section: ConfigurationNode) -> [ConfigurationComplaint] {
            var (settings, complaints) = ZooKeeperSettings.read(section, path: self.section)
            do throws(SettingProblem) {
                if let encryption = settings?.encryption { _ = try EncryptionContext(encryption) }
                if let sasl = settings?.sasl, let exposure = sasl.exposure(of: try sasl.identity()) {
                    complaints.append(exposure.complaint(section, path: self.section, .warning))
                }
            } catch {
                // The file may be checked on another host. The agent itself does not start with this error.
                complaints.append(error.complaint(section, path: self.section, .warning))
            }
            return complaints
        }

        package func encryptedServers(_ section: ConfigurationNode) -> [HostAddress] {
            let (settings, _) = ZooKeeperSettings.read(section, path: self.section)
            guard let settings, settings.encryption != nil else { return [] }
            return settings.servers.compactMap { HostAddress($0.isIPv6 ? "[\($0.host)]:\($0.port)" : $0.description) }
        }

        package func makeStore(
            _ section: ConfigurationNode, _ context: PluginContext
        ) throws(ConfigurationComplaints) -> any CoordinationStore {
            let (settings, complaints) = ZooKeeperSettings.read(section, path: self.section)
            guard let settings else { throw ConfigurationComplaints(complaints) }
            let paths = KeyPaths(root: context.root, chroot: settings.chroot, memberName: context.memberName)
            do throws(SettingProblem) {
                return try ZooKeeperClusterStore(
                    settings, paths: paths, stateDirectory: context.stateDirectory, logger: context.logger)
            } catch {
                throw ConfigurationComplaints([error.complaint(section, path: self.section)])
            }
        }
    }
#endif
