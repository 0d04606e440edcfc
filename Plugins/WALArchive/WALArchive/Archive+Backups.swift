import ClusterModel
import Logging
import PluginInterfaces

/// Base backups beside the WAL.
extension Archive {
    private static let patience = Duration.seconds(60)

    func copy(_ name: String, of systemIdentifier: String, to path: String) async throws(PluginFailure) -> Bool {
        guard let name = ArchivedName(name), let identifier = UInt64(systemIdentifier) else { return false }
        return try await place.fetch(name, to: path, of: identifier)
    }

    func makeBackup(_ order: BackupOrder, _ context: JobContext) async throws(PluginFailure) -> BaseBackup {
        try await BackupMaker(roots: roots, maximumRate: maximumRate).make(order, context)
    }

    func verify(_ backup: BaseBackup, _ context: JobContext) async throws(PluginFailure) {
        let place = try cluster(of: backup).place(of: backup.name)
        try await BackupMaker.check(backup, at: place, roots.form, context)
    }

    func restore(_ backup: BaseBackup, _ context: JobContext) async throws(PluginFailure) {
        let cluster = try cluster(of: backup)
        let all = try await onDisk { _ throws(PluginFailure) in try cluster.listBackups() }
        try await BackupRestore(backup, cluster, among: all).run(context)
    }

    func protect(_ backup: BaseBackup) async {
        guard let place = try? cluster(of: backup).place(of: backup.name) else { return }
        let reader = BackupReader(backup: place)
        repeat {
            try? await onDisk { _ in reader.renew() }
        } while (try? await Task.sleep(for: .seconds(20), tolerance: .seconds(5))) != nil
        // Not in this task, which is cancelled.
        await Task { try? await onDisk { _ in reader.remove() } }.value
    }

    /// Restores a backup for a recovery that the agent runs, and protects it for as long as that fetches WAL.
    func restoreForRecovery(_ backup: BaseBackup, _ context: JobContext) async throws(PluginFailure) {
        try await protecting(backup) { () throws(PluginFailure) in
            try await restore(backup, context)
            let reader = BackupReader(backup: try cluster(of: backup).place(of: backup.name))
            try await onDisk { [data = context.dataDirectory] _ throws(PluginFailure) in try reader.handOver(to: data) }
        }
    }

    func remove(_ backups: [BaseBackup], _ context: JobContext) async throws(PluginFailure) -> Int {
        guard let first = backups.first else { return 0 }
        let cluster = try cluster(of: first)
        let places = backups.map { cluster.place(of: $0.name) }
        // From here on they are not complete, even if the rest is interrupted.
        for place in places {
            try await onDisk { _ throws(PluginFailure) in try removeFile("\(place)/\(BackupRecord.file)") }
        }
        let areGone = await BackupMaker.remove(places, context)
        let count = try await removeUnneededWAL(of: first.systemIdentifier, isDry: false, context)
        guard areGone else { throw PluginFailure("some files of the expired backups are left in \(cluster.backups)") }
        return count
    }

    func removeUnneededWAL(
        of systemIdentifier: String, isDry: Bool, _ context: JobContext
    ) async throws(PluginFailure) -> Int {
        guard let root = roots.wal else { return 0 }
        let cluster = try roots.cluster(systemIdentifier)
        let flow = ArchiveFlow()
        return try await flow.watch(root) { isCancelled throws(PluginFailure) in
            try cluster.removeUnneededWAL(isDry: isDry, flow, context, isCancelled)
        }
    }

    /// Throws if recovery from this backup would end before the target because WAL is missing.
    func requireWAL(
        after backup: BaseBackup, upTo target: RestoredCluster.Target, on timeline: Timeline?, _ logger: Logger
    ) async throws(PluginFailure) {
        let cluster = try cluster(of: backup)
        let listed = try await onDisk { _ throws(PluginFailure) in
            try cluster.archivedWAL(on: timeline, since: backup.timeline)
        }
        guard let wal = listed else { return }
        let missing = wal.missing(from: backup.end, of: backup.timeline, on: timeline)
        if target != .immediate, let first = missing.first, first.hasSuffix(".history") {
            throw PluginFailure("\(first) is missing from the archive, so recovery would follow an old timeline")
        }
        switch target {
        case .immediate: return
        case .position(let position):
            if let end = wal.end(on: timeline), position > end {
                throw PluginFailure(
                    "the archive ends at WAL position \(end), before the target \(position). If the original cluster is "
                        + "running, run `select pg_switch_wal()` on its primary to archive the latest WAL. Otherwise set "
                        + "an earlier target, or none")
            }
            let size = wal.segmentSize ?? 16 << 20
            let first = missing.first.flatMap { WALSegment(named: $0, size: size) }
            guard let first, first.start <= position else { return }
            throw PluginFailure(
                "\(first.name) is missing from the archive: recovery can go only up to \(first.start)")
        case .latest:
            guard let first = missing.first else { return }
            throw PluginFailure(
                "\(first) is missing from the archive, so recovery would end there although there is later WAL: begin with a newer "
                    + "backup, or set a target before the gap")
        case .time, .unknown:
            // PostgreSQL itself fails if it does not reach the target.
            if let first = missing.first {
                logger.warning("\(first) is missing from the archive: recovery can go only up to it")
            }
        }
    }

    private func cluster(of backup: BaseBackup) throws(PluginFailure) -> ClusterDirectory {
        try roots.cluster(backup.systemIdentifier)
    }

    func onDisk<Value: Sendable>(
        _ work: @escaping @Sendable (ArchiveRoots) throws(PluginFailure) -> Value
    ) async throws(PluginFailure) -> Value {
        try await inTime(Self.patience, roots.backups ?? roots.wal ?? "") { [roots] () throws(PluginFailure) in
            try work(roots)
        }
    }
}

extension JobContext {
    /// The cluster's latest timeline; nil if it is the archive's newest.
    var clusterTimeline: Timeline? { foreignTimeline.map { Timeline(max(2, $0.number) - 1) } }
}
