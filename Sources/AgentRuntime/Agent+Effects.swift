import AgentConfiguration
import ClusterModel
import Dispatch
import Glibc
import HighAvailability
import LeaseGuard
import Logging
import PeerClient
import PluginInterfaces
import PostgresControl
import SystemServices

extension Agent {
    /// Starts an effect. Never waits: slow work runs in a task that reports its end as an event.
    func perform(_ effect: Effect) {
        let yield = self.yield
        switch effect {
        case .store(let link, let effect): perform(effect, at: link)
        case .changeSessions(let link): changeSessions(link)
        case .changeStores(let id, let keepsSession): changeStores(id, keepsSession: keepsSession)
        case .applyConfiguration(let configuration, let isMixed): apply(configuration, isMixed: isMixed)
        case .stopServer(let mode):
            link.stop(mode)
        case .killPostmaster: link.signalPostmaster(SIGKILL)
        case .quitPostmaster: link.signalPostmaster(SIGQUIT)
        case .readData:
            let directory = inForce.layout.dataDirectory
            let state = self.state
            Task { yield(.dataRead(await blocking { DataFacts.look(directory, state) })) }
        case .signalBackends(let cancel, let terminate, let startup):
            signalBackends(cancel: cancel, terminate: terminate, waking: startup)
        case .resumeReplay: Task { await self.resumeReplay() }
        case .askArchive(let id, let timeline, let limit): askArchive(id, for: timeline, within: limit)
        case .checkDirectStart(let id, let hasOwnWork, let limit):
            Task { [runner] in
                yield(.directStartChecked(id, await runner.checkDirectStart(hasOwnWork: hasOwnWork, within: limit)))
            }
        case .startJob(let id, let job):
            start(id, job)
        case .cancelJob(let id):
            jobTasks[id]?.cancel()
        case .answerCopy(let id, let refusal): shared.answerCopy(id, refusal: refusal)
        case .queryPeers(let addresses, let limit):
            let peers = self.peers
            for address in addresses {
                Task {
                    switch await peers.status(of: address.name, apiURL: address.apiURL, within: limit) {
                    case .success(let status): yield(.peer(status))
                    case .failure(let error): yield(.peerSilent(address.name, error.description))
                    }
                }
            }
        case .askSite(let url, let askedAt, let limit):
            let peers = self.peers
            Task { yield(.siteAnswered(url, askedAt: askedAt, await peers.site(at: url, within: limit))) }
        case .askServer(let id, let target, let limit):
            guard let address = ServiceURL(target.connURL)?.address else {
                return yield(.serverAsked(id, isThere: true))
            }
            let server = ServerEndpoint(host: address.host, port: address.port ?? 5432)
            Task { yield(.serverAsked(id, isThere: await ReadinessProbe.ask(server, within: limit) != .noResponse)) }
        case .watchPeers(let addresses):
            watch(addresses)
        case .requestGrants(let id, let addresses, let request, let limit):
            requestGrants(id, addresses, request, within: limit)
        case .askToTurnAway(let id, let addresses, let request, let limit):
            askToTurnAway(id, addresses, request, within: limit)
        case .answerGrant(let id, let answer):
            shared.answer(id, answer)
        case .askHooks(let id, let fence, let candidate, let isLeaving):
            var runner = self.runner
            runner.holdClients = { await self.holdClients() }
            Task { [runner] in
                let refusal = await runner.askHooks(fence, candidate: candidate, isLeaving: isLeaving)
                self.hasAskedHooks = refusal == nil || isLeaving
                yield(.hooksAnswered(id, refusal: refusal))
            }
        case .useStandbyNames(let names): standbyNames = names
        case .useLastSettings(let areUsed): lastStart.isUsed = areUsed
        case .callback(let call): tell(call)
        case .makeBackup: break
        case .runBackupJob(let job): run(job)
        case .stopBackupJob: backupJob?.cancel()
        case .archive(let id, let work): perform(id, work)
        case .answer(let id, let answer):
            shared.answer(id, answer)
        case .probeDuplicate(let url):
            let peers = self.peers
            let own = machine.identity
            Task {
                let isAlive = await peers.isAlive(apiURL: url, namesakeOf: own, within: .seconds(3))
                yield(.duplicateProbed(isAlive: isAlive))
            }
        case .exit(let code, let text):
            if code == 0 { logger.info("\(text)") } else { logger.critical("\(text)") }
            if exit == nil { exit = (code, text) }
        case .sample, .checkLogin, .wakeReceiver, .examineUpstream, .checkpoint, .changeSlots, .changeLogicalSlots,
            .lookAtSlots,
            .proveSynchronous, .readHistory, .switchWAL:
            performOnServer(effect)
        case .persistMarker, .persistBootstrap, .persistGrant, .persistSlotNames, .persistCompleteSlots, .persistTwin,
            .persistIncomplete, .persistForked, .hideWAL, .removeOldData, .removeKeptData:
            performOnDisk(effect)
        case .arm, .succeed, .shorten, .endTerm, .posture: performOnGuard(effect)
        }
    }

