import AgentConfiguration
import ChildProcesses
import ClusterModel
import HighAvailability
import LeaseGuard
import Logging
import PluginInterfaces
import PostgresControl
import SystemServices

/// Starts, stops and promotes PostgreSQL, and changes its upstream.
extension JobRunner {
    func start(_ role: StartRole) async throws(PostgresError) -> JobEnd {
        try await writePassfile()
        var server: Postmaster
        let isStandby: Bool
        switch role {
        case .primary(let fence):
            await finishArchiving(true)
            tell(try await files.prepareStart(as: .primary, synchronousStandbyNames: standbyNames))
            server = postmaster(.primary, fence)
            isStandby = false
        case .standby(let upstream):
            await finishArchiving(archivesAsStandby)
            if let reference = inputs.referenceForStart, await stoppedStandbyDiffers(from: reference) {
                return .needsClone(
                    "this standby has replayed other WAL than \(reference.name) has on the same timeline")
            }
            await warnOfEmptiedTables()
            try await finishDemotion()
            await keepUnarchivedWAL()
            if let primary = inputs.restoredPrimary { try await discardAbandonedWAL(following: primary) }
            tell(
                try await files.prepareStart(
                    as: .standby(try standbySettings(upstream)), synchronousStandbyNames: standbyNames))
            try await removeForeignHistory()
            try await TimelineNumbers.takeBack(dataDirectory: layout.dataDirectory)
            try await removeUnreachedSegments()
            await copyLogicalSlots()
            server = postmaster(.replica)
            isStandby = true
        }
        await files.createRuntimeDirectories()
        await returnLogs()
        await dropLinkedDivergedWAL()
        await repairMode()
        await removeStaleLockFiles()
        await rememberPlaces()
        var newerHBA: [UInt8]?
        if lastStart.isUsed {
            server.layout.startOverrides = lastStart.overrides(layout, version: catalog?.majorVersion)
            if lastStart.isHBAFaulty { newerHBA = try await files.takeLastHBA() }
        }
        if isStandby, let target = try await fixedTimeline() {
            server.layout.startOverrides.append(ServerSetting("recovery_target_timeline", target))
        }
        // PostgreSQL reads the filter's list at once.
        if isStandby { await awaitRecords() }
        let log = await markLog()
        let launched: Result<(RunningPostmaster, StartOutcome), PostgresError>
        do throws(PostgresError) {
            launched = .success(try await launch(server, isStandby: isStandby))
        } catch {
            launched = .failure(error)
        }
        if let newerHBA { try await files.putBackHBA(newerHBA) }
        let (process, outcome) = try launched.get()
        switch outcome {
        case .accepting, .acceptingNone, .stillStarting:
            state.unmarkDemoting()
            if lastStart.isUsed {
                // It compares its settings with the files when it reads them again, and then tells what differs.
                try? await server.reload(process)
            } else {
                try? await files.saveCopies()
            }
            return .done
        case .exited:
            let errors = log.errors(in: await lastLines(of: log))
            if isStandby { await explainExit() }
            return .notStarted(
                StartFailure(
                    "PostgreSQL exited during startup\(errors)",
                    hasLastSettings: !lastStart.isUsed && lastStart.settings(for: catalog?.majorVersion) != nil))
        }
    }

    /// A container platform may give the volume's group write access at each mount, which PostgreSQL refuses.
    func repairMode() async {
        await blocking { [logger, directory = layout.dataDirectory] in
            guard let mode = Files.facts(directory)?.mode, mode & 0o027 != 0 else { return }
            do throws(PostgresError) {
                try DataDirectory(directory).repairMode()
                logger.warning(
                    "changed the mode of \(directory) from \(String(mode, radix: 8)) to 700, as PostgreSQL requires")
            } catch {
                logger.warning("\(error)")
            }
        }
    }

    func removeStaleLockFiles() async {
        let layout = self.layout
        let suspects = await blocking { LockFiles.stale(layout) }
        // A server that is starting has written its file after this time.
        guard !suspects.isEmpty, (try? await Task.sleep(for: .milliseconds(500))) != nil else { return }
        await blocking { [logger] in
            for file in LockFiles.stale(layout) where suspects.contains(file) {
                do throws(PostgresError) {
                    try Files.remove(file)
                    logger.warning("removed the lock file \(file), which no server holds")
                } catch {
                    logger.warning("\(error)")
                }
            }
        }
    }

