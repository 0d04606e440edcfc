import Glibc

/// File operations that take a loop or a buffer in C. All of them block. After a failure, `errno` has the reason.
public enum SystemFiles {
    /// The first `limit` bytes of a file, as far as they can be read; nil if the file cannot be opened.
    public static func read(_ path: String, limit: Int = .max) -> [UInt8]? {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        var bytes: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: min(limit, 65_536))
        while bytes.count < limit {
            let count = Glibc.read(descriptor, &buffer, min(buffer.count, limit - bytes.count))
            if count < 0, errno == EINTR { continue }
            if count <= 0 { break }
            bytes += buffer[..<count]
        }
        return bytes
    }

    /// Whether a process holds an exclusive `flock` on the file.
    package static func isLocked(_ path: String) -> Bool {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        return flock(descriptor, LOCK_SH | LOCK_NB) != 0
    }

    /// Writes all the bytes; returns false if that fails.
    public static func write(_ bytes: ArraySlice<UInt8>, to descriptor: Int32) -> Bool {
        var rest = bytes
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            if count < 0, errno != EINTR { return false }
            rest = rest.dropFirst(max(0, count))
        }
        return true
    }

    /// The names in a directory, without `.` and `..` and in no order; nil if the directory cannot be read to its end.
    public static func names(in path: String) -> [String]? {
        guard let directory = opendir(path) else { return nil }
        defer {
            let reason = errno
            closedir(directory)
            errno = reason
        }
        var names: [String] = []
        while true {
            // Only `errno` tells a failure, as of a network file system, from the end.
            errno = 0
            guard let entry = readdir(directory) else { return errno == 0 ? names : nil }
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if name != ".", name != ".." { names.append(name) }
        }
    }

    /// The numbers among the names in a directory of `/proc`: processes or threads. Nil if it cannot be opened.
    public static func processIDs(in path: String = "/proc") -> [Int32]? { names(in: path)?.compactMap { Int32($0) } }

    /// The target of a symbolic link; nil if the path is not a link.
    public static func linkTarget(_ path: String) -> String? {
        var buffer = [CChar](repeating: 0, count: Int(PATH_MAX))
        let count = readlink(path, &buffer, buffer.count)
        guard count > 0, count < buffer.count else { return nil }
        return String(decoding: buffer[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }
}
