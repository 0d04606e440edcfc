import ClusterModel
import HighAvailability
import Logging
import PostgresControl
import SystemServices

/// The surveys of the WAL, and the step that the last one has begun.
struct WALSurveys {
    /// Counts the changes that make a survey in progress useless.
    var changes = 0
    var isRunning = false
    var work: Task<Void, Never>?
    /// Whether that step runs `archive_command`, or has changed the archiver's queue.
    var isArchiving = false
    /// The files that are written in `pg_wal`, while the machine wants to hear of base backups.
    var backups: DirectoryEvents?
    /// The file that was next for PostgreSQL's archiver.
    var oldest: String?
    var wasFailing = false
}

extension Agent {
    func watchWAL() async {
        var interval = Duration.seconds(2)
        while await nextRound(every: interval, isNeeded: machine.duties.hasWALToSurvey) {
            let began = SystemClock.now()
            if machine.duties.hasWALToSurvey { await surveyWAL() }
            // A huge backlog is not listed all the time.
            interval = SystemClock.now() - began > .milliseconds(500) ? .seconds(10) : .seconds(2)
        }
    }

    func surveyWAL() async {
        let duties = machine.duties
        guard !surveys.isRunning, duties.maySurvey else { return }
        surveys.isRunning = true
        defer { surveys.isRunning = false }
        let (changes, runner) = (surveys.changes, self.runner)
        guard var survey = await runner.surveyWAL(on: runner.inputs.standbyTimeline) else { return }
        survey.hasUnlabelledBackup = await hasSeenBackup(on: survey.history.timeline)
        let oldest = survey.names(.ready).first
        let operations = PostgresOperations(layout: runner.layout, logger: logger)
        if surveys.wasFailing || oldest != nil && oldest == surveys.oldest,
            let failure = try? await operations.archiverFailure(within: .seconds(2))
        {
            (survey.failing, survey.failedAgo) = failure
        }
        (surveys.oldest, surveys.wasFailing) = (oldest, survey.failing != nil)
        if surveys.changes == changes { yield(.walSurveyed(survey)) }
    }

    /// With `archive_mode = off`, PostgreSQL removes the history file of a base backup right after writing it.
    private func hasSeenBackup(on timeline: Timeline) async -> Bool {
        surveys.backups = machine.duties.watchesBackups ? surveys.backups ?? DirectoryEvents() : nil
        guard let events = surveys.backups else { return false }
        let names = await blocking { [directory = inForce.layout.dataDirectory] in
            events.follow(directory + "/pg_wal")
            return events.takeNames()
        }
        return names.contains { $0.hasSuffix(".backup") && UInt32($0.prefix(8), radix: 16) == timeline.number }
    }

    func perform(_ id: EffectID, _ work: ArchiveWork) {
        var runner = self.runner
        runner.monitor = monitor
        switch work {
        case .archive, .offer, .mark: surveys.isArchiving = true
        case .keep, .discard, .readBack: break
        }
        surveys.work = Task { [runner] in
            let outcome = await runner.perform(work)
            surveys.changes += 1
            surveys.work = nil
            surveys.isArchiving = false
            yield(.archiveWorkEnded(id, outcome))
            // The archiver tries its next file meanwhile.
            if case .mark = work { try? await Task.sleep(for: .milliseconds(100)) }
            switch (work, outcome) {
            case (.archive, .failed), (.offer, .failed): break
            case (.readBack, _): await surveyWAL()
            case (_, .failed(let why)): logger.warning("cannot keep track of the WAL that is not archived: \(why)")
            default: await surveyWAL()
            }
        }
    }

    /// Before a job starts an archiver or replaces the data. A command that is killed may leave a torn file in the archive, which
    /// the agent then reports, but two at once may leave wrong bytes.
    func finishArchiving(before job: Job) async {
        switch job {
        case .promote, .start, .restart, .demote, .rewind, .clone, .installRestore: break
        default: return
        }
        guard surveys.isArchiving, let work = surveys.work else { return }
        if await withDeadline(.seconds(10), { await work.value }) != nil || !surveys.isArchiving { return }
        logger.warning("not waiting any longer for archive_command: this member tries that file again later")
        work.cancel()
        _ = await withDeadline(.seconds(5)) { await work.value }
    }

    /// A copy of the data that is promoted for a test may archive a timeline, which standbys would take for the latest.
    func seekStrayTimeline() async {
        guard let timeline = machine.duties.timelineToSeek else { return }
        let (runner, limit) = (self.runner, Duration.seconds(10))
        // One that was found is forgotten only if the archive certainly lacks it now.
        let answer =
            runner.inputs.strayTimeline == nil
            ? await runner.hasArchived(timeline, within: limit)
            : await withDeadline(limit) { await runner.lookUp(TimelineAncestry.fileName(timeline), within: limit) }
                ?? nil
        guard let isFound = answer else { return }
        yield(.strayTimelineSought(timeline, isFound: isFound))
    }
}
