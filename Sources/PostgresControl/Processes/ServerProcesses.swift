import Glibc
import SystemServices

/// PostgreSQL's processes in the process table, with or without a postmaster. Blocks.
package enum ServerProcesses {
    /// Those of this user that work in a data directory.
    package static func find(in dataDirectory: String) -> [Int32] {
        guard let wanted = Files.facts(dataDirectory) else { return [] }
        return (SystemFiles.processIDs() ?? []).filter { pid in
            guard pid > 1, pid != getpid(), let place = Files.facts("/proc/\(pid)/cwd") else { return false }
            return place.device == wanted.device && place.inode == wanted.inode && isPostgres(pid) == true
        }
    }

    /// Nil if the process has exited, or is another user's.
    static func isPostgres(_ pid: Int32) -> Bool? {
        SystemFiles.linkTarget("/proc/\(pid)/exe").map {
            $0.hasSuffix("/postgres") || $0.hasSuffix("/postgres (deleted)")
        }
    }
}
