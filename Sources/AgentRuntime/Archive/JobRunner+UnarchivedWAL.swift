import ChildProcesses
import ClusterModel
import HighAvailability
import Logging
import PluginInterfaces
import PostgresControl
import SystemServices

/// The WAL that a former primary has not archived. A standby archives nothing, and removes such WAL eventually. So the
/// agent keeps copies, and archives them while the standby runs.
extension JobRunner {
    /// 2 GB of segments of the usual size.
    static let mostFiles = 128

    private var place: String { state.path + "/unarchived" }

    /// Copies the files that wait for the archiver. The server is down, and must not wait for an archive.
    ///
    /// - Parameter leader: the history of the server that this one is to follow; nil if it has all of our WAL. What it has
    ///   not is not archived: another standby might replay it.
    func keepUnarchivedWAL(upTo leader: TimelineAncestry? = nil) async {
        let directory = layout.dataDirectory
        let files: [String]
        do throws(PostgresError) {
            files = try await blocking { () throws(PostgresError) in
                guard let control = try ControlFile.read(dataDirectory: directory) else { return [] }
                switch control.data.state {
                case .shutDownInRecovery, .inArchiveRecovery: return []
                case .startingUp, .shutDown, .shuttingDown, .inCrashRecovery, .inProduction, .unrecognized: break
                }
                let waiting = try UnarchivedWAL.files(dataDirectory: directory, includesLast: false)
                guard let leader else { return waiting }
                return waiting.filter {
                    UnarchivedWAL.isShared($0, leader, segmentSize: UInt64(control.geometry.walSegmentSize))
                }
            }
        } catch {
            return logger.warning("cannot look for WAL that is not archived: \(error)")
        }
        let kept = files.prefix(Self.mostFiles)
        guard let first = kept.first, let last = kept.last else { return }
        if files.count > kept.count {
            logger.warning(
                "\(files.count) WAL files of this former primary are not archived yet; those after \(last) may never be"
            )
        }
        let end = await copyWAL(Array(kept), to: place)
        if end.isSuccess {
            logger.info(
                "\(kept.count) WAL files are not archived yet, from \(first) on: archiving them while this former primary runs as a standby"
            )
        } else {
            logger.warning(
                "WAL of this former primary may be missing from the archive, from \(first) on: copying it \(end.explanation)"
            )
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
                    set -e; place=$1; shift; rm -rf "$place.new"; mkdir -p "$place" "$place.new"
                    \(isLinked ? "cp -l -- \"$@\" \"$place.new/\" || " : "")cp -- "$@" "$place.new/"; sync -f "$place.new"; mv -f -- "$place.new"/* "$place/"; rmdir "$place.new"
                    """, "sh", place,
                ] + files.map { "\(layout.dataDirectory)/pg_wal/\($0)" }, deadline: .seconds(60)), logger: logger)
    }

    /// Archives the copies, beside the running server. What fails is tried again at the next call.
    func archiveKeptWAL() async {
        let place = self.place
        let directory = layout.dataDirectory
        guard let names = try? await blocking({ () throws(PostgresError) in try Files.list(place)?.sorted() ?? [] }),
            !names.isEmpty
        else { return }
        let command: String
        do throws(PostgresError) {
            switch try await PostgresOperations(layout: layout, logger: logger).archiving(within: .seconds(10)) {
            case .command(let line): command = line
            case .library(let name):
                return logger.warning(
                    "\(names.count) WAL files in \(place) are not archived: archive_library is \(name)")
            case .paused: return
            case .off, .always:
                // Nobody wants the copies, or PostgreSQL archives the originals.
                for name in names { state.remove("unarchived/" + name) }
                return
            }
        } catch {
            // It is not up yet.
            return
        }
        var count = 0
        let isPrimary = await isPrimary
        for name in names {
            if Task.isCancelled { return }
            // A primary goes on with what it still has.
            switch UnarchivedWAL.status(name, dataDirectory: directory) {
            case .done:
                state.remove("unarchived/" + name)
                continue
            case .ready where isPrimary: continue
            case .ready, nil: break
            }
            let end = await archive(name, at: place + "/" + name, by: command, within: .seconds(3600))
            guard end.isSuccess else {
                return logger.warning(
                    "\(name) and later WAL of this former primary is not archived yet: archive_command \(end.explanation)"
                )
            }
            state.remove("unarchived/" + name)
            count += 1
        }
        if count > 0 { logger.info("archived the last \(count) WAL files of this former primary") }
    }

    enum LeftOutNumbers: Hashable, Sendable {
        /// There is nothing left to do.
        case settled
        /// Something did not answer.
        case unsettled
        /// The history of the new timeline goes first.
        case waiting
        /// The server archives with a library, which the agent cannot call.
        case byHand([String], library: String)
    }

    /// Archives the placeholder histories of the numbers that a promotion left out. PostgreSQL archives only the history that
    /// it has written itself.
    ///
    /// - Parameter includesDone: also looks whether those are in the archive that count as archived.
    func archiveLeftOutNumbers(includesDone: Bool) async -> LeftOutNumbers {
        let directory = layout.dataDirectory
        guard await isPrimary else { return .settled }
        let operations = PostgresOperations(layout: layout, logger: logger)
        do throws(PostgresError) {
            let names = try await blocking { () throws(PostgresError) in
                try TimelineNumbers.unarchived(dataDirectory: directory, includesDone: includesDone)
            }
            guard let names else { return .waiting }
            if names.isEmpty { return .settled }
            let archiving = try await operations.archiving(within: .seconds(10))
            if case .off = archiving { return .settled }
            if case .paused = archiving { return .unsettled }
            let restore = try await operations.restoreCommand(within: .seconds(10))
            var byHand: [String] = []
            for name in names {
                if Task.isCancelled { return .unsettled }
                // Not every command refuses to replace a file, and the real history must stay.
                switch await isArchived(name, by: restore) {
                case true?:
                    try await blocking { () throws(PostgresError) in
                        try UnarchivedWAL.markArchived(name, dataDirectory: directory)
                    }
                    continue
                case false?: break
                case nil: return .unsettled
                }
                // Without `restore_command`, only what PostgreSQL notes is known.
                if restore == nil, UnarchivedWAL.status(name, dataDirectory: directory) == .done { continue }
                guard let command = archiving.command else {
                    byHand.append(name)
                    continue
                }
                let end = await archive(name, by: command, within: .seconds(60))
                if end.isSuccess { continue }
                // The promotion that the number was left out for has happened, and its history is there.
                guard try await operations.isArchiverSuccessful(within: .seconds(10)) else { return .unsettled }
                try await blocking { () throws(PostgresError) in
                    try UnarchivedWAL.markArchived(name, dataDirectory: directory)
                }
            }
            if case .library(let name) = archiving, !byHand.isEmpty { return .byHand(byHand, library: name) }
            return .settled
        } catch {
            // It is not up yet, or the disk does not answer.
            logger.debug("\(error)")
            return .unsettled
        }
    }

    /// Whether the archive has a file, by `restore_command`; nil if that cannot tell. Without one, `archive_command` has to.
    func isArchived(
        _ file: String, by command: String?, within time: Duration = .seconds(60), keepingAt path: String? = nil
    ) async -> Bool? {
        guard let command else { return false }
        let copy = path ?? state.path + "/history.probe"
        let line = ArchiveCommandLine.expand(command, path: copy, file: file)
        let end = await ChildProcess.run(
            PluginCommand(
                "/bin/sh", ["-c", "cd \(ArchiveCommandLine.quoted(layout.dataDirectory)) && \(line)"], deadline: time),
            environment: inForce.childEnvironment, logger: logger)
        state.remove("history.probe")
        if end.isSuccess { return true }
        guard case .exited(let status) = end, status <= 125 else { return nil }
        return false
    }

    /// Runs `archive_command` for one file, and notes its success where PostgreSQL's archiver looks.
    func archive(
        _ file: String, at path: String? = nil, by command: String, within time: Duration
    ) async -> CommandEnd {
        let directory = layout.dataDirectory
        let line = ArchiveCommandLine.expand(command, path: path ?? "pg_wal/\(file)", file: file)
        let end = await ChildProcess.run(
            PluginCommand("/bin/sh", ["-c", "cd \(ArchiveCommandLine.quoted(directory)) && \(line)"], deadline: time),
            environment: inForce.childEnvironment,
            onLine: { [logger] _, line in logger.info("archive_command: \(line)") }, logger: logger)
        guard end.isSuccess else { return end }
        do throws(PostgresError) {
            try await blocking { () throws(PostgresError) in
                // Of a segment that PostgreSQL has removed, nothing is noted.
                if path != nil, UnarchivedWAL.status(file, dataDirectory: directory) == nil { return }
                try UnarchivedWAL.markArchived(file, dataDirectory: directory)
            }
        } catch {
            logger.warning("\(error)")
        }
        return end
    }
}
