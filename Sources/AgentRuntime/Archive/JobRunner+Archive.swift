import AgentConfiguration
import ChildProcesses
import ClusterModel
import Glibc
import HighAvailability
import Logging
import PluginInterfaces
import PostgresControl
import SystemServices

/// The files and commands behind ``ArchiveRules``.
extension JobRunner {
    /// Nil if the data cannot be read, or a rewind has mixed it with another member's.
    ///
    /// - Parameters:
    ///   - timeline: that of the running server, which its control file may not show yet.
    ///   - finished: the timelines whose history files may be left out.
    func surveyWAL(on timeline: Timeline? = nil, finished: RangeSet<UInt32> = RangeSet()) async -> WALSurvey? {
        let directory = layout.dataDirectory
        let state = state
        let copies = copies
        return await blocking {
            guard !state.isHalfRewound(DataDirectory(directory)),
                var survey = try? UnarchivedWAL.survey(
                    dataDirectory: directory, timeline: timeline, finished: finished),
                let kept = try? Files.list(copies) ?? [],
                let former = try? RestorePlace(dataDirectory: directory).unarchivedFormerWAL()
            else { return nil }
            survey.kept = Set(kept + former.map(\.file))
            for name in survey.kept where name.hasSuffix(".history") {
                survey.placeholders.remove(name)
                if (try? path(of: name)).map(TimelineNumbers.isPlaceholder) == true { survey.placeholders.insert(name) }
            }
            survey.canReadBack = restoreCommand?.isEmpty == false
            survey.freeForCopies = DiskSpace.free(state.path) ?? .max
            return survey
        }
    }

    func perform(_ work: ArchiveWork) async -> ArchiveWork.Outcome {
        do throws(PostgresError) {
            switch work {
            case .mark(let names, let status): try await mark(names, as: status)
            case .keep(let names):
                if let failure = await copy(names).failure { return .failed(failure) }
            case .discard(let names): try await discard(names)
            case .readBack(let name): return try await readBack(name)
            case .archive(let name): return try await archive(name)
            case .offer(let names, let past): return try await offer(names, past: past)
            }
            return .done
        } catch {
            return .failed(error.description)
        }
    }

    private func mark(_ names: [String], as status: WALSurvey.Status) async throws(PostgresError) {
        let queue = ArchiverQueue(dataDirectory: layout.dataDirectory)
        if status == .done, await blocking({ names.contains(where: queue.isWaiting) }) { await letArchiverRest() }
        try await blocking { () throws(PostgresError) in
            for name in names { try UnarchivedWAL.mark(name, as: status, dataDirectory: queue.dataDirectory) }
            _ = queue.wake()
        }
    }

    private func archive(_ name: String) async throws(PostgresError) -> ArchiveWork.Outcome {
        let archiving = try await PostgresOperations(layout: layout, logger: logger).archiving(within: .seconds(10))
        let path = try await blocking { () throws(PostgresError) in try self.path(of: name) }
        guard let command = archiving.command else {
            return .failed("there is no archive_command, so archive \(path) by hand, and remove it")
        }
        let end = await run(archiving: command, file: name, path: path, within: .seconds(3600))
        return end.isSuccess ? .done : .failed("archive_command \(end.explanation)")
    }

    private func readBack(_ name: String) async throws(PostgresError) -> ArchiveWork.Outcome {
        let scratch = state.path + "/read.back"
        let directory = layout.dataDirectory
        try await blocking { () throws(PostgresError) in
            try Files.removeTree(scratch)
            try Files.makeDirectory(scratch, mode: 0o700)
        }
        let isThere = await lookUp(name, within: .seconds(60), keepingAt: "\(scratch)/\(name)")
        return try await blocking { () throws(PostgresError) in
            defer { try? Files.removeTree(scratch) }
            guard let isThere else { return .failed("restore_command does not work") }
            guard isThere else { return .absent }
            let isSame = try UnarchivedWAL.isSame(
                "\(scratch)/\(name)", as: try path(of: name), dataDirectory: directory)
            return isSame ? .done : .different
        }
    }

    /// Whether the archive has a file; nil if that is not certain. Most commands fail in the same way if the archive is
    /// unreachable, so a file is absent only if it is missing before and after the command has fetched another one.
    func lookUp(_ file: String, within time: Duration, keepingAt path: String? = nil) async -> Bool? {
        let isThere = await isArchived(file, by: restoreCommand, within: time, keepingAt: path)
        guard isThere == false else { return isThere }
        for sample in inputs.archivedSamples where sample != file {
            guard await isArchived(sample, by: restoreCommand, within: time) == true else { continue }
            return await isArchived(file, by: restoreCommand, within: time, keepingAt: path)
        }
        return nil
    }

    /// Whether `restore_command` fetches a file; nil if PostgreSQL would take its failure for fatal.
    func isArchived(
        _ file: String, by command: String?, within time: Duration = .seconds(60), keepingAt path: String? = nil
    ) async -> Bool? {
        guard let command, !command.isEmpty else { return false }
        let (end, hasFile) = await fetch(file, by: command, within: time, keepingAt: path)
        guard case .exited(let status) = end, status <= 125 else { return nil }
        return end.isSuccess && hasFile
    }

    /// Runs `restore_command` for a file. Some commands succeed without writing it.
    func fetch(_ file: String, by command: String, within time: Duration, keepingAt path: String? = nil) async
        -> (end: CommandEnd, hasFile: Bool)
    {
        // Several of these may run at once.
        let copy = path ?? "\(state.path)/history.probe.\(UInt32.random(in: 0 ... .max))"
        await blocking { _ = unlink(copy) }
        let end = await call(command, file: file, path: copy, within: time) { _ in }
        let hasFile = await blocking {
            defer { if path == nil { unlink(copy) } }
            return Files.exists(copy)
        }
        return (end, hasFile)
    }

    /// Whether the archive has a timeline's history file; nil if that is not known in time.
    func hasArchived(_ timeline: Timeline, within time: Duration) async -> Bool? {
        await withDeadline(time) {
            await isArchived(TimelineAncestry.fileName(timeline), by: restoreCommand, within: time)
        } ?? nil
    }

    func run(archiving command: String, file: String, path: String, within time: Duration) async -> CommandEnd {
        // A command that outlived the agent would run beside the next one.
        await call(command, file: file, path: path, within: time, leash: link.executable) { [logger] in
            logger.info("archive_command: \($0)")
        }
    }

    private func call(
        _ command: String, file: String, path: String, within time: Duration, leash: String? = nil,
        onLine: @escaping @Sendable (String) -> Void
    ) async -> CommandEnd {
        let directory = layout.dataDirectory
        let line = await blocking { ArchiveCall.line(command, file: file, path: path, dataDirectory: directory) }
        return await ChildProcess.run(
            PluginCommand(
                "/bin/sh", ["-c", "cd \(ArchiveCommandLine.quoted(directory)) || exit 126\n\(line)"],
                environment: ArchiveCall.environment, deadline: time),
            environment: inForce.childEnvironment, leash: leash, onLine: { _, line in onLine(line) }, logger: logger)
    }
}
