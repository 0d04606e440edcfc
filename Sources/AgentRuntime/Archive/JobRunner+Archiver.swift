import ClusterModel
import HighAvailability
import Logging
import PostgresControl
import SystemServices

/// Has PostgreSQL's archiver try files that are not in its queue, so that `archive_command` is called as it expects.
extension JobRunner {
    /// The archiver gives up a file after so many failures.
    private static let archiverTries: Int64 = 3

    var archivesAsStandby: Bool {
        layout.configuredParameters.contains { $0.name == "archive_mode" && $0.value == "always" }
    }

    /// What has to be undone after an offer.
    private struct Loan {
        /// The files that were added to the queue, and those of them that `pg_wal` did not have.
        var added: [String] = []
        var brought: [String] = []
        var withheld: Set<String> = []
        /// The changes of the status files. A checkpoint may remove a finished file with its status at once.
        let statuses = DirectoryEvents()
    }

    /// What the archiver has done with an offer.
    private struct Round {
        var archived: [String] = []
        var failed: String?
    }

    func offer(_ names: [String], past: [String]) async throws(PostgresError) -> ArchiveWork.Outcome {
        let archiving = try await PostgresOperations(layout: layout, logger: logger).archiving(within: .seconds(10))
        guard archiving != .paused, archiving != .off else { return .failed("there is no archive_command") }
        guard let data = await surveyWAL(on: inputs.standbyTimeline), let monitor else {
            return .failed("PostgreSQL is not running")
        }
        var loan = Loan()
        var round = Round()
        var trouble: PostgresError?
        do throws(PostgresError) {
            try await lend(names, past: past, data, monitor, &loan, &round)
        } catch {
            trouble = error
        }
        round.archived += try await takeBack(loan, data, archived: round.archived)
        if let trouble, round.archived.isEmpty { throw trouble }
        return .tried(archived: round.archived, failed: round.failed)
    }

    private func lend(
        _ names: [String], past: [String], _ data: WALSurvey, _ monitor: PostgresMonitor, _ loan: inout Loan,
        _ round: inout Round
    ) async throws(PostgresError) {
        let queue = ArchiverQueue(dataDirectory: layout.dataDirectory)
        if !past.isEmpty { await letArchiverRest() }
        let before = try await monitor.archiverState(within: .seconds(5))
        loan.withheld = try await blocking { () throws(PostgresError) in
            var withheld: Set<String> = []
            let ends = past.isEmpty ? [] : try queue.backupEnds()
            for name in past + ends where try queue.withhold(name) { withheld.insert(name) }
            return withheld
        }
        // The archiver has finished one meanwhile, so nothing holds up the queue.
        guard loan.withheld.isSuperset(of: past) else { return }
        await blocking { [statuses = loan.statuses] in statuses.follow(queue.statusDirectory) }
        // A file that cannot be added must not keep the others from the archive.
        var refusal: PostgresError?
        for name in names {
            // Copies must not fill the disk of a primary.
            if !loan.brought.isEmpty, data.free / data.segmentSize < 16 + loan.brought.count { break }
            do throws(PostgresError) {
                let isBrought = try await blocking { () throws(PostgresError) in
                    try queue.add(name, from: try path(of: name), data)
                }
                loan.added.append(name)
                if isBrought { loan.brought.append(name) }
            } catch {
                refusal = refusal ?? error
            }
        }
        if let refusal, loan.added.isEmpty { throw refusal }
        try await watch(loan, since: before, monitor, &round)
    }

    /// Waits until the archiver has finished the added files, or any file if there are none, or until it gives one up.
    private func watch(_ loan: Loan, since before: ArchiverState, _ monitor: PostgresMonitor, _ round: inout Round)
        async throws(PostgresError)
    {
        let queue = ArchiverQueue(dataDirectory: layout.dataDirectory)
        guard let archiver = await blocking(queue.wake) else {
            throw PostgresError(.refused, "PostgreSQL's archiver is not running")
        }
        var waiting = loan.added
        var changedStatuses: Set<String> = []
        var lastSuccess = before
        var idleRounds = 0
        var answeredAt = SystemClock.now()
        let until = answeredAt + .seconds(3600)
        while SystemClock.now() < min(until, answeredAt + ArchiveRules.commandLimit),
            (try? await Task.sleep(for: .milliseconds(50))) != nil
        {
            let isRunning = await blocking { archiver.isRunning }
            for name in waiting where await !blocking({ queue.isWaiting(name) }) {
                waiting.removeAll { $0 == name }
                let (isFinished, changes) = await blocking { (queue.isFinished(name), loan.statuses.takeNames()) }
                changedStatuses.formUnion(changes)
                if isFinished || changedStatuses.contains(name + ".done") { round.archived.append(name) }
            }
            if !loan.added.isEmpty, waiting.isEmpty { return }
            guard isRunning else { throw PostgresError(.program, "PostgreSQL's archiver has exited") }
            // During a shutdown, the archiver goes on after the last session has ended.
            guard let state = try? await monitor.archiverState(within: .seconds(2)) else {
                try? await Task.sleep(for: .milliseconds(250))
                continue
            }
            answeredAt = SystemClock.now()
            if state.successes != lastSuccess.successes {
                lastSuccess = state
                if loan.added.isEmpty { return round.archived = state.lastArchived.map { [$0] } ?? [] }
            }
            if state.failures - lastSuccess.failures >= Self.archiverTries, let failed = state.lastFailed,
                await !blocking({ loan.withheld.contains(failed) && !queue.isWaiting(failed) })
            {
                // A checkpoint may have queued a withheld file again.
                return round.failed = loan.withheld.contains(failed) ? nil : failed
            }
            // It sleeps although it was woken, so it has nothing to try.
            idleRounds = state.isBusy == false ? idleRounds + 1 : 0
            if idleRounds > 40 { break }
        }
        throw PostgresError(.timedOut, "PostgreSQL's archiver has not tried the file in time")
    }

    /// Restores the queue. Returns the files that the archiver has finished at the last moment.
    private func takeBack(_ loan: Loan, _ data: WALSurvey, archived: [String]) async throws(PostgresError) -> [String] {
        let queue = ArchiverQueue(dataDirectory: layout.dataDirectory)
        return try await blocking { () throws(PostgresError) in
            defer { _ = queue.wake() }
            try queue.returnWithheld()
            var finished: [String] = []
            for name in loan.added where !archived.contains(name) {
                if try !queue.takeBack(name, wasDone: data.files[name] != .unmarked), queue.isFinished(name) {
                    finished.append(name)
                }
            }
            for name in loan.brought where !name.hasSuffix(".history") { try queue.remove(name) }
            return finished
        }
    }

    /// Repairs the queue after an agent that was killed during an offer.
    func returnWithheldWAL() async {
        let queue = ArchiverQueue(dataDirectory: layout.dataDirectory)
        do throws(PostgresError) {
            try await blocking { () throws(PostgresError) in try queue.returnWithheld() }
        } catch {
            logger.warning("\(error)")
        }
    }

    /// Waits a little for the archiver to give up its file. pgBackRest's asynchronous mode waits in vain for a minute if a file
    /// leaves the queue between two attempts.
    func letArchiverRest() async {
        let until = SystemClock.now() + .seconds(10)
        while SystemClock.now() < until, (try? await monitor?.archiverState(within: .seconds(2)))?.isBusy == true,
            (try? await Task.sleep(for: .milliseconds(50))) != nil
        {}
    }
}
