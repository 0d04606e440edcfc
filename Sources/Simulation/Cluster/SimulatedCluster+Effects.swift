package import ClusterModel
package import HighAvailability

/// Performs the machines' effects, as the runtime does in production.
extension SimulatedCluster {
    package func begin(_ node: SimulatedMember, _ effect: Effect) {
        // Simulated members take only `standby_cluster` from the store, and only if their agents can change it.
        if case .applyConfiguration(let configuration, _) = effect {
            guard otherSite != nil else { return }
            node.settings.standbyCluster = RemoteCluster(configuration: configuration)
            return deliver(node, .settings(node.settings))
        }
        node.counts[effect.kind, default: 0] += 1
        if let id = effect.identifier, !node.ids.insert(id).inserted {
            complain("\(node.name): \(effect) uses an id twice")
        }
        let mishap = self.fault?(node, effect)
        if case .crashBefore? = mishap { return crash(node) }
        carryOut(node, effect, mishap)
        if case .crashAfter? = mishap { crash(node) }
    }

    private func crash(_ node: SimulatedMember) {
        tally["crashes at an effect", default: 0] += 1
        killAgent(node)
        restartLater(node)
    }

    /// A supervisor restarts an agent that has exited.
    package func restartLater(_ node: SimulatedMember) {
        guard node.isSupervised else { return }
        let resume = random.percent(70)
        after(.milliseconds(200) + random.duration(upTo: .seconds(2))) { [unowned self, unowned node] in
            guard node.machine == nil, !node.isHostDown, node.isSupervised else { return }
            self.start(node, resume: resume)
        }
    }

