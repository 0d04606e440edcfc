package import ClusterModel

/// What this member knows to be archived. It decides which WAL may be deleted.
///
/// The proof is the success of `archive_command` on some member. A status file alone is none, except for the segments that a
/// primary has written itself. Nor is a read-back, because the command may have several destinations.
///
/// **A file counts as archived only with such a proof, or by one of the exceptions below.** The steps of ``note(_:_:)`` keep that
/// true in this order:
///
/// 1. **Proofs are cut to the data's history** before any is added. After a fork, a position stands for another file.
/// 2. **Files that have vanished from the queue are noted.** Step 6 would take their absence for success.
/// 3. **A file that has gone from `ready` to `done` is proved**, if an archiver ran at both surveys and the agent has not touched the
///    file. Steps 2 and 3 need the queue of the previous survey, which step 6 replaces.
/// 4. **Refused files are given up** if an exception applies. Step 3 has just shown which of them fail alone.
/// 5. **The cluster's progress is read from the store**, and cut as in step 1. A leader keeps its own, which is newer.
/// 6. **A primary proves the complete segments of its own timeline**, and those that have left its queue. PostgreSQL marks or
///    removes them only after a success. Left out is all that waits, that the agent has moved or copied, that step 2 has noted,
///    or that is a gap in the leader's progress of step 5.
/// 7. **The proofs of all members are united**, each cut as in step 1. A union creates no proof.
/// 8. **The leader moves its position** to the first segment that it has and step 7 has not proved. That proves nothing: a segment
///    that it passes without a proof is a gap, which the members that have it copy and archive.
/// 9. **Attempts for finished files are forgotten.** This is last, because all other steps read them or finish files.
///
/// These files count as archived without a proof:
///
/// - A refused placeholder or abandoned segment. No recovery needs this member's version.
/// - A file that the command refuses while others succeed, and that reads back equal. Its copy is first kept for an hour, if there
///   is room.
/// - The earlier segments of an ``equalBacklog``, once the command has kept refusing its last one in that way.
/// - A history file for which the command has nothing to do (``WALSurvey/pushedHistories``). Otherwise a leader without a record
///   would run two commands for each of its ancestors. Step 3 takes these too.
/// - What a predecessor without a record of its progress has left: the WAL before the first segment that may still be open
///   (``beginProgress(_:)``). That is only presumed, so a member that has a copy from that predecessor's queue archives it.
///
/// A proof names its timeline only by number. So for its own timeline, a primary takes another member's proof only for a segment
/// that it has passed, and of which it has no copy.
///
/// For example, pg2 is promoted in segment 10, and its predecessor has published proofs up to segment 8. pg2 has received segment 9,
/// so its status is `done`. Step 6 begins at segment 10 and does not prove it. pg2's archiver finishes segment 10, which is proved,
/// but the position stays at 9. pg2 offers segment 9 to its archiver, and after that success the position moves to 11.
package struct ArchiveLedger: Hashable, Sendable {
    package private(set) var survey: WALSurvey?
    /// The cluster's progress, with all proofs that this member has heard of; nil if no leader keeps track of it.
    package private(set) var progress: ArchiveProgress?
    /// This member's own proofs.
    private(set) var own: ArchiveProgress?
    private(set) var attempts = ArchiveAttempts()
    /// The segments without a proof that the archive has, and this member does not. They are not missing.
    private(set) var found = RangeSet<LSN>()
    /// Since when this member has led as a primary; nil if it does not.
    private(set) var leadsSince: Instant?
    /// Whether this leader has begun with its predecessor's WAL.
    private(set) var hasInherited = false
    private(set) var work: RunningWork?
    /// The proofs for files that the store does not keep track of.
    private var settled: Set<String> = []
    /// The files that were last in the archiver's queue, and that the agent has not touched since.
    private var queued: Set<String> = []
    /// Whether the archiver was running at the last survey.
    private var hadArchiver = false
    /// The segments that somebody has removed from the archiver's queue.
    private var removed = RangeSet<LSN>()
    private var wasStandby = false

    struct RunningWork: Hashable, Sendable {
        var id: EffectID
        var step: ArchiveWork
    }

    package init() {}

    func isArchived(_ name: String) -> Bool {
        guard let survey else { return false }
        if settled.contains(name) || own?.has(name, of: survey) == true { return true }
        guard let progress, progress.has(name, of: survey) == true else { return false }
        return !(survey.kept.contains(name) && progress.presumes(name, of: survey))
    }

    func isRefused(_ name: String) -> Bool { attempts[name]?.isRefused == true }

    /// The files that the archive has and the command refuses, of which this member keeps copies for a time.
    package var passedFiles: Set<String> { Set(attempts.files.filter { $0.value.passedAt != nil }.keys) }

    /// The files whose status the running work changes, so that it means nothing.
    var busy: Set<String> {
        switch work?.step {
        case .offer(let names, let past)?: Set(names + past)
        case .mark(let names, _)?: Set(names)
        default: []
        }
    }

    /// The history files that a primary has yet to archive. PostgreSQL archives only its own, and a recovery stops searching at
    /// the first number without a file.
    var histories: [String] {
        guard let survey, survey.isPrimary else { return [] }
        let own = TimelineAncestry.fileName(survey.history.timeline)
        // Where no leader keeps track, as with `archive_mode = always`, there is only the status.
        return survey.files.filter { name, status in
            name.hasSuffix(".history") && name <= own && status != .ready && !isArchived(name)
                && (progress != nil || status == .unmarked)
        }.keys.sorted()
    }

    /// The timelines whose history files need not be in the next survey, if their status is `done`. PostgreSQL never removes them.
    ///
    /// Leaving one out proves nothing. If it is needed after all, the survey after that has it, and it is archived again.
    func finishedHistories(in mode: ArchiveMode?) -> RangeSet<UInt32> {
        guard let survey, let mode else { return RangeSet() }
        // Where no leader keeps track, there is only the status.
        let isTracked = progress != nil || mode == .on
        var finished = isTracked ? progress?.histories ?? RangeSet() : RangeSet(0..<UInt32.max)
        finished.formUnion(own?.histories ?? RangeSet())
        for name in [queued, busy, settled, survey.kept, Set(attempts.files.keys)].joined() {
            if let number = TimelineAncestry.timeline(ofFile: name)?.number {
                finished.remove(contentsOf: number..<number + 1)
            }
        }
        return finished
    }

    /// Many inherited segments that read back equal, of which one has failed. Only the last one is tried then: a command that
    /// refuses existing files would fail for each, and the agent would copy them all. A checkpoint may remove earlier ones meanwhile.
    package var equalBacklog: (earlier: [String], last: String)? {
        guard leadsSince != nil, let survey else { return nil }
        let equal = attempts.files.filter { name, tried in
            tried.finding == .same
                && survey.range(of: name).map { $0.upperBound <= survey.timelineStart } == true
        }
        guard equal.count > ArchiveRules.batch, equal.values.contains(where: { $0.failure != nil }),
            let last = equal.keys.filter(survey.has).max()
        else { return nil }
        return (equal.keys.filter { $0 < last }, last)
    }

    // MARK: - Surveys

    /// Takes up a new survey, and what the store says. The description of ``ArchiveLedger`` explains the order of the steps.
    mutating func note(_ new: WALSurvey, _ world: World) {
        let before = survey
        survey = new
        describeOwnData(new, world)
        noteRemovals(from: before, to: new)
        noteArchiver(new, world)
        giveUpRefusedFiles(new)
        takeProgress(new, world)
        takeOwnProofs(new)
        mergeProofs(new, world)
        if leadsSince != nil { advance(new, world.archive.report) }
        forgetFinishedFiles(new)
    }

    private mutating func describeOwnData(_ data: WALSurvey, _ world: World) {
        own = own?.on(data) ?? ArchiveProgress(systemIdentifier: data.systemIdentifier, timeline: data.history.timeline)
        own?.kept = data.ranges(of: data.kept)
        own?.isActive = data.isPrimary && world.isServerUp
        if !data.isPrimary, !world.isStandbyCluster { wasStandby = true }
    }

    /// A file that somebody deletes from the queue must not count as finished.
    private mutating func noteRemovals(from before: WALSurvey?, to data: WALSurvey) {
        guard data.isPrimary else { return removed = RangeSet() }
        removed.formUnion(data.ranges(of: data.orphans))
        // The archiver drops an orphan's status when it comes to it, perhaps between two surveys.
        if before?.failing != nil, data.failing != nil {
            removed.formUnion(data.ranges(of: queued.filter { data.files[$0] == nil }))
        }
    }

    /// What the archiver has finished since the last survey, and where it fails.
    private mutating func noteArchiver(_ data: WALSurvey, _ world: World) {
        let hasArchiver = world.isServerUp && world.hasArchiver(data)
        if hadArchiver, hasArchiver {
            for name in queued where data.files[name] == .done { noteSuccess(name) }
        }
        hadArchiver = hasArchiver
        // The comparison was with the file in `pg_wal`, and not with a copy. A queued file is left to the archiver.
        let pushed = data.pushedHistories.subtracting(data.kept).subtracting(data.placeholders).subtracting(busy)
        for name in pushed where data.isPrimary && data.files[name] == .done { settle(name) }
        if let name = data.blocking, !busy.contains(name) { attempts.noteBlocking(name, at: world.now) }
    }

    /// Stops trying the files that the archive has, or does not need.
    private mutating func giveUpRefusedFiles(_ data: WALSurvey) {
        let lacksRoom = data.kept.count >= WALCopies.most
        if let (earlier, last) = equalBacklog, attempts[last]?.isRefusedAgain == true {
            for name in earlier { settle(name) }
        }
        for (name, tried) in attempts.files where tried.isRefused {
            let isPassed = tried.passedAt != nil
            // The archive has the real history, or another member's end of the segment.
            let isTaken = tried.isDifferent || isPassed
            let isNeedlessPlaceholder = data.placeholders.contains(name) && isTaken
            let isNeedlessSegment = data.isAbandoned(name) && (isTaken || !data.canReadBack)
            let isNeedless = isNeedlessPlaceholder || isNeedlessSegment
            let isCopyDropped = isPassed && (tried.isGivenUp || lacksRoom)
            if isNeedless || isCopyDropped { settle(name) }
        }
    }

    /// Only a leader knows more than the store.
    private mutating func takeProgress(_ data: WALSurvey, _ world: World) {
        let published = world.view?.status?.archive?.on(data)
        guard data.isPrimary, world.isRunningPrimary, world.term != nil, world.sample?.archiveMode == .on else {
            progress = published
            leadsSince = nil
            hasInherited = false
            found = RangeSet()
            return
        }
        let remembered = leadsSince == nil ? nil : progress?.on(data)
        progress = remembered ?? published
        leadsSince = leadsSince ?? world.now
        if progress == nil { beginProgress(data) }
    }

    /// Where the first leader that keeps track begins. Its predecessor may have left WAL, which only a read-back can show.
    private mutating func beginProgress(_ data: WALSurvey) {
        let open = data.ranges(of: wasStandby && data.canReadBack ? Array(data.files.keys) : data.names(.ready))
        var first = ArchiveProgress(systemIdentifier: data.systemIdentifier, timeline: data.history.timeline)
        first.position = min(open.ranges.first?.lowerBound ?? data.end, data.segmentStart(data.end))
        first.archived = RangeSet(.zero..<first.position)
        first.presumed = min(first.position, data.timelineStart)
        for name in data.names(.done) where name.hasSuffix(".history") && !data.canReadBack {
            first.add(name, of: data)
        }
        progress = first
    }

    /// PostgreSQL removes a segment of its own timeline only after its archiver has finished it.
    private mutating func takeOwnProofs(_ data: WALSurvey) {
        let wasQueued = queued
        queued = Set(data.names(.ready)).subtracting(busy)
        guard data.isPrimary else { return queued = hadArchiver ? queued : [] }
        let start = data.timelineStart
        let done = data.ranges(of: data.names(.done))
        let end = max(start, data.segmentStart(data.end), done.ranges.last?.upperBound ?? start)
        var proofs = RangeSet(start..<end).union(data.ranges(of: wasQueued))
        proofs.subtract(data.ranges(of: data.names(.ready) + data.names(.unmarked) + data.kept + busy).union(removed))
        // A copy that an operator has removed is no proof.
        if leadsSince != nil, let progress { proofs.subtract(progress.gaps) }
        own?.archived.formUnion(proofs)
        let history = TimelineAncestry.fileName(data.history.timeline)
        if data.files[history] == .done, !data.kept.contains(history), !busy.contains(history) {
            own?.add(history, of: data)
        }
    }

    private mutating func mergeProofs(_ data: WALSurvey, _ world: World) {
        var others = world.otherMembers.compactMap { $0.archive?.on(data) }
        if data.isPrimary, let position = progress?.position {
            // Another member's proof for these may be about its twin of this timeline.
            let unfinished = data.ranges(of: data.kept).union(RangeSet(position..<LSN(.max)))
                .subtracting(RangeSet(.zero..<data.timelineStart))
            let number = data.history.timeline.number
            for index in others.indices {
                others[index].archived.subtract(unfinished)
                others[index].histories.remove(contentsOf: number..<UInt32.max)
            }
        }
        for word in others + [own].compactMap(\.self) {
            progress?.archived.formUnion(word.archived)
            progress?.histories.formUnion(word.histories)
        }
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

    private mutating func forgetFinishedFiles(_ data: WALSurvey) {
        settled = settled.filter(data.has)
        let open = Set(attempts.files.keys.filter { !isArchived($0) && (data.range(of: $0) != nil || data.has($0)) })
        attempts.keep(where: open.contains)
    }

    // MARK: - Work

    mutating func begin(_ id: EffectID, _ step: ArchiveWork, inherits: Bool) {
        work = RunningWork(id: id, step: step)
        queued.subtract(busy)
        if inherits { hasInherited = true }
    }

    mutating func end(_ id: EffectID, _ outcome: ArchiveWork.Outcome, at now: Instant) {
        guard let work, work.id == id else { return }
        self.work = nil
        switch (work.step, outcome) {
        case (.mark(let names, .ready), .done): queued.formUnion(names)
        case (.mark, _), (.keep, _), (.discard, _): break
        case (.readBack(let name), _): noteReadBack(name, outcome, at: now)
        case (.archive(let name), .failed(let why)): attempts.noteFailure(name, why, at: now)
        case (.archive(let name), _): if outcome == .done { noteSuccess(name) }
        case (.offer(let names, let past), _): noteOffer(names, past: past, outcome, at: now)
        }
    }

    private mutating func noteReadBack(_ name: String, _ outcome: ArchiveWork.Outcome, at now: Instant) {
        switch outcome {
        case .done: attempts.noteReadBack(name, .same, at: now)
        case .different: attempts.noteReadBack(name, .different, at: now)
        case .absent: attempts.noteReadBack(name, .absent, at: now)
        case .failed, .tried: attempts.noteReadBack(name, nil, at: now)
        }
        guard let data = survey else { return }
        if !data.has(name), let range = data.range(of: name) {
            if outcome == .done { found.insert(contentsOf: range) }
            if outcome == .absent { attempts.postpone(name, "no member has it", at: now) }
        }
    }

    private mutating func noteOffer(_ names: [String], past: [String], _ outcome: ArchiveWork.Outcome, at now: Instant)
    {
        if let first = past.first {
            let failed: String? = if case .tried(_, let failed) = outcome { failed } else { nil }
            attempts.noteProbe(past: first, failed: failed, at: now)
        }
        var rest = names
        var why = "PostgreSQL's archiver has not taken it"
        switch outcome {
        case .tried(let archived, let failed):
            for name in archived { noteSuccess(name) }
            queued.formUnion(past.filter { !archived.contains($0) })
            if let failed, names.contains(failed) {
                return attempts.noteFailure(failed, "archive_command fails, as PostgreSQL's log shows", at: now)
            }
            rest.removeAll(where: archived.contains)
        case .failed(let text): why = text
        case .done, .different, .absent: break
        }
        for name in rest { attempts.postpone(name, why, at: now) }
    }

    private mutating func noteSuccess(_ name: String) {
        attempts.noteSuccess(name)
        settle(name)
    }

    private mutating func settle(_ name: String) {
        guard let survey else { return }
        own?.add(name, of: survey)
        if own?.has(name, of: survey) == nil { settled.insert(name) }
    }
}
