package import ClusterModel

/// What this member knows to be archived, and what it has tried for the rest.
///
/// There are three proofs: a member's own archiver has finished a file, its agent has, or `restore_command` has returned the same
/// bytes. A status file alone is none, except for the segments that a primary has written itself.
package struct ArchiveLedger: Hashable, Sendable {
    /// The attempts to archive one file.
    struct Attempts: Hashable, Sendable {
        var since: Instant
        var nextAt = Instant.distantPast
        /// Whether `restore_command` has just found nothing.
        var isAbsent = false
        var failure: String?
        var failedAt: Instant?
        /// The archive has other bytes under its name.
        var isDifferent = false
        /// It has failed before and after the success of another file.
        var isUnconfirmed = false

        var isRefused: Bool { isDifferent || isUnconfirmed }
    }

    static let retryInterval: Duration = .seconds(10)

    package private(set) var survey: WALSurvey?
    /// The cluster's progress, with all proofs that this member has heard of; nil if no leader keeps track of it.
    package private(set) var progress: ArchiveProgress?
    /// This member's own proofs.
    private(set) var own: ArchiveProgress?
    /// The proofs for files that the store does not keep track of.
    private(set) var settled: Set<String> = []
    /// The files that were last in this primary's queue.
    private var queued: Set<String> = []
    /// The segments that somebody has removed from the archiver's queue.
    private var removed = RangeSet<LSN>()
    private(set) var attempts: [String: Attempts] = [:]
    /// When a file was last archived.
    private var succeededAt = Instant.distantPast
    /// When the agent last archived a file from the queue, behind one that fails.
    private(set) var probedAt: Instant?
    /// Since when this member has led as a primary; nil if it does not.
    private(set) var leadsSince: Instant?
    /// Whether this leader has begun with its predecessor's WAL.
    private(set) var hasInherited = false
    private var wasStandby = false
    private(set) var work: RunningWork?

    struct RunningWork: Hashable, Sendable {
        var id: EffectID
        var step: ArchiveWork
    }

    package init() {}

    func isArchived(_ name: String) -> Bool {
        settled.contains(name)
            || [progress, own].contains { word in survey.flatMap { word?.has(name, of: $0) } == true }
    }

    func isRefused(_ name: String) -> Bool { attempts[name]?.isRefused == true }

    /// Whether the archiver may go on without a file. While no later one succeeds, a full disk may tear each that it tries.
    func mayPass(_ name: String) -> Bool {
        attempts[name].map { $0.isUnconfirmed || $0.isDifferent && $0.since < succeededAt } == true
    }

    /// Takes up a new survey, and what the store says.
    mutating func note(_ new: WALSurvey, _ world: World) {
        let before = survey
        survey = new
        own = own?.on(new) ?? ArchiveProgress(systemIdentifier: new.systemIdentifier, timeline: new.history.timeline)
        own?.kept = new.ranges(of: new.kept)
        own?.isActive = new.isPrimary && world.isServerUp
        wasStandby = wasStandby || !new.isPrimary && !world.isStandbyCluster
        settled = settled.filter { new.files[$0] != nil || new.kept.contains($0) }
        if new.files.contains(where: { $0.value == .done && before?.files[$0.key] == .ready && !isRefused($0.key) }) {
            succeededAt = world.now
        }
        removed.formUnion(new.ranges(of: new.orphans))
        // The archiver drops an orphan's status when it comes to it, perhaps between two surveys.
        if let before, before.failing != nil, new.failing != nil {
            removed.formUnion(new.ranges(of: before.names(.ready).filter { new.files[$0] == nil }))
        }
        if let name = new.failing, new.files[name] == .ready {
            // The agent never runs the command for this file itself: each could make the other fail.
            let sinceProbe = (world.now + (.zero - new.failedAgo)) - (probedAt ?? world.now)
            var tried = attempts[name] ?? Attempts(since: world.now)
            tried.isUnconfirmed = tried.isUnconfirmed || (.milliseconds(500)...Self.retryInterval).contains(sinceProbe)
            attempts[name] = tried
        }
        // The archive may well have the real history, or another member's end of the segment.
        for name in attempts.keys where isRefused(name) && (new.placeholders.contains(name) || new.isAbandoned(name)) {
            settle(name)
        }
        let leads = new.isPrimary && world.isRunningPrimary && world.term != nil && world.sample?.archiveMode == .on
        // Only a leader knows more than the store.
        let remembered = leadsSince == nil ? nil : progress?.on(new)
        progress = (leads ? remembered : nil) ?? world.view?.status?.archive?.on(new)
        leadsSince = leads ? leadsSince ?? world.now : nil
        hasInherited = hasInherited && leads
        if leads, progress == nil { progress = beginning(new) }
        if new.isPrimary { takeProofs(new) } else { (queued, removed) = ([], RangeSet()) }
        let others = world.otherMembers.compactMap { $0.archive?.on(new) }
        for word in others + [own].compactMap(\.self) {
            progress?.archived.formUnion(word.archived)
            progress?.histories.formUnion(word.histories)
        }
        if leads { advance(new, world.archive.report) }
        attempts = attempts.filter { name, _ in
            !isArchived(name) && (new.range(of: name) != nil || new.files[name] != nil || new.kept.contains(name))
        }
    }

    /// Where the first leader that keeps track begins. Its predecessor may have left WAL, which only a read-back can show.
    private func beginning(_ data: WALSurvey) -> ArchiveProgress {
        let open = data.ranges(of: wasStandby && data.canReadBack ? Array(data.files.keys) : data.names(.ready))
        var first = ArchiveProgress(systemIdentifier: data.systemIdentifier, timeline: data.history.timeline)
        first.position = min(open.ranges.first?.lowerBound ?? data.end, data.segmentStart(data.end))
        first.archived = RangeSet(.zero..<first.position)
        for name in data.names(.done) where name.hasSuffix(".history") && !data.canReadBack {
            first.add(name, of: data)
        }
        return first
    }

    /// PostgreSQL removes a segment of its own timeline only after its archiver has finished it.
    private mutating func takeProofs(_ data: WALSurvey) {
        let start = data.segmentStart(data.history.steps.last?.switchpoint ?? .zero)
        let done = data.ranges(of: data.names(.done))
        let end = max(start, data.segmentStart(data.end), done.ranges.last?.upperBound ?? start)
        var proofs = RangeSet(start..<end).union(data.ranges(of: queued))
        queued = Set(data.names(.ready))
        proofs.subtract(data.ranges(of: data.names(.ready) + data.names(.unmarked) + data.kept).union(removed))
        // A copy that an operator has removed is no proof.
        if leadsSince != nil, let progress { proofs.subtract(progress.gaps) }
        own?.archived.formUnion(proofs)
        let history = TimelineAncestry.fileName(data.history.timeline)
        if data.files[history] == .done, !data.kept.contains(history) { own?.add(history, of: data) }
    }

    /// Moves the position to the first segment that this leader has yet to archive.
    private mutating func advance(_ data: WALSurvey, _ archive: ArchiveReport) {
        guard var next = progress else { return }
        let waiting = Set(data.files.keys).union(data.kept).filter { !(isRefused($0) && data.kept.contains($0)) }
        let open = data.ranges(of: waiting).subtracting(next.archived).subtracting(RangeSet(.zero..<next.position))
        next.position = max(next.position, open.ranges.first?.lowerBound ?? data.segmentStart(data.end))
        let backups = archive.isKnown ? [archive.backupStart ?? .zero] : data.backups
        next.backup = backups.reduce(next.backup, max)
        progress = next
    }

    /// The history files that a primary's agent has yet to archive. PostgreSQL archives only its own, and a
    /// recovery stops searching at the first number without a file.
    var histories: [String] {
        guard let survey, survey.isPrimary else { return [] }
        let own = TimelineAncestry.fileName(survey.history.timeline)
        // Where no leader keeps track, as with `archive_mode = always`, there is only the status.
        return survey.files.filter { name, status in
            name.hasSuffix(".history") && name <= own && status != .ready && !isArchived(name)
                && (survey.canReadBack || progress != nil || status == .unmarked)
        }.keys.sorted()
    }

    // MARK: - Work

    mutating func begin(_ id: EffectID, _ step: ArchiveWork) {
        work = RunningWork(id: id, step: step)
        if case .mark(_, .ready) = step { hasInherited = true }
    }

    mutating func end(_ id: EffectID, _ outcome: ArchiveWork.Outcome, at now: Instant) {
        guard let work, work.id == id, let survey else { return }
        self.work = nil
        switch (work.step, outcome) {
        case (.mark(let names, .ready), .done): queued.formUnion(names)
        case (.mark, _), (.keep, _), (.discard, _): break
        case (.archive(let name), .done):
            succeededAt = now
            if survey.files[name] == .ready { probedAt = now }
            settle(name)
        case (.readBack(let name), .done): settle(name)
        case (.readBack(let name), _), (.archive(let name), _):
            var tried = attempts[name] ?? Attempts(since: now)
            tried.nextAt = now + Self.retryInterval
            (tried.isAbsent, tried.isDifferent) = (work.step == .readBack(name), outcome == .different)
            if case .failed(let why) = outcome, !tried.isAbsent, survey.files[name] != .ready {
                tried.isUnconfirmed = tried.isUnconfirmed || tried.failedAt.map { $0 < succeededAt } == true
                (tried.failure, tried.failedAt) = (why, now)
            }
            tried.isAbsent = tried.isAbsent && !tried.isDifferent
            attempts[name] = tried
        }
    }

    private mutating func settle(_ name: String) {
        guard let survey else { return }
        own?.add(name, of: survey)
        if own?.has(name, of: survey) == nil { settled.insert(name) }
        attempts[name] = nil
    }
}
