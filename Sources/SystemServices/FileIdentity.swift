import Glibc

/// Identifies a file regardless of its path. An upgrade installs a new file, while running processes keep the old one.
package struct FileIdentity: Hashable, Sendable {
    private let device: dev_t
    private let inode: ino_t

    /// Follows symbolic links, including those in `/proc` that lead to deleted files. Nil if the file is not accessible.
    /// Blocks.
    package init?(_ path: String) {
        var facts = stat()
        guard stat(path, &facts) == 0 else { return nil }
        device = facts.st_dev
        inode = facts.st_ino
    }

    /// Whether a process runs another program than the one at this path. False if that cannot be determined. Blocks.
    package static func process(_ pid: Int32, runsOtherThan path: String) -> Bool {
        guard let running = FileIdentity("/proc/\(pid)/exe"), let installed = FileIdentity(path) else { return false }
        return running != installed
    }
}
