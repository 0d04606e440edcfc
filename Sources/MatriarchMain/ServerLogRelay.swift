import Dispatch
import Glibc
import Synchronization
import SystemServices

/// Copies what PostgreSQL appends to its log file to standard error, where a container's platform collects it.
///
/// PostgreSQL goes on writing to the file. So a reader that does not read blocks only this thread, and misses the lines that
/// a rotation removes meanwhile.
final class ServerLogRelay: Sendable {
    private let path: String
    private let isClosed = Atomic(false)
    private let wakeUp = DispatchSemaphore(value: 0)
    private let done = DispatchSemaphore(value: 0)

    /// The kernel does not mix so many bytes with another writer's (`PIPE_BUF`).
    private static let piece = 4096

    /// Begins at the file's present end.
    init(of path: String) {
        self.path = path
        var facts = stat()
        let start = stat(path, &facts) == 0 ? facts.st_size : 0
        try? DedicatedThread.start { self.run(from: start) }
    }

    /// Copies the last lines, and waits at most half a second for that.
    func close() {
        isClosed.store(true, ordering: .sequentiallyConsistent)
        wakeUp.signal()
        _ = done.wait(timeout: .now() + .milliseconds(500))
    }

    private func run(from start: off_t) {
        var offset = start
        var isLast = false
        while !isLast {
            _ = wakeUp.wait(timeout: .now() + .milliseconds(250))
            isLast = isClosed.load(ordering: .sequentiallyConsistent)
            copy(from: &offset)
        }
        done.signal()
    }

    /// Copies whole lines, unless one is longer than a piece.
    private func copy(from offset: inout off_t) {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return }
        defer { Glibc.close(file) }
        var buffer = [UInt8](repeating: 0, count: Self.piece)
        var facts = stat()
        while fstat(file, &facts) == 0 {
            // A rotation has emptied the file.
            if facts.st_size < offset { offset = 0 }
            let count = pread(file, &buffer, Self.piece, offset)
            let bytes = buffer.prefix(max(0, count))
            let end =
                bytes.lastIndex(of: UInt8(ascii: "\n")).map { $0 + 1 } ?? (bytes.count == Self.piece ? Self.piece : 0)
            guard end > 0, SystemFiles.write(bytes[..<end], to: STDERR_FILENO) else { return }
            offset += off_t(end)
        }
    }
}
