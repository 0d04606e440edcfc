import AgentConfiguration
import ChildProcesses
import ClusterModel
import ClusterStore
import HighAvailability
import Logging
import PeerClient
import PluginInterfaces
import PostgresControl
import SystemServices

/// From the start of the agent to its exit.
extension Agent {
    /// Runs until the state machine decides that the agent exits. Returns the exit status and the reason.
    package func run() async -> (code: Int32, text: String) {
        await loadCatalog()
        reportOverrides()
        warnOfOldRoleName()
        let told = Task { [callbacks] in await callbacks.run() }
        let runner = self.runner
        // Listed before this agent makes any of its own.
        let leftovers = state.temporaryCopies()
        cleaning = Task {
            await runner.remove(leftovers: leftovers)
            do throws(PostgresError) {
                try await runner.undoCopy()
            } catch {
                runner.logger.warning("cannot undo an unfinished copy: \(error)")
            }
        }
        let version = catalog?.majorVersion
        listenToNext()
        restartOwnCheck()
        let tasks = Task { [self] in
            await withDiscardingTaskGroup { group in
                group.addTask { await self.link.run { facts in await self.began(facts, version) } }
                group.addTask { await self.listen(to: self.current.store, 0) }
                group.addTask { await self.link.tellPostures() }
                group.addTask { await self.keepHouse() }
                group.addTask(executorPreference: machineTasks) { await self.watchDisks() }
                group.addTask(executorPreference: machineTasks) { await self.watchHealth() }
                group.addTask(executorPreference: machineTasks) { await self.watchArchive() }
                group.addTask(executorPreference: machineTasks) { await self.watchWAL() }
                group.addTask(executorPreference: machineTasks) { await self.watchRecovery() }
                group.addTask(executorPreference: machineTasks) { await self.logEachLoop() }
                // Not before the machine runs: the disk may not answer.
                group.addTask { await self.warnOfTrust() }
            }
        }
        await withTaskExecutorPreference(machineTasks) {
            while exit == nil {
                for event in await events.next() where exit == nil { handle(event) }
            }
        }
        // Before the tasks end, because they hold the connection to the guard.
        if !machine.duties.isServerUp, exit?.code == 0 {
            await finish("the guard", within: .seconds(5)) { [link] in await link.leave() }
        }
        tasks.cancel()
        ownCheck?.cancel()
        for task in followers.values { task.cancel() }
        for task in jobTasks.values { task.cancel() }
        shared.close()
        callbacks.close()
        releaseClients(to: nil)
        let scriptsEnd = self.scriptsEnd
        await finish("connections to other members", within: .seconds(2)) { [peers] in await peers.shutdown() }
        await finish("the decision log", within: .seconds(1)) { [journal] in await journal.flush() }
        await finish("the records in state_dir", within: .seconds(1)) { await self.recordsAreWritten() }
        link.close()
        if let closing { await finish("the session's end", within: .seconds(2)) { await closing.value } }
        // Leave an open session to expire: PostgreSQL may keep running under it.
        for connection in [next, second, current].compactMap(\.self) {
            connection.listening?.cancel()
            await finish("the store", within: .seconds(5)) { await connection.store.close() }
        }
        for (name, task) in [("release_clients", clientHold.release), ("callback scripts", told)] {
            guard let task else { continue }
            await finish(name, within: max(scriptsEnd - SystemClock.now(), .seconds(1))) {
                await withTaskCancellationHandler {
                    await task.value
                } onCancel: {
                    task.cancel()
                }
            }
        }
        if let work = surveys.work {
            let left = machine.duties.scriptsEnd.map { $0 - SystemClock.now() } ?? ArchiveRules.commandLimit
            await finish("archive_command", within: max(.zero, min(left, ArchiveRules.commandLimit))) {
                await work.value
            }
        }
        return exit ?? (0, "ended")
    }

