package import ClusterModel
import Dispatch
import Glibc
package import HighAvailability
import Synchronization

/// Keeps the decisions that changed something on disk, so that last night's failover can be told after a restart.
///
/// One JSON object a line. When the current file is full, it is merged into the older one, which ``JournalThinning`` keeps
/// to the same size. Nothing waits for it, and a power cut may cost its last lines.
package final class DecisionJournal: Sendable {
    /// Of each file, in bytes: some 2000 decisions.
    static let limit = 512 << 10
    /// While the disk does not answer.
    private static let mostWaiting = 1000
    /// A failover is over by then, and does not share the disk with its own story.
    private static let delay = DispatchTimeInterval.seconds(1)

    private struct Unwritten {
        var waiting: [Decision] = []
        /// The period of those that were dropped since the last successful write.
        var lost: ClosedRange<WallTime>?

        mutating func lose(_ times: [WallTime]) {
            let all = times + (lost.map { [$0.lowerBound, $0.upperBound] } ?? [])
            if let first = all.min(), let last = all.max() { lost = first...last }
        }

        var gap: [Decision] {
            guard let lost else { return [] }
            return [
                Decision(
                    at: lost.lowerBound, rule: .recordGap, weight: .warning,
                    text: "some decisions could not be written to state_dir: they are only in the log",
                    facts: [Fact("until", .string(lost.upperBound.iso8601()))])
            ]
        }
    }

    private let state: StateDirectory
    private let queue = DispatchQueue(label: "matriarch.journal")
    private let unwritten = Mutex(Unwritten())

    init(_ state: StateDirectory) {
        self.state = state
    }

    package func add(_ decision: Decision) {
        guard decision.weight != .routine else { return }
        let isFirst = unwritten.withLock {
            if $0.waiting.count < Self.mostWaiting { $0.waiting.append(decision) } else { $0.lose([decision.at]) }
            return $0.waiting.count == 1
        }
        if isFirst { queue.asyncAfter(deadline: .now() + Self.delay) { self.write() } }
    }

    /// Writes what is waiting.
    func flush() async {
        await withCheckedContinuation { waiter in queue.async { waiter.resume(returning: self.write()) } }
    }

    /// At most the newest `count`, oldest first. A damaged line is left out.
    package func read(last count: Int = .max) async -> [JSONValue] {
        await withCheckedContinuation { waiter in
            queue.async { [self] in
                write()
                let kept = lines().suffix(count).compactMap { try? JSONValue.parse(Array($0)) }
                waiter.resume(returning: kept + unwritten.withLock { $0.gap }.map(\.json))
            }
        }
    }

    private func lines() -> [ArraySlice<UInt8>] {
        ["decisions.old", "decisions"].flatMap { (state.read($0) ?? []).split(separator: UInt8(ascii: "\n")) }
    }

    /// If that fails, the log still has the decisions, and a full disk is reported elsewhere.
    private func write() {
        let batch = unwritten.withLock { unwritten in
            defer { unwritten = Unwritten() }
            return unwritten
        }
        let decisions = batch.waiting + batch.gap
        if decisions.isEmpty { return }
        // The line before may have been cut off.
        guard let size = append(Array(decisions.map { "\n" + $0.json.serialized() }.joined().utf8)) else {
            return unwritten.withLock { $0.lose(decisions.map(\.at) + (batch.lost.map { [$0.upperBound] } ?? [])) }
        }
        guard size > Self.limit else { return }
        let thinned = JournalThinning.thin(lines(), to: Self.limit)
        // This makes room first. If the rest fails, the record begins later, and is complete from there.
        state.move("decisions", "decisions.old")
        try? state.replace("decisions.old", thinned)
    }

    /// Returns the size of the file; nil if the bytes were not all written.
    private func append(_ bytes: [UInt8]) -> Int? {
        let descriptor = open(state.path + "/decisions", O_WRONLY | O_APPEND | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        return Glibc.write(descriptor, bytes, bytes.count) == bytes.count ? Int(lseek(descriptor, 0, SEEK_END)) : nil
    }
}
