public import ClusterModel
import Glibc

/// A thread that runs jobs and timers one after another, as long as its owner exists.
///
/// Dispatch ends a thread after five idle seconds, so a job every ten seconds would start a new thread each time, and
/// each of its timers wakes two. This thread waits for jobs and for its timers in one system call.
public final class WorkerThread: Sendable {
    /// Identifies a timer, to cancel it.
    struct Timer: Hashable, Sendable {
        fileprivate var number: UInt64 = 0
    }

    private let loop = WorkerLoop()

    /// Starts the thread, with the name that tools such as top show.
    public init(_ name: String) throws(SystemCallError) {
        try DedicatedThread.start(name: name) { [loop] in loop.work() }
    }

    deinit {
        loop.change { $0.end() }
    }

    /// Runs `job` on the thread, after the jobs that were added before.
    public func add(_ job: @escaping @Sendable () -> Void) {
        loop.change { $0.jobs.append(job) }
    }

    /// Runs `action` on the thread once, at that instant; replaces the timer of the previous call.
    public func setTimer(_ instant: Instant, _ action: @escaping @Sendable () -> Void) {
        loop.change { $0.timers[Timer()] = (instant, action) }
    }

    /// Suspends the calling task until that instant. Returns false if the task is cancelled.
    ///
    /// For a task that prefers this thread as its executor, no other thread wakes up. `Task.sleep` wakes three.
    @discardableResult
    public func sleep(until instant: Instant) async -> Bool { await sleep(until: instant, or: OneShot()) }

    /// The same, unless the alarm goes off earlier. The end of the sleep sets it off too.
    @discardableResult
    package func sleep(until instant: Instant, or alarm: OneShot<Void>) async -> Bool {
        let timer = addTimer(instant) { alarm.finish(()) }
        defer { cancel(timer) }
        await withTaskCancellationHandler {
            await alarm.value
        } onCancel: {
            alarm.finish(())
        }
        return !Task.isCancelled
    }

    /// Runs `action` on the thread once, at that instant, in addition to other timers.
    func addTimer(_ instant: Instant, _ action: @escaping @Sendable () -> Void) -> Timer {
        loop.change { agenda in
            agenda.lastTimer.number += 1
            agenda.timers[agenda.lastTimer] = (instant, action)
            return agenda.lastTimer
        }
    }

    /// Cancels a timer, unless it has already expired. Does not wake the thread.
    func cancel(_ timer: Timer) {
        _ = loop.change { $0.timers.removeValue(forKey: timer) }
    }
}

/// What a thread has to do.
private struct Agenda {
    typealias Job = @Sendable () -> Void

    var jobs: [Job] = []
    var timers: [WorkerThread.Timer: (instant: Instant, action: Job)] = [:]
    var lastTimer = WorkerThread.Timer()
    private(set) var isEnding = false

    /// When the thread must be awake.
    var nextWork: Instant {
        guard jobs.isEmpty, !isEnding else { return Instant(nanoseconds: 0) }
        return timers.values.lazy.map(\.instant).min() ?? .distantFuture
    }

    /// Removes and returns the jobs, followed by the actions of the timers that have expired.
    mutating func takeDue(at now: Instant) -> [Job] {
        var due: [Job] = []
        swap(&due, &jobs)
        for (timer, entry) in timers where entry.instant <= now {
            due.append(entry.action)
            timers[timer] = nil
        }
        return due
    }

    mutating func end() {
        isEnding = true
        timers = [:]
    }
}

/// What the thread runs. Outlives its `WorkerThread` until all jobs have run.
///
/// Sound as `Sendable`: the mutex protects all variables.
private final class WorkerLoop: @unchecked Sendable {
    private let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)
    private let condition = UnsafeMutablePointer<pthread_cond_t>.allocate(capacity: 1)
    private var agenda = Agenda()
    /// When the thread will wake up; nil while it is awake.
    private var sleepsUntil: Instant?

    init() {
        pthread_mutex_init(mutex, nil)
        var attributes = pthread_condattr_t()
        pthread_condattr_init(&attributes)
        // Not the system time, which can be changed.
        pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC)
        pthread_cond_init(condition, &attributes)
        pthread_condattr_destroy(&attributes)
    }

    deinit {
        pthread_cond_destroy(condition)
        pthread_mutex_destroy(mutex)
        condition.deallocate()
        mutex.deallocate()
    }

    /// Wakes the thread only if it would sleep too long. Signals it after unlocking, or it would wait for the mutex
    /// next.
    func change<Value>(_ body: (inout Agenda) -> Value) -> Value {
        pthread_mutex_lock(mutex)
        let value = body(&agenda)
        let mustWake = sleepsUntil.map { agenda.nextWork < $0 } ?? false
        if mustWake { sleepsUntil = nil }
        pthread_mutex_unlock(mutex)
        if mustWake { pthread_cond_signal(condition) }
        return value
    }

    func work() {
        while let due = next() {
            for job in due { job() }
        }
    }

    /// Waits for the next jobs; nil when the thread must end.
    private func next() -> [Agenda.Job]? {
        pthread_mutex_lock(mutex)
        defer { pthread_mutex_unlock(mutex) }
        while true {
            let now = SystemClock.now()
            let due = agenda.takeDue(at: now)
            if !due.isEmpty { return due }
            if agenda.isEnding { return nil }
            let until = agenda.nextWork
            sleepsUntil = until
            if until == .distantFuture {
                pthread_cond_wait(condition, mutex)
            } else {
                var time = Self.fromNow(until - now)
                pthread_cond_timedwait(condition, mutex, &time)
            }
            sleepsUntil = nil
        }
    }

    private static func fromNow(_ duration: Duration) -> timespec {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        let nanoseconds = time.tv_nsec + Int(duration.nanosecondsClamped % 1_000_000_000)
        time.tv_sec += Int(duration.nanosecondsClamped / 1_000_000_000) + nanoseconds / 1_000_000_000
        time.tv_nsec = nanoseconds % 1_000_000_000
        return time
    }
}
