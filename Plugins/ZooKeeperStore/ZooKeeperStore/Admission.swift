#if ZooKeeper
    import Synchronization

    /// Whether the servers serve a handle's requests, going by their last answer.
    ///
    /// A server that requires a login accepts the connection, refuses whichever request comes first, and closes the
    /// connection. All other requests see only the loss, and find its reason here.
    final class Admission: Sendable {
        enum Verdict: Sendable {
            /// No request has been answered yet.
            case unknown
            case admitted
            case loginRequired
        }

        private let last = Mutex(Verdict.unknown)

        var verdict: Verdict { last.withLock { $0 } }

        /// Call it on the library's thread, so that the verdict is known before the loss of the connection is.
        func note(_ code: ZooKeeperCode) {
            guard code.isAnswer else { return }
            last.withLock { $0 = code == .loginRequired ? .loginRequired : .admitted }
        }
    }
#endif
