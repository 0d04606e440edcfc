import ClusterModel
import Dispatch
import Synchronization

/// Runs code that blocks, such as file access, outside of the few threads that Swift's tasks share.
///
/// Waits until the code ends, even if the task is cancelled.
public func blocking<Value: Sendable, Failure: Error>(
    _ work: @escaping @Sendable () throws(Failure) -> Value
) async throws(Failure) -> Value {
    let result: Result<Value, Failure> = await withCheckedContinuation { waiter in
        startBlocking { waiter.resume(returning: Result(catching: work)) }
    }
    return try result.get()
}

/// Runs code that blocks, and returns nil if the time limit expires first. The code then continues unobserved.
public func blocking<Value: Sendable, Failure: Error>(
    within limit: Duration, _ work: @escaping @Sendable () throws(Failure) -> Value
) async throws(Failure) -> Value? {
    let result = OneShot<Result<Value, Failure>?>()
    startBlocking { result.finish(Result(catching: work)) }
    return try await result.value(until: SystemClock.now() + limit, otherwise: nil)?.get()
}

/// Starts code that blocks, and does not wait for it.
public func startBlocking(_ work: @escaping @Sendable () -> Void) {
    guard let thread = spareThreads.withLock({ $0.popLast() }) ?? (try? WorkerThread("blocking")) else {
        // Dispatch may get a thread later. A serial queue has its own; the others share theirs with Swift's tasks.
        return DispatchQueue(label: "matriarch.blocking").async(execute: work)
    }
    thread.add {
        work()
        spareThreads.withLock { if $0.count < 4 { $0.append(thread) } }
    }
}

/// Threads without work. Dispatch ends its own after 5 s, so the checks of an idle server would always need new ones.
private let spareThreads = Mutex<[WorkerThread]>([])
