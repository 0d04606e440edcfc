import ClusterModel
import PluginInterfaces
import Synchronization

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
            var content = ArchiveContent(in: roots)
            for cluster in try roots.all() {
                if let systemIdentifier, cluster.identifier != systemIdentifier { continue }
                let (backups, wal) = try cluster.content(on: timeline)
                content.add(backups, wal, on: timeline)
                guard let wal else { continue }
                let followed = timeline ?? wal.newestTimeline
                let files = try cluster.historyFiles()
                content.segments = wal.owned(from: .zero, on: followed)
                content.formerTimelines = try wal.branches(off: followed) { other throws(PluginFailure) in
                    try cluster.history(of: other, among: files)
                }
            }
            return content
        }
    }

    /// The agent makes a new `Archive` for each question, so that it has the current keys.
    private static let listing = Mutex(WALListing())

    func overview(of systemIdentifier: String, on timeline: Timeline?) async throws(PluginFailure) -> ArchiveContent {
        try await onDisk { roots throws(PluginFailure) in
            // It is not locked while a disk may hang, and a failure forgets it.
            var listing = Self.listing.withLock { exchange(&$0, with: WALListing()) }
            listing.beginPass()
            let content = try roots.overview(of: systemIdentifier, on: timeline, &listing)
            Self.listing.withLock { $0 = listing }
            return content
        }
    }
}

extension ArchiveRoots {
    /// Blocks.
    func overview(
        of identifier: String, on timeline: Timeline?, _ listing: inout WALListing
    ) throws(PluginFailure) -> ArchiveContent {
        guard let cluster = try all().first(where: { $0.identifier == identifier }) else {
            return ArchiveContent(in: self)
        }
        // A pass doubts each directory at most once.
        while true {
            var content = ArchiveContent(in: self)
            let (backups, wal) = try cluster.content(on: timeline, &listing)
            content.add(backups, wal, on: timeline)
            guard let path = cluster.wal, listing.doubt(content.missing, in: path) else { return content }
        }
    }
}

extension ArchiveContent {
    fileprivate init(in roots: ArchiveRoots) {
        self.init()
        listsWAL = roots.wal != nil
        directories = [roots.wal, roots.backups].compactMap(\.self)
    }

    fileprivate mutating func add(_ backups: [BaseBackup], _ wal: ArchivedWAL?, on wanted: Timeline?) {
        self.backups += backups
        guard let wal else { return }
        let backup = backups.newest
        missing += wal.missing(
            from: backup?.end ?? wal.start ?? .zero, of: backup?.timeline ?? wal.newestTimeline, on: wanted)
        newest = wal.newestSegment?.name
        timeline = wanted ?? wal.newestTimeline
    }
}
