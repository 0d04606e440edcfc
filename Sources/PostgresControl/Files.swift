import Glibc
import SystemServices

/// File operations whose errors include the path. All of them block: call them inside `blocking`.
package enum Files {
    /// The needed part of `stat`'s result.
    package struct Facts: Hashable, Sendable {
        package var isDirectory: Bool
        package var isLink: Bool
        /// Whether it is a regular file.
        var isFile: Bool
        package var mode: UInt32
        package var device: UInt64
        package var inode: UInt64
        package var size: Int64
        package var modified: Int64
        package var owner: UInt32
        /// Its size on disk, in bytes.
        var usage: UInt64
    }

    static func failure(_ what: String, _ path: String, _ code: Int32 = errno) -> PostgresError {
        PostgresError(.file, "cannot \(what) \(path): \(String(cString: strerror(code)))")
    }

    /// Information about a path; nil if it does not exist. Follows links by default.
    package static func facts(_ path: String, followingLinks: Bool = true) -> Facts? {
        var buffer = stat()
        guard (followingLinks ? stat(path, &buffer) : lstat(path, &buffer)) == 0 else { return nil }
        let kind = buffer.st_mode & S_IFMT
        return Facts(
            isDirectory: kind == S_IFDIR, isLink: kind == S_IFLNK, isFile: kind == S_IFREG,
            mode: UInt32(buffer.st_mode & 0o7777),
            device: UInt64(buffer.st_dev), inode: UInt64(buffer.st_ino), size: Int64(buffer.st_size),
            modified: Int64(buffer.st_mtim.tv_sec), owner: buffer.st_uid, usage: UInt64(max(0, buffer.st_blocks)) * 512)
    }

    package static func exists(_ path: String) -> Bool { facts(path, followingLinks: false) != nil }

    /// The first `limit` bytes of a file; nil if it does not exist.
    static func read(_ path: String, limit: Int = 16 << 20) throws(PostgresError) -> [UInt8]? {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else {
            if errno == ENOENT || errno == ENOTDIR { return nil }
            throw failure("read", path)
        }
        defer { close(descriptor) }
        var bytes: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 65536)
        while bytes.count < limit {
            let count = Glibc.read(descriptor, &buffer, min(buffer.count, limit - bytes.count))
            if count < 0 {
                if errno == EINTR { continue }
                throw failure("read", path)
            }
            if count == 0 { break }
            bytes.append(contentsOf: buffer[0..<count])
        }
        return bytes
    }

    package static func readText(_ path: String) throws(PostgresError) -> String? {
        try read(path).map { String(decoding: $0, as: UTF8.self) }
    }

    /// Bytes at an offset; nil if the file does not exist or is too short.
    static func read(_ path: String, at offset: Int64, count: Int) -> [UInt8]? {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        var buffer = [UInt8](repeating: 0, count: count)
        guard pread(descriptor, &buffer, count, off_t(offset)) == count else { return nil }
        return buffer
    }

    /// Replaces a file atomically and durably: temporary file, fsync, rename, fsync of the directory. Does not follow
    /// links.
    package static func replace(_ path: String, with bytes: [UInt8], mode: UInt32) throws(PostgresError) {
        let (descriptor, temporary) = try makeTemporary(for: path, mode)
        // Set the mode again, because the umask may have removed bits.
        guard SystemFiles.write(bytes[...], to: descriptor), fchmod(descriptor, mode_t(mode)) == 0,
            fsync(descriptor) == 0
        else {
            let code = errno
            close(descriptor)
            unlink(temporary)
            throw failure("write", temporary, code)
        }
        close(descriptor)
        guard rename(temporary, path) == 0 else {
            let code = errno
            unlink(temporary)
            throw failure("replace", path, code)
        }
        try syncDirectory(parent(path))
    }

    /// Creates a new file next to the one that it will replace.
    private static func makeTemporary(
        for path: String, _ mode: UInt32
    ) throws(PostgresError) -> (descriptor: Int32, path: String) {
        var temporary = path + ".new"
        unlink(temporary)
        // In a directory such as /tmp, another user's file may have this name, which we cannot remove.
        for _ in 0..<8 {
            let descriptor = open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode_t(mode))
            if descriptor >= 0 { return (descriptor, temporary) }
            guard errno == EEXIST else { break }
            temporary = path + "." + String(UInt64.random(in: .min ... .max), radix: 36) + ".new"
        }
        throw failure("create", temporary)
    }

    /// Replaces the file if its content differs; returns whether it did.
    @discardableResult
    static func replaceIfChanged(_ path: String, with text: String, mode: UInt32) throws(PostgresError) -> Bool {
        try replaceIfChanged(path, with: Array(text.utf8), mode: mode)
    }

    @discardableResult
    static func replaceIfChanged(_ path: String, with bytes: [UInt8], mode: UInt32) throws(PostgresError) -> Bool {
        if let facts = facts(path, followingLinks: false), !facts.isLink, facts.mode == mode, try read(path) == bytes {
            return false
        }
        try replace(path, with: bytes, mode: mode)
        return true
    }

    /// Renames a file durably.
    package static func move(_ from: String, to: String) throws(PostgresError) {
        guard rename(from, to) == 0 else {
            let code = errno
            throw PostgresError(.file, "cannot rename \(from) to \(to): \(String(cString: strerror(code)))")
        }
        try syncDirectory(parent(to))
        if parent(from) != parent(to) { try syncDirectory(parent(from)) }
    }

    /// Removes a file, never a directory; returns whether it existed.
    @discardableResult
    package static func remove(_ path: String) throws(PostgresError) -> Bool {
        if unlink(path) == 0 {
            try syncDirectory(parent(path))
            return true
        }
        if errno == ENOENT { return false }
        throw failure("remove", path)
    }

    /// Creates the missing parent directories of a path.
    package static func makeParents(of path: String) throws(PostgresError) {
        let above = parent(path)
        if facts(above) != nil { return }
        try makeParents(of: above)
        // Another process may create it at the same moment.
        guard mkdir(above, 0o755) == 0 || errno == EEXIST else { throw failure("create", above) }
    }

    package static func makeDirectory(_ path: String, mode: UInt32) throws(PostgresError) {
        if mkdir(path, mode_t(mode)) != 0 {
            let code = errno
            guard code == EEXIST, facts(path)?.isDirectory == true else { throw failure("create", path, code) }
        }
        guard chmod(path, mode_t(mode)) == 0 else { throw failure("set the mode of", path) }
    }

    static func syncDirectory(_ path: String) throws(PostgresError) {
        let descriptor = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw failure("open", path) }
        defer { close(descriptor) }
        // Some file systems cannot sync a directory and return EINVAL, which is harmless.
        if fsync(descriptor) != 0, errno != EINVAL { throw failure("sync", path) }
    }

    /// The names in a directory, sorted; nil if it does not exist.
    package static func list(_ path: String) throws(PostgresError) -> [String]? { try names(in: path)?.sorted() }

    /// The same in no order.
    static func names(in path: String) throws(PostgresError) -> [String]? {
        if let names = SystemFiles.names(in: path) { return names }
        if errno == ENOENT { return nil }
        throw failure("list", path)
    }

    /// The size on disk of a file, or of a directory with its content. Does not follow links.
    package static func diskUsage(_ path: String) -> UInt64 {
        guard let facts = facts(path, followingLinks: false) else { return 0 }
        guard facts.isDirectory else { return facts.usage }
        // Unreadable directories are not counted.
        let names = (try? list(path)) ?? nil
        return (names ?? []).reduce(facts.usage) { $0 + diskUsage(path + "/" + $1) }
    }

    /// The target of a symbolic link; nil if the path is not a link.
    package static func linkTarget(_ path: String) -> String? { SystemFiles.linkTarget(path) }

    /// Replaces a symbolic link atomically and durably, or creates it.
    package static func link(_ path: String, to target: String) throws(PostgresError) {
        let temporary = path + ".new"
        unlink(temporary)
        guard symlink(target, temporary) == 0 else { throw failure("link", path) }
        try move(temporary, to: path)
    }

    /// The path without symbolic links, also if nothing is there yet: data that is moved away leaves links that lead nowhere.
    package static func resolved(_ path: String) -> String { resolved(path, links: 40) }

    private static func resolved(_ path: String, links: Int) -> String {
        if let real = realpath(path, nil) {
            defer { free(real) }
            return String(cString: real)
        }
        let above = parent(path)
        guard links > 0, above != path, path.contains("/") else { return path }
        if let target = linkTarget(path) {
            return resolved(target.hasPrefix("/") ? target : above + "/" + target, links: links - 1)
        }
        let name = path[path.index(after: path.lastIndex(of: "/") ?? path.startIndex)...]
        let real = resolved(above, links: links - 1)
        return (real == "/" ? "" : real) + "/" + name
    }

    /// Whether this user may create files in a directory. A missing one counts, because it can be made.
    static func isWritable(_ directory: String) -> Bool { access(directory, W_OK) == 0 || errno == ENOENT }

    /// Whether another file system begins here. Such a directory can be neither renamed nor removed.
    package static func isMountPoint(_ path: String) -> Bool {
        let text = (try? Files.readText("/proc/self/mountinfo")) ?? nil
        let escaped = path.replacing(" ", with: "\\040")
        return (text ?? "").split(separator: "\n").contains { line in
            line.split(separator: " ").dropFirst(4).first.map { $0 == escaped } ?? false
        }
    }

    /// The parent directory of a path.
    package static func parent(_ path: String) -> String {
        guard let slash = path.lastIndex(of: "/") else { return "." }
        return slash == path.startIndex ? "/" : String(path[..<slash])
    }
}
