#if ZooKeeper
    import ClusterModel
    import ConfigurationTree
    import Logging
    import NetworkClients
    import PluginInterfaces
    import Synchronization
    import SystemServices

    /// How to reach the servers: names, current addresses, TLS and SASL. All connections of a store share it, and a reload
    /// can change it.
    final class ServerRoute: Sendable {
        private struct State {
            var servers: [ServerAddress]
            var connectTimeout: Duration
            var credentials: [Credential]
            var encryption: EncryptionSettings?
            var login: SASLLogin?
            var identity: SASLIdentity?
            var service: ServiceName?
            var forwarder: Forwarder?
            /// The servers behind the forwarder.
            var targets: [Forwarder.Target] = []
            /// The server behind each address to connect to.
            var origins: [ServerAddress: Forwarder.Target] = [:]
            var followsReconfig = true
            var announcement: EnsembleAnnouncement?
            /// The addresses to connect to for the announced servers.
            var reserve: [ServerAddress] = []
            /// Those of the configured servers that are not announced.
            var retired: Set<ServerAddress> = []
            var surveyLimit = GrowingLimit()
            var longestLimit = Duration.zero
            var expectsLease: Bool?
            var serversWithTLS: [ServerAddress] = []
            var idleServers: [ServerAddress] = []

            func addresses(of announcement: EnsembleAnnouncement?) -> [ServerAddress] {
                announcement?.addresses(like: servers, isEncrypted: encryption != nil) ?? []
            }
        }

        private let state: Mutex<State>
        private let logger: Logger
        let access: NodeAccess

        /// Reads the files of TLS and SASL. Blocks.
        init(_ settings: ZooKeeperSettings, access: NodeAccess, logger: Logger) throws(SettingProblem) {
            self.access = access
            self.logger = logger
            state = Mutex(
                State(
                    servers: settings.servers, connectTimeout: settings.connectTimeout,
                    credentials: settings.credentials))
            try replace(settings)
        }

        /// All credentials that `auth_data` has had since the start. The nodes' access lists may allow only an earlier one.
        var credentials: [Credential] { state.withLock { $0.credentials } }

        /// The access list of the cluster's new nodes.
        var accessList: [AccessRule] { access.list(with: credentials) }

        /// Adds credentials for later connections, and returns those that are new.
        func add(_ credentials: [Credential]) -> [Credential] {
            state.withLock { state in
                let added = credentials.filter { !state.credentials.contains($0) }
                state.credentials += added
                return added
            }
        }

        /// Applies other servers, files or timeouts. Always reads the files again. After an error nothing has changed.
        /// Existing connections stay open. Blocks.
        func replace(_ settings: ZooKeeperSettings) throws(SettingProblem) {
            let context = try settings.encryption.map(EncryptionContext.init)
            let identity = try settings.sasl?.identity()
            let former = state.withLock { state -> Forwarder? in
                if Set(state.servers) != Set(settings.servers) || !settings.followsReconfig { state.announcement = nil }
                // They are resolved again, so that none is left without TLS.
                state.reserve = []
                state.retired = []
                state.serversWithTLS = []
                state.followsReconfig = settings.followsReconfig
                state.servers = settings.servers
                state.connectTimeout = settings.connectTimeout
                // Other loopback ports make the library leave a connection that has the wrong kind.
                let former = (state.encryption == nil) == (context == nil) ? nil : state.forwarder
                if former != nil { state.forwarder = nil }
                state.encryption = settings.encryption
                state.identity = identity
                state.service = settings.sasl?.service
                if let identity, let service = settings.sasl?.service {
                    state.login?.replace(identity, service: service)
                    state.login = state.login ?? SASLLogin(identity, service: service, logger: logger)
                    state.login?.serve(Set(state.targets))
                } else {
                    state.login = nil
                }
                guard context != nil || state.login != nil else {
                    defer { state.forwarder = nil }
                    return state.forwarder ?? former
                }
                state.forwarder?.replace(context, login: state.login, connectTimeout: settings.connectTimeout)
                state.forwarder =
                    state.forwarder
                    ?? Forwarder(context, login: state.login, connectTimeout: settings.connectTimeout, logger: logger)
                state.forwarder?.allowHandshakes(upTo: state.longestLimit)
                return former
            }
            former?.close()
        }

        /// Tries a login that is another one than now, because a wrong one would cost the session at the next connect. Returns
        /// whether the servers would know this member under another name. Blocks.
        func tryLogin(_ settings: ZooKeeperSettings) throws(SettingProblem) -> Bool {
            guard let sasl = settings.sasl else { return false }
            let identity = try sasl.identity()
            if state.withLock({ $0.identity == identity && $0.service == sasl.service }) { return false }
            let trial = try ServerRoute(settings, access: access, logger: logger)
            defer { trial.close() }
            if let savedAnnouncement { trial.restore(announcement: savedAnnouncement) }
            for address in trial.addresses() + trial.reserve {
                guard ServerProbe.lifetime(asking: .seconds(4), at: address, within: .seconds(3)) != nil else {
                    continue
                }
                return login?.name.map { $0 != trial.login?.name } ?? false
            }
            // If no server answers, there is no connection to lose.
            guard let problem = trial.loginObstacles.compactMap(\.self).first else { return false }
            throw SettingProblem(
                key: sasl.key, message: "the old credentials remain in use because the new ones fail: \(problem)")
        }

        /// Nil without SASL.
        var login: SASLLogin? { state.withLock { $0.login } }
        var connectTimeout: Duration { state.withLock { $0.connectTimeout } }
        var isEncrypted: Bool { state.withLock { $0.encryption != nil } }
        /// Whether the servers see our certificate, which can be an identity in access lists.
        var showsCertificate: Bool { state.withLock { $0.encryption?.certificateFile != nil } }
        /// The configured servers.
        var servers: [ServerAddress] { state.withLock { $0.servers } }
        /// The same as text.
        var hosts: String { servers.map(\.description).joined(separator: ", ") }
        /// The current TLS problem, if any.
        var trouble: String? {
            guard let server = serversWithTLS.first else { return state.withLock { $0.forwarder }?.trouble }
            return "\(server) accepts only TLS on this port; set zookeeper.use_ssl: true"
        }
        /// The servers that want TLS although it is off, as far as that is known.
        var serversWithTLS: [ServerAddress] { state.withLock { $0.encryption == nil ? $0.serversWithTLS : [] } }

        /// Finds out whether no connection comes about because TLS is off. The library only sees it closed.
        func lookForTLS() async {
            var found: [ServerAddress] = []
            for server in servers where !isEncrypted {
                let isSilent = await blocking {
                    server.resolved().first.map { ServerProbe.ask($0, within: .seconds(1), tick: false) == nil }
                        ?? false
                }
                guard isSilent else { continue }
                let certificates = await PresentedCertificates.of(server.host, port: server.port, within: .seconds(2))
                if certificates.isEmpty { continue }
                found.append(server)
                state.withLock { $0.serversWithTLS = found }
            }
        }

        /// For each server, why a login would fail.
        var loginObstacles: [LoginProblem?] {
            let (login, targets) = state.withLock { ($0.login, $0.targets) }
            return targets.map { login?.obstacle(at: $0) }
        }

        /// Whether a new connection to this address could log in, as far as that is known. A working connection is not given
        /// up for one that could not.
        func admits(_ address: ServerAddress) -> Bool {
            guard let login, let target = target(behind: address) else { return true }
            return login.obstacle(at: target) == nil
        }

        func target(behind address: ServerAddress) -> Forwarder.Target? {
            state.withLock { $0.forwarder }?.target(behind: address)
        }

        /// How long a server may take to answer a status request.
        var probeLimit: Duration {
            let (timeout, isEncrypted) = state.withLock { ($0.connectTimeout, $0.encryption != nil) }
            return min(timeout, isEncrypted ? .seconds(1) : .milliseconds(500))
        }

        /// The addresses to connect to, in the order of the configured servers. If none of their names can be resolved, they
        /// are those of the announced servers, if any. Also updates ``reserve``. Blocks.
        func addresses() -> [ServerAddress] {
            let forwarder = state.withLock { $0.forwarder }
            // The names are resolved one after another, so a lookup that hangs delays a new connection to any server.
            let configured = Self.resolve(servers)
            // A certificate has the name that the operator has configured, which may not be the announced one.
            let announced = Self.resolve(announced).map { target in
                configured.first { $0.server == target.server } ?? target
            }
            let targets = configured + announced.filter { !configured.contains($0) }
            // Keep the loopback ports if DNS does not work at the moment.
            if targets.isEmpty { return [] }
            if let forwarder {
                forwarder.keep(Set(targets))
                state.withLock { $0.targets = targets }
                login?.serve(Set(targets))
            }
            func entrance(to target: Forwarder.Target) -> ServerAddress? {
                if let forwarder { forwarder.entrance(to: target) } else { target.server }
            }
            let reserve = announced.compactMap(entrance)
            let addresses = configured.compactMap(entrance)
            let origins = targets.compactMap { target in entrance(to: target).map { ($0, target) } }
            state.withLock { state in
                state.origins = Dictionary(origins) { first, _ in first }
                // A failure of DNS does not make a retired host a member again.
                guard state.forwarder === forwarder, !reserve.isEmpty || state.announcement == nil else { return }
                state.reserve = reserve
                state.retired = reserve.isEmpty ? [] : Set(addresses).subtracting(reserve)
            }
            return addresses.isEmpty ? reserve : addresses
        }

        private static func resolve(_ servers: [ServerAddress]) -> [Forwarder.Target] {
            servers.flatMap { server in server.resolved().map { Forwarder.Target(server: $0, name: server.host) } }
        }

        /// An address for display: the server's own, not that of the loopback port.
        func shown(_ address: ServerAddress) -> String {
            (target(behind: address)?.server ?? address).description
        }

        func close() {
            state.withLock { $0.forwarder }?.close()
            login?.serve([])
        }

        // MARK: Choosing servers

        /// Whether this member holds the lease or may need it at once; nil for a client that does not tell.
        var expectsLease: Bool? {
            get { state.withLock { $0.expectsLease } }
            set { state.withLock { $0.expectsLease = newValue } }
        }

        /// Lets the limits of probes and handshakes grow as far as a session of this lifetime can afford.
        func fitLimits(into lifetime: Duration) {
            state.withLock { state in
                state.longestLimit = min(lifetime / 4, .seconds(10))
                state.forwarder?.allowHandshakes(upTo: state.longestLimit)
            }
        }

        /// The servers that have answered the last survey, if none of them served clients.
        var idleServers: [ServerAddress] {
            get { state.withLock { $0.idleServers } }
            set { state.withLock { $0.idleServers = newValue } }
        }

        /// Finds the servers to use now. Blocks.
        ///
        /// - Parameter limit: nil for one that grows while all servers are slow.
        func survey(_ configured: [ServerAddress], within limit: Duration? = nil) -> ServerSurvey {
            let usual = limit ?? probeLimit
            let longest = limit ?? state.withLock { $0.surveyLimit.value(usually: usual, atMost: $0.longestLimit) }
            let began = SystemClock.now()
            let choice = state.withLock { state in
                ServerChoice(
                    configured: configured.filter { !state.retired.contains($0) }, announced: state.reserve.shuffled(),
                    retired: configured.filter(state.retired.contains), announcedBy: state.announcement?.version ?? 0)
            }
            var survey = choice.best { ServerSurvey($0, within: usual, orUpTo: longest) }
            state.withLock { state in
                survey.origins = state.origins
                state.idleServers = survey.serving.isEmpty ? survey.alive : []
                if let fastest = survey.fastest {
                    state.surveyLimit.succeeded(after: fastest)
                } else if SystemClock.now() - began >= longest {
                    state.surveyLimit.timedOut(after: longest)
                }
            }
            return survey
        }

        // MARK: Announced servers

        var followsReconfig: Bool { state.withLock { $0.followsReconfig } }
        /// By their names.
        var announced: [ServerAddress] { state.withLock { $0.addresses(of: $0.announcement) } }
        /// The addresses to connect to, as ``addresses()`` has last resolved them.
        var reserve: [ServerAddress] { state.withLock { $0.reserve } }
        var retired: Set<ServerAddress> { state.withLock { $0.retired } }
        var savedAnnouncement: [UInt8]? { state.withLock { $0.announcement?.saved(for: $0.servers) } }

        func restore(announcement saved: [UInt8]) {
            state.withLock { state in
                if state.followsReconfig { state.announcement = EnsembleAnnouncement(saved: saved, for: state.servers) }
            }
        }

        /// Takes what the connected server announces, and returns whether that is news. Blocks.
        ///
        /// The first announcement must list a configured server. Otherwise the servers may know each other by addresses that
        /// mean something else on this host, as behind a NAT.
        func learn(_ announcement: EnsembleAnnouncement?) -> Bool {
            let before = state.withLock { $0 }
            guard before.followsReconfig, announcement != before.announcement else { return false }
            let listed = before.addresses(of: announcement)
            let names = listed.map(\.description).joined(separator: ", ")
            if before.announcement == nil, Self.absent(before.servers, from: listed) == before.servers {
                logger.info(
                    "zookeeper: not following reconfig, because none of the announced servers (\(names)) is in hosts")
                return false
            }
            state.withLock { if $0.followsReconfig, $0.servers == before.servers { $0.announcement = announcement } }
            if let outdated = outdatedHosts() {
                logger.warning("\(outdated.text); \(outdated.remedy ?? "")")
            } else if !listed.isEmpty {
                logger.info("zookeeper: the ensemble announces the servers \(names)")
            }
            return true
        }

        /// Nil unless `hosts` has a server that the ensemble does not announce. Blocks.
        func outdatedHosts() -> StoreFinding? {
            let announced = announced
            let removed = announced.isEmpty ? [] : Self.absent(servers, from: announced)
            if removed.isEmpty { return nil }
            return StoreFinding(
                .warning,
                "zookeeper.hosts lists \(removed.map(\.description).joined(separator: ", ")), but the ensemble now has "
                    + announced.map(\.description).joined(separator: ", "),
                remedy: "update zookeeper.hosts and reload, because patronictl and new members know only that list")
        }

        private static func absent(_ servers: [ServerAddress], from others: [ServerAddress]) -> [ServerAddress] {
            let known = Set(others + others.flatMap { $0.resolved() })
            return servers.filter { !known.contains($0) && known.isDisjoint(with: $0.resolved()) }
        }
    }
#endif
