#if ZooKeeper
    import ClusterModel
    import Logging
    import PluginInterfaces
    import Synchronization

    /// The cluster's keys in ZooKeeper.
    ///
    /// A ZooKeeper handle is a session. The store has one at a time, opened by `openSession`, or by the first call
    /// that needs one, as in a command that only reads. `openSession` then replaces it. For two sessions at a time, as
    /// when keys move from one to the other, use two stores.
    final class ZooKeeperClusterStore: CoordinationStore {
        struct State {
            var connection: ZooKeeperConnection?
            /// Whether the connection's session is in use.
            var isSession = false
            var lifetime = Duration.seconds(10)
            var isClosed = false
            /// The newest transaction that was seen: no answer may be older.
            var newest: UInt64 = 0
            /// The newest change of each key that was seen.
            var modified: [StoreKey: UInt64] = [:]
            /// Increases when the servers' state was restored or emptied, because their numbers then start again.
            var era: UInt32 = 0
            /// The version of the key `initialize` when the cluster's own node was last read.
            var registration: EntryVersion?
        }

        let settings: ZooKeeperSettings
        let route: ServerRoute
        let paths: KeyPaths
        let state = Mutex(State())
        private let mailbox = SignalMailbox()
        let logger: Logger

        /// Reads the files of TLS and SASL. Blocks.
        init(_ settings: ZooKeeperSettings, paths: KeyPaths, stateDirectory: String? = nil, logger: Logger)
            throws(SettingProblem)
        {
            self.settings = settings
            let access = NodeAccess(settings, stateDirectory: stateDirectory)
            route = try ServerRoute(settings, access: access, logger: logger)
            self.paths = paths
            self.logger = logger
            ZooKeeperHandle.logger.withLock { $0 = logger }
        }

        /// Below the servers' limit for a request (jute.maxbuffer, by default 1048575 bytes).
        let limits = StoreLimits(
            bytesPerValue: 1_000_000, bytesPerTransaction: 1_040_000, operationsPerTransaction: 512,
            versionsIncludeCreation: false)

        func signals() -> AsyncStream<StoreSignal> { mailbox.stream() }

        // MARK: Connections

        private func makeConnection(
            lifetime: Duration, wanted: Duration, resume: SavedSession?
        ) -> ZooKeeperConnection {
            route.fitLimits(into: lifetime)
            return ZooKeeperConnection(
                settings: settings, route: route, paths: paths, asked: lifetime, wanted: wanted, resume: resume,
                newest: { [weak self] in self?.newest ?? 0 }, onSetBack: { [weak self] in self?.wasSetBack() },
                signal: { [mailbox] in mailbox.post($0) })
        }

        /// The current connection, or a new one if there is none or the last one has ended.
        func connection() throws(StoreError) -> ZooKeeperConnection {
            let (connection, fresh, dead) = try state.withLock {
                state throws(StoreError) -> (ZooKeeperConnection, Bool, ZooKeeperConnection?) in
                if state.isClosed { throw StoreError(.closed, "the ZooKeeper store was closed") }
                if let connection = state.connection, !connection.phase.hasEnded { return (connection, false, nil) }
                let dead = state.connection
                let connection = makeConnection(lifetime: state.lifetime, wanted: state.lifetime, resume: nil)
                state.connection = connection
                state.isSession = false
                return (connection, true, dead)
            }
            if fresh { connection.start() }
            // Its session has ended, or is not ours to end.
            dead?.shut(abandon: true)
            return connection
        }

        func openSession(_ request: SessionRequest, within: Duration) async throws(StoreError) -> any StoreSession {
            let deadline = SystemClock.now() + within
            var resume: SavedSession?
            if let saved = request.resume {
                resume = SavedSession(encoded: saved)
                if resume == nil { logger.warning("the saved ZooKeeper session is unreadable; opening a new one") }
            }
            // A session is resumed with the lifetime that it has. A new leader of the ensemble would not know a longer
            // one, and with a shorter one it could expire before the deadlines of a PostgreSQL that still runs under it.
            let (connection, former, isFormerHandedOut) = try replaceConnection(
                lifetime: resume?.lifetime ?? request.lifetime, wanted: request.lifetime, resume: resume)
            // Do not end a session that is in use: its owner does, or it expires.
            if let former { await former.close(abandon: isFormerHandedOut) }
            do throws(StoreError) {
                _ = try await connection.ready(until: deadline, patient: true)
            } catch {
                if resume != nil, error.code == .sessionLost {
                    logger.notice("the saved ZooKeeper session has expired; opening a new one")
                    connection.shut(abandon: true)
                    var fresh = request
                    fresh.resume = nil
                    return try await openSession(fresh, within: max(.zero, deadline - SystemClock.now()))
                }
                // Abandon it, because a session that was just being resumed must not end.
                await connection.close(abandon: true)
                throw error
            }
            await connection.settleRole(until: min(deadline, SystemClock.now() + .milliseconds(500)), tick: true)
            guard let identity = connection.identity, let granted = connection.granted else {
                await connection.close(abandon: true)
                throw StoreError(.unreachable, "the connection to ZooKeeper was lost while the session was opened")
            }
            connection.state.withLock { $0.ledger?.shortestLease = request.shortestLease }
            let session = ZooKeeperSession(
                store: self, connection: connection, identity: identity, granted: granted, isResumed: resume != nil)
            if resume != nil {
                do throws(StoreError) {
                    try await takeOver(session, connection, until: deadline)
                } catch {
                    await connection.close(abandon: true)
                    throw error
                }
            }
            // From now on its end is signalled; before this, it is the error of this call.
            if let death = connection.handOut() {
                await connection.close(abandon: true)
                throw connection.error(of: death)
            }
            return session
        }

        /// Makes the proofs of an earlier instance fail. If the connection is lost in the meantime, perhaps to that
        /// very instance, each attempt reads again before it writes.
        private func takeOver(
            _ session: ZooKeeperSession, _ connection: ZooKeeperConnection, until deadline: Instant
        ) async throws(StoreError) {
            while true {
                do throws(StoreError) {
                    return try await session.takeOverMemberEntry(until: deadline)
                } catch {
                    guard error.code == .unreachable, SystemClock.now() + .milliseconds(20) < deadline,
                        (try? await Task.sleep(for: .milliseconds(20))) != nil
                    else { throw error }
                }
            }
        }

        /// Selects a connection for a session: the current one, if its session is not in use and it fits.
        private func replaceConnection(
            lifetime: Duration, wanted: Duration, resume: SavedSession?
        ) throws(StoreError) -> (ZooKeeperConnection, former: ZooKeeperConnection?, isHandedOut: Bool) {
            let (connection, former, isHandedOut, isNew) = try state.withLock {
                state throws(StoreError) -> (ZooKeeperConnection, ZooKeeperConnection?, Bool, Bool) in
                if state.isClosed { throw StoreError(.closed, "the ZooKeeper store was closed") }
                state.lifetime = wanted
                if let connection = state.connection, !state.isSession, resume == nil, connection.asked == lifetime,
                    !connection.phase.hasEnded
                {
                    state.isSession = true
                    return (connection, nil, false, false)
                }
                let former = state.connection
                let isHandedOut = state.isSession
                let connection = makeConnection(lifetime: lifetime, wanted: wanted, resume: resume)
                state.connection = connection
                state.isSession = true
                return (connection, former, isHandedOut, true)
            }
            if isNew { connection.start() }
            return (connection, former, isHandedOut)
        }

        var currentConnection: ZooKeeperConnection? { state.withLock { $0.connection } }

        /// Forgets a connection that its session has closed.
        func forget(_ connection: ZooKeeperConnection) {
            state.withLock { state in
                guard state.connection === connection else { return }
                state.connection = nil
                state.isSession = false
            }
        }

        func close() async {
            let (connection, isSession) = state.withLock { state in
                state.isClosed = true
                return (state.connection.take(), state.isSession)
            }
            // A session in use outlives the store, because PostgreSQL may still run under its lease.
            await connection?.close(abandon: isSession)
            route.close()
            mailbox.close()
        }

        func checkServer(within limit: Duration) async {
            guard let connection = currentConnection, case .connected(let generation) = connection.phase else { return }
            connection.suspectServer(generation, within: limit)
        }

        func expectLease(_ isExpected: Bool) {
            route.expectsLease = isExpected
            currentConnection?.expectationChanged()
        }

        var discoveredServers: [UInt8]? { route.savedAnnouncement }

        func restore(discoveredServers: [UInt8]) {
            route.restore(announcement: discoveredServers)
        }

        // MARK: Writing

        func commit(_ transaction: StoreTransaction, within: Duration) async -> CommitOutcome {
            let deadline = SystemClock.now() + within
            if let error = tooLarge(transaction) { return .notSent(error) }
            do throws(StoreError) {
                let connection = try connection()
                let live = try await connection.ready(until: deadline)
                if let session = transaction.writes.compactMap(\.session).first(where: { $0 != live.session }) {
                    return .notSent(
                        StoreError(
                            .sessionLost, "cannot write keys of session \(session): the current one is \(live.session)")
                    )
                }
                return await Committer(store: self, connection: connection, live: live, deadline: deadline)
                    .commit(transaction)
            } catch {
                return .notSent(error)
            }
        }

        private func tooLarge(_ transaction: StoreTransaction) -> StoreError? {
            var total = 0
            for write in transaction.writes {
                guard let value = write.value else { continue }
                if value.count > limits.bytesPerValue {
                    return StoreError(
                        .tooLarge,
                        "the value of \(paths.path(write.key)) has \(value.count) bytes; the store accepts \(limits.bytesPerValue)"
                    )
                }
                total += value.count
            }
            let operations = transaction.compares.count * 2 + transaction.writes.count
            if total > limits.bytesPerTransaction || operations > limits.operationsPerTransaction {
                return StoreError(
                    .tooLarge,
                    "a transaction of \(total) bytes and \(operations) operations; the store accepts "
                        + "\(limits.bytesPerTransaction) bytes, and \(limits.operationsPerTransaction) operations")
            }
            return nil
        }

        // MARK: Errors

        var accessRemedy: String {
            if route.login != nil {
                return "it must list the SASL identity of each member: use one principal for all, or list each in "
                    + "zookeeper.set_acls; correct existing nodes with setAcl"
            }
            return route.credentials.isEmpty
                ? "set zookeeper.auth_data to credentials in that list"
                : "check the credentials in zookeeper.auth_data, or correct the list with setAcl"
        }

        /// The parent's access list decides. Above the cluster's node, that list is usually somebody else's.
        func refusal(toCreate path: String) -> (text: String, remedy: String) {
            let parent = KeyPaths.ancestors(path).last ?? "/"
            let shared =
                "ask the ensemble's owner for the right to create nodes in \(parent), or for a chroot (zookeeper.chroot), "
                + "and check this member's credentials"
            return (
                "cannot create \(path): the access list of \(parent) does not allow this",
                paths.contains(parent) ? accessRemedy : shared
            )
        }

        /// The error for users of the store. If the server did not answer, the connection is checked.
        func explain(
            _ failure: CallFailure, _ attempt: String, _ connection: ZooKeeperConnection, _ generation: Int
        ) -> StoreError {
            switch failure.code {
            case .notAuthorized:
                return StoreError(
                    .notAuthorized,
                    "cannot \(attempt): the nodes' access list does not allow this; \(accessRemedy)")
            case .sessionExpired, .invalidState, .closing, .authFailed:
                if case .dead(let death) = connection.phase { return connection.error(of: death) }
                if failure.code == .closing {
                    return StoreError(.closed, "cannot \(attempt): the connection was closed")
                }
                return connection.error(of: failure.code == .authFailed ? .authenticationFailed : .expired)
            case .operationTimeout:
                connection.suspectServer(generation)
                return StoreError(.timedOut, "cannot \(attempt): ZooKeeper did not answer in time")
            case .wentBack:
                return StoreError(
                    .malformed,
                    "cannot \(attempt): ZooKeeper keeps returning older data than before")
            case .badArguments, .marshallingError:
                return StoreError(
                    .misconfigured,
                    "cannot \(attempt): ZooKeeper does not accept this name (control characters, characters above "
                        + "U+FFFF, '.', '..' and empty names are not allowed)")
            case .loginRequired,
                .connectionLoss where connection.lacksLogin:
                return StoreError(.notAuthorized, "cannot \(attempt): \(ZooKeeperCode.loginRequired)")
            case .quotaExceeded:
                return StoreError(.noSpace, "cannot \(attempt): \(failure.code); \(Quota.remedy)")
            case .invalidACL:
                return StoreError(
                    .misconfigured, "cannot \(attempt): ZooKeeper rejected the access list; check zookeeper.set_acls")
            default:
                return StoreError(.unreachable, "cannot \(attempt): \(failure.code)")
            }
        }
    }

    extension ZooKeeperCode {
        /// Not one of the library's codes: an answer was older than an earlier one.
        static let wentBack = ZooKeeperCode(-9999)
    }
#endif
