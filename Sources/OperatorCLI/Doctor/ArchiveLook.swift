import ClusterModel
import Glibc
import PluginInterfaces
import PostgresControl
import SystemServices

/// What `doctor` knows about the archive of `wal_archive`.
struct ArchiveFacts: Hashable, Sendable {
    var content = ArchiveContent()
    /// The time of the last commit in the archived WAL; nil if it is not known.
    var lastCommit: WallTime?
    /// The mount point of a file system that should contain the archive but is not mounted.
    var unmounted: String?
}

/// Collects the facts about the archive.
enum ArchiveLook {
    static func facts(_ site: BackupSite) async throws -> ArchiveFacts {
        let (content, foreign) = try await site.ownContent()
        var facts = ArchiveFacts(content: content)
        let directories = facts.content.directories
        facts.unmounted = try await blocking { () throws(PostgresError) in
            guard let table = try? Files.readText("/etc/fstab"), let mounts = try Files.readText("/proc/self/mounts")
            else { return nil }
            return directories.compactMap { unmounted(for: Files.resolved($0), fstab: table, mounts: mounts) }.first
        }
        if let backup = facts.content.backups.newest, let scratch = try? Files.temporaryDirectory("matriarch-doctor") {
            defer { rmdir(scratch) }
            var context = site.context(scratch)
            context.foreignTimeline = foreign
            facts.lastCommit = try await site.archive.lastCommit(of: backup, context)
        }
        return facts
    }

    /// The mount point that `/etc/fstab` has for a directory, if the directory is on the file system below it instead.
    static func unmounted(for directory: String, fstab: String, mounts: String) -> String? {
        func mountPoint(in table: String) -> String {
            let points = table.split(separator: "\n").compactMap { line -> String? in
                let fields = line.split { $0 == " " || $0 == "\t" }
                guard fields.count > 2, !fields[0].hasPrefix("#"), fields[1].hasPrefix("/") else { return nil }
                return fields[1].replacing(#"\040"#, with: " ").split(separator: "/").map { "/" + $0 }.joined()
            }
            return points.filter { (directory + "/").hasPrefix($0 + "/") }.max { $0.count < $1.count } ?? ""
        }
        let configured = mountPoint(in: fstab)
        return mountPoint(in: mounts).count < configured.count ? configured : nil
    }
}
