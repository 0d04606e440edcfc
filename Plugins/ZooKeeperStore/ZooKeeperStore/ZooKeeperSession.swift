#if ZooKeeper
    import ClusterModel
    import PluginInterfaces
    import Synchronization

    /// A ZooKeeper session and its handle.
    ///
    /// `ProofLedger` explains how its deadlines are calculated.
    final class ZooKeeperSession: StoreSession {
        private let store: ZooKeeperClusterStore
        private let connection: ZooKeeperConnection
        private let identity: ClientIdentity
        private let grantedAtStart: Duration
        let isResumed: Bool

        init(
            store: ZooKeeperClusterStore, connection: ZooKeeperConnection, identity: ClientIdentity, granted: Duration,
            isResumed: Bool
        ) {
            self.store = store
            self.connection = connection
            self.identity = identity
            grantedAtStart = granted
            self.isResumed = isResumed
        }

        var id: SessionID { identity.session }

        /// The shortest lifetime that the session may have now. It can become shorter with each connect, before
        /// `connected` is signalled. A resumed session never has more than it was created with. If that is unknown, this is
        /// the shortest `ttl`, and a new session should replace it.
        var granted: Duration { connection.granted ?? grantedAtStart }

        /// The lifetime that the connected server grants a new session now.
        var offered: Duration { connection.state.withLock { $0.freshLifetime } ?? granted }

        var renewalInterval: Duration {
            connection.state.withLock { state in state.ledger.map { $0.interval(state.role) } ?? grantedAtStart / 6 }
        }

        /// Through a follower, E is calculated from the second proof before the newest.
        var intervalsBehind: Int {
            connection.state.withLock { state in state.ledger?.intervalsBehind(state.role) ?? 0 }
        }

        var shortestRenewalInterval: Duration {
            connection.state.withLock { state in state.ledger?.shortestInterval(state.role) ?? .zero }
        }

        var lag: Duration { connection.state.withLock { state in state.ledger?.lag(state.role) ?? .zero } }

        var resumption: [UInt8]? {
            (connection.saved ?? SavedSession(identity: identity, lifetime: nil)).encoded
        }

        func renew(holding: Bool, within: Duration) async -> RenewOutcome {
            let deadline = SystemClock.now() + within
            do throws(StoreError) {
                let live = try await connection.ready(until: deadline)
                connection.askRole(live.generation)
                return await Prover(store: store, connection: connection, live: live, deadline: deadline)
                    .renew(holding: holding)
            } catch {
                switch error.code {
                case .sessionLost, .closed: return .gone(error.message)
                default: return .unknown(error)
                }
            }
        }

        func resolve(
            _ id: TransactionID, _ keys: KeySelection, within: Duration
        ) async throws(StoreError) -> StoreSnapshot {
            // The server rejects late requests from an earlier connection of the session, and requests queued on this
            // connection come before the sync.
            try await store.read(keys, .linearizable, on: connection, until: SystemClock.now() + within)
        }

        func releaseLeader(within: Duration) async -> CommitOutcome {
            let deadline = SystemClock.now() + within
            do throws(StoreError) {
                let live = try await connection.ready(until: deadline)
                // While our session exists, only a session of this member can get the key between this read and the
                // delete. It then has another version (`TransactionPlan`). The server rejects the delete after the
                // session's end.
                let transaction = StoreTransaction(
                    id: TransactionID(0), compares: [.owner("leader", id)], writes: [.delete("leader")])
                return await Committer(store: store, connection: connection, live: live, deadline: deadline)
                    .commit(transaction)
            } catch {
                return .notSent(error)
            }
        }

        /// Increases the version of the member's key, so that the proofs of an earlier instance with the same session
        /// fail.
        func takeOverMemberEntry(until deadline: Instant) async throws(StoreError) {
            let live = try await connection.ready(until: deadline, patient: true)
            let reader = ZooKeeperReader(handle: live.handle, paths: store.paths, deadline: deadline)
            do throws(CallFailure) {
                guard let node = try await reader.nodes([store.paths.member])[store.paths.member],
                    node.stat.ownerSession == id
                else { return }
                let write = Operation.set(
                    path: store.paths.path(store.paths.member), value: node.value, version: node.stat.version)
                _ = try await connection.submit([write], live).wait(until: deadline).get()
            } catch {
                throw store.explain(error, "resume the saved session", connection, live.generation)
            }
        }

        func close(abandon: Bool) async {
            store.forget(connection)
            await connection.close(abandon: abandon)
        }
    }
#endif
