#if ZooKeeper
    import ClusterModel
    import PluginInterfaces

    /// One pass over a selection of keys: their values, and how new they are. A single pass is not a snapshot.
    struct ReadPass: Hashable, Sendable {
        var entries: [StoreEntry] = []
        /// The last change of each key's value.
        var modified: [StoreKey: UInt64] = [:]
        /// The newest transaction in everything that was read, including parents.
        var newest: UInt64 = 0
        /// A listed key was missing when it was read, or the opposite.
        var isTorn = false
        /// The state of each node in it by its path, parents included; empty if only some keys were read.
        var nodes: [String: NodeStat] = [:]
        /// If the cluster's node is missing, a transaction after which that was still so.
        var missingAfter: UInt64 = 0

        mutating func add(_ key: StoreKey, _ node: Node) {
            entries.append(
                StoreEntry(
                    key: key, value: node.value, version: node.stat.entryVersion, created: node.stat.created,
                    owner: node.stat.ownerSession))
            modified[key] = node.stat.modified
            // Changes of a node's children count only if they are read themselves.
            newest = max(newest, node.stat.created, node.stat.modified)
        }

        mutating func sawParent(_ stat: NodeStat) {
            newest = max(newest, stat.newest)
        }

        /// Whether everything was read in the same state.
        ///
        /// At the start of the pass, the server had seen at least `known`. If nothing in the pass is newer, nothing
        /// has changed since then.
        func isCut(known: UInt64) -> Bool { !isTorn && newest <= known }
    }

    /// Reads keys on one connection, and sets watches where changes matter.
    struct ZooKeeperReader {
        let handle: ZooKeeperHandle
        let paths: KeyPaths
        let deadline: Instant

        /// One pass. A `sync` is sent first on the same connection, so that the following answers are up to date.
        func pass(_ selection: KeySelection, sync: Bool) async throws(CallFailure) -> ReadPass {
            let synced = sync ? handle.sync(paths.base) : nil
            let result: ReadPass
            switch selection {
            case .all: result = try await all()
            case .keys(let keys): result = try await only(keys)
            }
            if let synced {
                // If the sync failed, the age of the data is unknown. (It is not an error if the cluster's node is
                // missing.)
                _ = try await value(synced)
            }
            return result
        }

        private func all() async throws(CallFailure) -> ReadPass {
            var pass = ReadPass()
            let rootList = handle.children(paths.base, watch: false)
            let memberList = handle.children(paths.path("members"), watch: true)
            // Before the values, so that no change is missed.
            let watches = KeyPaths.watched.map { ($0, handle.exists(paths.path($0), watch: true)) }
            let root = try await value(rootList)
            var members = try await value(memberList)
            if members == nil {
                // If the node does not exist, its children cannot be watched: watch its creation.
                let appeared = try await value(handle.exists(paths.path("members"), watch: true))
                if appeared != nil {
                    pass.isTorn = true
                    members = try await value(handle.children(paths.path("members"), watch: true))
                }
            }
            var watched: [StoreKey: NodeStat] = [:]
            for (key, reply) in watches { watched[key] = try await value(reply) }
            guard let root else {
                pass.isTorn = pass.isTorn || members != nil || !watched.isEmpty
                pass.missingAfter = await lastChangeOfParents()
                if try await value(handle.exists(paths.base, watch: false)) != nil { pass.isTorn = true }
                return pass
            }
            pass.sawParent(root.stat)
            pass.nodes[paths.base] = root.stat
            for (key, stat) in watched where !root.names.contains(key) {
                pass.isTorn = true
                pass.sawParent(stat)
            }
            if let members {
                pass.sawParent(members.stat)
                pass.nodes[paths.path("members")] = members.stat
            }
            let names = root.names.filter { $0 != "members" }.sorted()
            let requests =
                names.map { ($0, handle.get(paths.path($0), watch: false)) }
                + (members?.names ?? []).sorted().map { "members/" + $0 }
                .map { ($0, handle.get(paths.path($0), watch: false)) }
            var parents: [StoreKey] = []
            for (key, reply) in requests {
                guard let node = try await value(reply) else {
                    pass.isTorn = true
                    continue
                }
                pass.nodes[paths.path(key)] = node.stat
                if node.stat.children > 0 { parents.append(key) }
                let isDirectory = node.stat.owner == 0 && node.value.isEmpty
                if isDirectory, node.stat.children > 0 || KeyPaths.directories.contains(key) { continue }
                pass.add(key, node)
            }
            // One more level, for `optime/leader`.
            let lists = parents.map { ($0, handle.children(paths.path($0), watch: false)) }
            var nested: [(StoreKey, PendingReply<Node>)] = []
            for (key, reply) in lists {
                guard let list = try await value(reply) else {
                    pass.isTorn = true
                    continue
                }
                pass.sawParent(list.stat)
                if pass.nodes[paths.path(key)] != list.stat { pass.isTorn = true }
                for name in list.names.sorted() {
                    let child = key + "/" + name
                    nested.append((child, handle.get(paths.path(child), watch: false)))
                }
            }
            for (key, reply) in nested {
                guard let node = try await value(reply) else {
                    pass.isTorn = true
                    continue
                }
                pass.nodes[paths.path(key)] = node.stat
                pass.add(key, node)
            }
            return pass
        }

        /// The removal of a cluster changes a parent. That tells it from an ensemble that has lost its data.
        private func lastChangeOfParents() async -> UInt64 {
            for parent in KeyPaths.ancestors(paths.base).reversed() + ["/"] {
                switch await handle.exists(parent, watch: false).wait(until: deadline) {
                case .success(let stat): return stat.childrenModified
                case .failure(let failure): if failure.code != .noNode { return 0 }
                }
            }
            return 0
        }

        /// Whether all nodes are still as a pass has shown them: then it was a snapshot. Costs less than another pass.
        func isUnchanged(_ pass: ReadPass) async throws(CallFailure) -> Bool {
            guard !pass.isTorn, !pass.nodes.isEmpty else { return false }
            let replies = pass.nodes.map { ($0.value, handle.exists($0.key, watch: false)) }
            for (stat, reply) in replies {
                guard try await value(reply) == stat else { return false }
            }
            return true
        }

        private func only(_ keys: [StoreKey]) async throws(CallFailure) -> ReadPass {
            var pass = ReadPass()
            let replies = keys.map { key in
                (key, handle.get(paths.path(key), watch: KeyPaths.watched.contains(key)))
            }
            // Read the parents last, so that they show a deletion. A single key is always consistent.
            let parents = keys.count > 1 ? Set(keys.map { Self.parent(paths.path($0)) }).sorted() : []
            let stats = parents.map { handle.exists($0, watch: false) }
            for (key, reply) in replies {
                if let node = try await value(reply) {
                    pass.add(key, node)
                } else if KeyPaths.watched.contains(key) {
                    // This read sets no watch on missing nodes.
                    let appeared = try await value(handle.exists(paths.path(key), watch: true))
                    if appeared != nil { pass.isTorn = true }
                }
            }
            for reply in stats {
                if let stat = try await value(reply) { pass.newest = max(pass.newest, stat.childrenModified) }
            }
            return pass
        }

        /// The current nodes of some keys, without missing ones; sets no watches.
        func nodes(_ keys: [StoreKey]) async throws(CallFailure) -> [StoreKey: Node] {
            let replies = keys.map { ($0, handle.get(paths.path($0), watch: false)) }
            var found: [StoreKey: Node] = [:]
            for (key, reply) in replies { found[key] = try await value(reply) }
            return found
        }

        /// A reply's value; nil if the node does not exist.
        func value<Value: Sendable>(_ reply: PendingReply<Value>) async throws(CallFailure) -> Value? {
            do throws(CallFailure) {
                return try await reply.wait(until: deadline).get()
            } catch {
                if error.code == .noNode, error.stage == .answered { return nil }
                throw error
            }
        }

        private static func parent(_ path: String) -> String {
            path.lastIndex(of: "/").map { String(path[..<$0]) } ?? "/"
        }
    }
#endif
