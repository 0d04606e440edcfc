import ChildProcesses
import ClusterModel
import HighAvailability
import Logging
import PluginInterfaces
import PostgresControl
import SystemServices

/// How pg_rewind has ended.
struct RewindRun {
    var end: CommandEnd
    var failure: String
    var hasChangedData: Bool
    var hasLostSource: Bool
}

/// Runs pg_rewind again if it has lost its connection, as it does whenever a process of the leader crashes.
///
/// pg_rewind takes the list of changed blocks from the data's own WAL, and overwrites that WAL as it goes. It changes the control
/// file last. With the WAL put back, another run therefore copies the same blocks, and compares all files again. Whatever the earlier
/// run has copied is like a part of a base backup: the recovery from the last common checkpoint brings it up to date. That holds
/// only while the source stays on its timeline.
extension JobRunner {
    private static let mostRuns = 10
    /// How long the source may take to come back. A new leader cancels the job sooner.
    private static let sourcePatience: Duration = .seconds(600)
    /// What the saved WAL leaves free on each disk of the data, besides all that pg_rewind has yet to write.
    private static let reserve: UInt64 = 1 << 30

    var savedWALPlace: String { state.path + "/rewind_wal" }

    /// Copies the files in `pg_wal` that pg_rewind reads, and returns their names. Without them it cannot be run again.
    ///
    /// - Parameter control: the control file before any crash recovery.
    func saveWALForRewind(before control: ControlData, source: RemoteServer.Facts) async -> [String]? {
        let directory = layout.dataDirectory
        let place = state.path
        let (needed, free) = await blocking {
            (
                try? RewoundWAL.inputs(
                    dataDirectory: directory, checkpoint: control.checkpoint, source: source.ancestry),
                DiskSpace.free(place)
            )
        }
        guard let needed, !needed.files.isEmpty else { return nil }
        var obstacle = "it requires \(needed.size >> 20) MB in state_dir, and pg_rewind may need that space"
        if needed.size < (free ?? 0) / 2, await hasRoom(for: 2 * needed.size),
            (try? await remove(unfinished: savedWALPlace)) != nil
        {
            progress(["step": "saving WAL"])
            let end = await copyFiles(needed.files, from: directory + "/pg_wal", to: savedWALPlace)
            if end.isSuccess { return needed.files }
            obstacle = "copying it \(end.explanation)"
            try? await remove(unfinished: savedWALPlace)
        }
        logger.warning("pg_rewind cannot be repeated if it is interrupted, because its WAL is not saved: \(obstacle)")
        return nil
    }

    /// File systems can share their free space, so it does not matter on which one `state_dir` is.
    private func hasRoom(for bytes: UInt64) async -> Bool {
        let free = await blocking { [layout] in DiskSpace.spaces(of: layout.dataDirectory).map(\.bytes).min() } ?? 0
        return free > Self.reserve && free - Self.reserve > bytes
    }

    private func hasSavedWAL() async -> Bool { await blocking { Files.exists(savedWALPlace) } }

    /// Removes the saved WAL as soon as pg_rewind may need its space.
    ///
    /// - Parameter remaining: how many bytes pg_rewind has yet to copy. It reports that when it begins, and then each second.
    private func makeRoom(for remaining: AsyncStream<UInt64>) async {
        guard await hasSavedWAL() else { return }
        for await bytes in remaining where await !hasRoom(for: bytes) {
            try? await remove(unfinished: savedWALPlace)
            return logger.warning(
                "pg_rewind cannot be repeated if it is interrupted: its saved WAL was removed to leave space for the \(bytes >> 20) MB that it copies"
            )
        }
    }

    func runRewind(
        _ command: PluginCommand, from source: UpstreamTarget, _ facts: RemoteServer.Facts, saved: [String]?
    ) async -> RewindRun {
        let foundBefore = link.serversFound
        var run = await runOnce(command)
        for _ in 1..<Self.mostRuns {
            guard let saved, !run.end.isSuccess, run.hasChangedData, run.hasLostSource, await hasSavedWAL() else {
                break
            }
            logger.warning("pg_rewind has lost its connection: running it again when \(source.name) is back")
            guard await isBack(source, as: facts), link.serversFound == foundBefore,
                await putBack(saved, source: source)
            else { break }
            run = await runOnce(command)
            run.hasChangedData = true
        }
        if Task.isCancelled, !run.end.isSuccess { run.end = .cancelled }
        return run
    }

    private func runOnce(_ command: PluginCommand) async -> RewindRun {
        progress(["step": "pg_rewind"])
        let tail = LineTail()
        let output = RewindOutput()
        let (remaining, reports) = AsyncStream.makeStream(of: UInt64.self, bufferingPolicy: .bufferingNewest(1))
        async let room: Void = makeRoom(for: remaining)
        let end = await ChildProcess.run(
            command, environment: inForce.childEnvironment,
            onLine: { [progress] _, line in
                if let copied = output.take(line) {
                    reports.yield(UInt64(clamping: copied.total - copied.done))
                    return progress([
                        "step": "pg_rewind", "done_bytes": .integer(copied.done), "total_bytes": .integer(copied.total),
                    ])
                }
                logger.info("pg_rewind: \(line)")
                tail.add(line)
            }, logger: logger)
        reports.finish()
        await room
        return RewindRun(
            end: end, failure: "pg_rewind \(end.explanation)\(tail.suffix)", hasChangedData: output.hasBegunToCopy,
            hasLostSource: tail.all.contains(where: RewindOutput.showsLostSource))
    }

    /// Waits until the source answers. False unless it is still the primary of the same history.
    private func isBack(_ source: UpstreamTarget, as before: RemoteServer.Facts) async -> Bool {
        let until = SystemClock.now() + Self.sourcePatience
        while SystemClock.now() < until, (try? await Task.sleep(for: .milliseconds(250))) != nil {
            progress(["step": .string("waiting for \(source.name)")])
            guard let now = try? await inspect(source, within: .seconds(5)).facts else { continue }
            return now.systemIdentifier == before.systemIdentifier && now.ancestry == before.ancestry
                && now.isInRecovery == false && before.isInRecovery == false && now.position >= before.position
        }
        return false
    }

    private func putBack(_ saved: [String], source: UpstreamTarget) async -> Bool {
        do throws(PostgresError) {
            try await requireNoServer()
            let end = await copyFiles(saved, from: savedWALPlace, to: layout.dataDirectory + "/pg_wal")
            guard end.isSuccess else { throw PostgresError(.program, "copying its WAL back \(end.explanation)") }
            try await blocking { [layout] () throws(PostgresError) in
                try RewindCommand.removeEmptyVersionFiles(dataDirectory: layout.dataDirectory)
            }
            // It may have emptied the configuration files, in which it looks for restore_command.
            tell(try await files.write(.standby(try standbySettings(source)), synchronousStandbyNames: standbyNames))
            try await files.unmarkStandby()
            return true
        } catch {
            logger.warning("cannot run pg_rewind again: \(error)")
            return false
        }
    }

    /// The copies need not survive a crash, because only this job uses them.
    private func copyFiles(_ names: [String], from: String, to: String) async -> CommandEnd {
        await ChildProcess.run(
            PluginCommand(
                "/bin/sh",
                ["-c", #"mkdir -p -m 700 "$2" && cd "$1" && to=$2 && shift 2 && cp -- "$@" "$to/""#, "sh", from, to]
                    + names,
                deadline: .seconds(600)), logger: logger)
    }
}
