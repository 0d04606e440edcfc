package import ClusterModel

/// The WAL that a member saves outside of `pg_wal` until it is archived.
package enum WALCopies {
    /// How many files a member copies: 2 GB of segments of the usual size.
    package static let most = 128

    /// How many more files can be copied, so that some space stays free. The disk may be that of `pg_wal`.
    package static func room(_ data: WALSurvey, leaving reserve: UInt64) -> Int {
        let spare = data.freeForCopies - min(data.freeForCopies, max(reserve, 4 * data.segmentSize))
        return max(0, min(most - data.kept.count, Int(clamping: spare / data.segmentSize)))
    }

    /// The room on stopped data, which has to receive WAL again afterwards.
    package static func room(beforeStart data: WALSurvey) -> Int {
        room(data, leaving: min(data.freeForCopies / 2, 1 << 30))
    }

    /// The files to move out of `pg_wal` instead of copying them. That takes no space, and is done only if not all copies fit.
    ///
    /// - Parameter needed: from where a recovery, a rewind or a slot reads the WAL.
    package static func toMove(_ names: [String], _ data: WALSurvey, needed: LSN) -> [String] {
        guard names.count > room(beforeStart: data) else { return [] }
        return names.filter { name in data.range(of: name).map { $0.upperBound <= needed } == true }
    }

    /// The files to save before stopped data becomes a standby, is rewound or is replaced.
    ///
    /// - Parameters:
    ///   - leader: the history of the server that it is to follow; nil if the data and its slot stay as they are. WAL that this
    ///     history lacks is not archived, because another standby might replay it.
    ///   - published: what the key `status` says.
    package static func toKeep(_ data: WALSurvey, leader: TimelineAncestry?, published: ArchiveProgress?) -> [String] {
        guard let leader else { return data.isPrimary ? data.names(.ready) : [] }
        var followed = data
        followed.history = leader
        let progress = published?.on(followed)
        let own = data.isPrimary ? data.timelineStart : LSN(.max)
        return (data.names(.ready) + data.names(.done) + data.names(.unmarked)).filter { name in
            guard WALSegment(named: name, size: data.segmentSize) != nil else { return data.files[name] == .ready }
            guard let range = followed.range(of: name) else { return false }
            let isQueued = data.files[name] == .ready
            if let progress, progress.archived.contains(range.lowerBound) {
                return isQueued && data.isPrimary && progress.presumes(name, of: followed)
            }
            if isQueued { return true }
            return progress != nil && data.range(of: name) != nil && range.upperBound <= min(own, data.end)
        }
    }
}
