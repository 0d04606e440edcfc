import Glibc
import Synchronization
import TestServers

/// An ext4 file system in a sparse file, which can hang or turn read-only. Only root can make one.
package final class LoopDisk: Sendable {
    private let path: String
    private var image: String { path + ".img" }
    /// After an interruption another thread cleans up. From then on nothing may be frozen or mounted again.
    private let isEnding = Mutex(false)

    /// FIFREEZE and FITHAW of `linux/fs.h`, which Swift does not import.
    private static let freezeRequest: UInt = 0xC004_5877
    private static let thawRequest: UInt = 0xC004_5878

    /// - Parameter path: an empty directory. The file is made beside it.
    init(at path: String) {
        self.path = path
    }

    /// Why such a file system cannot be made or frozen here; nil when it can.
    package static func obstacle() -> String? {
        guard geteuid() == 0 else { return "only root can mount a file system" }
        var template = Array("\(SystemEnvironment.workPlace)/disk.XXXXXX".utf8CString)
        guard let made = mkdtemp(&template) else { return "cannot make a directory" }
        let directory = String(cString: made)
        let disk = LoopDisk(at: "\(directory)/volume")
        Leftovers.register(directory, loopDisk: disk)
        defer { Leftovers.clean(directory, disks: [], keeps: false) }
        do {
            try disk.make(account: nil)
            try disk.freeze()
            return nil
        } catch {
            return "\(error)"
        }
    }

    /// Makes the file system, mounts it and gives it to the account.
    func make(account: String?) throws {
        try makeDirectory(path, account: account)
        try Self.run(["truncate", "-s", "4G", image])
        try Self.run(["mkfs.ext4", "-q", "-F", image])
        try attach()
        try makeDirectory(path, account: account)
    }

    // MARK: Faults

    /// From now on each write waits in the kernel, as on a volume whose storage is unreachable.
    package func freeze() throws {
        try unlessEnding { try control(Self.freezeRequest) }
    }

    /// Freezes it for a time, and returns how long that really took. Writes already wait while the kernel flushes it.
    package func freeze(for seconds: Double) throws -> Double {
        defer { thaw() }
        let began = clockNow()
        try freeze()
        pauseFor(max(0, began + seconds - clockNow()))
        return clockNow() - began
    }

    package func thaw() {
        // It fails only if nothing is frozen or mounted.
        try? control(Self.thawRequest)
    }

    /// From now on each write fails, as after an I/O error with `errors=remount-ro`.
    package func makeReadOnly() throws {
        try Self.run(["mount", "-o", "remount,abort", path])
    }

    /// Unmounts the file system, checks it and mounts it again. No process may use it any more.
    func repair() throws {
        try waitUntil("\(path) is unmounted", within: 60, every: 0.1) { () throws -> Bool in
            try Self.run(["umount", path])
            return true
        }
        // Another mount namespace may still have the aborted file system. A new file gets a new loop device.
        try Self.run(["cp", "--sparse=always", image, image + ".new"])
        try Self.run(["mv", image + ".new", image])
        // 1: errors were corrected.
        try Self.run(["e2fsck", "-y", image], highestStatus: 1)
        try attach()
    }

    // MARK: The end

    /// Thaws it for good. A process that waits for a frozen file system does not end, not even by SIGKILL.
    func release() {
        isEnding.withLock { $0 = true }
        thaw()
    }

    /// The loop device is freed with the last user of the file system.
    func detach() { SmallDisk.unmount(path) }

    // MARK: Commands

    private func attach() throws {
        try unlessEnding { try Self.run(["mount", "-o", "loop,noatime", image, path]) }
    }

    private func unlessEnding(_ body: () throws -> Void) throws {
        try isEnding.withLock { ending in
            if ending { throw SystemFailure("\(path) is being removed") }
            try body()
        }
    }

    private func control(_ request: UInt) throws {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw SystemFailure("cannot open \(path): \(String(cString: strerror(errno)))") }
        defer { close(descriptor) }
        // Without the mount, the request would reach the machine's own file system.
        var own = stat()
        var parent = stat()
        guard fstat(descriptor, &own) == 0, lstat(path + "/..", &parent) == 0, own.st_dev != parent.st_dev else {
            throw SystemFailure("nothing is mounted at \(path)")
        }
        guard ioctl(descriptor, request, Int32(0)) == 0 else {
            throw SystemFailure("cannot freeze or thaw \(path): \(String(cString: strerror(errno)))")
        }
    }

    private static func run(_ words: [String], highestStatus: Int32 = 0) throws {
        let result = try CommandResult.run(words, directory: SystemEnvironment.workPlace, within: 60)
        guard result.status <= highestStatus else {
            throw SystemFailure("\(words.joined(separator: " ")): status \(result.status): \(result.output)")
        }
    }
}