    private func carryOut(_ node: SimulatedMember, _ effect: Effect, _ fault: Mishap?) {
        switch effect {
        case .store(let link, let effect): carryOut(node, effect, on: link, fault)
        case .changeSessions(let link): changeSessions(node, link)
        case .shorten(let fence, let deadlines): arm(node, fence, deadlines, shortens: true)
        case .changeStores(let id, let keeps): changeStores(node, id, keepingSession: keeps)
        case .applyConfiguration: break
        case .arm(let fence, let deadlines): arm(node, fence, deadlines)
        case .succeed(let fence, let deadlines): arm(node, fence, deadlines, succeeds: true)
        case .endTerm: endTerm(node)
        case .posture(let posture): setPosture(node, posture)
        case .stopServer(let mode): stopServer(node, mode)
        case .quitPostmaster: crashPostgres(node)
        case .readData: deliverInOrder(node, .dataRead(node.postgres.data), after: .milliseconds(2))
        case .killPostmaster: killPostmaster(node)
        case .signalBackends(let cancel, let terminate, _): signalBackends(node, cancel: cancel, terminate: terminate)
        case .resumeReplay: resumeReplay(node)
        case .askArchive(let id, let timeline, let limit): askArchive(node, id, timeline, within: limit)
        case .checkDirectStart(let id, _, _):
            let facts = DirectStartFacts(
                hasUnloggedTables: node.hasUnloggedTables, archive: archiveAfterShutdown(of: node))
            deliver(node, .directStartChecked(id, facts), after: .milliseconds(2))
        case .startJob(let id, let job): startJob(node, id, job, fault)
        case .cancelJob(let id): cancelJob(node, id)
        case .sample: sample(node, fault)
        case .checkLogin(let id):
            let passes = node.postgres.run?.isReady == true && node.takesConnections && !node.isServerFrozen
            deliver(node, .loginChecked(id, hasPassed: passes), after: .milliseconds(10))
        case .wakeReceiver:
            after(.milliseconds(5)) { [unowned self, unowned node] in
                if !node.isServerFrozen { self.connectReceiver(node) }
            }
        case .examineUpstream(let id, let target, _):
            after(.milliseconds(10)) { [unowned self, unowned node] in
                self.deliver(node, .upstreamExamined(id, self.examine(node, target)), after: .milliseconds(1))
            }
        case .askSite(let url, let askedAt, let limit):
            let answer = otherSite?(url, now)
            deliver(
                node, .siteAnswered(url, askedAt: askedAt, answer ?? .none("timed out")),
                after: answer == nil ? limit : .milliseconds(5))
        case .askServer(let id, let target, let limit):
            let isThere = if case .silent = examine(node, target) { false } else { true }
            deliver(node, .serverAsked(id, isThere: isThere), after: isThere ? .milliseconds(2) : limit)
        case .changeLogicalSlots(let id, _):
            deliver(node, .logicalSlotsChanged(id, failure: nil), after: .milliseconds(5))
        case .lookAtSlots(let id, _, _): deliver(node, .leaderSlots(id, nil), after: .milliseconds(5))
        case .queryPeers(let peers, let within): query(node, peers, within)
        case .watchPeers(let peers):
            let fresh = peers.filter { !node.watches.contains($0) }
            node.watches = peers
            query(node, fresh, .seconds(2), failed: Event.peerEnded)
        case .persistMarker(let id, let marker):
            // Sometimes the disk is busy with other work first.
            let wait = diskBusy > .zero && random.percent(20) ? random.duration(upTo: diskBusy) : .zero
            persist(node, id, fault, delay: wait) { $0.marker = marker }
        case .persistGrant(let id, let record): persist(node, id, fault) { $0.grants = record }
        case .persistTwin(let timeline): keep(node, fault, isRemoval: timeline == nil) { $0.twin = timeline }
        case .persistIncomplete(let isSo): keep(node, fault, isRemoval: !isSo) { $0.isIncomplete = isSo }
        case .persistForked(let isSo): keep(node, fault, isRemoval: !isSo) { $0.isForked = isSo }
        case .persistBootstrap(let version):
            keep(node, fault, isRemoval: version == nil) { $0.bootstrapVersion = version }
        case .persistSlotNames(let names): keep(node, fault, isRemoval: names.isEmpty) { $0.slotNames = names }
        // Permanent logical slots are not modelled, but the write holds up those behind it.
        case .persistCompleteSlots: keep(node, fault) { _ in }
        case .hideWAL(let hidden): node.postgres.hiddenWAL = hidden
        case .removeOldData, .removeKeptData, .makeBackup, .switchWAL: break
        case .runBackupJob, .stopBackupJob: onBackupEffect?(node, effect)
        case .archive(let id, let work): perform(node, id, work)
        case .requestGrants(let id, let peers, let request, let within):
            requestGrants(node, id, peers, request, within)
        case .askToTurnAway(let id, let peers, let request, let within): askToTurnAway(node, id, peers, request, within)
        case .answerGrant(let id, let answer): answerGrant(node, id, answer)
        case .answerCopy(let id, let refusal): node.copyQuestions.removeValue(forKey: id)?(refusal)
        case .checkpoint where node.sickness == .diskHangs:
            let instance = node.instance
            whenDataDiskAnswers(node) { [unowned self, unowned node] in
                if node.instance == instance { self.carryOut(node, effect, fault) }
            }
        case .checkpoint(let id):
            let isUp =
                node.postgres.run?.isReady == true && !node.isServerFrozen && node.takesConnections
                && !node.isDiskBroken
            let started = node.postgres.run?.started
            // The agent hears of the checkpoint only after it.
            let end = time(after: .milliseconds(20))
            node.lastInOrder = max(node.lastInOrder, end)
            at(end) { [unowned node] in
                guard isUp, node.postgres.run?.started == started else { return }
                node.postgres.controlTimeline = node.postgres.branch.timeline
                node.postgres.updateControlFile()
            }
            deliverInOrder(node, .checkpointed(id, succeeded: isUp), after: .milliseconds(21))
        case .askHooks(let id, _, let candidate, _):
            node.askedHooks.append(candidate ?? "any")
            let refusal = node.refusals.isEmpty ? nil : node.refusals.removeFirst()
            deliver(node, .hooksAnswered(id, refusal: refusal), after: node.hooksTake)
        case .changeSlots(let id, let changes):
            guard node.postgres.run?.isReady == true, !node.isServerFrozen else {
                deliver(node, .slotsChanged(id, failure: "PostgreSQL does not answer"), after: .milliseconds(5))
                break
            }
            let used = Set(slots(of: node).filter(\.isActive).map(\.name))
            for change in changes {
                if case .drop(let name) = change, used.contains(name) { continue }
                node.postgres.change(change)
            }
            deliver(node, .slotsChanged(id, failure: nil), after: .milliseconds(3))
        case .useStandbyNames(let names): node.standbyNames = names
        case .useLastSettings(let areUsed): node.startsWithLastSettings = areUsed
        case .proveSynchronous(let id, let names, let isFirst):
            proveSynchronous(node, id, names, isFirst: isFirst)
        case .readHistory(let id):
            deliver(node, .localHistory(id, node.postgres.history), after: .milliseconds(2))
        case .callback(let call):
            node.callbacks.append("\(call.action.rawValue) \(call.role.rawValue)")
            node.calls.append(call)
        case .answer(let id, let answer):
            node.answers[id, default: []].append(answer)
            if node.answers[id, default: []].count > 1 { complain("\(node.name): request answered twice") }
            open[id] = nil
        case .probeDuplicate(let url): probeDuplicate(node, url)
        case .exit(let code, let text):
            node.exit = (code, text)
            if let left = node.abandoned, left.at == now, node.postgres.run == nil {
                node.sessions[left.place] = left.session
            }
            killAgent(node)
            // A guard that has no server to watch exits with its agent.
            if code == 0, node.postgres.run == nil, !node.isGuardFrozen { node.guardian = ModelGuard() }
            if code != 0 || isHealed { restartLater(node) }
        // Without its agent, the guard stops a server in the end, unless the cluster is paused. Here the exit stops it.
        }
    }

