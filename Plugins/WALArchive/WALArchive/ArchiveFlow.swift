import ClusterModel
import PluginInterfaces
import Synchronization

/// Watches a thread that works with the archive. The work may take any time, but each access has a limit.
final class ArchiveFlow: Sendable {
    /// How long one access may take.
    private static let patience = Duration.seconds(60)

    private let state = Mutex<(busySince: Instant?, hasFailed: Bool)>((nil, false))
    private let now: @Sendable () -> Instant

    init(now: @escaping @Sendable () -> Instant = { SystemClock.now() }) {
        self.now = now
    }

    var hasFailed: Bool { state.withLock { $0.hasFailed } }

    /// Whether the command's other side cannot go on.
    var isStuck: Bool {
        let now = now()
        return state.withLock { $0.hasFailed || $0.busySince.map { now - $0 > Self.patience } ?? false }
    }

    func fail() { state.withLock { $0 = (nil, true) } }

    /// An access to the archive.
    func touching<Value>(_ work: () throws(PluginFailure) -> Value) throws(PluginFailure) -> Value {
        let now = now()
        state.withLock { $0.busySince = now }
        defer { state.withLock { $0.busySince = nil } }
        return try work()
    }

    /// Runs the command until it ends, or ends it because its other side is stuck.
    func run(_ command: @escaping @Sendable () async -> CommandEnd) async -> CommandEnd {
        await cancellingIfStuck(command) ?? .cancelled
    }

    /// Does work on a thread of its own, which is left alone if the archive does not answer.
    func watch<Value: Sendable>(
        _ place: String,
        _ work: @escaping @Sendable (_ isCancelled: @Sendable () -> Bool) throws(PluginFailure) -> Value
    ) async throws(PluginFailure) -> Value {
        let result = await cancellingIfStuck { await onThread(work) }
        guard let result, !isStuck else { throw PluginFailure("the archive \(place) does not respond") }
        return try result.get()
    }

    private func cancellingIfStuck<Value: Sendable>(_ work: @escaping @Sendable () async -> Value) async -> Value? {
        await withTaskGroup(of: Value?.self) { group in
            group.addTask { await work() }
            group.addTask {
                while !self.isStuck {
                    guard (try? await Task.sleep(for: .milliseconds(500))) != nil else { break }
                }
                return nil
            }
            var end: Value?
            while end == nil, let next = await group.next() {
                group.cancelAll()
                end = next
            }
            return end
        }
    }
}
