#if ZooKeeper
    import ClusterModel
    import Logging
    import PluginInterfaces
    import Synchronization

    /// Closes a new cluster's nodes to clients without the password. See ``NodeAccess``.
    extension ZooKeeperClusterStore {
        static let initialize: StoreKey = "initialize"

        /// The mark to write with a transaction that ends a bootstrap, or that registers a cluster that was closed.
        ///
        /// - Parameter found: the nodes that the transaction changes, as they are now.
        func mark(for transaction: StoreTransaction, found: [StoreKey: Node], _ reader: ZooKeeperReader)
            async throws(CallFailure) -> [UInt8]?
        {
            guard route.access.follows(with: route.credentials),
                let identifier = transaction.writes.first(where: { $0.key == Self.initialize })?.value,
                !identifier.isEmpty
            else { return nil }
            let mark = NodeAccess.mark(of: identifier)
            if found[Self.initialize]?.value == [] || route.access.remembers(mark) { return mark }
            // A major upgrade and its undo replace the identifier.
            let replaced = found[Self.initialize].map { NodeAccess.mark(of: $0.value) }
            guard let own = try await ownNode(reader) else { return nil }
            return own == mark || own == replaced ? mark : nil
        }

        /// Protects the nodes that the members have created before they knew the mark.
        func closeNodes(_ mark: [UInt8], _ handle: ZooKeeperHandle, until deadline: Instant) async {
            await route.access.note(mark)
            var waiting = [paths.base][...]
            while let path = waiting.popFirst() {
                do throws(CallFailure) {
                    // The site may have added identities to the others.
                    if try await handle.isOpen(path).wait(until: deadline).get() {
                        _ = try await handle.setAccessList(path, [.creator]).wait(until: deadline).get()
                    }
                    let children = try await handle.children(path, watch: false).wait(until: deadline).get()
                    waiting += children.names.map { path + "/" + $0 }
                } catch {
                    if error.code == .noNode { continue }
                    logger.warning("cannot protect \(path) with the password (\(error.code)); see `matriarch doctor`")
                    if error.stage != .answered { return }
                }
            }
        }

        /// Learns whether the cluster is closed, whenever it has been registered. A member that knows more than the one that has
        /// registered it closes it again.
        func noteClosing(in entries: [StoreEntry], _ reader: ZooKeeperReader) async throws(CallFailure) {
            guard route.access.follows(with: route.credentials),
                let entry = entries.first(where: { $0.key == Self.initialize }),
                state.withLock({ $0.registration != entry.version })
            else { return }
            let mark = NodeAccess.mark(of: entry.value)
            let (isMarked, isKnown) = (try await ownNode(reader) == mark, route.access.remembers(mark))
            await route.access.note(isMarked || isKnown ? mark : nil)
            // A command has no session, and may have another identity than the members.
            if isMarked != isKnown, state.withLock({ $0.isSession }) {
                _ = await reader.handle.multi([.set(path: paths.base, value: mark, version: -1)]).wait(
                    until: reader.deadline)
                await closeNodes(mark, reader.handle, until: reader.deadline)
            }
            state.withLock { $0.registration = entry.version }
        }

        /// After `remove`, a closed cluster's empty nodes would keep the next one with its name out.
        func removeClosedNodes(after transaction: StoreTransaction, _ reader: ZooKeeperReader) async {
            guard transaction.writes.contains(.delete(Self.initialize)), !state.withLock({ $0.isSession }),
                (try? await ownNode(reader))?.starts(with: NodeAccess.markPrefix) == true
            else { return }
            let children = try? await reader.value(reader.handle.children(paths.base, watch: false))
            for path in (children?.names ?? []).filter(["members", "optime"].contains).map(paths.path) + [paths.base] {
                _ = await reader.handle.multi([.delete(path: path, version: -1)]).wait(until: reader.deadline)
            }
        }

        private func ownNode(_ reader: ZooKeeperReader) async throws(CallFailure) -> [UInt8]? {
            try await reader.value(reader.handle.get(paths.base, watch: false))?.value
        }
    }
#endif