    /// Starts the server, and waits until it accepts connections or has ended.
    private func launch(
        _ server: Postmaster, isStandby: Bool
    ) async throws(PostgresError) -> (RunningPostmaster, StartOutcome) {
        let process = try await server.start(asStandby: isStandby, logFile: logFile)
        async let _: Void = watchRecovery(process.processID, by: \.work)
        let outcome = try await server.waitUntilAccepting(
            process, within: isStandby ? layout.pgCtlTimeout : .seconds(86_400))
        return (process, outcome)
    }

    /// Reports whenever the server has done something, until cancelled.
    private func watchRecovery(
        _ postmaster: Int32?, step: String = "starting", by work: @Sendable (RecoveryProgress) -> UInt64
    ) async {
        guard let postmaster else { return }
        var last: [UInt64] = []
        while (try? await Task.sleep(for: .seconds(2), tolerance: .seconds(1))) != nil {
            let now = await blocking { RecoveryProgress.read(postmaster: postmaster) }
            if last == [work(now), now.restored] { continue }
            last = [work(now), now.restored]
            progress(now.file.map { ["step": "replaying WAL", "file": .string($0)] } ?? ["step": .string(step)])
        }
    }

    func stop(_ mode: StopMode) async throws(PostgresError) -> JobEnd {
        let server = postmaster(.none)
        guard let process = server.running() else {
            // The machine repeats this job until it has heard of the end.
            await link.replaceStalledGuard()
            return .done
        }
        _ = await holdClients()
        if !skipsHooks { _ = await ask(inForce.effective.postgresql.beforeStop, "before_stop") }
        let outcome: StopOutcome
        switch mode {
        case .fast:
            let limit = await stopLimit
            async let _: Void = endStandstill(of: process)
            // The control file of a server that is only starting says "shut down" as well.
            let wasPrimary = await isPrimary
            let directory = layout.dataDirectory
            let senders = await announceShutdown()
            async let _: Void = watch(senders, of: process)
            async let _: Void = watchWorkers(of: process)
            outcome = try await server.stopFast(
                process, within: limit, lingering: lingering, archiving: ArchiveRules.commandLimit,
                isAwaited: isSuccessorReceiving
            ) {
                let control = await blocking { try? ControlFile.readAsData(dataDirectory: directory) }
                if wasPrimary, let control, control.state == .shutDown { shutDown(control) }
            }
        case .immediate: outcome = try await server.stop(process, plan: [(.immediate, Postmaster.immediateLimit)])
        }
        if outcome == .stillRunning {
            link.stop(.immediate)
            guard try await Postmaster.waitForExit(of: process, within: .seconds(5)) else {
                return .failed("PostgreSQL does not stop")
            }
        }
        await link.waitUntilDownIsTold(process.processID)
        return .done
    }

    /// How long the checkpoint of a fast shutdown may take. Interrupting it would only cause crash recovery.
    private var stopLimit: Duration {
        get async {
            let dynamic = inForce.effective.dynamic
            guard dynamic.synchronousMode != .off, dynamic.primaryStopTimeout > .zero, await isPrimary else {
                return .seconds(3600)
            }
            return dynamic.primaryStopTimeout
        }
    }

    /// Whether the running server is a primary.
    var isPrimary: Bool {
        get async {
            let control = try? await ControlFile.load(dataDirectory: layout.dataDirectory)
            return control?.data.state == .inProduction
        }
    }

    /// Restarts in the same role. A primary first writes a checkpoint, to shorten the downtime.
    func restart(_ role: StartRole) async throws(PostgresError) -> JobEnd {
        let process = postmaster(.none).running()?.processID
        if case .primary = role {
            do throws(PostgresError) {
                async let _: Void = watchRecovery(process, step: "checkpoint", by: \.replayWork)
                try await PostgresOperations(layout: layout, logger: logger).checkpoint(within: await stopLimit)
            } catch {
                if Task.isCancelled { return .cancelled }
                logger.warning("the checkpoint before the restart failed: \(error)")
            }
        }
        let stopped: JobEnd
        do {
            async let _: Void = watchRecovery(process, step: "stopping", by: \.work)
            stopped = try await stop(.fast)
        }
        guard stopped == .done else { return stopped }
        await finishArchiving(false)
        return try await start(role)
    }