    /// Questions and orders to PostgreSQL.
    private func performOnServer(_ effect: Effect) {
        let yield = self.yield
        switch effect {
        case .sample:
            guard let monitor else {
                yield(.sampleFailed("the agent is still starting"))
                return
            }
            Task(executorPreference: postgresThread) {
                let result = await monitor.sample(within: .seconds(3))
                if case .success = result, let (addresses, port) = await monitor.listening {
                    yield(.listening(ListeningPlace(addresses: addresses, port: port)))
                }
                switch result {
                case .success(let sample): yield(.sample(sample))
                case .failure(let error) where error.isRefusal:
                    yield(.sampleRefused(error.description))
                case .failure(let error): yield(.sampleFailed(error.description))
                }
                // Read on the monitor's thread: asking from the agent's would wake both again.
                await self.note(
                    result, of: monitor, usesOlderLogin: monitor.usesOlderLogin, faultyRules: monitor.faultyRules,
                    configurationTime: monitor.configurationTime)
                if case .failure = result { await self.reportUnanswered() }
            }
        case .checkLogin(let id):
            Task { [monitor] in
                yield(.loginChecked(id, hasPassed: await monitor?.checkLogin(within: .seconds(3)) == .passed))
            }
        case .wakeReceiver:
            guard let monitor else { break }
            let runner = self.runner
            Task { await runner.wakeReceiver(monitor) }
        case .examineUpstream(let id, let target, let position):
            let runner = self.runner
            Task {
                yield(.upstreamExamined(id, await runner.examine(target, from: position)))
                await runner.renewPassfile(for: target)
            }
        case .checkpoint(let id):
            let operations = PostgresOperations(layout: inForce.layout, logger: logger)
            let logger = self.logger
            Task {
                do throws(PostgresError) {
                    try await operations.checkpoint(within: .seconds(3600))
                    yield(.checkpointed(id, succeeded: true))
                } catch {
                    logger.warning("checkpoint failed: \(error)")
                    yield(.checkpointed(id, succeeded: false))
                }
            }
        case .switchWAL:
            let operations = PostgresOperations(layout: inForce.layout, logger: logger)
            Task { [logger] in
                do throws(PostgresError) {
                    try await operations.switchWAL(within: .seconds(10))
                } catch {
                    logger.warning("cannot switch to a new WAL segment: \(error)")
                }
            }
        case .changeSlots(let id, let changes):
            guard let monitor else {
                yield(.slotsChanged(id, failure: "the agent is still starting"))
                return
            }
            Task(executorPreference: postgresThread) {
                do throws(PostgresError) {
                    try await monitor.change(slots: changes, within: .seconds(10))
                    yield(.slotsChanged(id, failure: nil))
                } catch {
                    yield(.slotsChanged(id, failure: error.description))
                }
            }
        case .changeLogicalSlots(let id, let changes):
            let database = inForce.layout.database
            let operations = PostgresOperations(layout: inForce.layout, logger: logger)
            Task {
                do throws(PostgresError) {
                    let began = SystemClock.now()
                    try await operations.change(logicalSlots: changes)
                    if case .advance(_, database, _)? = changes.first { loginPassed(at: began) }
                    yield(.logicalSlotsChanged(id, failure: nil))
                } catch {
                    yield(.logicalSlotsChanged(id, failure: error.description))
                }
            }
        case .lookAtSlots(let id, let leader, let names):
            let runner = self.runner
            Task { yield(.leaderSlots(id, await runner.slots(names, of: leader))) }
        case .proveSynchronous(let id, let names, let isFirst):
            let operations = PostgresOperations(layout: inForce.layout, logger: logger)
            let logger = self.logger
            Task {
                do throws(PostgresError) {
                    let position = try await operations.proveSynchronous(names, isFirst: isFirst)
                    yield(.synchronousProved(id, position))
                } catch {
                    logger.warning("cannot check synchronous_standby_names: \(error)")
                    yield(.synchronousProved(id, nil))
                }
            }
        case .readHistory(let id):
            readHistory(id)
        default: break
        }
    }

