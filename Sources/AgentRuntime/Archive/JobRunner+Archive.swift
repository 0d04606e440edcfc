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
    private var copies: String { state.path + "/unarchived" }

    /// Nil if the data cannot be read, or a rewind has mixed it with another member's.
    ///
    /// - Parameter timeline: that of the running server, which its control file may not show yet.
    func surveyWAL(on timeline: Timeline? = nil) async -> WALSurvey? {
        let (directory, state, copies) = (layout.dataDirectory, state, copies)
        return await blocking {
            guard !state.isHalfRewound(DataDirectory(directory)),
                var survey = try? UnarchivedWAL.survey(dataDirectory: directory, timeline: timeline),
                let kept = try? Files.list(copies) ?? [],
                let former = try? RestorePlace(dataDirectory: directory).unarchivedFormerWAL()
            else { return nil }
            survey.kept = Set(kept + former.map(\.file))
            survey.canReadBack = restoreCommand?.isEmpty == false
            return survey
        }
    }

    /// Copies what stopped data has and the archive may lack, before the data becomes a standby, is rewound or is replaced.
    ///
    /// - Parameter leader: see ``ArchiveRules/toKeep(_:leader:published:)``.
    func keepUnarchivedWAL(upTo leader: TimelineAncestry? = nil) async {
        guard let survey = await surveyWAL() else { return }
        surveyed(survey)
        let all = ArchiveRules.toKeep(survey, leader: leader, published: inputs.archiveProgress).filter {
            !survey.kept.contains($0)
        }
        let names = Array(all.prefix(max(0, ArchiveRules.mostCopies - survey.kept.count)))
        if names.count < all.count {
            logger.warning(
                "\(all.count) WAL files are not archived yet. This member keeps no copies from \(all[names.count]) on: only the leader can archive those"
            )
        }
        guard let first = names.first else { return }
        if case .failed(let why) = await perform(.keep(names)) {
            return logger.warning("cannot keep the WAL that is not archived yet, from \(first) on: \(why)")
        }
        logger.info("keeping \(names.count) WAL files, from \(first) on, until they are archived")
        _ = await perform(.mark(names, .done))
    }

    func perform(_ work: ArchiveWork) async -> ArchiveWork.Outcome {
        let directory = layout.dataDirectory
        do throws(PostgresError) {
            switch work {
            case .mark(let names, let status):
                try await blocking { () throws(PostgresError) in
                    for name in names { try UnarchivedWAL.mark(name, as: status, dataDirectory: directory) }
                    // After three failures it sleeps for a minute.
                    _ = Postmaster.running(dataDirectory: directory)?.signalArchiver(SIGUSR1)
                }
            case .keep(let names):
                let end = await copyWAL(names, to: copies)
                if !end.isSuccess { return .failed("copying it \(end.explanation)") }
            case .discard(let names):
                try await blocking { [copies] () throws(PostgresError) in
                    for name in names { try Files.remove("\(copies)/\(name)") }
                    for (former, file) in try RestorePlace(dataDirectory: directory).unarchivedFormerWAL()
                    where names.contains(file) {
                        try UnarchivedWAL.markArchived(file, dataDirectory: former)
                    }
                }
            case .readBack(let name): return try await readBack(name)
            case .archive(let name):
                let archiving = try await PostgresOperations(layout: layout, logger: logger).archiving(
                    within: .seconds(10))
                let path = try await path(of: name)
                if case .library = archiving, await surveyWAL()?.isPrimary == true {
                    return await queue(name, at: path)
                }
                guard let command = archiving.command else {
                    return .failed("there is no archive_command, so archive \(path) by hand, and remove it")
                }
                let end = await run(archiving: command, file: name, path: path, within: .seconds(3600))
                if !end.isSuccess { return .failed("archive_command \(end.explanation)") }
            }
            return .done
        } catch {
            return .failed(error.description)
        }
    }

    /// Only PostgreSQL's archiver can use an `archive_library`, so the file returns to its queue.
    private func queue(_ name: String, at path: String) async -> ArchiveWork.Outcome {
        let script =
            "test -e pg_wal/%f || { cp %p pg_wal/returning && sync pg_wal/returning && mv pg_wal/returning pg_wal/%f; }"
        let end = await run(archiving: script, file: name, path: ArchiveCommandLine.quoted(path), within: .seconds(60))
        guard end.isSuccess else { return .failed("copying it \(end.explanation)") }
        guard await perform(.mark([name], .ready)) == .done else { return .failed("it cannot be queued") }
        let status = "\(layout.dataDirectory)/pg_wal/archive_status/\(name).done"
        let (began, operations) = (SystemClock.now(), PostgresOperations(layout: layout, logger: logger))
        while SystemClock.now() < began + ArchiveRules.commandLimit,
            (try? await Task.sleep(for: .milliseconds(200))) != nil
        {
            if await blocking({ Files.exists(status) }) { return .done }
            do {
                let failure = try await operations.archiverFailure(within: .seconds(2))
                if let failure, failure.ago < SystemClock.now() - began { break }
            } catch { break }
        }
        return .failed("archive_library has not archived it")
    }

    private func path(of name: String) async throws(PostgresError) -> String {
        let (directory, copy) = (layout.dataDirectory, "\(copies)/\(name)")
        return try await blocking { () throws(PostgresError) in
            if Files.exists(copy) { return copy }
            let former = try RestorePlace(dataDirectory: directory).unarchivedFormerWAL().first { $0.file == name }
            return "\(former?.dataDirectory ?? directory)/pg_wal/\(name)"
        }
    }

    private func readBack(_ name: String) async throws(PostgresError) -> ArchiveWork.Outcome {
        let (own, theirs, directory) = (try await path(of: name), state.path + "/read.back", layout.dataDirectory)
        let isThere = await isArchived(name, by: restoreCommand, keepingAt: theirs) == true
        return try await blocking { () throws(PostgresError) in
            defer { unlink(theirs) }
            guard isThere else { return .failed("restore_command does not find it") }
            return try UnarchivedWAL.isSame(theirs, as: own, dataDirectory: directory) ? .done : .different
        }
    }

    /// Copies files of `pg_wal` into a directory, and syncs them.
    ///
    /// - Parameter isLinked: makes links to the files instead, if both are on the same disk.
    func copyWAL(_ files: [String], to place: String, isLinked: Bool = false) async -> CommandEnd {
        await ChildProcess.run(
            PluginCommand(
                "/bin/sh",
                [
                    "-c",
                    """
                    set -e; place=$1; shift; new="$place.new"; rm -rf "$new"; trap 'rm -rf "$new"' EXIT; mkdir -p "$place" "$new"
                    \(isLinked ? "cp -l -- \"$@\" \"$new/\" || " : "")cp -- "$@" "$new/"; sync "$new"/*; mv -f -- "$new"/* "$place/"; sync "$place"
                    """, "sh", place,
                ] + files.map { "\(layout.dataDirectory)/pg_wal/\($0)" }, deadline: .seconds(60)), logger: logger)
    }

    /// Whether the archive has a file, by `restore_command`; nil if that cannot tell.
    func isArchived(
        _ file: String, by command: String?, within time: Duration = .seconds(60), keepingAt path: String? = nil
    ) async -> Bool? {
        guard let command, !command.isEmpty else { return false }
        let end = await fetch(file, by: command, within: time, keepingAt: path)
        if end.isSuccess { return true }
        guard case .exited(let status) = end, status <= 125 else { return nil }
        return false
    }

    /// Runs `restore_command` for a file.
    func fetch(_ file: String, by command: String, within time: Duration, keepingAt path: String? = nil) async
        -> CommandEnd
    {
        let copy = path ?? state.path + "/history.probe"
        let end = await shell(ArchiveCommandLine.expand(command, path: copy, file: file), within: time) { _ in }
        if path == nil { await blocking { _ = unlink(copy) } }
        return end
    }

    /// Whether the archive has a timeline's history file; nil if that is not known in time.
    func hasArchived(_ timeline: Timeline, within time: Duration) async -> Bool? {
        await withDeadline(time) {
            await isArchived(TimelineAncestry.fileName(timeline), by: restoreCommand, within: time)
        } ?? nil
    }

    func run(archiving command: String, file: String, path: String, within time: Duration) async -> CommandEnd {
        await shell(ArchiveCommandLine.expand(command, path: path, file: file), within: time) { [logger] in
            logger.info("archive_command: \($0)")
        }
    }

    private func shell(_ line: String, within time: Duration, onLine: @escaping @Sendable (String) -> Void) async
        -> CommandEnd
    {
        await ChildProcess.run(
            PluginCommand(
                "/bin/sh", ["-c", "cd \(ArchiveCommandLine.quoted(layout.dataDirectory)) || exit 126\n\(line)"],
                deadline: time),
            environment: inForce.childEnvironment, onLine: { _, line in onLine(line) }, logger: logger)
    }
}
