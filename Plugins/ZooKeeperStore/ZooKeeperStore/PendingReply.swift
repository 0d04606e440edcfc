#if ZooKeeper
    import SystemServices
    import ClusterModel
    import Synchronization

    /// A pending reply. It is completed once, by the library or by the deadline, whichever is first.
    ///
    /// The caller sends the request synchronously, so several requests can be sent in a fixed order before their
    /// replies are awaited.
    class PendingReply<Value: Sendable>: @unchecked Sendable {
        // Sound as `Sendable`: these synchronize themselves. The class can be subclassed, to keep memory for C alive.
        private let result = OneShot<Result<Value, CallFailure>>()
        private let hasResult = Atomic(false)

        var isFinished: Bool { hasResult.load(ordering: .relaxed) }

        /// Sets the result; returns false if there already was one.
        @discardableResult
        func finish(_ outcome: Result<Value, CallFailure>) -> Bool {
            hasResult.store(true, ordering: .relaxed)
            return result.finish(outcome)
        }

        /// Waits for the result until the deadline; after that the outcome is unknown.
        func wait(until deadline: Instant) async -> Result<Value, CallFailure> {
            await result.value(until: deadline, otherwise: .failure(CallFailure(.operationTimeout, .unknown)))
        }
    }
#endif
