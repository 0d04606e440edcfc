import ClusterModel
import Glibc
import Logging
import PluginInterfaces

/// The removal of WAL. It reads the directories itself, because nothing that is remembered may decide it.
extension ClusterDirectory {
    /// Removes the WAL that no backup needs, the oldest first, so that an interruption leaves no gap.
    ///
    /// - Parameter isDry: whether the files are only counted.
    /// - Returns: how many files went.
    func removeUnneededWAL(
        isDry: Bool, _ flow: ArchiveFlow, _ context: JobContext, _ isCancelled: () -> Bool
    ) throws(PluginFailure) -> Int {
        guard let path = wal else { return 0 }
        func list(_ directory: String) throws(PluginFailure) -> [String] {
            try flow.touching { () throws(PluginFailure) in try fileNames(in: directory) ?? [] }.sorted()
        }
        let directories = try list(path).filter { $0.utf8.count == 16 }
        var size: UInt64?
        for directory in directories where size == nil {
            let names = try list("\(path)/\(directory)").compactMap(ArchivedName.init(file:)).filter(\.isSegment)
            size = try flow.touching { segmentSize(names, in: path) }
        }
        guard let size else { return 0 }
        // It stays even if the backup begins after it, because an archive without WAL looks like one that is not mounted.
        var newest: String?
        for directory in directories.reversed() where newest == nil {
            newest = try list("\(path)/\(directory)").last { ArchivedName(file: $0)?.kind == .segment }
        }
        func oldest() throws(PluginFailure) -> BaseBackup? {
            try flow.touching { () throws(PluginFailure) in try oldestBackup(context.logger) }
        }
        guard let first = try oldest() else { return 0 }
        var count = 0
        for directory in directories where Self.isUnneeded(directory + "00000000", size, before: first) {
            // A backup may have begun meanwhile, and one of a standby that lags begins early.
            guard let oldest = try oldest() else { break }
            for file in try list("\(path)/\(directory)")
            where file != newest && Self.isUnneeded(file, size, before: oldest) {
                if isCancelled() { return count }
                count += 1
                if isDry { continue }
                try flow.touching { () throws(PluginFailure) in try removeFile("\(path)/\(directory)/\(file)") }
                if count.isMultiple(of: 1000) {
                    context.progress(JobProgress(step: "removing WAL", doneBytes: UInt64(count) * size))
                }
            }
            // Only if it is empty.
            if !isDry { _ = try flow.touching { rmdir("\(path)/\(directory)") } }
        }
        return count
    }

    /// The backup that needs the earliest WAL; nil if that is not known. Without any, nothing says which WAL is wanted.
    private func oldestBackup(_ logger: Logger) throws(PluginFailure) -> BaseBackup? {
        let backups = try listBackups()
        if let unknown = backups.first(where: { $0.isRunning || $0.isUnreadable }) {
            let state = unknown.isRunning ? "running" : "unreadable"
            logger.warning("no WAL is removed while the backup \(unknown.name) is \(state)")
            return nil
        }
        return backups.filter(\.isComplete).min { $0.start < $1.start }
    }

    /// - Parameter file: may also be the unfinished file of a process that was killed.
    private static func isUnneeded(_ file: String, _ size: UInt64, before oldest: BaseBackup) -> Bool {
        guard ArchivedName(file: file) != nil || file.hasSuffix(".new"),
            let segment = WALSegment(named: file.prefix(24), size: size), let next = segment.next
        else { return false }
        return segment.timeline <= oldest.timeline && next.start <= oldest.start
    }
}