    /// Performs an operation of a store, as the runtime does.
    private func carryOut(_ node: SimulatedMember, _ effect: StoreEffect, on sender: StoreLinkID, _ fault: Mishap?) {
        let number = node.firstHome + sender.store
        let isSecond = number == node.home && sender.session != node.linkSession
        let place = isSecond ? ~number : number
        switch effect {
        case .openSession(let id, let lifetime, let resume):
            if isSecond { node.second = sender }
            openSession(
                node, place, lifetime, resume, failed: { .store(sender, .sessionFailed(id, $0)) },
                opened: { .store(sender, .sessionOpened(id, $0)) })
        case .closeSession(let abandon): endSession(node, place, abandon)
        case .checkServer: break
        case .read(let id, let scope):
            if sender == link(node, node.home), node.session == nil {
                return deliver(
                    node, .store(sender, .viewFailed(id, "no server answers")), after: .milliseconds(200))
            }
            read(node, number, fault, failed: { .store(sender, .viewFailed(id, $0)) }) { view in
                if case .glimpse = scope { return .store(sender, .glimpse(id, view.glimpse)) }
                return .store(sender, .view(id, view))
            }
        case .commit(let id, let change): commit(node, id, change, place, sender, fault)
        case .exchange(let id, let change): commit(node, id, change, place, sender, fault, tellsVersions: true)
        case .release(let id):
            judgeRelease(by: node)
            commit(
                node, place, fault, true,
                { [unowned self] session in session.map { self.stores[number].release($0) } ?? .notSent("no session") },
                { .store(sender, .released(id, $0)) })
        case .renew(let id, let holding, let within):
            renew(node, place, holding, within, fault) { .store(sender, .renewed(id, $0)) }
        case .prove(let id, let within): renew(node, place, false, within, fault) { .store(sender, .renewed(id, $0)) }
        case .expireLeader(let id, let leader):
            expireLeader(node, number, leader, fault) { .store(sender, .expiredLeader(id, $0)) }
        }
    }

