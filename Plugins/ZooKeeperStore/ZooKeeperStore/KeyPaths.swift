#if ZooKeeper
    import PluginInterfaces

    /// The location of the cluster's keys in ZooKeeper.
    struct KeyPaths: Hashable, Sendable {
        /// The cluster's node, without a slash at the end: `/service/demo`.
        let base: String
        /// This member's own key.
        let member: StoreKey

        init(root: String, chroot: String, memberName: String) {
            let parts = (chroot + "/" + root).split(separator: "/")
            base = parts.map { "/" + $0 }.joined()
            member = "members/" + memberName
        }

        func path(_ key: StoreKey) -> String { base + "/" + key }

        /// The key of a node below the cluster's node; nil for others.
        func key(_ path: String) -> StoreKey? {
            path.hasPrefix(base + "/") ? String(path.dropFirst(base.count + 1)) : nil
        }

        func contains(_ path: String) -> Bool { path == base || path.hasPrefix(base + "/") }

        /// Whether the C client takes this for the path of a node below the root. The server refuses some more characters.
        static func isWellFormed(_ path: String) -> Bool {
            let names = path.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
            guard names.count > 1, names[0].isEmpty else { return false }
            return names.dropFirst().allSatisfy { name in
                !["", ".", ".."].contains { $0.utf8.elementsEqual(name) } && name.allSatisfy { $0 >= 0x20 }
            }
        }

        /// The parents of a node, from the top.
        static func ancestors(_ path: String) -> [String] {
            var result: [String] = []
            var current = ""
            for part in path.split(separator: "/").dropLast() {
                current += "/" + part
                result.append(current)
            }
            return result
        }

        /// Keys whose changes are always important.
        static let watched: [StoreKey] = ["leader", "config", "failover", "initialize", "sync", "restart"]
        /// The watched key whose changes can wait a little. A new primary writes it while it is promoted, and if all
        /// members read the cluster's keys at that moment, they slow it down.
        static let patient: StoreKey = "sync"
        /// Nodes that only contain other nodes.
        static let directories: Set<StoreKey> = ["members", "optime"]
    }
#endif
