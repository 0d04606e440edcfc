#if ZooKeeper
    import Glibc
    import Synchronization
    import SystemServices

    /// Which access list a new node gets.
    ///
    /// If the settings name none but have a password, a bootstrap *closes* the cluster. The value of the cluster's own node then
    /// says so to all members. Each also keeps that in `state_dir`, because the store may lose the node.
    final class NodeAccess: Sendable {
        static let closedValue = Array("protected".utf8)

        private let configured: [AccessRule]
        private let closesAtBootstrap: Bool
        private let base: String
        private let file: String?
        private let closed: Mutex<Bool>

        /// Reads the record in `state_dir`. Blocks.
        init(_ settings: ZooKeeperSettings, base: String, stateDirectory: String?) {
            configured = settings.accessList
            closesAtBootstrap = settings.closesAtBootstrap
            self.base = base
            file = stateDirectory.map { $0 + "/zookeeper-protected" }
            closed = Mutex(file.flatMap { SystemFiles.read($0, limit: 4096) } == Array(base.utf8))
        }

        /// Whether the cluster's node decides. The members may have no identity in common but a password.
        func follows(with credentials: [Credential]) -> Bool {
            closesAtBootstrap && credentials.contains { $0.scheme == "digest" }
        }

        func isClosed(with credentials: [Credential]) -> Bool { follows(with: credentials) && closed.withLock { $0 } }

        func list(with credentials: [Credential]) -> [AccessRule] {
            isClosed(with: credentials) ? [.creator] : configured
        }

        /// Other clusters must be able to create and remove their nodes beside this one. ZooKeeper deletes no node that has children.
        func listOfSharedParent(with credentials: [Credential]) -> [AccessRule] {
            let own = list(with: credentials)
            let others = AccessRule(scheme: "world", identity: "anyone", permissions: [.read, .create, .delete])
            return own == [.creator] ? own + [others] : own
        }

        func note(isClosed: Bool) async {
            let was = closed.withLock { state in
                defer { state = isClosed }
                return state
            }
            guard was != isClosed, let file else { return }
            // The disk may hang, and the lease must not wait for it.
            await blocking(within: .milliseconds(100)) { [base] in
                guard isClosed else { return _ = unlink(file) }
                let descriptor = open(file, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
                guard descriptor >= 0 else { return }
                if SystemFiles.write(Array(base.utf8)[...], to: descriptor) { fsync(descriptor) }
                close(descriptor)
            }
        }
    }
#endif