    package func commit(
        _ node: SimulatedMember, _ id: EffectID, _ change: ClusterChange, _ place: Int, _ sender: StoreLinkID,
        _ fault: Mishap?, tellsVersions: Bool = false
    ) {
        let number = storeNumber(place)
        guard stores.indices.contains(number) else { return }
        let name = node.name
        var versions = WrittenVersions()
        let isCurrent = number == node.home
        let isSeen = !isCurrent || change.writes.contains { stores[number].model.tells($0) }
        let known = node.witness.newestTerm
        let fault = isCurrent && isCutOver(change) ? delayCutOver(node) ?? fault : fault
        let knewNoPrimary = !node.canAcknowledge || node.isServerUnheard
        commit(
            node, place, fault, isSeen,
            { [unowned self] session in
                let before = self.stores[number]
                let outcome = self.stores[number].commit(change, name: name, session: session, at: self.now)
                guard case .committed = outcome else { return outcome }
                versions = self.stores[number].written
                if change.writes.contains(.releaseLeader) {
                    self.judgeDeletion(by: node, before, knewNoPrimary: knewNoPrimary)
                }
                if isCurrent {
                    if change.writes.contains(.acquireLeader) {
                        self.judgeAcquisition(by: node, in: self.stores[number], before: before, known: known)
                    }
                    if number == self.ruling { self.judgeRestore(by: node, change, before: before) }
                } else if number == self.ruling, change.writes.contains(.removeCopy) {
                    self.complain("\(name): removes the copy from the active store")
                }
                self.digest?.note(self.now, name, change)
                if change.writes.contains(.moveLeader), let session { self.judgeMove(node, session, before) }
                if isCurrent { self.noteMoved(change, number, node) }
                return outcome
            }, { .store(sender, tellsVersions ? .exchanged(id, $0, versions) : .committed(id, $0)) })
    }

    private func sample(_ node: SimulatedMember, _ fault: Mishap?) {
        var delay: Duration = .milliseconds(2)
        if case .late(let more)? = fault { delay = more }
        guard !node.isServerFrozen, node.hasServerSession else {
            deliver(node, .sampleFailed("it does not answer"), after: .seconds(1))
            return reportUnanswered(node, after: .seconds(1))
        }
        let upstream = node.postgres.run?.upstream.flatMap(member)?.postgres
        var sample = node.postgres.sample(at: now, upstream: upstream)
        sample?.takenAt = node.local(now)
        sample?.slots = slots(of: node) + (logicalClient == nil ? [] : [node.postgres.failoverSlot])
        sample?.synchronousNames = node.postgres.standbyNames.text
        sample?.archiveMode = walArchive == nil ? .off : .on
        sample?.senders = senders(of: node)
        if hasCheckpoints { sample?.addCheckpoint() }
        deliver(node, sample.map(Event.sample) ?? .sampleFailed("it does not answer"), after: delay)
        if sample == nil { reportUnanswered(node, after: delay) }
    }

    private func reportUnanswered(_ node: SimulatedMember, after delay: Duration) {
        let instance = node.instance
        after(delay) { [unowned self, unowned node] in
            guard node.instance == instance, let run = node.postgres.run, var control = node.postgres.control else {
                return
            }
            let isRecovering = run.hasCrashedBackend || node.sickness == .recoveryHangs
            if run.isPrimary, isRecovering || run.recoversFromCrash && !run.isReady { control.state = .inCrashRecovery }
            self.deliverInOrder(node, .unanswered(control, isReady: run.isReady || isRecovering))
        }
    }

    // MARK: - Peers

