import Glibc
import Synchronization

/// Tells when a file in a directory itself was written, such as `postmaster.pid`.
final class DirectoryEvents: Sendable {
    /// Readable when there are events; -1 if the kernel gives none, for example because too many programs use them.
    let descriptor = inotify_init1(Int32(IN_CLOEXEC) | Int32(IN_NONBLOCK))
    private let watch = Mutex<Int32>(-1)

    deinit {
        if descriptor >= 0 { close(descriptor) }
    }

    /// Watches the directory that has this path now. To be repeated: a new copy of the data is another directory.
    func follow(_ path: String) {
        guard descriptor >= 0 else { return }
        let new = inotify_add_watch(descriptor, path, UInt32(IN_CLOSE_WRITE) | UInt32(IN_MOVED_TO))
        watch.withLock { watch in
            // Adding the same directory again returns the same number.
            if watch >= 0, watch != new { inotify_rm_watch(descriptor, watch) }
            watch = new
        }
    }

    /// The names of the files that were written since the last call.
    func takeNames() -> [String] {
        let header = MemoryLayout<inotify_event>.size
        var names: [String] = []
        var buffer = [UInt8](repeating: 0, count: 1 << 16)
        while case let count = read(descriptor, &buffer, buffer.count), count > 0 {
            var offset = 0
            while offset + header <= count {
                let event = buffer.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: offset, as: inotify_event.self) }
                let end = min(count, offset + header + Int(event.len))
                names.append(String(decoding: buffer[(offset + header)..<end].prefix { $0 != 0 }, as: UTF8.self))
                offset = end
            }
        }
        return names
    }
}
