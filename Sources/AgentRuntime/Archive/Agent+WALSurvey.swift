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
        guard var survey = await runner.surveyWAL(on: duties.standbyTimeline) else {
            return
        }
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

    /// Nothing cancels it, because a command that is killed may leave a torn file in the archive.
    func perform(_ id: EffectID, _ work: ArchiveWork) {
        let runner = self.runner
        surveys.work = Task {
            let outcome = await runner.perform(work)
            surveys.changes += 1
            surveys.work = nil
            yield(.archiveWorkEnded(id, outcome))
            // The archiver tries its next file meanwhile.
            if case .mark = work { try? await Task.sleep(for: .milliseconds(100)) }
            switch (work, outcome) {
            case (.readBack, _), (_, .done): await surveyWAL()
            case (.archive, _): break
            default: logger.warning("cannot keep track of the WAL that is not archived: \(outcome)")
            }
        }
    }

    /// A copy of the data that is promoted for a test may archive a timeline, which standbys would take for the latest.
    func seekStrayTimeline() async {
        guard let timeline = machine.duties.timelineToSeek,
            let isFound = await runner.hasArchived(timeline, within: .seconds(10))
        else { return }
        yield(.strayTimelineSought(timeline, isFound: isFound))
    }
}
