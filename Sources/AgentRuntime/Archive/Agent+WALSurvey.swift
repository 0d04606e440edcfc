import ClusterModel
import Glibc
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
    var step: ArchiveWork?
    /// Whether files may be hidden from the archiver that no running step returns to it.
    var mayHaveWithheld = true
    /// The files that are written in `pg_wal`, while the machine wants to hear of base backups.
    var backups: DirectoryEvents?
    /// Whether one has ended that the machine has not been told of.
    var hasSeenBackup = false
    /// The file that was next for PostgreSQL's archiver.
    var oldest: String?
    var wasFailing = false
    /// The last archived segment, and when PostgreSQL last wrote to it.
    var archived: (name: String, writtenAt: WallTime)?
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

    func surveyWAL(pushedHistories: Set<String> = []) async {
        let duties = machine.duties
        guard !surveys.isRunning, duties.maySurvey else { return }
        surveys.isRunning = true
        defer { surveys.isRunning = false }
        let changes = surveys.changes
        let runner = self.runner
        if surveys.mayHaveWithheld, surveys.work == nil {
            surveys.mayHaveWithheld = false
            await runner.returnWithheldWAL()
        }
        let finished = machine.finishedHistories
        guard var survey = await runner.surveyWAL(on: runner.inputs.standbyTimeline, finished: finished) else { return }
        if await hasSeenBackup(on: survey.history.timeline) { surveys.hasSeenBackup = true }
        let oldest = survey.names(.ready).first
        let operations = PostgresOperations(layout: runner.layout, logger: logger)
        if surveys.wasFailing || oldest != nil && oldest == surveys.oldest,
            let failure = try? await operations.archiverFailure(within: .seconds(2))
        {
            (survey.failing, survey.failedAgo) = failure
        }
        surveys.oldest = oldest
        surveys.wasFailing = survey.failing != nil
        await dateArchive(survey)
        guard surveys.changes == changes else { return }
        survey.pushedHistories = pushedHistories
        survey.hasUnlabelledBackup = surveys.hasSeenBackup
        surveys.hasSeenBackup = false
        yield(.walSurveyed(survey))
    }

    /// A segment's time of modification stays until PostgreSQL recycles it, so no WAL has to be read.
    private func dateArchive(_ survey: WALSurvey) async {
        guard let end = status.archive.end, end > .zero,
            let name = survey.names(in: RangeSet(LSN(end.bytes - 1)..<end), limit: 1).first,
            name != surveys.archived?.name, survey.files[name] != nil
        else { return }
        let seconds = await blocking { [path = "\(inForce.layout.dataDirectory)/pg_wal/\(name)"] in
            var facts = stat()
            return stat(path, &facts) == 0 ? Int64(facts.st_mtim.tv_sec) : nil
        }
        if let seconds { surveys.archived = (name, WallTime(seconds: seconds)) }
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
        surveys.step = work
        surveys.work = Task { [runner] in
            let outcome = await runner.perform(work)
            var pushed: Set<String> = []
            if case (.readBack(let name), .done) = (work, outcome), name.hasSuffix(".history"), let setup = archiveSetup
            {
                // That file still goes through the command, which makes the names in their directory durable.
                pushed = await runner.pushedHistories(in: setup, except: machine.finishedHistories).subtracting([name])
            }
            surveys.changes += 1
            surveys.work = nil
            surveys.step = nil
            if case (.offer, .failed) = (work, outcome) { surveys.mayHaveWithheld = true }
            yield(.archiveWorkEnded(id, outcome))
            // The archiver tries its next file meanwhile.
            if case .mark = work { try? await Task.sleep(for: .milliseconds(100)) }
            switch (work, outcome) {
            case (.archive, .failed), (.offer, .failed): break
            case (.readBack, _): await surveyWAL(pushedHistories: pushed)
            case (_, .failed(let why)): logger.warning("cannot keep track of the WAL that is not archived: \(why)")
            default: await surveyWAL()
            }
        }
    }

    /// Before a job starts PostgreSQL or changes its data, the archiver's queue must be as it was.
    ///
    /// - Parameter startsArchiver: whether the agent's own `archive_command` must have ended too. One that is killed may leave a
    ///   torn file in the archive, which the agent then reports, but two at once may leave wrong bytes.
    func finishArchiving(startsArchiver: Bool) async {
        switch surveys.step {
        case .offer?, .mark?: break
        case .archive? where startsArchiver: break
        default: return
        }
        guard let work = surveys.work, await withDeadline(.seconds(10), { await work.value }) == nil, !Task.isCancelled
        else { return }
        logger.warning("not waiting any longer for archive_command: this member tries that file again later")
        work.cancel()
        _ = await withDeadline(.seconds(5)) { await work.value }
    }

    /// A copy of the data that is promoted for a test may archive a timeline, which standbys would take for the latest.
    func seekStrayTimeline() async {
        guard let timeline = machine.duties.timelineToSeek else { return }
        let runner = self.runner
        let limit = Duration.seconds(10)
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