    /// - Parameter failed: the event for a member that does not answer. A watch reports that as the end of its connection.
    private func query(
        _ node: SimulatedMember, _ peers: [PeerAddress], _ within: Duration,
        failed: (String, String) -> Event = Event.peerSilent
    ) {
        let asked = node.local(now)
        for peer in peers {
            if let alien = aliens[peer.name] {
                after(.milliseconds(2)) { [unowned self, unowned node] in
                    if var status = alien() {
                        status.askedAt = asked
                        self.deliver(node, .peer(status))
                    } else {
                        self.deliver(node, .peerSilent(peer.name, "timed out"), after: within)
                    }
                }
                continue
            }
            guard let other = host(at: peer.apiURL), reachable(node, other), !other.isFrozen,
                wordsLost == 0 || !random.perMille(wordsLost)
            else {
                deliver(node, failed(peer.name, "timed out"), after: within)
                continue
            }
            after(.milliseconds(1)) { [unowned self, unowned node, unowned other] in
                guard !other.isFrozen, var status = other.status(askedAt: asked)?.answering(for: peer.name) else {
                    self.deliver(node, .peerSilent(peer.name, "connection refused"), after: .milliseconds(1))
                    return
                }
                // The API asks PostgreSQL for its current state.
                if let sample = other.isServerFrozen ? nil : other.postgres.sample(at: self.now, upstream: nil) {
                    status.isInRecovery = sample.isInRecovery
                    status.position = sample.position
                    // The monitor remembers the highest timeline of the running server.
                    let highest = sample.hasMissedSwitchpoint ? nil : other.machine?.world.sample?.timeline
                    status.timeline = max(sample.timeline, highest ?? sample.timeline)
                    status.receivedPosition = sample.receiveLSN
                    status.replayBacklog = sample.replayBacklog
                    status.replayWait = sample.replayWait
                } else {
                    if status.state == .running { status.state = .unknown }
                    status.position = nil
                }
                self.deliver(node, .peer(status), after: .milliseconds(1))
            }
        }
    }
}

extension Effect {
    package var kind: String {
        if case .store(_, let effect) = self { return effect.kind }
        // The name of the case. Only a case with associated values has a child.
        return Mirror(reflecting: self).children.first?.label ?? "\(self)"
    }

    package var identifier: EffectID? {
        switch self {
        case .store(_, let effect): effect.identifier
        case .startJob(let id, _), .persistMarker(let id, _), .persistGrant(let id, _),
            .requestGrants(let id, _, _, _), .askToTurnAway(let id, _, _, _), .checkpoint(let id),
            .askHooks(let id, _, _, _), .changeSlots(let id, _),
            .readHistory(let id), .askArchive(let id, _, _), .checkDirectStart(let id, _, _), .archive(let id, _),
            .proveSynchronous(let id, _, _), .examineUpstream(let id, _, _),
            .changeLogicalSlots(let id, _), .lookAtSlots(let id, _, _), .askServer(let id, _, _),
            .checkLogin(let id):
            id
        case .changeSessions, .changeStores, .applyConfiguration, .arm, .succeed, .shorten, .endTerm, .posture,
            .stopServer, .killPostmaster, .cancelJob, .answerCopy, .sample, .wakeReceiver, .queryPeers, .watchPeers,
            .persistBootstrap,
            .answerGrant, .removeOldData, .removeKeptData, .useStandbyNames, .useLastSettings, .persistSlotNames,
            .persistCompleteSlots, .persistIncomplete, .persistForked, .persistTwin, .callback, .makeBackup,
            .runBackupJob,
            .stopBackupJob, .answer, .probeDuplicate,
            .exit, .signalBackends, .resumeReplay, .askSite, .quitPostmaster, .readData, .hideWAL, .switchWAL:
            nil
        }
    }
}

extension StoreEffect {
    fileprivate var kind: String {
        switch self {
        case .openSession: "openSession"
        case .closeSession: "closeSession"
        case .read(_, .glimpse): "glimpse"
        case .read: "read"
        case .commit, .exchange: "commit"
        case .renew, .prove: "renew"
        case .release: "release"
        case .expireLeader: "expireLeader"
        case .checkServer: "checkServer"
        }
    }

    fileprivate var identifier: EffectID? {
        switch self {
        case .openSession(let id, _, _), .read(let id, _), .commit(let id, _), .renew(let id, _, _), .release(let id),
            .expireLeader(let id, _), .exchange(let id, _), .prove(let id, _):
            id
        case .closeSession, .checkServer: nil
        }
    }
}
