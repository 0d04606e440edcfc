#if ZooKeeper
    import SystemServices
    import ClusterModel
    import PluginInterfaces

    /// What `doctor` finds out about logins.
    extension ZooKeeperClusterStore {
        /// Logs in to each server, because each has a principal and a keytab of its own.
        func loginFindings(within limit: Duration) async -> [StoreFinding] {
            guard let login = route.login else { return [] }
            return await blocking { [route] in
                let configured = route.addresses()
                let addresses = route.outdatedHosts() == nil ? configured : route.reserve
                let names = addresses.compactMap(route.target(behind:)).map(\.configured)
                return addresses.compactMap { address -> StoreFinding? in
                    guard let target = route.target(behind: address) else { return nil }
                    let hasSeveral = names.count { $0 == target.configured } > 1
                    let server = "\(target.configured)" + (hasSeveral ? " (\(target.server.host))" : "")
                    if ServerProbe.lifetime(asking: .seconds(4), at: address, within: limit / addresses.count) != nil {
                        return StoreFinding(.fine, "authenticated to \(server) as \(login.name ?? "?")")
                    }
                    let why = login.obstacle(at: target)?.description ?? "it does not answer"
                    return StoreFinding(.warning, "cannot authenticate to \(server): \(why)")
                }
            }
        }
    }
#endif