    /// Until when scripts may run at the exit. If PostgreSQL keeps running, the next agent is needed soon, and repeats the callbacks.
    private var scriptsEnd: Instant {
        let soon = SystemClock.now() + .seconds(5)
        let duties = machine.duties
        return duties.isServerUp ? soon : max(soon, duties.scriptsEnd ?? soon)
    }

    /// Runs a shutdown step with a time limit: then it is cancelled, and soon abandoned.
    nonisolated func finish(
        _ what: String, within limit: Duration, _ work: @escaping @Sendable () async -> Void
    ) async {
        let working = Task { await work() }
        if await withDeadline(limit, { await working.value }) != nil { return }
        working.cancel()
        if await withDeadline(.seconds(2), { await working.value }) != nil { return }
        logger.warning("exiting without waiting any longer for \(what)")
    }

    /// SIGTERM and SIGINT.
    package nonisolated func stop() {
        yield(.stopAsked)
    }

    private nonisolated func began(_ found: ServerFacts, _ version: Int?) async {
        if let failure = await takeRecordsOfData() { return yield(.failed(failure.description)) }
        var facts = found
        if case .down(.initialized, let exit) = found, let version {
            do throws(PostgresError) {
                let directory = DataDirectory(setup.settings.postgresql.dataDirectory)
                if let obstacle = try directory.obstacle(toServerOf: version) {
                    facts = .down(.unusable(obstacle), exit: exit)
                }
            } catch {
                facts = .down(.unusable(error.description), exit: exit)
            }
        }
        let complain = { [logger] (text: String) in logger.warning("\(text)") }
        var start = InstanceStart(
            server: facts, marker: state.marker(complain: complain), cachedConfiguration: cached,
            hasSavedSession: StateDirectory.sessionFiles.contains { state.session($0) != nil },
            bootstrapVersion: state.bootstrapVersion(), grants: state.grants(complain: complain),
            migration: hasUnopenedStore ? nil : setup.beginning(state), slotNames: state.lines(of: .memberSlots))
        start.completeSlots = state.completeSlots()
        start.failedBootstraps = state.failedBootstraps()
        start.twin = state.lines(of: .twin).first.flatMap { Timeline(text: $0) }
        start.isForked = !state.lines(of: .forked).isEmpty
        start.isIncomplete = !state.lines(of: .incomplete).isEmpty
        let layout = await inForce.layout
        start.wasStandby = await blocking { [facts, stamp = StandbyStamp(layout)] in
            // A running standby can be promoted before its first sample.
            if case .down = facts { stamp.showsPromotion } else { stamp.isOwn }
        }
        start.lastUpstream = await blocking { WrittenUpstream(layout).map(UpstreamTarget.init(written:)) }
        let directory = setup.settings.postgresql.dataDirectory
        start.isServerReady = await blocking { PostmasterFile.read(dataDirectory: directory)?.status == .ready }
        start.isDemoted = state.demoting() != nil
        start.isHalfRewound = state.isHalfRewound(DataDirectory(setup.settings.postgresql.dataDirectory))
        start.hasOldData = !state.oldData(.replaced).isEmpty
        start.lastCall = callbacks.newest.flatMap { last in
            CallbackAction(rawValue: last.action.rawValue).map { CallbackCall($0, last.role) }
        }
        yield(.started(start))
    }

    private func loadCatalog() async {
        lastStart.record = state.savedLastStart()
        do throws(PostgresError) {
            let logger = self.logger
            let run: ParameterCheck.Run = { command, onLine in
                await ChildProcess.run(command, onLine: { _, line in onLine?(line) }, logger: logger)
            }
            let catalog = try await SettingsCatalog.load(layout: inForce.layout, run: run)
            self.catalog = catalog
            apply(majorVersion: catalog.majorVersion)
            judge = ParameterJudge(ParameterCheck(program: inForce.layout.program("postgres"), run: run))
            await examineParameters()
        } catch {
            logger.warning("cannot check PostgreSQL's settings: \(error)")
        }
        monitor = PostgresMonitor(
            layout: inForce.layout, executor: postgresExecutor, logger: logger)
    }
}
