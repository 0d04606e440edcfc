#if ZooKeeper
    import ClusterModel
    import Logging
    import PluginInterfaces
    import Synchronization

    /// Closes a new cluster's nodes to clients without the password. See ``NodeAccess``.
    extension ZooKeeperClusterStore {
        static let initialize: StoreKey = "initialize"

        /// Whether this transaction begins a bootstrap, or registers a cluster that was closed.
        func closes(_ transaction: StoreTransaction) -> Bool {
            guard route.access.follows(with: route.credentials) else { return false }
            return transaction.writes.contains { write in
                guard write.key == Self.initialize, let value = write.value else { return false }
                return value.isEmpty || route.access.isClosed(with: route.credentials)
            }
        }

        /// The members have created their nodes before. Those that do so right now are closed at the end of the bootstrap.
        func closeNodes(_ handle: ZooKeeperHandle, until deadline: Instant) async {
            await route.access.note(isClosed: true)
            var waiting = [paths.base][...]
            while let path = waiting.popFirst() {
                do throws(CallFailure) {
                    _ = try await handle.setAccessList(path, [.creator]).wait(until: deadline).get()
                    waiting += try await handle.children(path, watch: false).wait(until: deadline).get().names.map {
                        path + "/" + $0
                    }
                } catch {
                    if error.code == .noNode { continue }
                    logger.warning("cannot protect \(path) with the password (\(error.code)); see `matriarch doctor`")
                    if error.stage != .answered { return }
                }
            }
        }

        /// Learns whether the cluster is closed, whenever it has been registered.
        func noteClosing(in entries: [StoreEntry], _ reader: ZooKeeperReader) async throws(CallFailure) {
            guard route.access.follows(with: route.credentials),
                let version = entries.first(where: { $0.key == Self.initialize })?.version,
                state.withLock({ $0.registration != version })
            else { return }
            guard let node = try await reader.value(reader.handle.get(paths.base, watch: false)) else { return }
            await route.access.note(isClosed: node.value == NodeAccess.closedValue)
            state.withLock { $0.registration = version }
        }
    }
#endif
