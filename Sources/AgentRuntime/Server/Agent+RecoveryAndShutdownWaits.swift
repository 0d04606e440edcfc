import ClusterModel
import Glibc
import HighAvailability
import LeaseGuard
import Logging
import PluginInterfaces
import PostgresControl
import SystemServices

/// What a recovery or a shutdown of PostgreSQL waits for: the administrator's commands, queries and WAL clients.
extension Agent {
    /// Tells the machine which command PostgreSQL waits for. It decides what to do about one that does not end.
    func watchRecovery(every interval: Duration = .seconds(2)) async {
        while await nextRound(every: interval, isNeeded: machine.duties.watchesRecovery) {
            let (call, file) = await lookAtRecovery()
            if call != recoveryCall { yield(.recoveryCalls(call)) }
            recoveryCall = call
            guard let file, file != replayedFile else { continue }
            replayedFile = file
            yield(.replayAdvanced)
        }
    }

    /// The command that runs, and the WAL file that is being replayed.
    private func lookAtRecovery() async -> (call: RecoveryCall?, file: String?) {
        guard machine.duties.watchesRecovery, let postmaster = link.client?.latestStatus.postmaster else {
            return (nil, nil)
        }
        let directory = inForce.layout.dataDirectory
        // The history of the new timeline is written after the archive was asked for the last time.
        let history = machine.duties.timelineToCome.map(TimelineAncestry.fileName)
        return await blocking {
            let progress = RecoveryProgress.read(postmaster: postmaster)
            guard let process = progress.restoreCommand else { return (nil, progress.file) }
            let isAtEnd = history.map { Files.exists("\(directory)/pg_wal/\($0)") } ?? false
            return (
                RecoveryCall(isAtEnd ? .end : .restore, process: process, written: progress.restored), progress.file
            )
        }
    }

    /// Tells the machine what the files show of a server that has not answered.
    func reportUnanswered() async {
        guard shared.status.sample == nil, !isReadingControl, let postmaster = link.client?.latestStatus.postmaster
        else { return }
        isReadingControl = true
        defer { isReadingControl = false }
        let directory = inForce.layout.dataDirectory
        let (control, file) = await blocking {
            (try? ControlFile.readAsData(dataDirectory: directory), PostmasterFile.read(dataDirectory: directory))
        }
        guard let control, let file, file.processID == postmaster, link.client?.latestStatus.postmaster == postmaster
        else { return }
        yield(.unanswered(control, isReady: file.status == .ready))
    }

    /// A job that waits for the server explains its exit itself.
    func explainExit(after event: Event) {
        guard case .server(.down(.initialized(let control), let exit?)) = event, exit.hasPrefix("exited"),
            control.state == .inArchiveRecovery, shared.status.job == nil
        else { return }
        var runner = self.runner
        runner.explained = { [yield] in yield(.exitExplained($0)) }
        Task { [runner] in await runner.explainExit() }
    }

    func signalBackends(cancel: [Int32], terminate: [Int32], waking startup: Int32?) {
        guard let postmaster = link.client?.latestStatus.postmaster else { return }
        for pid in cancel { ServerChildren.signal(SIGINT, to: pid, childOf: postmaster) }
        for pid in terminate { ServerChildren.signal(SIGTERM, to: pid, childOf: postmaster) }
        guard let startup else { return }
        // It sleeps for up to a second between its checks. A signal ends the sleep, and this one has no other effect.
        Task {
            for pause in [5, 15] {
                try? await Task.sleep(for: .milliseconds(pause), tolerance: .milliseconds(1))
                ServerChildren.signal(SIGHUP, to: startup, childOf: postmaster)
            }
        }
    }

    func resumeReplay() async {
        do throws(PostgresError) {
            try await monitor?.resumeReplay(within: .seconds(1))
        } catch {
            logger.warning("cannot resume replay: \(error)")
        }
    }

    /// Answers in time even if the command waits for a file system and cannot be killed.
    func askArchive(_ id: EffectID, for timeline: Timeline, within limit: Duration) {
        let runner = self.runner
        let yield = self.yield
        let logger = self.logger
        let late = Task {
            guard (try? await Task.sleep(for: limit)) != nil else { return }
            logger.warning("restore_command does not respond: the switchover continues without it")
            yield(.archiveAsked(id, hasTimeline: false))
        }
        Task {
            let operations = PostgresOperations(layout: runner.layout, logger: logger)
            let command = try? await operations.restoreCommand(within: limit)
            let isThere = await runner.isArchived(TimelineAncestry.fileName(timeline), by: command, within: limit * 2)
            late.cancel()
            yield(.archiveAsked(id, hasTimeline: isThere == true))
        }
    }

    /// After a standby has left its upstream, ends the slot synchronization worker that still waits for that server.
    func endStaleSlotWorker() async {
        let patience = Duration.seconds(2)
        guard status.sample?.serverVersion ?? 0 >= 170_000, (try? await Task.sleep(for: patience)) != nil,
            let pid = try? await monitor?.staleSlotWorker(olderThan: patience, within: .seconds(2))
        else { return }
        logger.info("terminating the slot synchronization worker (process \(pid)), which waits for the former upstream")
        signalBackends(cancel: [], terminate: [pid], waking: nil)
    }
}
