import AgentConfiguration
import ClusterModel
import ClusterStore
import Dispatch
import HighAvailability
import Logging
import PluginInterfaces

/// Effects at the current store and at the next one.
extension Agent {
    /// The time limit of a store operation, given by the timing rule.
    var storeLimit: Duration { inForce.machine.retryTimeout }

    private func storeConnection(_ link: StoreLinkID) -> StoreConnection? {
        [current, next, second].compactMap(\.self).first { $0.id == link }
    }

    private func change(_ link: StoreLinkID, _ edit: (inout StoreConnection) -> Void) {
        if link == current.id { return edit(&current) }
        if var changed = next, changed.id == link {
            edit(&changed)
            next = changed
        } else if var changed = second, changed.id == link {
            edit(&changed)
            second = changed
        }
    }

    /// The file for the session of a connection.
    private func sessionFile(_ link: StoreLinkID) -> String {
        link == current.id ? "session" : link.store == current.id.store ? Self.secondSession : "session.next"
    }

    /// The session to which this leader's keys were moved, or were about to be.
    static let secondSession = "session.second"

    /// The saved session with the current store. An agent may have ended before it could rename the file.
    private var savedSession: SavedSession? {
        if migration?.isOver == true, let session = state.session("session.next") { return session }
        return state.session()
    }

    // MARK: - Effects

    /// Starts an effect. Its end is an event from the same store.
    func perform(_ effect: StoreEffect, at link: StoreLinkID) {
        let post: @Sendable (StoreEvent) -> Void = { [yield] in yield(.store(link, $0)) }
        func refuse(_ effect: StoreEffect, _ why: String) {
            if let event = effect.refusal(why) { post(event) }
        }
        if case .openSession = effect { connectAgain(link) }
        guard let connection = storeConnection(link) else { return refuse(effect, "there is no such connection") }
        let cluster = connection.cluster
        let session = connection.session
        let limit = storeLimit
        func renew(_ id: EffectID, _ send: @escaping @Sendable (any StoreSession) async -> RenewOutcome) {
            guard let session else { return refuse(effect, "no session is open") }
            let told = connection.told
            Task(executorPreference: storeThread) {
                let outcome = await send(session)
                if let facts = told.news(session) { post(.sessionChanged(facts)) }
                switch outcome {
                case .proven(let sent, let until): post(.renewed(id, .proven(sent: sent, notExpiredBefore: until)))
                case .gone(let why): post(.renewed(id, .gone(why)))
                case .unknown(let error): post(.renewed(id, .unknown(error.description)).caused(by: error))
                }
            }
        }
        switch effect {
        case .openSession(let id, let lifetime, let resume): open(id, lifetime, resume: resume, connection)
        case .closeSession(let abandon): closeSession(of: connection, abandon: abandon)
        case .read(let id, let scope):
            Task(executorPreference: storeThread) {
                do throws(StoreError) {
                    switch scope {
                    case .cluster: post(.view(id, try await cluster.read(.linearizable, within: limit)))
                    case .resolving: post(.view(id, try await cluster.resolve(session: session, within: limit)))
                    case .glimpse(let revision):
                        post(.glimpse(id, try await cluster.glimpse(since: revision, within: limit)))
                    }
                } catch {
                    post(.viewFailed(id, error.description).caused(by: error))
                }
            }
        case .commit(let id, let change):
            let name = setup.settings.name
            let limit = min(limit, machine.duties.commitLimit)
            let task = Task(executorPreference: storeThread) {
                let result = await cluster.exchange(change, as: name, session: session, within: limit)
                post(.committed(id, result.outcome).caused(by: result.error))
            }
            self.change(link) { $0.lastCommit = task }
        case .exchange(let id, let change):
            let name = setup.settings.name
            let task = Task(executorPreference: storeThread) {
                let result = await cluster.exchange(change, as: name, session: session, within: limit)
                post(.exchanged(id, result.outcome, result.versions).caused(by: result.error))
            }
            self.change(link) { $0.lastCommit = task }
        case .renew(let id, let holding, let limit): renew(id) { await $0.renew(holding: holding, within: limit) }
        case .prove(let id, let limit): renew(id) { await $0.prove(within: limit) }
        case .release(let id):
            guard let session else { return refuse(effect, "no session is open") }
            Task(executorPreference: storeThread) {
                post(.released(id, await cluster.releaseLeader(session, within: limit)))
            }
        case .checkServer(let limit):
            let store = connection.store
            Task(executorPreference: storeThread) { await store.checkServer(within: limit) }
        case .expireLeader(let id, let leader):
            guard let session else { return refuse(effect, "no session is open") }
            Task(executorPreference: storeThread) {
                post(.expiredLeader(id, await cluster.expireLeader(leader, by: session)))
            }
        }
    }

    // MARK: - Sessions

