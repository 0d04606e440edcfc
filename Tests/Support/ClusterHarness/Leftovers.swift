import Glibc
import Synchronization
import TestServers

/// What the harness must not leave behind, for the cleanup after a crash or an interruption.
package enum Leftovers {
    private static let known = Mutex<[String: [String]]>([:])
    private static let loopDisks = Mutex<[String: [LoopDisk]]>([:])

    static func register(_ directory: String, disk: String? = nil) {
        known.withLock { $0[directory, default: []] += disk.map { [$0] } ?? [] }
    }

    static func register(_ directory: String, loopDisk: LoopDisk) {
        register(directory)
        loopDisks.withLock { $0[directory, default: []].append(loopDisk) }
    }

    /// Ends a cluster's processes, unmounts its disks and removes its directory.
    static func clean(_ directory: String, disks: [String], keeps: Bool) {
        let loops: [LoopDisk] = loopDisks.withLock { $0[directory] } ?? []
        for disk in loops { disk.release() }
        let _: Void? = try? waitUntil("nothing is left", within: 10) {
            let left = localProcesses(in: directory)
            for pid in left { kill(pid, SIGKILL) }
            return left.isEmpty
        }
        // Also if the directory is kept: their contents stay in its files.
        for disk in loops { disk.detach() }
        loopDisks.withLock { $0[directory] = nil }
        if !keeps {
            for disk in disks { SmallDisk.unmount(disk) }
            removeTree(directory)
        }
        _ = known.withLock { $0.removeValue(forKey: directory) }
    }

    /// The same for every cluster of this process: called when it must end at once.
    package static func cleanAll() {
        for (directory, disks) in known.withLock({ $0 }) { clean(directory, disks: disks, keeps: false) }
    }
}
