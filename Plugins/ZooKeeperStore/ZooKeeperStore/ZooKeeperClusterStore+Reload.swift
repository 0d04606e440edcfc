#if ZooKeeper
    import SystemServices
    import ConfigurationTree
    import PluginInterfaces

    extension ZooKeeperClusterStore {
        private static let section = "zookeeper"

        /// Applies servers, timeouts, TLS, SASL and digest credentials. Always reads their files again. The session
        /// continues, on another server if the current one is no longer configured.
        func reconfigure(_ section: ConfigurationNode) async -> StoreReconfiguration {
            let (read, complaints) = ZooKeeperSettings.read(section, path: Self.section)
            guard let wanted = read else { return .refused(complaints) }
            func refused(_ problem: SettingProblem) -> StoreReconfiguration {
                .refused(complaints + [problem.complaint(section, path: Self.section)])
            }
            if settings.accessList != [.world], route.showsCertificate, wanted.encryption?.certificateFile == nil {
                // The nodes' access list may allow only our certificate. Without it, this agent would lose the lease.
                let message =
                    "the nodes' access list may require this agent's certificate; restart the agent to remove it"
                let key = wanted.encryption == nil ? "use_ssl" : "cert"
                return refused(SettingProblem(key: key, message: message))
            }
            if settings.accessList != [.world], route.login != nil, wanted.sasl == nil {
                let message = "the nodes' access list may require this agent's login; restart the agent to remove it"
                return refused(SettingProblem(key: "sasl", message: message))
            }
            let former = Set((route.servers + route.announced).map(\.host))
            let isRenamed: Bool
            do throws(SettingProblem) {
                isRenamed = try await blocking { [route] () throws(SettingProblem) in
                    let isRenamed = try route.tryLogin(wanted)
                    try route.replace(wanted)
                    return isRenamed
                }
            } catch {
                return refused(error)
            }
            // A server ends the session of a client that uses a scheme that it does not know. All of them know digest.
            let added = route.add(wanted.credentials.filter { $0.scheme == "digest" })
            currentConnection?.authenticate(with: added)
            currentConnection?.serversChanged()
            var warnings = complaints
            func warn(_ key: String, _ message: String) {
                warnings.append(
                    SettingProblem(key: key, message: message).complaint(section, path: Self.section, .warning))
            }
            if isRenamed, settings.accessList != [.world] {
                warn(
                    wanted.sasl?.key ?? "sasl",
                    "specifies another identity: add it to the nodes' access lists now, or the next connection is locked out"
                )
            }
            if former.isDisjoint(with: wanted.servers.map(\.host)) {
                warn(
                    "hosts",
                    "none of these servers was configured before; if they are another ensemble, the session is lost")
            }
            if !route.credentials.allSatisfy(wanted.credentials.contains) {
                warn(
                    "auth_data",
                    "the previous credentials also remain in use until the agent is restarted; before you restart it, "
                        + "make sure that the nodes' access lists allow the new ones")
            }
            for (key, isChanged) in [
                ("chroot", wanted.chroot != settings.chroot),
                ("auth_data", !wanted.credentials.allSatisfy(route.credentials.contains)),
                (
                    section["acl"] == nil ? "set_acls" : "acl",
                    wanted.accessList != settings.accessList
                        || wanted.closesAtBootstrap != settings.closesAtBootstrap && !route.credentials.isEmpty
                ),
                ("tick_time", wanted.tick != settings.tick), ("sync_limit", wanted.syncLimit != settings.syncLimit),
                ("behind_proxy", wanted.isBehindProxy != settings.isBehindProxy),
            ] where isChanged {
                warn(key, "has changed; restart the agent to apply the change")
            }
            return .taken(warnings)
        }
    }
#endif
