import Glibc
import PluginInterfaces

/// What was read from the files and directories of an archive that have not changed since. Blocks.
///
/// A change can go unnoticed: NFS caches attributes, and some file systems keep no times for directories. So nothing is
/// remembered for long, and nothing may be deleted or called missing because of what is remembered.
struct ListingMemory<Value: Sendable>: Sendable {
    static var longest: Duration { .seconds(600) }
    /// A second change within one tick of a file system's clock leaves the times as they are. The coarsest tick is 2 s.
    static var settling: Int { 5 }

    private struct Stamp: Equatable {
        var device: dev_t
        var inode: ino_t
        var size: Int
        var changed: Duration
        var modified: Duration

        init?(_ path: String) {
            var facts = stat()
            guard stat(path, &facts) == 0 else { return nil }
            device = facts.st_dev
            inode = facts.st_ino
            size = facts.st_size
            changed = Duration(facts.st_ctim)
            modified = Duration(facts.st_mtim)
        }
    }

    private struct Entry {
        var stamp: Stamp
        var value: Value
        var until: ContinuousClock.Instant
        var pass: Int
    }

    private var entries: [String: Entry] = [:]
    private var pass = 0
    private var now = ContinuousClock.now
    private var wall = 0

    /// Begins a pass over the archive, and forgets what is too old. Before the first, nothing is remembered.
    ///
    /// - Parameter wall: in seconds since 1970.
    mutating func beginPass(at now: ContinuousClock.Instant, wall: Int) {
        for (path, entry) in entries where entry.until <= now { entries[path] = nil }
        pass += 1
        self.now = now
        self.wall = wall
    }

    mutating func value(at path: String, read: () throws(PluginFailure) -> Value) throws(PluginFailure) -> Value {
        // Before the reading, so that a change during it shows next time.
        guard pass > 0, let stamp = Stamp(path) else { return try read() }
        if let entry = entries[path], entry.stamp == stamp { return entry.value }
        entries[path] = nil
        let value = try read()
        if abs(wall - Int(stamp.modified.components.seconds)) > Self.settling {
            // Not all at the same time.
            let until = now + Self.longest * Double.random(in: 0.5...1)
            entries[path] = Entry(stamp: stamp, value: value, until: until, pass: pass)
        }
        return value
    }

    /// Has this read again, unless this pass has read it. Returns whether it was remembered from an earlier one.
    mutating func doubt(_ path: String) -> Bool {
        guard let entry = entries[path], entry.pass != pass else { return false }
        forget(path)
        return true
    }

    mutating func forget(_ path: String) {
        entries[path] = nil
    }
}
