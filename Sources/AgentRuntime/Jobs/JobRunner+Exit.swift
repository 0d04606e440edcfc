import ClusterModel
import HighAvailability
import PluginInterfaces
import PostgresControl
import SystemServices

/// Finds out why a standby has exited by itself.
extension JobRunner {
    /// Reports the cause, if it is a known one.
    ///
    /// - Parameter timeline: the one that a promotion was creating.
    func explainExit(promotingTo timeline: Timeline? = nil) async {
        // The logs and the archive may be on disks that hang.
        if let cause = await withDeadline(.seconds(5), { await causeOfExit(timeline) }) ?? nil { explained(cause) }
    }

    /// Where the log ends now. If its disk does not respond, older lines will count too.
    func markLog() async -> LogMark {
        let layout = self.layout
        let logFile = self.logFile
        return await blocking(within: .seconds(1)) { LogMark(layout, output: logFile) }
            ?? LogMark(dataDirectory: layout.dataDirectory, output: logFile)
    }

    /// What a server has logged since the mark. The collector writes the last lines after the postmaster has exited.
    func lastLines(of log: LogMark) async -> [Substring] {
        if log.hasCollector { await link.settle() }
        return await blocking(within: .seconds(5)) { log.lines() } ?? []
    }

    private func causeOfExit(_ timeline: Timeline?) async -> ExitCause? {
        let logFile = self.logFile
        let directory = layout.dataDirectory
        let lastWords = await blocking {
            [CollectorFile(dataDirectory: directory)?.lines(from: 0), LogTail.lines(logFile, from: 0)].lazy
                .compactMap { $0.flatMap(LogTail.lastWordsOfRecovery) }.first
        }
        if let lastWords { return LogTail.exitCause(in: lastWords) }
        // PostgreSQL writes its log elsewhere, or in another language.
        return await traceOfCommand(timeline)
    }

    private func traceOfCommand(_ timeline: Timeline?) async -> ExitCause? {
        let wal = layout.dataDirectory + "/pg_wal/"
        if let timeline, layout.configuredParameters.contains(where: { $0.name == RecoveryCommand.end.rawValue }),
            await blocking({ Files.exists(wal + TimelineAncestry.fileName(timeline)) })
        {
            return .command(.end, file: nil, why: "the recovery had ended")
        }
        guard let restoreCommand, !restoreCommand.isEmpty,
            let (control, geometry) = try? await ControlFile.load(dataDirectory: layout.dataDirectory)
        else { return nil }
        // PostgreSQL leaves the file that it has refused. Only a promotion takes a short one for fatal.
        if timeline != nil, let size = await blocking({ Files.facts(wal + "RECOVERYXLOG")?.size }),
            size != Int64(geometry.walSegmentSize)
        {
            return .command(.restore, file: nil, why: "pg_wal/RECOVERYXLOG has the wrong size of \(size) bytes")
        }
        let file = TimelineAncestry.fileName(max(control.timeline, control.minimumRecoveryTimeline).next)
        let end = await fetch(file, by: restoreCommand, within: .seconds(3)).end
        guard case .exited(let status) = end, status > 125 else { return nil }
        return .command(.restore, file: file, why: "it \(end.explanation)")
    }
}
