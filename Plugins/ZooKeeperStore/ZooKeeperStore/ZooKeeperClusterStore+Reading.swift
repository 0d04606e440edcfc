#if ZooKeeper
    import ClusterModel
    import Logging
    import PluginInterfaces
    import Synchronization

    extension ZooKeeperClusterStore {
        // MARK: Reading

        func read(
            _ keys: KeySelection, _ consistency: StoreConsistency, within: Duration
        ) async throws(StoreError) -> StoreSnapshot {
            let deadline = SystemClock.now() + within
            return try await read(keys, consistency, on: connection(), until: deadline)
        }

        /// Reads on a specific connection.
        func read(
            _ keys: KeySelection, _ consistency: StoreConsistency, on connection: ZooKeeperConnection,
            until deadline: Instant
        ) async throws(StoreError) -> StoreSnapshot {
            let live = try await connection.ready(until: deadline)
            let reader = ZooKeeperReader(handle: live.handle, paths: paths, deadline: deadline)
            let requestedAt = SystemClock.now()
            var known = state.withLock { $0.newest }
            // The first read of a handle always syncs, because its server may be behind an earlier one.
            var sync = connection.state.withLock { !$0.isSynced }
            switch consistency {
            case .linearizable: sync = true
            case .atLeast(let revision): if revision.number > known { sync = true }
            }
            do throws(CallFailure) {
                var late = 0
                var attempts = 0
                var last: Behind?
                while true {
                    var pass = try await reader.pass(keys, sync: sync)
                    if sync { connection.state.withLock { $0.isSynced = true } }
                    var rounds = 1
                    while !pass.isCut(known: known), rounds < 4 {
                        // The server had seen everything in the last pass before the next one started.
                        known = max(known, pass.newest)
                        if try await reader.isUnchanged(pass) { break }
                        pass = try await reader.pass(keys, sync: false)
                        rounds += 1
                    }
                    known = max(known, pass.missingAfter)
                    // Another read may have been faster; the next pass is then newer. If the store went back, the same
                    // old key is returned each time.
                    if let behind = note(pass, known: known) {
                        late = behind == last ? late + 1 : 1
                        last = behind
                        attempts += 1
                        if late == 3 {
                            wasSetBack()
                            known = 0
                        }
                        if attempts > 8 { throw CallFailure(.wentBack, .answered) }
                        sync = true
                        continue
                    }
                    try await noteClosing(in: pass.entries, reader)
                    return StoreSnapshot(
                        revision: StoreRevision(era: era, number: max(pass.newest, known)), entries: pass.entries,
                        isCut: pass.isCut(known: known), requestedAt: requestedAt)
                }
            } catch {
                // The client has changed the connection on purpose in the meantime. Or the server has closed it before
                // its first answer was read: the library drops that answer if it fails to send another request.
                let isUnexplained =
                    error.code == .connectionLoss && live.handle.admission.answer(at: SystemClock.now()) == nil
                if error.code == .runtimeInconsistency || isUnexplained, SystemClock.now() < deadline {
                    _ = try await connection.ready(until: deadline, patient: true)
                    return try await read(keys, consistency, on: connection, until: deadline)
                }
                throw explain(error, "read \(paths.base)", connection, live.generation)
            }
        }

        /// A key that is older in a pass than it was before.
        private struct Behind: Hashable {
            var key: StoreKey
            var modified: UInt64
        }

        /// Remembers the result of a pass. If it is older than what was seen before, returns the key that shows this.
        private func note(_ pass: ReadPass, known: UInt64) -> Behind? {
            state.withLock { state in
                let behind = pass.modified.filter { $0.value < state.modified[$0.key] ?? 0 }
                if let first = behind.min(by: { $0.key < $1.key }) {
                    return Behind(key: first.key, modified: first.value)
                }
                for (key, modified) in pass.modified { state.modified[key] = modified }
                state.newest = max(state.newest, pass.newest, known)
                return nil
            }
        }

        var era: UInt32 { state.withLock { $0.era } }

        /// The servers' state went back, so nothing that was seen before is valid any more.
        func wasSetBack() {
            state.withLock { state in
                state.newest = 0
                state.modified = [:]
                state.era &+= 1
            }
            logger.warning("ZooKeeper was restored from an older backup, or emptied")
        }

        func noteCommit(_ number: UInt64) {
            state.withLock { $0.newest = max($0.newest, number) }
        }

        var newest: UInt64 { state.withLock { $0.newest } }
    }
#endif
