import ClusterModel
import Dispatch
import Synchronization

/// Runs blocking code on a Dispatch thread.
func blocking<Value: Sendable>(_ work: @escaping @Sendable () -> Value) async -> Value {
    await withCheckedContinuation { waiter in
        // A serial queue has its own thread; the global queues share theirs with Swift's tasks.
        DispatchQueue(label: "matriarch.blocking").async { waiter.resume(returning: work()) }
    }
}

/// The same with a time limit; nil if it is over. The code then goes on without anybody waiting for it.
func blocking<Value: Sendable>(within limit: Duration, _ work: @escaping @Sendable () -> Value) async -> Value? {
    await withCheckedContinuation { (waiter: CheckedContinuation<Value?, Never>) in
        let pending = Mutex<CheckedContinuation<Value?, Never>?>(waiter)
        let finish: @Sendable (Value?) -> Void = { value in pending.withLock { $0.take() }?.resume(returning: value) }
        DispatchQueue(label: "matriarch.blocking").async { finish(work()) }
        DispatchQueue(label: "matriarch.blocking.limit")
            .asyncAfter(deadline: .now() + .nanoseconds(Int(limit.nanosecondsClamped))) { finish(nil) }
    }
}

/// Passes a value to another thread for good, so that it is released there. That matters if releasing it can block.
final class Handoff<Value: Sendable>: Sendable {
    private let value: Mutex<Value?>

    init(_ value: Value) {
        self.value = Mutex(value)
    }

    func take() -> Value? { value.withLock { $0.take() } }
}
