import AgentConfiguration
import ChildProcesses
import ClusterModel
import HighAvailability
import Logging
import PluginInterfaces
import PostgresControl
import SystemServices

/// Rewinds diverged data to another member's, with pg_rewind.
extension JobRunner {
    func rewind(_ source: UpstreamTarget) async throws(PostgresError) -> JobEnd {
        guard let control = try await ControlFile.load(dataDirectory: layout.dataDirectory)?.data else {
            return .needsClone("cannot read the control file")
        }
        if let obstacle = RewindCommand.obstacle(layout, control: control) { return .needsClone(obstacle) }
        try await writePassfile()
        let endpoint: ServerEndpoint
        let facts: RemoteServer.Facts
        do throws(PostgresError) {
            (endpoint, facts) = try await inspect(source, within: .seconds(5))
        } catch {
            if error.kind == .cancelled { throw error }
            return .noSource(error.description)
        }
        let major = catalog?.majorVersion ?? 15
        guard facts.systemIdentifier == control.systemIdentifier else {
            return .failed("\(source.name) has another system identifier: \(facts.systemIdentifier)")
        }
        if facts.isInRecovery != false {
            guard inForce.effective.standbyCluster != nil else {
                return .noSource("\(source.name) is still in recovery")
            }
            if major < 14 { return .needsClone("before PostgreSQL 14, pg_rewind needs a primary as its source") }
        } else if major < 16, await !waitForCheckpoint(at: endpoint, on: facts.timeline) {
            if Task.isCancelled { return .cancelled }
            return .noSource("\(source.name) has not completed the first checkpoint after its promotion")
        }
        let directory = DataDirectory(layout.dataDirectory)
        if let obstacle = try await blocking({ () throws(PostgresError) in
            try RewindCommand.obstacle(in: directory, control: control, source: facts.ancestry)
        }) {
            return .needsClone(obstacle)
        }
        if let obstacle = try await StaleHints.obstacle(layout, source: facts.ancestry, run: runReading) {
            return .needsClone(obstacle)
        }
        await keepUnarchivedWAL(upTo: facts.ancestry)
        await dropLinkedDivergedWAL()
        await keepDivergedWAL(past: facts.ancestry)
        // All this may have taken a while.
        try await requireNoServer()
        let foundBefore = link.serversFound
        // The files of a primary have no restore_command, with which pg_rewind gets missing WAL.
        tell(try await files.write(.standby(try standbySettings(source)), synchronousStandbyNames: standbyNames))
        await repairMode()
        await removeStaleLockFiles()
        // As before a start: a killed server's pid may have been reused, or may not be free yet.
        let stalePID = PostmasterFile.read(dataDirectory: layout.dataDirectory).map { String($0.processID) }
        // Single-user mode refuses a standby's data.
        try await files.unmarkStandby()
        if RewindCommand.needsOwnRecovery(control: control) {
            progress(["step": "crash recovery"])
            let recovery = ServerCommand.crashRecovery(layout)
            var command = PluginCommand(recovery.executable, recovery.arguments)
            command.environment["PG_GRANDPARENT_PID"] = stalePID
            let end = await ChildProcess.run(
                command, environment: inForce.childEnvironment,
                onLine: { _, line in logger.info("postgres: \(line)") }, logger: logger)
            guard end.isSuccess else {
                try? await files.markStandby()
                return end == .cancelled ? .cancelled : .needsClone("crash recovery \(end.explanation)")
            }
        }
        let command = RewindCommand.build(
            layout, source: endpoint, requiresWritableSource: facts.isInRecovery == false, majorVersion: major,
            restoreCommand: restoreCommand,
            extraOptions: inForce.effective.postgresql.rewind.map(\.description))
        let saved = await saveWALForRewind(before: control, source: facts)
        let host = await hostLayout(keepsAlteredSettings: true)
        let outcome: Result<RewindRun, PostgresError>
        do throws(PostgresError) {
            try await requireNoServer()
            try state.mark(rewinding: directory)
            // If a link stays, pg_rewind reports whether it is in the way.
            await blocking { [layout] in try? host.removeAuxiliaryLinks(layout) }
            let run = await keepingLogs {
                let run = await runRewind(command, from: source, facts, saved: saved)
                // This host's settings tell where its logs belong.
                await restore(host)
                return run
            }
            outcome = .success(run)
        } catch {
            outcome = .failure(error)
        }
        try? await remove(unfinished: savedWALPlace)
        let run = try outcome.get()
        // Whatever the result, the next start is in recovery.
        try? await files.markStandby()
        if link.serversFound != foundBefore, run.hasChangedData {
            return .damaged("another program started PostgreSQL while pg_rewind changed its data")
        }
        if !run.end.isSuccess {
            if run.hasChangedData { return .damaged(run.end == .cancelled ? "pg_rewind was interrupted" : run.failure) }
            try state.mark(rewinding: nil)
            if run.end == .cancelled { return .cancelled }
            // The other server may be back in a moment. No reason to copy everything.
            if run.hasLostSource { return .noSource(run.failure) }
            return (try? await inspect(source, within: .seconds(5))) == nil
                ? .noSource(run.failure) : .needsClone(run.failure)
        }
        do throws(PostgresError) {
            return try await finishRewind(source, facts, before: control)
        } catch {
            return .damaged("the rewound data cannot be examined: \(error)")
        }
    }