    /// What is written to this member's disk, and removed from it.
    private func performOnDisk(_ effect: Effect) {
        let yield = self.yield
        switch effect {
        case .persistMarker(let id, let marker):
            let state = self.state
            let logger = self.logger
            // One queue, so that setting a marker and clearing it never overtake each other.
            stateQueue.async {
                do throws(AgentError) {
                    try state.save(marker)
                    yield(.persisted(id, succeeded: true))
                } catch {
                    logger.error("\(error)")
                    yield(.persisted(id, succeeded: false))
                }
            }
        case .persistBootstrap(let version):
            let state = self.state
            let logger = self.logger
            stateQueue.async {
                do throws(AgentError) {
                    try state.save(bootstrap: version)
                } catch {
                    logger.warning("an interrupted bootstrap will not be resumed: \(error)")
                }
            }
        case .persistGrant(let id, let record):
            let state = self.state
            let logger = self.logger
            stateQueue.async {
                do throws(AgentError) {
                    try state.save(record)
                    yield(.persisted(id, succeeded: true))
                } catch {
                    logger.error("\(error)")
                    yield(.persisted(id, succeeded: false))
                }
            }
        // The store has the names too, unless a member leaves it while this agent is not running.
        case .persistSlotNames(let names): persist(names, as: .memberSlots)
        case .persistCompleteSlots(let slots):
            persist(slots.names.isEmpty ? [] : [slots.leader?.description ?? ""] + slots.names, as: .completeSlots)
        case .persistTwin(let timeline): persist(timeline.map { [$0.description] } ?? [], as: .twin)
        case .persistIncomplete(let isIncomplete): persist(isIncomplete ? ["replaced"] : [], as: .incomplete)
        case .persistForked(let isForked): persist(isForked ? ["forked"] : [], as: .forked)
        case .hideWAL(let hidden):
            stateQueue.async { [state, logger, directory = inForce.layout.dataDirectory] in
                do throws(AgentError) {
                    try state.save(hidden, dataDirectory: directory)
                } catch {
                    logger.warning("restore_command can deliver WAL that is not the cluster's: \(error)")
                }
            }
        case .removeOldData:
            let runner = self.runner
            Task { await runner.removeOldData() }
        case .removeKeptData(let names):
            if isRemovingKeptData { break }
            isRemovingKeptData = true
            let runner = self.runner
            Task {
                await runner.remove(kept: names)
                self.isRemovingKeptData = false
            }
        default: break
        }
    }

    /// Orders to the guard.
    private func performOnGuard(_ effect: Effect) {
        switch effect {
        case .arm(let fence, let deadlines):
            link.arm(fence, deadlines)
        case .succeed(let fence, let deadlines):
            link.arm(fence, deadlines, succeeds: true, shortens: true)
        case .shorten(let fence, let deadlines):
            link.arm(fence, deadlines, shortens: true)
        case .endTerm:
            link.endTerm()
        case .posture(let posture):
            link.posture(posture, term: machine.duties.term, grace: machine.duties.lease)
        default: break
        }
    }

    /// Writes in the order of the effects.
    private func persist(_ lines: [String], as list: StateDirectory.List) {
        let state = self.state
        let logger = self.logger
        stateQueue.async {
            do throws(AgentError) {
                try state.save(lines, as: list)
            } catch {
                logger.warning("\(error)")
            }
        }
    }

    /// Waits for the records that were to be written before this.
    func recordsAreWritten() async {
        let queue = stateQueue
        await withCheckedContinuation { waiter in queue.async { waiter.resume() } }
    }

