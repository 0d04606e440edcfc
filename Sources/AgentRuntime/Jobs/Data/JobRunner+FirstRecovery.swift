import ClusterModel
import LeaseGuard
import Logging
import PluginInterfaces
import PostgresControl
import SystemServices

/// The recovery of the data that a bootstrap method has restored.
extension JobRunner {
    private static let resumeCall = "SELECT pg_wal_replay_resume()"
    private static let longestRecovery = Duration.seconds(7 * 86_400)

    /// Whether the recovery settings ask for a pause. PostgreSQL's own default does not count, because nobody waits for it.
    func pausesAtTarget(_ recovery: RestoredRecovery) async -> Bool {
        let name = "recovery_target_action"
        let action =
            if case .settings(let settings) = recovery { settings[name] } else {
                await blocking { [layout] in layout.restoredSetting(name) }
            }
        switch action?.lowercased() {
        case "pause": return true
        case nil, "promote": break
        case let other?: logger.warning("\(name) = \(other) is overridden: PostgreSQL is promoted at the target")
        }
        return false
    }

    /// Recovers with the configured port open, until an operator ends the pause. Returns whether the data was promoted.
    ///
    /// The operator may restart PostgreSQL meanwhile, to go on to a later target.
    func recoverWithPause(_ log: LogMark) async throws(PostgresError) -> Bool {
        var server = postmaster(.bootstrap)
        server.layout.controlledParameters.append(ServerSetting("recovery_target_action", "pause"))
        logger.info("the recovery will pause at its target, until you run `\(Self.resumeCall)`")
        let result = try await lending(layout.dataDirectory) { [server] () -> Result<Bool, PostgresError> in
            do throws(PostgresError) {
                return .success(try await keepRecovering(server, log))
            } catch {
                return .failure(error)
            }
        }
        await waitUntilServerIsGone()
        return try result.get()
    }

    /// Starts the server again whenever it has been stopped, or has failed on a setting that the operator has yet to correct.
    private func keepRecovering(_ server: Postmaster, _ log: LogMark) async throws(PostgresError) -> Bool {
        let until = SystemClock.now() + Self.longestRecovery
        var crashes = 0
        var told = ""
        while crashes < 3, SystemClock.now() < until {
            let mark = await markLog()
            let began = SystemClock.now()
            var process = server.running()
            if process == nil { process = try await server.start(asStandby: true, logFile: logFile) }
            guard let process else { return false }
            if try await recover(process, log, pauses: true) { return true }
            if process.isRunning { return false }
            // A crash during the pause says nothing about the backup, unless it repeats itself.
            if try await controlState() != .shutDownInRecovery { crashes += 1 }
            if SystemClock.now() - began < .seconds(5) {
                let text = "PostgreSQL has exited right after its start\(mark.errors(in: await lastLines(of: mark)))"
                if text != told { logger.warning("\(text)") }
                told = text
                progress(["step": .string(text)])
            }
            // `pg_ctl restart` starts the next server itself.
            guard (try? await Task.sleep(for: .seconds(2))) != nil else { return false }
        }
        return false
    }

    /// Waits until restored data has recovered and takes writes. That may take hours, so an operator sees how far it is.
    func recover(_ process: RunningPostmaster, _ log: LogMark, pauses: Bool) async throws(PostgresError) -> Bool {
        let until = SystemClock.now() + Self.longestRecovery
        var last: RecoveryProgress?
        var movedAt = SystemClock.now()
        var isTold = false
        while SystemClock.now() < until {
            // With hot_standby, PostgreSQL is ready during the recovery too.
            if PostmasterFile.read(dataDirectory: layout.dataDirectory)?.status == .ready,
                try await controlState() == .inProduction
            {
                return true
            }
            guard process.isRunning else { return false }
            let now = await blocking { RecoveryProgress.read(postmaster: process.processID) }
            if now != last {
                last = now
                movedAt = SystemClock.now()
                isTold = false
            }
            let remedy = pauses ? "; once it has paused at its target, run `\(Self.resumeCall)`" : ""
            if !isTold, SystemClock.now() - movedAt >= .seconds(30) {
                isTold = true
                let what =
                    now.restoreCommand.map { "restore_command (process \($0)) has not exited" }
                    ?? "see \(log.place)\(remedy)"
                logger.warning("the recovery of the restored data has made no progress for 30 s: \(what)")
            }
            var report: JSONObject = ["step": .string((now.file == nil ? "recovery" : "replaying WAL") + remedy)]
            report["file"] = now.file.map(JSONValue.string)
            progress(report)
            do {
                try await Task.sleep(for: .milliseconds(500))
            } catch {
                throw PostgresError(.cancelled, "the recovery was cancelled")
            }
        }
        return false
    }

    func recoveryFailure(_ log: LogMark) async -> String {
        "the restored data did not recover\(LogTail.recoveryFailure(in: await lastLines(of: log)))\(log.elsewhere)"
    }

    private func controlState() async throws(PostgresError) -> ControlData.State? {
        try await ControlFile.load(dataDirectory: layout.dataDirectory)?.data.state
    }
}