    private func open(_ id: EffectID, _ lifetime: Duration, resume: Bool, _ connection: StoreConnection) {
        let link = connection.id
        let isCurrent = link == current.id
        if link.store != current.id.store, machine.status.storeMigration.running != connection.migration?.id {
            return yield(.store(link, .sessionFailed(id, "another migration was prepared in the meantime")))
        }
        change(link) { $0.opening = id }
        let closing = self.closing
        let saved = resume && isCurrent ? savedSession : nil
        let moved = resume && isCurrent ? state.session(Self.secondSession) : nil
        let name = setup.settings.name
        let limit = max(storeLimit, .seconds(5))
        let shortest = inForce.machine.shortestLease
        Task {
            await closing?.value
            do throws(StoreError) {
                if let moved, let session = try await self.resume(moved, connection, lifetime, shortest, within: limit)
                {
                    return self.opened(id, session, link, moved.origin)
                }
                // A store may grant a resumed session more than it keeps: see `StoreSession.granted`.
                let request = SessionRequest(
                    lifetime: min(lifetime, saved?.origin.lifetime ?? lifetime), shortestLease: shortest, name: name,
                    resume: saved?.resumption)
                let session = try await connection.store.openSession(request, within: limit)
                self.opened(
                    id, session, link,
                    session.isResumed ? saved?.origin : nil, SessionOrigin(name: name, lifetime: lifetime))
            } catch {
                self.yield(.store(link, .sessionFailed(id, error.description).caused(by: error)))
            }
        }
    }

    /// An earlier instance ended while it moved its keys to this other session. To resume it keeps a transaction that is
    /// still on its way from taking effect. Returns nil if it does not have the leader key: then the former session counts.
    private func resume(
        _ moved: SavedSession, _ connection: StoreConnection, _ lifetime: Duration, _ shortest: Duration,
        within limit: Duration
    ) async throws(StoreError) -> (any StoreSession)? {
        let session = try await connection.store.openSession(
            SessionRequest(
                lifetime: min(lifetime, moved.origin.lifetime ?? lifetime), shortestLease: shortest,
                name: setup.settings.name,
                resume: moved.resumption), within: limit)
        if session.isResumed {
            do throws(StoreError) {
                if try await connection.cluster.read(.linearizable, within: limit).leader?.session == session.id {
                    return session
                }
            } catch {
                await session.close(abandon: true)
                throw error
            }
        }
        await session.close(abandon: false)
        return nil
    }

    /// `origin`: how a resumed session was opened. `new`: how one was opened now.
    private func opened(
        _ id: EffectID, _ session: any StoreSession, _ link: StoreLinkID, _ origin: SessionOrigin?,
        _ new: SessionOrigin? = nil
    ) {
        guard let connection = storeConnection(link), id == connection.opening, exit == nil else {
            // Nothing waits for this session. It is ended, unless it is in use or its keys must stay in the store.
            let isLeftBehind = storeConnection(link)?.abandonsStrays == true || (exit?.code ?? 0) != 0
            return close(session, abandon: isLeftBehind || session.id == storeConnection(link)?.session?.id)
        }
        change(link) {
            $0.opening = nil
            $0.session = session
        }
        let event = StoreEvent.sessionOpened(id, connection.told.begin(session, origin))
        let file = sessionFile(link)
        let saved = session.resumption.map { SavedSession(resumption: $0, origin: origin ?? new ?? SessionOrigin()) }
        let state = self.state
        let logger = self.logger
        let yield = self.yield
        // The keys are moved to a second session only once the next instance could find it.
        let mustBeSaved = file == Self.secondSession
        if !mustBeSaved { yield(.store(link, event)) }
        stateQueue.async {
            do throws(AgentError) {
                if let saved { try state.save(saved, as: file) }
                // The session with the current store replaces what a migration or a change of session left.
                if file == "session" {
                    state.remove("session.next")
                    state.remove(Self.secondSession)
                }
                if mustBeSaved { yield(.store(link, event)) }
            } catch {
                logger.warning("cannot save the session, so a restart will not resume it: \(error)")
                if mustBeSaved { yield(.store(link, .sessionFailed(id, error.description))) }
            }
        }
    }

    private func closeSession(of connection: StoreConnection, abandon: Bool) {
        let isCurrent = connection.id == current.id
        if connection.id == second?.id { return endSecond(abandon: abandon) }
        change(connection.id) {
            // A session that is still being opened is discarded.
            $0.opening = nil
            $0.abandonsStrays = abandon
            $0.session = nil
        }
        guard let session = connection.session else { return }
        if !abandon || !isCurrent {
            // Not on the machine's thread: the disk may hang.
            let state = self.state
            let file = sessionFile(connection.id)
            stateQueue.async { state.remove(file) }
        }
        close(session, abandon: abandon, after: isCurrent ? nil : connection.lastCommit)
    }

    /// Closes a session after the previous ones. The next opening and the agent's exit wait for it.
    func close(_ session: any StoreSession, abandon: Bool, after last: Task<Void, Never>? = nil) {
        let previous = closing
        closing = Task {
            await previous?.value
            await last?.value
            await session.close(abandon: abandon)
        }
    }

    // MARK: - Another session with the same store