    /// Before PostgreSQL 16, pg_rewind takes the source's timeline from its last checkpoint. The leader's member key reports a
    /// missing checkpoint too, but only a moment after the promotion.
    private func waitForCheckpoint(at endpoint: ServerEndpoint, on timeline: Timeline) async -> Bool {
        let source = RemoteServer(endpoint: endpoint, layout: layout)
        let deadline = SystemClock.now() + .seconds(10)
        while let last = await source.checkpointTimeline(within: .seconds(5)), last < timeline {
            progress(["step": "waiting for a checkpoint of the source"])
            guard SystemClock.now() < deadline, (try? await Task.sleep(for: .milliseconds(200))) != nil else {
                return false
            }
        }
        return true
    }

    /// Whether everything is there that recovery needs.
    private func finishRewind(
        _ source: UpstreamTarget, _ facts: RemoteServer.Facts, before: ControlData
    ) async throws(PostgresError) -> JobEnd {
        let directory = layout.dataDirectory
        guard let rewound = try await ControlFile.load(dataDirectory: directory)?.data else {
            return .damaged("pg_rewind left no control file")
        }
        // Crash recovery ends with a checkpoint record that no other server has. If that lies before the end of the timeline,
        // as in a snapshot of a former primary, pg_rewind takes it for common history and changes nothing.
        if rewound.state == .shutDown, before.state != .shutDown {
            return .damaged("crash recovery has written WAL at a position where \(source.name) has other WAL")
        }
        let history = try await blocking { () throws(PostgresError) in
            try TimelineAncestry.read(dataDirectory: directory, of: rewound)
        }
        if history.hasRestore(after: facts.ancestry.timeline) {
            return .damaged("\(source.name) was restored in place just before pg_rewind connected")
        }
        // What another restore_command can fetch is not known.
        let archive = ArchiveSetup(setup).flatMap { $0.restoreCommand == restoreCommand ? try? $0.archive() : nil }
        if restoreCommand?.isEmpty ?? true || archive != nil,
            let missing = try await blocking({ () throws(PostgresError) in
                try RewoundWAL.firstMissingSegment(
                    dataDirectory: directory, leader: facts.ancestry, written: facts.position)
            }),
            await !has(missing, archive)
        {
            return .damaged(
                "\(source.name) does not have the WAL that is needed, because it was cloned later: \(missing) is missing"
            )
        }
        try await blocking { () throws(PostgresError) in try UnarchivedWAL.clearQueue(dataDirectory: directory) }
        try state.mark(rewinding: nil)
        return .made(rewound)
    }

    private func has(_ name: String, _ archive: (any WALArchive)?) async -> Bool {
        guard let archive else { return false }
        let place = state.path + "/" + name
        defer { state.remove(name) }
        return (try? await archive.fetch(name, to: place, dataDirectory: layout.dataDirectory)) ?? false
    }
}
