#if ZooKeeper
    import ClusterModel
    import Dispatch
    import PluginInterfaces
    import Synchronization

    /// One handle, and so one ZooKeeper session, from the first connection attempt to its end.
    ///
    /// The library's thread reports events; this class keeps the state and rejects requests while there is no
    /// connection. Blocking work (DNS, probes, opening and closing) runs on its own queue.
    final class ZooKeeperConnection: Sendable {
        enum Phase: Hashable, Sendable {
            /// Not connected yet.
            case opening
            /// The number counts the connections of this handle.
            case connected(Int)
            case disconnected
            case dead(Death)
            case closed

            /// Whether the handle will never be connected again.
            var hasEnded: Bool {
                switch self {
                case .opening, .connected, .disconnected: false
                case .dead, .closed: true
                }
            }
        }

        /// Why a handle is unusable.
        enum Death: Hashable, Sendable {
            case expired
            case authenticationFailed
            /// The servers' state is older than what this client has seen, so they always reject it.
            case setBack
        }

        struct State {
            var phase = Phase.opening
            var generation = 0
            var handle: ZooKeeperHandle?
            var identity: ClientIdentity?
            var server: ServerAddress?
            var role = ServerRole.follower
            var isRoleKnown = false
            var isProbing = false
            var roleLimit = GrowingLimit()
            var placement = Placement()
            /// Set while the library is kept from connecting.
            var turn: Turn?
            var announcementRead: Task<Void, Never>?
            var lastSuspicion = Instant.distantPast
            var lastMove = Instant.distantPast
            var ledger: ProofLedger?
            /// The lifetime that the connected server grants a new session.
            var freshLifetime: Duration?
            var waiters: [PendingReply<Bool>] = []
            var leader = TrackedNode()
            var member = TrackedNode()
            var isRenewing = false
            /// The numeric addresses of the configured servers, and those that the library uses now.
            var servers: [ServerAddress] = []
            var offered: [ServerAddress] = []
            /// The servers were changed, but the library kept its connection, so its own list is still the old one.
            var mayMeetStrangers = false
            var trouble: String?
            /// Whether its session is in use, so that its end must be signalled.
            var isSession = false
            /// Whether a `sync` has succeeded since the handle was opened.
            var isSynced = false
            var rejection = RejectionWatch()

            /// Whether no connection has followed this one yet, and one still can.
            func isWaiting(after generation: Int) -> Bool {
                self.generation == generation && [.opening, .disconnected].contains(phase)
            }
        }

        let settings: ZooKeeperSettings
        let route: ServerRoute
        let paths: KeyPaths
        /// The requested lifetime.
        let asked: Duration
        /// The lifetime that a new session would ask for.
        let wanted: Duration
        let resume: SavedSession?
        let openedAt: Instant
        let state = Mutex(State())
        let signal: @Sendable (StoreSignal) -> Void
        /// The newest transaction that was seen on any connection.
        private let newest: @Sendable () -> UInt64
        private let onSetBack: @Sendable () -> Void
        let queue = DispatchQueue(label: "zookeeper.connection")

        init(
            settings: ZooKeeperSettings, route: ServerRoute, paths: KeyPaths, asked: Duration, wanted: Duration,
            resume: SavedSession?, newest: @escaping @Sendable () -> UInt64, onSetBack: @escaping @Sendable () -> Void,
            signal: @escaping @Sendable (StoreSignal) -> Void
        ) {
            self.newest = newest
            self.onSetBack = onSetBack
            self.settings = settings
            self.route = route
            self.paths = paths
            self.asked = asked
            self.wanted = wanted
            self.resume = resume
            self.signal = signal
            openedAt = SystemClock.now()
        }

        /// Starts to connect; returns at once.
        func start() {
            queue.async { self.open() }
        }

        /// Adds identities that the route has just got. A handle that is opened later takes them from there.
        func authenticate(with credentials: [Credential]) {
            queue.async { self.state.withLock { $0.handle }?.authenticate(with: credentials) }
        }

        var phase: Phase { state.withLock { $0.phase } }
        var identity: ClientIdentity? { state.withLock { $0.identity } }
        /// What can be relied on, which changes with the connections.
        var granted: Duration? { state.withLock { $0.ledger?.lifetime } }
        /// The session as a later process needs it.
        var saved: SavedSession? {
            state.withLock { state in
                guard let identity = state.identity, let lifetime = state.ledger?.lifetime else { return nil }
                // An unknown lifetime stays unknown. What is relied on instead is too short to ask for.
                let isKnown = resume == nil || resume?.lifetime != nil
                return SavedSession(identity: identity, lifetime: isKnown ? lifetime : nil)
            }
        }

        // MARK: Opening

        private func open() {
            guard phase == .opening, state.withLock({ $0.handle == nil }) else { return }
            let servers = route.addresses()
            guard !servers.isEmpty else {
                let trouble = "cannot resolve any of these host names"
                state.withLock { $0.trouble = trouble }
                queue.asyncAfter(deadline: .now() + .seconds(1)) { self.open() }
                return
            }
            queue.asyncAfter(deadline: .now() + .seconds(1)) { [weak self] in
                guard let self, phase == .opening else { return }
                Task { [route] in await route.lookForTLS() }
            }
            // A server that hangs would block the library for two thirds of the lifetime, so check first which servers
            // answer.
            let best = hasChoice(servers) ? route.survey(servers).ordered : servers
            // The library goes on to the next one when it loses a server, and not all clients should choose the same.
            let ordered = Array(best.prefix(1)) + best.dropFirst().shuffled()
            let handle = ZooKeeperHandle(
                servers: ordered, lifetime: asked, resume: resume?.identity, credentials: route.credentials,
                accessList: { [route] in route.accessList }, events: { [weak self] event in self?.receive(event) })
            let (isWanted, waiters) = state.withLock { state -> (Bool, [PendingReply<Bool>]) in
                state.servers = servers
                state.offered = ordered
                if handle == nil { state.trouble = "ZooKeeper's client library refused to start" }
                guard state.phase != .closed else { return (false, []) }
                state.handle = handle
                // Events may have arrived before.
                guard handle != nil, state.phase != .opening else { return (true, []) }
                defer { state.waiters = [] }
                return (true, state.waiters)
            }
            for waiter in waiters { waiter.finish(.success(true)) }
            guard let handle else {
                queue.asyncAfter(deadline: .now() + .seconds(1)) { self.open() }
                return
            }
            if !isWanted {
                handle.close(abandon: true)
                return
            }
            watchOver(generation: 0)
        }

        /// Whether there is more than one server, counting the announced ones.
        func hasChoice(_ configured: [ServerAddress]) -> Bool { Set(configured + route.reserve).count > 1 }

        /// Looks for a server after a connection was lost. Runs on the queue.
        func reconnect(after generation: Int) {
            guard !phase.hasEnded else { return }
            // The list may contain only the servers that answered last time.
            let survey = offerServers()
            if let survey, waitsForElection(survey, after: generation) { return }
            watchOver(generation: generation, probeTook: survey?.fastest)
        }

        /// While disconnected, ensures that the library does not wait for a server that accepts connections but never
        /// answers. A server that is starting may ignore one connection and serve all later ones (ZOOKEEPER-5051).
        ///
        /// - Parameter missed: how many checks have found a working server, and this handle unconnected.
        func watchOver(generation: Int, missed: Int = 0, probeTook: Duration? = nil) {
            let attempt = generation > 0 ? pace?.forAttempt(probeTook: probeTook ?? .zero) : nil
            let delay = max(route.connectTimeout, .milliseconds(100), attempt ?? .zero)
            queue.asyncAfter(deadline: .after(delay)) { [weak self] in
                guard let self else { return }
                guard state.withLock({ $0.isWaiting(after: generation) }) else { return }
                let survey = offerServers() ?? route.survey(state.withLock { $0.servers })
                if noteRejection(survey.ofEachServer, after: generation) || waitsForElection(survey, after: generation)
                {
                    return
                }
                let isWorking = !survey.serving.isEmpty
                // Only one attempt is given up, so that a slow server is reached too.
                if isWorking, missed == 1 {
                    let offered = state.withLock { $0.generation == generation ? $0.offered : nil }
                    if let offered { connectAnew(to: offered) }
                }
                watchOver(generation: generation, missed: missed + (isWorking ? 1 : 0), probeTook: survey.fastest)
            }
        }

        /// Abandons the handle, and returns true, if the servers will not give it its session back.
        func noteRejection(_ answers: [ServerProbe?], after generation: Int) -> Bool {
            guard !settings.isBehindProxy else { return false }
            let seen = newest()
            let death = state.withLock { state -> Death? in
                // The library may have connected during the survey.
                guard state.isWaiting(after: generation) else { return nil }
                let lifetime = max(asked, state.freshLifetime ?? asked)
                let death = state.rejection.note(answers, seen: seen, lifetime: lifetime, at: SystemClock.now())
                // A handle that has never been connected has no session that could expire.
                return death == .expired && state.phase != .disconnected ? nil : death
            }
            guard let death else { return false }
            if death == .setBack { onSetBack() }
            die(death)
            return true
        }

        /// Passes the servers that answer to the library, the leader first; all of them if none answers.
        /// Returns their answers, unless there was nothing to choose.
        @discardableResult
        func offerServers() -> ServerSurvey? {
            let resolved = route.addresses()
            let servers = resolved.isEmpty ? state.withLock { $0.servers } : resolved
            guard hasChoice(servers) || servers != state.withLock({ $0.offered }) else { return nil }
            let survey = route.survey(servers.shuffled())
            let offer = survey.offer
            let isNew = state.withLock { state in
                state.servers = servers
                guard Set(state.offered) != Set(offer) || state.mayMeetStrangers else { return false }
                state.offered = offer
                switch state.phase {
                case .opening, .disconnected:
                    state.mayMeetStrangers = false
                    return true
                case .connected, .dead, .closed: return false
                }
            }
            if isNew { connectAnew(to: offer) }
            return survey
        }

        /// The configured servers have changed. Keeps a connection to one of the new servers, which the library would
        /// not do. Drops a connection to any other server, and the session continues elsewhere.
        func serversChanged() {
            queue.async { [self] in
                let servers = route.addresses()
                let admitted = servers + route.reserve
                let handle = state.withLock { state -> ZooKeeperHandle? in
                    // If names cannot be resolved now, they are resolved again after the connection is lost.
                    guard !servers.isEmpty else { return nil }
                    state.servers = servers
                    state.mayMeetStrangers = true
                    state.turn?.election = nil
                    if case .connected = state.phase, let server = state.server, admitted.contains(server) {
                        return nil
                    }
                    return state.handle
                }
                if let handle { move(handle) } else { followAnnouncement() }
            }
        }

        /// Makes the library connect to another server.
        private func move(_ handle: ZooKeeperHandle) {
            let offer = route.survey(state.withLock { $0.servers }).offer
            let isWanted = state.withLock { state in
                state.offered = offer
                state.mayMeetStrangers = false
                return !state.phase.hasEnded
            }
            guard isWanted else { return }
            handle.setServers(offer)
            watchDroppedConnection()
        }

        // MARK: Events, on the library's thread

        func receive(_ event: HandleEvent) {
            switch event {
            case .connected(let identity, let negotiated, let server):
                route.idleServers = []
                let reserve = route.reserve
                let (waiters, generation, stray) = state.withLock {
                    state -> ([PendingReply<Bool>], Int?, ZooKeeperHandle?) in
                    if state.phase.hasEnded { return ([], nil, nil) }
                    state.generation += 1
                    state.phase = .connected(state.generation)
                    state.identity = identity
                    state.server = server
                    state.role = .follower
                    state.isRoleKnown = false
                    state.trouble = nil
                    state.rejection = RejectionWatch()
                    state.freshLifetime = negotiated
                    if state.ledger == nil {
                        state.ledger = makeLedger(negotiated)
                    } else {
                        state.ledger?.connect(granted: negotiated)
                    }
                    // The library used a server that was removed from the configuration in the meantime.
                    let isStray =
                        state.mayMeetStrangers && server.map { !(state.servers + reserve).contains($0) } ?? false
                    defer { state.waiters = [] }
                    return (state.waiters, state.generation, isStray ? state.handle : nil)
                }
                guard let generation else { return }
                if let stray { queue.async { self.move(stray) } }
                if generation == 1 || route.expectsLease != false || negotiated < wanted {
                    askRole(generation)
                } else {
                    // When the other clients are back. A renewal asks sooner.
                    let delay = settings.settlingTime * Double.random(in: 0.5...1)
                    queue.asyncAfter(deadline: .after(delay)) { [weak self] in self?.askRole(generation) }
                }
                for waiter in waiters { waiter.finish(.success(true)) }
                signal(.connected)
                queue.async { self.watchDroppedConnection() }
                if stray == nil { queue.async { self.followAnnouncement() } }
                planMove(afterConnecting: true)
            case .disconnected:
                if case .connected(let generation) = phase { lose(connection: generation) }
            case .expired: die(.expired)
            case .authenticationFailed: die(.authenticationFailed)
            case .watch(EnsembleAnnouncement.path): followAnnouncement()
            case .watch(let path):
                guard phase != .closed, paths.contains(path) else { return }
                guard path == paths.path(KeyPaths.patient) else { return signal(.changed(nil)) }
                queue.asyncAfter(deadline: .now() + .milliseconds(250)) { [signal] in signal(.changed(nil)) }
            }
        }

        private func makeLedger(_ negotiated: Duration) -> ProofLedger {
            ProofLedger(
                created: resume.map { $0.lifetime ?? min(negotiated, SavedSession.leastLifetime) }, granted: negotiated,
                asked: asked, tick: settings.tick, syncLimit: settings.syncLimit, openedAt: openedAt)
        }

        private func die(_ death: Death) {
            let (waiters, isSession) = state.withLock { state -> ([PendingReply<Bool>], Bool?) in
                if state.phase.hasEnded { return ([], nil) }
                state.phase = .dead(death)
                defer { state.waiters = [] }
                return (state.waiters, state.isSession)
            }
            for waiter in waiters { waiter.finish(.success(true)) }
            guard let isSession else { return }
            switch death {
            case .expired, .setBack:
                signal(isSession ? .sessionLost : .disconnected("ZooKeeper let the connection's session expire"))
            case .authenticationFailed:
                signal(.disconnected("ZooKeeper refused the credentials in zookeeper.auth_data"))
                // Even if the session still exists, this handle cannot renew it any more.
                if isSession { signal(.sessionLost) }
            }
        }

        /// From now on the session's end is signalled. If it has already ended, returns why.
        func handOut() -> Death? {
            state.withLock { state in
                if case .dead(let death) = state.phase { return death }
                state.isSession = true
                return nil
            }
        }
    }

    /// An open connection, as returned to a call.
    struct Live: Sendable {
        var handle: ZooKeeperHandle
        var generation: Int
        var session: SessionID
    }
#endif
