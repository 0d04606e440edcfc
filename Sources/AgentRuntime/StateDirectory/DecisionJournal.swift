package import ClusterModel
import Dispatch
import Glibc
package import HighAvailability
import Synchronization

/// Keeps the decisions that changed something on disk, so that last night's failover can be told after a restart.
///
/// One JSON object a line, in two files that take turns. Nothing waits for it, and a power cut may cost its last lines.
package final class DecisionJournal: Sendable {
    /// Of each file, in bytes: some 2000 decisions.
    static let limit = 512 << 10
    /// While the disk does not answer.
    private static let mostWaiting = 1000
    /// A failover is over by then, and does not share the disk with its own story.
    private static let delay = DispatchTimeInterval.seconds(1)

    private let state: StateDirectory
    private let queue = DispatchQueue(label: "matriarch.journal")
    private let waiting = Mutex<[Decision]>([])

    init(_ state: StateDirectory) {
        self.state = state
    }

    package func add(_ decision: Decision) {
        guard decision.weight != .routine else { return }
        let isFirst = waiting.withLock { waiting in
            if waiting.count < Self.mostWaiting { waiting.append(decision) }
            return waiting.count == 1
        }
        if isFirst { queue.asyncAfter(deadline: .now() + Self.delay) { self.write() } }
    }

    /// Writes what is waiting.
    func flush() async {
        await withCheckedContinuation { waiter in queue.async { waiter.resume(returning: self.write()) } }
    }

    /// Oldest first. A damaged line is left out.
    package func read() async -> [JSONValue] {
        await withCheckedContinuation { waiter in
            queue.async { [self] in
                write()
                let lines = ["decisions.old", "decisions"].flatMap { name in
                    (state.read(name) ?? []).suffix(Self.limit * 3 / 2).split(separator: UInt8(ascii: "\n"))
                }
                waiter.resume(returning: lines.compactMap { try? JSONValue.parse(Array($0)) })
            }
        }
    }

    /// If that fails, the log still has the decisions, and a full disk is reported elsewhere.
    private func write() {
        let decisions = waiting.withLock { waiting in
            defer { waiting = [] }
            return waiting
        }
        if decisions.isEmpty { return }
        let descriptor = open(state.path + "/decisions", O_WRONLY | O_APPEND | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { return }
        defer { close(descriptor) }
        // The line before may have been cut off.
        let bytes = Array(decisions.map { "\n" + $0.json.serialized() }.joined().utf8)
        _ = Glibc.write(descriptor, bytes, bytes.count)
        if lseek(descriptor, 0, SEEK_END) > Self.limit { state.move("decisions", "decisions.old") }
    }
}
