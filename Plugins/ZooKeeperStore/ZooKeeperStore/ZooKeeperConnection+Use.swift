#if ZooKeeper
    import Dispatch
    import Glibc
    import SystemServices
    import ClusterModel
    import PluginInterfaces
    import Synchronization

    extension ZooKeeperConnection {
        // MARK: The server's role

        /// Asks the connected server on a separate connection whether it is the leader: once per connection, and again
        /// while it does not answer.
        func askRole(_ generation: Int) {
            guard !settings.isBehindProxy else { return }
            let ask = state.withLock { state -> ServerAddress? in
                guard state.phase == .connected(generation), !state.isRoleKnown, !state.isProbing,
                    let server = state.server
                else { return nil }
                state.isProbing = true
                return server
            }
            guard let server = ask else { return }
            // Not on the queue, where a slow server would hold up the search for another one.
            startBlocking { [self] in
                let (role, limit) = probeRole(of: server, generation)
                state.withLock { state in
                    // A change of role closes the connection, so the answer is valid for the whole connection.
                    guard state.phase == .connected(generation), let role else { return }
                    state.role = role
                    state.isRoleKnown = true
                }
                if let role, settings.tick == nil { askTick(server, role, generation, within: limit) }
                askLifetime(server, generation, within: limit)
                state.withLock { $0.isProbing = false }
                // There was a new connection in the meantime, whose probe had to wait for this one.
                if case .connected(let now) = phase, now != generation { askRole(now) }
            }
        }

        /// Repeats a probe that times out with a longer limit, up to a quarter of the lifetime. Blocks.
        private func probeRole(of server: ServerAddress, _ generation: Int) -> (ServerRole?, limit: Duration) {
            let longest = (granted ?? .seconds(4)) / 4
            let usual = min(route.probeLimit, longest)
            while true {
                let limit = state.withLock { $0.roleLimit.value(usually: usual, atMost: longest) }
                let began = SystemClock.now()
                let probe = ServerProbe.ask(server, within: limit, tick: false)
                let took = SystemClock.now() - began
                let isTimeout = probe == nil && took >= limit * 0.9
                state.withLock { isTimeout ? $0.roleLimit.timedOut(after: limit) : $0.roleLimit.succeeded(after: took) }
                guard isTimeout, limit < longest, phase == .connected(generation) else { return (probe?.role, limit) }
            }
        }

        /// Asks for the tickTime, if the servers allow that command. While an administrator changes it, each server may
        /// have another one, and the leader's counts. Blocks.
        private func askTick(_ server: ServerAddress, _ role: ServerRole, _ generation: Int, within limit: Duration) {
            guard var tick = ServerProbe.tick(of: server, within: limit) else { return }
            var isLeaders = role != .follower
            if !isLeaders {
                if let leader = route.survey(state.withLock { $0.servers }, within: limit).servers(as: .leader).first,
                    let told = ServerProbe.tick(of: leader, within: limit)
                {
                    tick = told
                    isLeaders = true
                }
            }
            state.withLock { state in
                guard state.phase == .connected(generation) else { return }
                state.ledger?.learn(tick: tick, isLeaders: isLeaders)
            }
        }

        /// After a reconnect with a session that is shorter than it should be, asks what a new one would get. Blocks.
        private func askLifetime(_ server: ServerAddress, _ generation: Int, within limit: Duration) {
            let isShort = state.withLock { state in
                state.phase == .connected(generation) && (generation > 1 || resume != nil)
                    && state.freshLifetime.map { $0 < wanted } ?? false
            }
            guard isShort, let offered = ServerProbe.lifetime(asking: wanted, at: server, within: limit) else { return }
            state.withLock { if $0.phase == .connected(generation) { $0.freshLifetime = offered } }
        }

        /// Waits a little until the connected server's role is known, and with `tick` its tickTime too.
        func settleRole(until deadline: Instant, tick: Bool = false) async {
            while !settings.isBehindProxy, SystemClock.now() < deadline {
                let isSettled = state.withLock { state in
                    if case .connected = state.phase { return !state.isProbing || state.isRoleKnown && !tick }
                    return true
                }
                if isSettled { return }
                try? await Task.sleep(for: .milliseconds(2))
                if Task.isCancelled { return }
            }
        }

        /// Connects again, because this confirms the session sooner than further proofs through this follower. Not more
        /// often than three times in a lifetime: that is about how long a connect confirms enough.
        func connectAgain(_ live: Live) async {
            let retired = route.retired
            let servers = state.withLock { state -> [ServerAddress] in
                let now = SystemClock.now()
                guard state.phase == .connected(live.generation), let ledger = state.ledger,
                    now - state.lastMove > ledger.lifetime / 3
                else { return [] }
                state.lastMove = now
                return state.offered.filter { !retired.contains($0) }
            }
            guard servers.contains(where: route.admits) else { return }
            let deadline = SystemClock.now() + .milliseconds(200)
            await blocking { [self] in
                while phase == .connected(live.generation),
                    !leave(connection: live.generation, for: servers, onlyIfIdle: SystemClock.now() < deadline)
                {
                    usleep(500)
                }
            }
        }

        /// A request timed out. If only this server does not answer, uses another one.
        func suspectServer(_ generation: Int, within limit: Duration? = nil) {
            let suspect = state.withLock { state -> (ServerAddress, [ServerAddress])? in
                guard state.phase == .connected(generation), let server = state.server,
                    limit != nil || SystemClock.now() - state.lastSuspicion > .seconds(1)
                else { return nil }
                // A short look may be too short for all servers, and must not put off the thorough one.
                if limit == nil { state.lastSuspicion = SystemClock.now() }
                return (server, state.servers)
            }
            guard let (server, servers) = suspect, hasChoice(servers) else { return }
            queue.async { [self] in
                // Only these, or the library might return to the frozen one.
                let serving = route.survey(servers, within: limit).serving
                guard serving.contains(where: route.admits), !serving.contains(server), phase == .connected(generation)
                else { return }
                state.withLock { $0.offered = serving }
                leave(connection: generation, for: serving)
            }
        }

        /// Drops a connection on purpose, and returns whether it has. The library tries the servers in this order.
        @discardableResult
        func leave(connection generation: Int, for servers: [ServerAddress], onlyIfIdle: Bool = false) -> Bool {
            phase == .connected(generation) && connectAnew(to: servers, onlyIfIdle: onlyIfIdle)
        }

        /// The same for any connection or attempt. The first proof on the next connection then counts from now.
        @discardableResult
        func connectAnew(to servers: [ServerAddress], onlyIfIdle: Bool = false) -> Bool {
            let (handle, generation) = state.withLock { ($0.handle, $0.generation) }
            let before = SystemClock.now()
            guard handle?.setServers(servers, onlyIfIdle: onlyIfIdle) == true else { return false }
            state.withLock { $0.ledger?.drop(connection: generation, during: before...SystemClock.now()) }
            watchDroppedConnection()
            return true
        }

        // MARK: Use

        /// The handle if it is connected, else the error. Waits only for the very first connection, or with `patient`
        /// (for opening a session) for any.
        func ready(until deadline: Instant, patient: Bool = false) async throws(StoreError) -> Live {
            while true {
                let (live, waiter) = try state.withLock {
                    state throws(StoreError) -> (Live?, PendingReply<Bool>?) in
                    switch state.phase {
                    case .connected(let generation):
                        // The library's event may have come before the handle was stored; storing it wakes this task.
                        guard let handle = state.handle, let identity = state.identity else { break }
                        return (Live(handle: handle, generation: generation, session: identity.session), nil)
                    case .opening: break
                    case .disconnected:
                        guard patient, SystemClock.now() < deadline else { throw unreachable(state) }
                    case .dead(let death): throw error(of: death)
                    case .closed: throw StoreError(.closed, "the connection to ZooKeeper was closed")
                    }
                    let waiter = PendingReply<Bool>()
                    state.waiters.append(waiter)
                    return (nil, waiter)
                }
                if let live { return live }
                // Only `openSession` waits long for servers that are down.
                let limit = patient ? deadline : min(deadline, openedAt + route.connectTimeout + .seconds(1))
                _ = await waiter?.wait(until: limit)
                let problem = state.withLock { state -> StoreError? in
                    state.waiters.removeAll { $0 === waiter }
                    switch state.phase {
                    case .opening: return unreachable(state)
                    // The handle comes in a moment, unless the time is up.
                    case .connected: return state.handle == nil && SystemClock.now() >= limit ? unreachable(state) : nil
                    case .disconnected, .dead, .closed: return nil
                    }
                }
                if let problem { throw problem }
            }
        }

        /// Whether a server has just answered that a login is required, and none is configured.
        var lacksLogin: Bool { state.withLock { lacksLogin($0) } }

        private func lacksLogin(_ state: borrowing State) -> Bool {
            state.handle?.admission.answer(at: SystemClock.now()) == .loginRequired && route.login == nil
        }

        private func unreachable(_ state: borrowing State) -> StoreError {
            let obstacles = route.loginObstacles
            let refusal = obstacles.compactMap(\.self).first
            if let refusal, !obstacles.contains(nil) {
                return StoreError(.unreachable, "cannot authenticate to ZooKeeper at \(route.hosts): \(refusal)")
            }
            if lacksLogin(state) {
                return StoreError(
                    .notAuthorized, "cannot use ZooKeeper at \(route.hosts): \(ZooKeeperCode.loginRequired)")
            }
            if state.trouble == nil, route.trouble == nil, let idle = route.idleServers.map(route.shown).min() {
                return StoreError(
                    .unreachable,
                    "cannot use ZooKeeper at \(route.hosts): \(idle) answers, but does not serve clients; check that a "
                        + "quorum of the ensemble's servers runs, and that they can reach each other")
            }
            let why =
                state.trouble ?? route.trouble ?? (refusal == nil ? "no server answers" : "a server does not answer")
            if !route.retired.isEmpty {
                let announced = route.announced.map(\.description).joined(separator: ", ")
                return StoreError(
                    .unreachable,
                    "cannot reach ZooKeeper at \(announced), which the ensemble has announced: \(why); check that it runs, "
                        + "or correct zookeeper.hosts, or turn zookeeper.follow_reconfig off")
            }
            return StoreError(
                .unreachable,
                "cannot reach ZooKeeper at \(route.hosts): \(why); check that it runs, and zookeeper.hosts"
                    + (refusal.map { "; at another one the login fails: \($0)" } ?? ""))
        }

        func error(of death: Death) -> StoreError {
            switch death {
            case .setBack:
                StoreError(
                    .sessionLost,
                    "ZooKeeper was restored from an older backup, or emptied: the old session no longer exists")
            case .expired:
                StoreError(.sessionLost, "the ZooKeeper session expired because it was not renewed in time")
            case .authenticationFailed:
                StoreError(
                    .notAuthorized,
                    "ZooKeeper rejected the credentials; check zookeeper.auth_data, and that the servers support its "
                        + "schemes (\(settings.credentials.map(\.scheme).joined(separator: ", ")))")
            }
        }

        /// Starts to close the handle, and also ends the session unless it is abandoned.
        @discardableResult
        func shut(abandon: Bool) -> PendingReply<Bool> {
            let (handle, waiters) = state.withLock { state -> (ZooKeeperHandle?, [PendingReply<Bool>]) in
                state.phase = .closed
                defer { state.waiters = [] }
                return (state.handle.take(), state.waiters)
            }
            for waiter in waiters { waiter.finish(.success(true)) }
            let done = PendingReply<Bool>()
            guard let handle else {
                done.finish(.success(true))
                return done
            }
            startBlocking {
                handle.close(abandon: abandon)
                done.finish(.success(true))
            }
            return done
        }

        /// Closes the handle, and waits for the library for a limited time, because a frozen server delays it.
        func close(abandon: Bool) async {
            _ = await shut(abandon: abandon).wait(until: SystemClock.now() + .seconds(3))
        }
    }
#endif
