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
        await keepDivergedWAL(past: facts.ancestry)
        // All this may have taken a while.
        try await requireNoServer()
        let foundBefore = link.serversFound
        // The files of a primary have no restore_command, with which pg_rewind gets missing WAL.
        tell(try await files.write(.standby(try standbySettings(source)), synchronousStandbyNames: standbyNames))
        // pg_rewind recovers a crashed data directory by itself, but not a standby's.
        try await files.unmarkStandby()
        if RewindCommand.needsOwnRecovery(layout, majorVersion: major, control: control) {
            progress(["step": "crash recovery"])
            let recovery = ServerCommand.crashRecovery(layout)
            let end = await ChildProcess.run(
                PluginCommand(recovery.executable, recovery.arguments),
                onLine: { _, line in logger.info("postgres: \(line)") }, logger: logger)
            guard end.isSuccess else {
                try? await files.markStandby()
                return end == .cancelled ? .cancelled : .needsClone("crash recovery \(end.explanation)")
            }
        }
        var command = RewindCommand.build(
            layout, source: endpoint, requiresWritableSource: facts.isInRecovery == false, majorVersion: major,
            restoreCommand: restoreCommand,
            extraOptions: inForce.effective.postgresql.rewind.map(\.description))
        if let stale = PostmasterFile.read(dataDirectory: layout.dataDirectory) {
            // As before a start: a killed server's pid may have been reused, or may not be free yet.
            command.environment["PG_GRANDPARENT_PID"] = String(stale.processID)
        }
        try await requireNoServer()
        progress(["step": "pg_rewind"])
        let tail = LineTail()
        let output = RewindOutput()
        let host = await hostLayout()
        try state.mark(rewinding: directory)
        // If a link stays, pg_rewind reports whether it is in the way.
        await blocking { [layout] in try? host.removeAuxiliaryLinks(layout) }
        let end = await ChildProcess.run(
            command, environment: inForce.childEnvironment,
            onLine: { [progress] _, line in
                if let copied = output.take(line) {
                    return progress([
                        "step": "pg_rewind", "done_bytes": .integer(copied.done), "total_bytes": .integer(copied.total),
                    ])
                }
                logger.info("pg_rewind: \(line)")
                tail.add(line)
            }, logger: logger)
        await restore(host)
        if link.serversFound != foundBefore, output.hasBegunToCopy {
            try? await files.markStandby()
            return .damaged("another program started PostgreSQL while pg_rewind changed its data")
        }
        let isMixed = !end.isSuccess && output.hasBegunToCopy
        if !isMixed, !end.isSuccess { try state.mark(rewinding: nil) }
        // Whatever the result, the next start is in recovery.
        try? await files.markStandby()
        if end == .cancelled { return isMixed ? .damaged("pg_rewind was interrupted") : .cancelled }
        guard end.isSuccess else {
            let why = "pg_rewind \(end.explanation)\(tail.suffix)"
            if isMixed { return .damaged(why) }
            // The other server may be back in a moment. No reason to copy everything.
            let isUnreachable = tail.all.contains {
                // The second is what libpq 13 says.
                $0.contains("connection to server") || $0.contains("could not connect to server")
            }
            if isUnreachable { return .noSource(why) }
            // It may have ended while pg_rewind was connected.
            return (try? await inspect(source, within: .seconds(5))) == nil ? .noSource(why) : .needsClone(why)
        }
        do throws(PostgresError) {
            return try await finishRewind(source, facts, before: control)
        } catch {
            return .damaged("the rewound data cannot be examined: \(error)")
        }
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
                try RewoundWAL.firstMissingSegment(dataDirectory: directory, leader: facts.ancestry)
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