    /// Opens a second connection to the current store, because one connection has one session.
    private func connectAgain(_ link: StoreLinkID) {
        guard link.store == current.id.store, link != current.id, second?.id != link else { return }
        endSecond(abandon: false)
        do {
            let store = try Self.makeStore(local.store, setup, logger, knowing: current.store.discoveredServers)
            second = StoreConnection(link, store, migration: current.migration, era: current.cluster.era)
            second?.listening = Task { [self] in await listen(to: store, link) }
        } catch {
            logger.warning("cannot connect to the store a second time: \(error)")
        }
    }

    /// Closes the second connection.
    func endSecond(abandon: Bool) {
        guard let ended = second else { return }
        second = nil
        let state = self.state
        stateQueue.async { state.remove(Self.secondSession) }
        ended.listening?.cancel()
        if let session = ended.session { close(session, abandon: abandon, after: ended.lastCommit) }
        closeStore(of: ended)
    }

    /// The second connection becomes the only one.
    func changeSessions(_ link: StoreLinkID) {
        guard let adopted = second, adopted.id == link else {
            return yield(.failed("the connection of the new session was lost"))
        }
        let old = current
        current = adopted
        second = nil
        let state = self.state
        stateQueue.async { state.move(Self.secondSession, "session") }
        if case .disconnected? = adopted.lastSignal, let signal = adopted.lastSignal {
            yield(.store(link, event(for: signal)))
        }
        old.listening?.cancel()
        if let session = old.session { close(session, abandon: false, after: old.lastCommit) }
        closeStore(of: old)
    }

    /// Closes a store after its session.
    private func closeStore(of connection: StoreConnection) {
        let previous = closing
        closing = Task {
            await previous?.value
            await connection.store.close()
        }
    }

    // MARK: - Signals

    /// Forwards the signals of a store. There is one listener per store, because each signal is delivered once.
    func listen(to store: any CoordinationStore, _ link: StoreLinkID) async {
        for await signal in store.signals() {
            switch signal {
            case .connected, .disconnected: change(link) { $0.lastSignal = signal }
            case .changed, .sessionLost: break
            }
            // A server may have given the session another lifetime when the client reconnected.
            if case .connected = signal, let connection = storeConnection(link), let session = connection.session,
                let facts = connection.told.news(session)
            {
                yield(.store(link, .sessionChanged(facts)))
            }
            yield(.store(link, event(for: signal)))
            saveDiscoveredServers()
        }
    }

    func listenToNext() {
        guard let next else { return }
        self.next?.listening = Task { [self] in await listen(to: next.store, next.id) }
    }

    private nonisolated func event(for signal: StoreSignal) -> StoreEvent {
        switch signal {
        case .changed: .changed
        case .connected: .connected
        case .disconnected(let why): .disconnected(why)
        case .sessionLost: .sessionLost("the store no longer accepts it")
        }
    }

    // MARK: - The next store becomes the current one

    func changeStores(_ id: String, keepsSession: Bool) {
        guard var adopted = next, let file = adopted.migration, file.id == id else {
            // Without a store this member could do nothing. After a restart it looks at its configuration again.
            yield(.failed("the cluster has moved to a store that this member could not open (migration \(id))"))
            return
        }
        endSecond(abandon: false)
        let old = current
        if !keepsSession { adopted.session = nil }
        adopted.opening = nil
        current = adopted
        next = nil
        recordMove()
        saveDiscoveredServers()
        local.take(file.section)
        if let signal = adopted.lastSignal { yield(.store(adopted.id, event(for: signal))) }
        // The old store is no longer needed, but answers to running operations may still arrive.
        old.listening?.cancel()
        if let session = old.session { close(session, abandon: false) }
        closeStore(of: old)
    }

    private func recordMove() {
        guard var file = migration else { return }
        file.isOver = true
        migration = file
        let bytes = file.bytes
        let state = self.state
        let logger = self.logger
        // The record is written first: without it the session would be taken for the old store's.
        stateQueue.async {
            do throws(AgentError) {
                try state.write(MigrationFile.name, bytes)
            } catch {
                logger.error("cannot record that the cluster has moved to another store: \(error)")
                return
            }
            state.move("session.next", "session")
        }
        logger.warning("\(file.stale(local.store.name))")
    }
}

extension StoreEvent {
    fileprivate func caused(by error: StoreError?) -> StoreEvent { error?.isRefusal == true ? .refused(self) : self }
}

extension StoreEffect {
    /// The event that ends the effect if it cannot be started; nil if nothing waits for its end.
    fileprivate func refusal(_ why: String) -> StoreEvent? {
        switch self {
        case .openSession(let id, _, _): .sessionFailed(id, why)
        case .closeSession, .checkServer: nil
        case .read(let id, _): .viewFailed(id, why)
        case .commit(let id, _), .exchange(let id, _): .committed(id, .notSent(why))
        case .renew(let id, _, _), .prove(let id, _): .renewed(id, .unknown(why))
        case .release(let id): .released(id, .notSent(why))
        case .expireLeader(let id, _): .expiredLeader(id, .notSent(why))
        }
    }
}
