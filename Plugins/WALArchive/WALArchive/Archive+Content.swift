import ClusterModel
import PluginInterfaces

/// What the archive has.
extension Archive {
    func content(of systemIdentifier: String?) async throws(PluginFailure) -> ArchiveContent {
        try await content(of: systemIdentifier, on: nil)
    }

    /// - Parameter timeline: the one that recovery is to follow; nil: the newest.
    func content(
        of systemIdentifier: String?, on timeline: Timeline?
    ) async throws(PluginFailure) -> ArchiveContent {
        try await onDisk { roots throws(PluginFailure) in
            var content = ArchiveContent()
            content.listsWAL = roots.wal != nil
            content.directories = [roots.wal, roots.backups].compactMap(\.self)
            for cluster in try roots.all() {
                if let systemIdentifier, cluster.identifier != systemIdentifier { continue }
                let (backups, wal) = try cluster.content(on: timeline)
                content.backups += backups
                guard let wal else { continue }
                let newest = backups.newest
                let start = newest?.end ?? wal.segments.map(\.start).min() ?? .zero
                content.missing += wal.missing(from: start, of: newest?.timeline ?? wal.newestTimeline, on: timeline)
                content.newest = wal.segments.max { ($0.timeline, $0.start) < ($1.timeline, $1.start) }?.name
                content.timeline = timeline ?? wal.newestTimeline
                content.segments = wal.owned(from: .zero, on: timeline ?? wal.newestTimeline)
                content.formerTimelines = wal.branches(off: timeline ?? wal.newestTimeline)
            }
            return content
        }
    }
}
