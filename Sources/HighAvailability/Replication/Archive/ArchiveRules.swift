import ClusterModel

/// The archive is one more consumer of WAL: no member removes a segment before the archive is known to have it.
///
/// The leader publishes how far it has archived, and standbys retain the rest with a slot. A new leader offers that rest to its
/// archiver. A file that the archiver cannot finish, or that is about to leave `pg_wal`, is copied, and the copy is archived later.
/// The agent itself runs `archive_command` only where no archiver runs, so that a host never has two calls at once.
package enum ArchiveRules {
    /// How long a new leader waits for its predecessor's last `archive_command`, and so does that member's shutdown.
    package static let commandLimit: Duration = .seconds(90)
    /// How many files the archiver is offered at once.
    static let batch = 8

    /// What to do next on a member whose PostgreSQL is running.
    static func next(_ world: World) -> ArchiveWork? {
        let ledger = world.archiveLedger
        guard let data = ledger.survey, let mode = world.sample?.archiveMode else { return nil }
        let needless = data.kept.filter { mode == .off || ledger.isArchived($0) }
        if !needless.isEmpty { return .discard(needless.sorted()) }
        if mode == .off { return world.skips.search(world) }
        if let step = release(world, data) ?? protect(world, data) { return step }
        if world.hasArchiver(data), let name = data.blocking { return unblock(name, world, data) }
        return deliver(world, data) ?? searchLost(world, data) ?? world.skips.search(world)
    }

    /// Takes the files out of the archiver's queue that are archived, or that fail alone and have a copy.
    private static func release(_ world: World, _ data: WALSurvey) -> ArchiveWork? {
        let ledger = world.archiveLedger
        let finished = data.names(.ready).filter { name in
            ledger.isArchived(name) || ledger.attempts[name]?.failsAlone == true && data.kept.contains(name)
        }
        let names = finished + data.names(.unmarked).filter(data.isAbandoned)
        return names.isEmpty ? nil : .mark(names, .done)
    }

    /// Copies the files that PostgreSQL might remove before they are archived.
    private static func protect(_ world: World, _ data: WALSurvey) -> ArchiveWork? {
        let refused = data.files.keys.filter(world.archiveLedger.isRefused)
        let endangered = Set(refused + leftToOthers(world, data)).subtracting(data.kept).sorted()
        let room = WALCopies.room(data, leaving: 2 * world.settings.minimumFreeSpace)
        // The copy of a file that holds up the queue frees all others, so only the disk limits it.
        let blocking = endangered.filter { $0 == data.blocking && data.freeForCopies > 2 * data.segmentSize }
        let names = blocking.isEmpty ? Array(endangered.prefix(room)) : blocking
        return names.isEmpty ? nil : .keep(names)
    }

    /// The segments in `pg_wal` that the leader does not archive.
    private static func leftToOthers(_ world: World, _ data: WALSurvey) -> [String] {
        let ledger = world.archiveLedger
        guard let gaps = ledger.progress?.gaps, !gaps.isEmpty else { return [] }
        // A standby's control file lags behind its replay.
        let end = data.segmentStart(max(data.end, (data.isPrimary ? nil : world.sample?.replayLSN) ?? .zero))
        let complete = data.ranges(of: data.files.keys).intersection(RangeSet(.zero..<end))
        return data.names(in: gaps.intersection(complete), limit: WALCopies.most).filter {
            !world.hasArchiver(data) || data.files[$0] != .ready
        }
    }

    // MARK: - A queue that fails

    /// PostgreSQL's archiver never passes a file that fails. The archive may have it already, whole or torn.
    private static func unblock(_ name: String, _ world: World, _ data: WALSurvey) -> ArchiveWork? {
        let attempts = world.archiveLedger.attempts
        guard let tried = attempts[name], !isPredecessorActive(world) else { return nil }
        // The queue retains WAL without a limit, and nothing can hold it up now.
        if world.archiveRetention?.isHalfUsed != false {
            let names = inherited(world, data).filter { !world.archiveLedger.isRefused($0) }
            if !names.isEmpty { return .mark(names, .ready) }
        }
        guard !tried.failsAlone, world.now >= attempts.nextProbeAt else { return nil }
        if data.canReadBack, !tried.isChecked, attempts.mayRead(at: world.now), world.now >= tried.nextAt {
            return .readBack(name)
        }
        return probe(behind: name, world, data)
    }

    /// Only the success of another file shows that the archive works.
    private static func probe(behind name: String, _ world: World, _ data: WALSurvey) -> ArchiveWork? {
        let others = data.names(.ready).filter { $0 != name }
        guard let probe = world.archiveLedger.attempts.probe(behind: name, among: others, at: world.now) else {
            return step(for: Array(due(world, data).prefix(1)), world, data) { .offer($0, past: [name]) }
        }
        return .offer([], past: [name] + others.prefix { $0 != probe })
    }

    private static func isPredecessorActive(_ world: World) -> Bool {
        world.archiveLedger.leadsSince.map { world.now - $0 < commandLimit } == true
            && world.otherMembers.contains { $0.archive?.isActive == true }
    }

    // MARK: - Files outside of the queue

    /// Archives the inherited segments, the copies and the history files.
    private static func deliver(_ world: World, _ data: WALSurvey) -> ArchiveWork? {
        let names = due(world, data)
        guard world.hasArchiver(data) else {
            return step(for: Array(names.prefix(1)), world, data) { .archive($0[0]) }
        }
        let attempts = world.archiveLedger.attempts
        // Many commands accept a file that the archive has. The next leader would have to read all of these back again.
        let equal = names.filter {
            attempts[$0].map { $0.isChecked && $0.finding == .same && $0.failure == nil } == true
        }
        if equal.count >= batch, attempts.mayDelayQueue(at: world.now) {
            return .offer(Array(equal.prefix(batch)), past: [])
        }
        let likely = names.filter { attempts[$0]?.isSuspect != true }
        let mayFail = data.names(.ready).isEmpty || attempts.mayDelayQueue(at: world.now)
        let chosen = likely.isEmpty && mayFail ? names : likely
        return step(for: Array(chosen.prefix(batch)), world, data) { .offer($0, past: []) }
    }

    /// Not every command refuses to overwrite a file, so each is read back before it is archived.
    private static func step(
        for names: [String], _ world: World, _ data: WALSurvey, archiving: ([String]) -> ArchiveWork
    ) -> ArchiveWork? {
        let attempts = world.archiveLedger.attempts
        if data.canReadBack, attempts.mayRead(at: world.now),
            let name = names.first(where: { attempts[$0]?.isChecked != true })
        {
            return .readBack(name)
        }
        let isBlind = !data.canReadBack || attempts.isBlind(at: world.now)
        let allowed = names.filter { name in
            attempts[name]?.isChecked == true
                || isBlind && attempts[name]?.isDifferent != true && !data.placeholders.contains(name)
        }
        return allowed.isEmpty ? nil : archiving(allowed)
    }

    /// The files to try now, those first that have waited longest.
    private static func due(_ world: World, _ data: WALSurvey) -> [String] {
        let attempts = world.archiveLedger.attempts
        var names = Set(copies(world, data))
        if !isPredecessorActive(world) {
            names.formUnion(inherited(world, data))
            // A standby that finds a placeholder, and not the history of the timeline behind it, does not start.
            if data.files[TimelineAncestry.fileName(data.history.timeline)] != .ready {
                names.formUnion(world.archiveLedger.histories)
            }
        }
        names.subtract(world.archiveLedger.equalBacklog?.earlier ?? [])
        // A placeholder could replace the real file.
        if !data.canReadBack { names.subtract(data.placeholders) }
        func order(_ name: String) -> (Int, Instant, String) {
            (data.placeholders.contains(name) ? 1 : 0, attempts[name]?.nextAt ?? .distantPast, name)
        }
        return names.filter { attempts.isDue($0, at: world.now) }.sorted { order($0) < order($1) }
    }

    /// The segments in `pg_wal` that a new leader's predecessor has not archived, except those of which it keeps copies.
    private static func inherited(_ world: World, _ data: WALSurvey) -> [String] {
        data.names(in: world.inheritedWAL, limit: 1024).filter { name in
            data.files[name] != nil && data.files[name] != .ready && !data.kept.contains(name)
        }
    }

    /// The copies that this member has to archive, and not the leader.
    private static func copies(_ world: World, _ data: WALSurvey) -> [String] {
        let ledger = world.archiveLedger
        return data.kept.filter { name in
            if world.hasArchiver(data), data.files[name] == .ready { return false }
            guard let range = data.range(of: name), let published = world.view?.status?.archive else { return true }
            guard let progress = ledger.progress else { return published.systemIdentifier != data.systemIdentifier }
            if range.lowerBound < progress.position { return !world.isKeptByLeader(name) }
            return ledger.leadsSince != nil && !isPredecessorActive(world)
        }
    }

    /// Looks in the archive for the segments that no member has.
    private static func searchLost(_ world: World, _ data: WALSurvey) -> ArchiveWork? {
        let attempts = world.archiveLedger.attempts
        guard data.canReadBack, attempts.mayRead(at: world.now) else { return nil }
        return data.names(in: world.lostWAL, limit: 16).first { !data.has($0) && attempts.isDue($0, at: world.now) }
            .map(ArchiveWork.readBack)
    }
}
