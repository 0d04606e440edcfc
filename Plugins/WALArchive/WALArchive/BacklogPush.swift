import ClusterModel
import Dispatch
import Glibc
import PluginInterfaces
import Synchronization
import SystemServices

/// Pushes the segments that wait in the archiver's queue behind the one that it has asked for. Blocks.
///
/// They are written together under temporary names, and get their names in order. Their status stays as it is, because
/// `archive_command` may do more than `matriarch wal push`. When the archiver asks for one, a receipt spares the comparison.
struct BacklogPush: Sendable {
    let directory: ArchiveDirectory
    let dataDirectory: String
    let identifier: UInt64

    /// One file for each archive, because `archive_command` may push to several. Its first line is the time until which pushing
    /// ahead rests.
    private var receipts: String {
        "\(dataDirectory)/pg_wal/matriarch_pushed.\(CRC32C.checksum("\(directory.root)/\(directory.scope)".utf8))"
    }

    private var receiptLines: [Substring] {
        String(decoding: SystemFiles.read(receipts, limit: 1 << 17) ?? [], as: UTF8.self).split(separator: "\n")
    }

    /// In seconds. A later end comes from a clock that was set back.
    private static let longestRest = 600

    private var isResting: Bool {
        let now = time(nil)
        return receiptLines.first.flatMap { Int($0) }.map { $0 > now && $0 <= now + Self.longestRest } ?? false
    }

    private func path(_ name: ArchivedName) -> String { "\(dataDirectory)/pg_wal/\(name.text)" }

    private func isReady(_ name: ArchivedName) -> Bool {
        access("\(dataDirectory)/pg_wal/archive_status/\(name.text).ready", F_OK) == 0
    }

    /// Whether this very file was pushed ahead, and its copy is still the one that was written.
    func hasPushed(_ path: String, _ name: ArchivedName) -> Bool {
        guard let source = Self.identity(of: path) else { return false }
        return receiptLines.contains { $0.hasPrefix(source) && String($0) == receipt(name, source: source) }
    }

    private func receipt(_ name: ArchivedName, source: String) -> String? {
        let copy = directory.file(name, of: identifier)
        return Self.identity(of: copy).map { "\(source) \($0) \(copy)" }
    }

    private static func identity(of path: String) -> String? {
        var facts = stat()
        guard stat(path, &facts) == 0 else { return nil }
        return "\(facts.st_ino):\(facts.st_size):\(facts.st_mtim.tv_sec).\(facts.st_mtim.tv_nsec)"
    }

    /// The segments to push after a file that is in the archive now. None unless a primary's archiver has asked for that file.
    func waiting(behind path: String, _ name: ArchivedName, atMost count: Int = 128) -> [ArchivedName] {
        guard getenv("MATRIARCH_PUSH_AHEAD").map({ String(cString: $0) }) != "n", isReady(name), !isResting,
            Self.identity(of: path) == Self.identity(of: self.path(name)),
            access(dataDirectory + "/standby.signal", F_OK) != 0, let size = try? ByteSource(path)?.size
        else { return [] }
        return Array(WorkAhead.segments(after: name, size: size, count: count).prefix(while: isReady))
    }

    struct Pace: Sendable {
        /// How many files are under way together.
        var width: Int
        /// How long one file has taken alone.
        var one: Duration
        /// For how long further files are begun.
        var time: Duration
        /// When those that are still under way are given up.
        var limit: Duration { time * 3 }
    }

    /// Ends at the first file that fails or leaves the queue. The archiver's own call for that file reports the cause.
    ///
    /// If that took longer than one file after another, pushing ahead rests for ten times the difference. So it cannot cost more
    /// than a tenth of the archiver's time.
    func push(_ names: [ArchivedName], during server: ServerRun, _ pace: Pace) {
        let began = ContinuousClock.now
        func goesOn() -> Bool { ContinuousClock.now - began < pace.limit && server.goesOn }
        guard goesOn() else { return }
        let batch = Batch()
        var waiting = names[...]
        var underWay: [(name: ArchivedName, source: String?, written: DispatchSemaphore)] = []
        var lines: [String] = []
        while true {
            while underWay.count < pace.width, ContinuousClock.now - began < pace.time, let name = waiting.popFirst() {
                underWay.append((name, Self.identity(of: path(name)), start(name, in: batch)))
            }
            if underWay.isEmpty { break }
            let (name, source, written) = underWay.removeFirst()
            while written.wait(timeout: .now() + .milliseconds(20)) == .timedOut, goesOn() {}
            guard let source, case .success(let copy)? = batch.take(name), goesOn(), isReady(name),
                Self.identity(of: path(name)) == source,
                (try? directory.finish(copy, from: path(name), name, of: identifier)) != nil
            else { break }
            lines.append(receipt(name, source: source) ?? "")
        }
        batch.end()
        let lost = ContinuousClock.now - began - pace.one * lines.count
        let rest = Int(min(max(0, lost.seconds * 10), Double(Self.longestRest)))
        let text = ([String(time(nil) + rest)] + lines).joined(separator: "\n")
        // Without the receipts, each file is compared with its copy.
        guard let target = try? ByteTarget(receipts, .replacing), (try? target.write(Array(text.utf8))) != nil else {
            return
        }
        _ = try? target.finish()
    }

    private func start(_ name: ArchivedName, in batch: Batch) -> DispatchSemaphore {
        let written = DispatchSemaphore(value: 0)
        batch.threads.enter()
        startBlocking {
            batch.put(name) { () throws(PluginFailure) in
                try directory.write(path(name), name, of: identifier) { batch.isOver }
            }
            written.signal()
            batch.threads.leave()
        }
        return written
    }

    /// The copies that are written, and wait for their names.
    private final class Batch: Sendable {
        typealias Copy = Result<UnnamedFile?, PluginFailure>

        let threads = DispatchGroup()
        /// Nil after the end.
        private let copies = Mutex<[ArchivedName: Copy]?>([:])

        var isOver: Bool { copies.withLock { $0 == nil } }

        func put(_ name: ArchivedName, _ write: () throws(PluginFailure) -> UnnamedFile?) {
            let copy = Result(catching: write)
            copies.withLock { $0?[name] = copy }
        }

        func take(_ name: ArchivedName) -> Copy? { copies.withLock { $0?.removeValue(forKey: name) } }

        /// Removes the copies without a name, and gives the threads a moment to remove theirs.
        func end() {
            _ = copies.withLock { $0.take() }
            _ = threads.wait(timeout: .now() + .seconds(1))
        }
    }
}