    private func start(_ id: EffectID, _ job: Job) {
        let yield = self.yield
        var runner = makeRunner { yield(.jobProgress(id, $0)) }
        runner.shutDown = { yield(.shutDown(id, $0)) }
        runner.explained = { yield(.exitExplained($0)) }
        runner.shutdownWaits = { yield(.shutdownWaits(id, $0)) }
        runner.isSuccessorReceiving = { await self.machine.duties.isSuccessorReceiving }
        runner.finishArchiving = { await self.finishArchiving(startsArchiver: $0) }
        runner.awaitRecords = { _ = await withDeadline(.seconds(2)) { await self.recordsAreWritten() } }
        let duties = machine.duties
        runner.skipsHooks = hasAskedHooks || duties.isStopUrgent
        if duties.isStopPlanned { runner.holdClients = { await self.holdClients() } }
        runner.monitor = monitor
        hasAskedHooks = false
        // No other member archives the backlog then, and one of the standbys may lead a remote cluster.
        if job == .demote || runner.inputs.lacksSuccessor { runner.lingering = .seconds(30) }
        surveys.changes += 1
        let upstream = machine.status.sample?.upstream
        jobTasks[id] = Task { [runner] in
            if case .start(.primary) = job, let judged = runner.inputs.judgedData,
                await self.reportsOtherData(than: judged)
            {
                yield(.jobEnded(id, .failed("the data directory has changed since PostgreSQL stopped")))
                return self.forget(id)
            }
            switch job {
            case .clone, .rewind: await self.cleaning?.value
            default: break
            }
            if job.isDataCopy { await self.recordsAreWritten() }
            var watching: Task<Void, Never>?
            if case .promote = job { watching = Task { await self.watchRecovery(every: .milliseconds(250)) } }
            let end = await runner.run(job)
            watching?.cancel()
            if case .promote = job, end == .done { self.wakePatroniMembers() }
            if case .notStarted(let failure) = end { self.lastStart.failure = failure.text }
            yield(.jobEnded(id, end))
            self.forget(id)
            switch job {
            case .stop:
                // The machine takes the end of the job first.
                try? await Task.sleep(for: .milliseconds(20))
                await self.surveyWAL()
            case .follow(let target) where end == .done:
                let next = target.flatMap { ServerEndpoint(url: $0.connURL) }
                if let upstream, (upstream.host, upstream.port) != (next?.host ?? "", next?.port ?? 0) {
                    await self.endStaleSlotWorker()
                }
            case .reload where end == .done:
                // PostgreSQL reads its files in a moment.
                try? await Task.sleep(for: .seconds(1))
                await self.checkAccess()
            default: break
            }
        }
        guard job.onlyWritesSettings else { return }
        // A file system that hangs must not keep this member from leading, following or stopping.
        let limit = Self.longestReload
        Task {
            try? await Task.sleep(for: limit)
            yield(.jobEnded(id, .failed("timed out after \(limit.seconds) s")))
        }
    }

    /// An operator may have restored a backup since the machine was told what is in the data directory. Tells it if so.
    private func reportsOtherData(than judged: ControlData) async -> Bool {
        let directory = inForce.layout.dataDirectory
        let state = self.state
        let facts = await blocking { DataFacts.look(directory, state) }
        guard case .initialized(let now) = facts, !machine.duties.isServerUp,
            (now.checkpoint, now.timeline, now.state) != (judged.checkpoint, judged.timeline, judged.state)
        else { return false }
        yield(.server(.down(facts, exit: nil)))
        return true
    }

    private static let longestReload: Duration = .seconds(30)

    private func forget(_ id: EffectID) {
        jobTasks[id] = nil
    }

    private func watch(_ addresses: [PeerAddress]) {
        for (address, task) in followers where !addresses.contains(address) {
            task.cancel()
            followers[address] = nil
        }
        for address in addresses where followers[address] == nil {
            let words = peers.follow(name: address.name, apiURL: address.apiURL) { [weak self, logger] word in
                self?.watchPrimary(word, from: address.name, logger: logger)
            }
            let yield = self.yield
            followers[address] = Task {
                for await word in words {
                    if Task.isCancelled { break }
                    switch word {
                    case .status(let status): yield(.peer(status))
                    case .late(let silence): yield(.peerLate(address.name, silence: silence))
                    case .punctual: yield(.peerPunctual(address.name))
                    case .ended(let why): yield(.peerEnded(address.name, why))
                    case .unsupported: yield(.peerAnswers(address.name))
                    case .heartbeat: break
                    }
                }
            }
        }
    }

    private func readHistory(_ id: EffectID) {
        let directory = inForce.layout.dataDirectory
        let timeline = machine.status.sample?.timeline ?? Timeline(1)
        let yield = self.yield
        let logger = self.logger
        Task {
            let history = await blocking { () -> TimelineHistory? in
                do throws(PostgresError) {
                    guard let found = try TimelineAncestry.read(dataDirectory: directory, timeline: timeline) else {
                        return nil
                    }
                    return TimelineHistory(found.ancestry)
                } catch {
                    logger.warning("\(error)")
                    return nil
                }
            }
            yield(.localHistory(id, history))
        }
    }
}
