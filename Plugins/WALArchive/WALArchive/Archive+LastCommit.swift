import ClusterModel
import Glibc
import PluginInterfaces
import Synchronization

/// Finds the time up to which the archive allows a recovery. The time at which a file was archived would not do: the
/// archiver may be hours behind.
extension Archive {
    /// How many of the newest segments are searched.
    private static let searchedSegments = 8

    func lastCommit(of backup: BaseBackup, _ context: JobContext) async throws(PluginFailure) -> WallTime? {
        let cluster = try roots.cluster(backup.systemIdentifier)
        let timeline = context.clusterTimeline
        guard let identifier = UInt64(backup.systemIdentifier),
            let wal = try await onDisk({ _ throws(PluginFailure) in try cluster.archivedWAL(on: timeline) })
        else { return nil }
        let owned = wal.owned(from: .zero, on: timeline ?? wal.newestTimeline)
        for segment in owned.suffix(Self.searchedSegments).reversed() {
            let path = "\(context.dataDirectory)/\(segment.name)"
            defer { unlink(path) }
            guard let name = ArchivedName(segment.name), try await place.fetch(name, to: path, of: identifier) else {
                return nil
            }
            let last = Mutex<String?>(nil)
            let command = PluginCommand(
                context.binary("pg_waldump"), ["--rmgr=Transaction", path], environment: ["LC_ALL": "C", "TZ": "UTC"],
                deadline: .seconds(30))
            let end = await context.run(command) { line in
                if line.contains("desc: COMMIT") { last.withLock { $0 = line } }
            }
            // It may fail at the last record, which continues in the next segment.
            if let line = last.withLock({ $0 }), end != .timedOut { return Self.commitTime(in: line) }
            guard end.isSuccess else { return nil }
        }
        return nil
    }

    /// The time in a line of pg_waldump: `rmgr: Transaction ... desc: COMMIT 2026-01-31 10:00:00.123456 UTC; inval msgs`.
    static func commitTime(in line: String) -> WallTime? {
        guard let zone = line.firstRange(of: " UTC") else { return nil }
        return WallTime.parse(line[..<zone.lowerBound].split(separator: " ").suffix(2).joined(separator: " "))?.time
    }
}
