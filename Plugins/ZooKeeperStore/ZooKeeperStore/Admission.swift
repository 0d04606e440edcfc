#if ZooKeeper
    import ClusterModel
    import Synchronization

    /// Whether the servers serve a handle's requests, going by their last answer.
    ///
    /// A server that requires a login accepts the connection, refuses whichever request comes first, and closes the
    /// connection. All other requests see only the loss, and find its reason here.
    final class Admission: Sendable {
        /// How long a refusal explains a lost connection. A server that still runs repeats it after each connect.
        static let refusalLifetime = Duration.seconds(10)

        private let last = Mutex<(code: ZooKeeperCode, at: Instant)?>(nil)

        /// The last answer; nil if there is none, or if it is a refusal that has expired.
        func answer(at now: Instant) -> ZooKeeperCode? {
            guard let last = last.withLock({ $0 }) else { return nil }
            return last.code == .loginRequired && now - last.at >= Self.refusalLifetime ? nil : last.code
        }

        /// Call it on the library's thread, so that the answer is known before the loss of the connection is.
        func note(_ code: ZooKeeperCode, at now: Instant) {
            if code.isAnswer { last.withLock { $0 = (code, now) } }
        }
    }
#endif