    func promote(
        _ fence: Fence, _ from: Timeline, _ target: Timeline
    ) async throws(PostgresError) -> JobEnd {
        guard let client = link.client else { return .failed("the guard is not connected") }
        await finishArchiving(true)
        try await TimelineNumbers.leaveOut(dataDirectory: layout.dataDirectory, from: from, to: target)
        if !inputs.doomedSlots.isEmpty {
            do throws(PostgresError) {
                try await PostgresOperations(layout: layout, logger: logger).change(
                    logicalSlots: inputs.doomedSlots.map(LogicalSlotChange.dropAtOnce))
            } catch {
                // The primary tries again before anything else.
                logger.warning(
                    "cannot drop \(inputs.doomedSlots.joined(separator: ", ")) before the promotion: \(error)")
            }
        }
        let server = postmaster(.promoting, fence)
        let process = server.running()
        let log = await markLog()
        do throws(GuardError) {
            try await client.promote(dataDirectory: layout.dataDirectory, term: fence)
        } catch {
            return .failed("the guard refused to promote PostgreSQL: \(error.message)")
        }
        guard let process else { return .failed("PostgreSQL is not running") }
        async let _: Void = watchRecovery(process.processID, by: \.replayWork)
        // It may have much WAL to replay. The machine decides how long that may take.
        if try await server.waitForPromotion(process, monitor: monitor, within: .seconds(86_400)) {
            await blocking { [stamp = StandbyStamp(layout), directory = layout.dataDirectory] in
                stamp.remove()
                try? TimelineNumbers.complete(dataDirectory: directory, promotedFrom: from)
            }
            return .done
        }
        if process.isRunning { return .failed("PostgreSQL is still in recovery") }
        let errors = log.errors(in: await lastLines(of: log))
        await explainExit(promotingTo: target)
        return .failed("PostgreSQL exited during the promotion\(errors)")
    }

    func follow(_ upstream: UpstreamTarget?) async throws(PostgresError) -> JobEnd {
        if upstream != nil { try await writePassfile() }
        let outcome = try await files.write(
            .standby(try standbySettings(upstream)), synchronousStandbyNames: standbyNames)
        tell(outcome)
        let server = postmaster(.replica)
        guard let process = server.running() else { return .failed("PostgreSQL is not running") }
        if !outcome.changed.isEmpty { try await server.reload(process) }
        if upstream == nil {
            // The startup process would end the receiver only after it has replayed everything.
            try await (monitor ?? PostgresMonitor(layout: layout, logger: logger)).endReceiver(within: .seconds(3))
        }
        return .done
    }

    func wakeReceiver(_ monitor: PostgresMonitor) async {
        do throws(PostgresError) {
            try await postmaster(.replica).wakeReceiver(monitor, within: .seconds(3))
        } catch {
            logger.warning("cannot make PostgreSQL connect to its upstream: \(error)")
        }
    }

    /// Writes the running server's configuration files, and has it read them.
    func reload(_ role: StartRole) async throws(PostgresError) -> JobEnd {
        try await writePassfile()
        let isStandby: Bool
        switch role {
        case .primary:
            tell(try await files.write(.primary, synchronousStandbyNames: standbyNames))
            isStandby = false
        case .standby(let upstream):
            tell(
                try await files.write(
                    .standby(try standbySettings(upstream)), synchronousStandbyNames: standbyNames))
            isStandby = true
        }
        let server = postmaster(isStandby ? .replica : .primary)
        if let process = server.running() { try await server.reload(process) }
        // After the crash of a backend, PostgreSQL chooses its timeline again without the agent.
        if isStandby, inputs.strayTimeline != nil { try await removeForeignHistory() }
        return .done
    }
}
