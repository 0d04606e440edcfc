import Glibc
import SystemServices

/// Finds out whether a process runs another program than the one that is installed. It blocks.
///
/// A package manager replaces a program with a new file, and a running process keeps the old one. Two calls of `stat` notice
/// that. The contents are compared only then, and only once, because the same version may have been installed again.
struct ProgramComparison {
    /// What distinguishes a file from its replacement.
    private struct Identity: Hashable {
        var device: UInt64
        var inode: UInt64
        var size: Int64
        var changed: [Int]

        init?(_ path: String) {
            var facts = stat()
            guard stat(path, &facts) == 0 else { return nil }
            device = UInt64(facts.st_dev)
            inode = UInt64(facts.st_ino)
            size = Int64(facts.st_size)
            changed = [facts.st_mtim.tv_sec, facts.st_mtim.tv_nsec]
        }
    }

    private var last: (running: Identity, installed: Identity, differs: Bool)?

    /// False if either file cannot be examined.
    mutating func differs(process: Int32, from path: String) -> Bool {
        let link = "/proc/\(process)/exe"
        guard let running = Identity(link), let installed = Identity(path), running != installed else { return false }
        if let last, last.running == running, last.installed == installed { return last.differs }
        // A script that starts the real program always differs from it, so that program's own path counts instead.
        if Self.chunk(of: path, at: 0, count: 2) == Array("#!".utf8) {
            let target = SystemFiles.linkTarget(link) ?? ""
            let real = target.hasSuffix(Self.deleted) ? String(target.dropLast(Self.deleted.count)) : target
            return Identity(real).map { $0 != running && compare(link, running, real, $0) } ?? false
        }
        return compare(link, running, path, installed)
    }

    /// What the kernel appends to the path of a program that has been replaced.
    private static let deleted = " (deleted)"

    private mutating func compare(_ link: String, _ running: Identity, _ path: String, _ installed: Identity) -> Bool {
        if let last, last.running == running, last.installed == installed { return last.differs }
        let step = 1 << 20
        let differs =
            running.size != installed.size
            || stride(from: 0, to: Int(clamping: running.size), by: step).contains { offset in
                let old = Self.chunk(of: link, at: offset, count: step)
                let new = Self.chunk(of: path, at: offset, count: step)
                return old.count != new.count || memcmp(old, new, old.count) != 0
            }
        last = (running, installed, differs)
        return differs
    }

    private static func chunk(of path: String, at offset: Int, count: Int) -> [UInt8] {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return [] }
        defer { close(file) }
        return [UInt8](unsafeUninitializedCapacity: count) { buffer, length in
            length = max(0, pread(file, buffer.baseAddress, count, off_t(offset)))
        }
    }
}
