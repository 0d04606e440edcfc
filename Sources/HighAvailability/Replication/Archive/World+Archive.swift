import ClusterModel

/// What the slot for the archive retains.
struct ArchiveRetention: Hashable, Sendable {
    var position: LSN
    /// Whether that is later than it should be, because of the limit.
    var isLimited = false
    var isHalfUsed = false
}

extension World {
    /// Whether PostgreSQL runs an archiver on this data.
    func hasArchiver(_ data: WALSurvey) -> Bool { data.isPrimary || sample?.archiveMode == .always }

    /// Whether the leader, another member, has a copy of this segment.
    func isKeptByLeader(_ name: String) -> Bool {
        guard isLedByOther, let data = archiveLedger.survey, let range = data.range(of: name) else { return false }
        return view?.leaderMember?.archive?.on(data)?.kept.contains(range.lowerBound) == true
    }

    /// Files that the archive should have. If `restore_command` fetches one of them, it works.
    var archivedSamples: [String] {
        guard let timeline = sample?.timeline else { return [] }
        let history = timeline.number > 1 ? [TimelineAncestry.fileName(timeline)] : []
        guard let data = archiveLedger.survey else { return history }
        let archived = archiveLedger.progress?.archived ?? data.ranges(of: data.names(.done))
        guard let end = archived.ranges.last?.upperBound, end > .zero else { return history }
        return history + data.names(in: RangeSet(LSN(end.bytes - 1)..<end), limit: 1)
    }

    /// The WAL of earlier timelines that this leader has yet to archive.
    var inheritedWAL: RangeSet<LSN> {
        guard archiveLedger.leadsSince != nil, let progress = archiveLedger.progress, let data = archiveLedger.survey,
            let fork = data.history.steps.last.map({ data.segmentStart($0.switchpoint) }), progress.position < fork
        else { return RangeSet() }
        return RangeSet(progress.position..<fork).subtracting(progress.archived)
    }

    /// The WAL after the newest backup that neither the archive nor a running member is known to have. Only the leader tells.
    var lostWAL: RangeSet<LSN> {
        guard archiveLedger.leadsSince != nil, let progress = archiveLedger.progress, let data = archiveLedger.survey
        else { return RangeSet() }
        let kept =
            otherMembers.compactMap { $0.archive?.on(data)?.kept } + [data.ranges(of: data.kept), archiveLedger.found]
        return kept.reduce(progress.gaps.subtracting(RangeSet(.zero..<progress.backup))) { $0.subtracting($1) }
    }

    /// From where this server's slot retains WAL for the archive; nil if it needs no such slot.
    var archiveRetention: ArchiveRetention? {
        guard settings.slots.isOn, let sample, sample.archiveMode == .on, !isStandbyCluster else { return nil }
        let slot = sample.slots.first { $0.name == ArchiveProgress.slot }
        guard let data = archiveLedger.survey, data.isPrimary != sample.isInRecovery else {
            return slot.map { _ in ArchiveRetention(position: .zero) }
        }
        var wanted = slot?.restartLSN
        if data.isPrimary {
            // Its archiver retains what it has been given.
            let outside = archiveLedger.busy.union(data.names(.done) + data.names(.unmarked))
            let unsafe = data.ranges(of: outside.subtracting(data.kept))
            if archiveLedger.leadsSince != nil, inheritedWAL.isDisjoint(unsafe) { return nil }
        } else if let status = view?.status {
            guard let progress = archiveLedger.progress ?? status.archive else { return nil }
            let uncopied = progress.gaps.intersection(data.ranges(of: Set(data.files.keys).subtracting(data.kept)))
            wanted = uncopied.ranges.first?.lowerBound ?? progress.position
        }
        guard let wanted else { return nil }
        let retained = slot.map(sample.walKept) ?? 0
        let limit = max(4 * data.segmentSize, min(data.free / 2 + retained / 2, (sample.slotLimit ?? .max) / 4 * 3))
        let oldest = LSN(sample.position.bytes - min(sample.position.bytes, limit))
        return ArchiveRetention(
            position: max(wanted, oldest), isLimited: wanted < oldest,
            isHalfUsed: sample.position.bytes(aheadOf: wanted) > limit / 2)
    }
}
