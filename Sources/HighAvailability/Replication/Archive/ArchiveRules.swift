package import ClusterModel

/// The archive is one more consumer of WAL: no member removes a segment before the archive is known to have it.
///
/// The leader publishes how far it has archived, and standbys retain the rest with a slot. A new leader gives that rest to its
/// archiver. A file that the archiver cannot finish, or that is about to leave `pg_wal`, is copied, and the agent archives the copy.
package enum ArchiveRules {
    /// How many copies a member keeps: 2 GB of segments of the usual size.
    package static let mostCopies = 128
    /// How long a new leader waits for its predecessor's last `archive_command`, and so does that member's shutdown.
    package static let commandLimit: Duration = .seconds(90)

    /// What to do next on a member whose PostgreSQL is running.
    static func next(_ world: World) -> ArchiveWork? {
        let ledger = world.archiveLedger
        guard let data = ledger.survey, let mode = world.sample?.archiveMode else { return nil }
        let needless = data.kept.filter { mode == .off || ledger.isArchived($0) }
        if !needless.isEmpty { return .discard(needless.sorted()) }
        if mode == .off { return nil }
        let ready = data.names(.ready)
        let finished =
            ready.filter { ledger.isArchived($0) || ledger.mayPass($0) && data.kept.contains($0) }
            + data.names(.unmarked).filter(data.isAbandoned)
        if !finished.isEmpty { return .mark(finished, .done) }
        let refused = data.files.keys.filter(ledger.isRefused)
        let endangered = Set(refused + leftToOthers(world, data)).subtracting(data.kept).sorted()
        let room = mostCopies - data.kept.count
        if !endangered.isEmpty, room > 0 { return .keep(Array(endangered.prefix(room))) }
        return unblock(world, data, ready) ?? inherit(world, data) ?? deliver(world, data)
    }

    /// The segments in `pg_wal` that the leader does not archive.
    private static func leftToOthers(_ world: World, _ data: WALSurvey) -> [String] {
        let ledger = world.archiveLedger
        guard let gaps = ledger.progress?.gaps, !gaps.isEmpty else { return [] }
        // A standby's control file lags behind its replay.
        let end = data.segmentStart(max(data.end, (data.isPrimary ? nil : world.sample?.replayLSN) ?? .zero))
        let complete = data.ranges(of: data.files.keys).intersection(RangeSet(.zero..<end))
        return data.names(in: gaps.intersection(complete), limit: mostCopies).filter { data.files[$0] != .ready }
    }

    /// PostgreSQL's archiver never passes a file that fails. The archive may have it already, whole or torn.
    private static func unblock(_ world: World, _ data: WALSurvey, _ ready: [String]) -> ArchiveWork? {
        let ledger = world.archiveLedger
        guard let name = data.failing, ready.contains(name), let tried = ledger.attempts[name], !ledger.mayPass(name),
            !isPredecessorActive(world)
        else { return nil }
        if data.canReadBack, world.now >= tried.nextAt { return .readBack(name) }
        if !tried.isDifferent, let probedAt = ledger.probedAt, world.now - probedAt < ArchiveLedger.retryInterval {
            return nil
        }
        // Only the success of another file shows that the archive works. It cannot have this timeline's yet. A full disk tears
        // each file that is tried, so they are the same two, and one more each time that the wait has doubled.
        let own = TimelineAncestry.fileName(data.history.timeline)
        let others = ready.filter { $0 != name }
        let probes = others.filter { $0 >= own } + others.filter { $0 < own }.reversed()
        let periods = UInt64(max(0, (world.now - tried.since).components.seconds / 300))
        return probes.prefix(2 + 64 - periods.leadingZeroBitCount).lazy.compactMap { attempt($0, world, data) }.first
    }

    private static func isPredecessorActive(_ world: World) -> Bool {
        world.archiveLedger.leadsSince.map { world.now - $0 < commandLimit } == true
            && world.otherMembers.contains { $0.archive?.isActive == true }
    }

    /// A new leader's archiver gets the segments that its predecessor has not archived, except those of which it keeps copies.
    private static func inherit(_ world: World, _ data: WALSurvey) -> ArchiveWork? {
        let ledger = world.archiveLedger
        guard !isPredecessorActive(world) else { return nil }
        let names = data.names(in: world.inheritedWAL, limit: 1024).filter {
            data.files[$0] != nil && data.files[$0] != .ready && !ledger.isRefused($0) && !data.kept.contains($0)
        }
        // Not every command refuses to overwrite a file.
        let checked = names.prefix { !data.canReadBack || ledger.attempts[$0]?.isAbsent == true }
        return checked.isEmpty ? names.first.map(ArchiveWork.readBack) : .mark(Array(checked), .ready)
    }

    /// The agent archives the copies and the history files, and looks for lost segments.
    private static func deliver(_ world: World, _ data: WALSurvey) -> ArchiveWork? {
        let ledger = world.archiveLedger
        var names = data.kept.filter { name in
            if data.isPrimary, data.files[name] == .ready { return false }
            guard let range = data.range(of: name), let published = world.view?.status?.archive else { return true }
            guard let progress = ledger.progress else { return published.systemIdentifier != data.systemIdentifier }
            if range.lowerBound < progress.position { return true }
            return ledger.leadsSince != nil && !isPredecessorActive(world)
        }
        // A standby that finds a placeholder, and not the history of the timeline behind it, does not start.
        if data.files[TimelineAncestry.fileName(data.history.timeline)] != .ready, !isPredecessorActive(world) {
            names.formUnion(ledger.histories)
        }
        func nextAt(_ name: String) -> Instant { ledger.attempts[name]?.nextAt ?? .distantPast }
        let steps = names.sorted { (nextAt($0), $0) < (nextAt($1), $1) }.compactMap { attempt($0, world, data) }
        if let step = steps.first(where: { if case .archive = $0 { true } else { false } }) ?? steps.first {
            return step
        }
        guard data.canReadBack else { return nil }
        return data.names(in: world.lostWAL, limit: 16).first { world.now >= nextAt($0) }.map(ArchiveWork.readBack)
    }

    /// The next step to archive a file; nil during the pause after a failure.
    private static func attempt(_ name: String, _ world: World, _ data: WALSurvey) -> ArchiveWork? {
        let tried = world.archiveLedger.attempts[name]
        if world.now >= tried?.nextAt ?? .distantPast { return data.canReadBack ? .readBack(name) : .archive(name) }
        return tried?.isAbsent == true ? .archive(name) : nil
    }

    /// The files to copy before stopped data becomes a standby, is rewound or is replaced.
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
        let own = data.isPrimary ? data.segmentStart(data.history.steps.last?.switchpoint ?? .zero) : LSN(.max)
        return (data.names(.ready) + data.names(.done) + data.names(.unmarked)).filter { name in
            guard WALSegment(named: name, size: data.segmentSize) != nil else { return data.files[name] == .ready }
            guard let range = followed.range(of: name), progress?.archived.contains(range.lowerBound) != true else {
                return false
            }
            if data.files[name] == .ready { return true }
            return progress != nil && data.range(of: name) != nil && range.upperBound <= min(own, data.end)
        }
    }
}

extension World {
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
        let kept = otherMembers.compactMap { $0.archive?.on(data)?.kept } + [data.ranges(of: data.kept)]
        return kept.reduce(progress.gaps.subtracting(RangeSet(.zero..<progress.backup))) { $0.subtracting($1) }
    }

    /// From where this server's slot retains WAL for the archive; nil if it needs no such slot.
    ///
    /// - Returns: also whether that is later than it should be, because of the limit.
    var archiveRetention: (position: LSN, isLimited: Bool)? {
        guard settings.slots.isOn, let sample, sample.archiveMode == .on, !isStandbyCluster else { return nil }
        let slot = sample.slots.first { $0.name == ArchiveProgress.slot }
        guard let data = archiveLedger.survey, data.isPrimary != sample.isInRecovery else {
            return slot.map { _ in (.zero, false) }
        }
        var wanted = slot?.restartLSN
        if data.isPrimary {
            // Its archiver retains what it has been given.
            let unsafe = data.ranges(of: Set(data.names(.done) + data.names(.unmarked)).subtracting(data.kept))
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
        return (max(wanted, oldest), wanted < oldest)
    }
}
