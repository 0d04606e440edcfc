#if ZooKeeper
    import Glibc
    import Synchronization
    import SystemServices

    /// Which access list a new node gets.
    ///
    /// If the settings name none but have a password, the end of a bootstrap *closes* the cluster. Its own node then has a mark,
    /// which tells all members. Each also keeps that mark in `state_dir`, because the store may lose it, or may be another one.
    final class NodeAccess: Sendable {
        private struct State {
            var remembered: [UInt8]?
            var isClosed = false
        }

        private let configured: [AccessRule]
        private let closesAtBootstrap: Bool
        private let file: String?
        private let state: Mutex<State>

        /// Reads the record in `state_dir`. Blocks.
        init(_ settings: ZooKeeperSettings, stateDirectory: String?) {
            configured = settings.accessList
            closesAtBootstrap = settings.closesAtBootstrap
            file = stateDirectory.map { $0 + "/zookeeper-protected" }
            state = Mutex(State(remembered: file.flatMap { SystemFiles.read($0, limit: 4096) }))
        }

        static let markPrefix = Array("protected ".utf8)

        /// With the system identifier, a mark that is left over closes no other cluster.
        static func mark(of identifier: [UInt8]) -> [UInt8] { markPrefix + identifier }

        func remembers(_ mark: [UInt8]) -> Bool { state.withLock { $0.remembered == mark } }

        /// Whether the cluster's node decides. The members may have no identity in common but a password.
        func follows(with credentials: [Credential]) -> Bool {
            closesAtBootstrap && credentials.contains { $0.scheme == "digest" }
        }

        func isClosed(with credentials: [Credential]) -> Bool {
            follows(with: credentials) && state.withLock { $0.isClosed }
        }

        func list(with credentials: [Credential]) -> [AccessRule] {
            isClosed(with: credentials) ? [.creator] : configured
        }

        /// Other clusters must be able to create and remove their nodes beside this one. ZooKeeper deletes no node that has children.
        func listOfSharedParent(with credentials: [Credential]) -> [AccessRule] {
            let own = list(with: credentials)
            let others = AccessRule(scheme: "world", identity: "anyone", permissions: [.read, .create, .delete])
            return own == [.creator] ? own + [others] : own
        }

        /// - Parameter mark: that of the registered cluster; nil if it is open.
        func note(_ mark: [UInt8]?) async {
            let isNew = state.withLock { state in
                defer { state = State(remembered: mark ?? state.remembered, isClosed: mark != nil) }
                return mark != state.remembered
            }
            guard isNew, let mark, let file else { return }
            // The disk may hang, and the lease must not wait for it.
            await blocking(within: .milliseconds(100)) {
                let descriptor = open(file, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
                guard descriptor >= 0 else { return }
                if SystemFiles.write(mark[...], to: descriptor) { fsync(descriptor) }
                close(descriptor)
            }
        }
    }
#endif
