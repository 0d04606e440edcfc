import ConfigurationTree
import Glibc
import PluginInterfaces

/// A health check for volumes that PostgreSQL needs outside its data directory, such as that of the WAL archive.
///
/// ```yaml
/// health_check:
///   method: mounts
///   mounts:
///     directories: [/mnt/archive, /mnt/import]
/// ```
/// It fails if a volume is not mounted, is read-only, or does not answer within `health_check.timeout`.
struct MountCheckFactory: HealthCheckFactory {
    let name = "mounts"

    func makeCheck(_ section: ConfigurationNode?) throws(ConfigurationComplaints) -> any HealthCheck {
        let path = "health_check.mounts"
        let reader = ConfigurationReader(section ?? ConfigurationNode(.null, at: SourceMark(source: path)), path: path)
        let directories = reader.stringList("directories") ?? []
        if directories.isEmpty { reader.complainMissing("directories", "list the mount points to check") }
        try reader.check()
        return MountCheck(directories: directories)
    }
}

struct MountCheck: HealthCheck {
    let directories: [String]

    /// These calls block if a file server is unreachable. A health check may do that: it has a thread of its own, and
    /// the agent enforces the time limit.
    func check(_ context: HealthCheckContext) async throws(PluginFailure) {
        for directory in directories {
            var own = stat()
            var parent = stat()
            guard stat(directory, &own) == 0, stat("\(directory)/..", &parent) == 0 else {
                let reason = String(cString: strerror(errno))
                throw PluginFailure("cannot access \(directory): \(reason)")
            }
            // A mount point is on another device than its parent. The root directory is its own parent.
            guard own.st_dev != parent.st_dev || own.st_ino == parent.st_ino else {
                throw PluginFailure("\(directory) is not a mount point")
            }
            if access(directory, W_OK) != 0, errno == EROFS { throw PluginFailure("\(directory) is read-only") }
        }
    }
}
