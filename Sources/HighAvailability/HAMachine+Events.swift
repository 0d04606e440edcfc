import ClusterModel

extension HAMachine {
    /// Takes an event into the world. It starts only effects that cannot wait for a rule.
    mutating func take(_ event: Event) {
        switch event {
        case .wake: break
        case .started(let start): begin(start)
        case .settings(let settings): world.settings = settings
        case .identity(let identity): world.identity = identity
        case .reloadWanted:
            world.server.noteNewSettings(jobRuns: world.job != nil)
            world.jobs.forgetUselessBackup()
        case .reloadAsked: world.scripts = ScriptBackoff()
        case .newLeaderAnnounced:
            world.store.reads.want()
            askPeers(world.view?.leader.map { [$0.name] } ?? [])
        case .store(let link, let event): handle(event, from: link)
        case .prepared(let id, let store):
            // Two migrations were begun at once: the running one no longer has the store with which it began.
            if let migration = world.migration, migration.id != id, !migration.isCutting {
                cancelMigration("another migration was prepared")
            }
            world.migrations.prepare(id, store: store)
        case .notPrepared: world.migrations.endPreparing()

        case .guardKnows(let fence): world.memory.heard(of: fence)
        case .guardEnforces(let fence, let quit, let kill):
            world.memory.heard(of: fence)
            world.guardian.inherit(quit: quit, kill: kill)
        case .guardReady(let isAdopting, let isPaused, let armed, let isPromoting):
            guardReady(isAdopting: isAdopting, isPaused: isPaused, armed: armed, isPromoting: isPromoting)
        case .guardArmed(let fence):
            world.guardian.arm(fence)
            world.guardian.confirm()
            world.store.editChange { $0.guardTookDeadline() }
        case .guardRefused(let why, let armed):
            // In a store that went back, this member may take up a term that is over for the guard. Nothing enforces it
            // then.
            let isNews = world.term != nil && (world.guardian.armedTerm != nil || armed != nil)
            world.guardian.arm(armed)
            world.store.editChange { $0.guardRefused(why) }
            // In a pause the guard enforces no deadline, so a refusal changes nothing.
            if isNews { record("guard.refused", world.isPaused ? .action : .warning, "the guard refused: \(why)") }
        case .guardEnded(let fence): world.guardian.end(fence)
        case .guardStopping(let why):
            record("guard.stopping", .warning, "the guard is stopping PostgreSQL: \(why)")
            // Whatever term it enforced is over for it.
            world.guardian.arm(nil)
            if let term = world.term, world.handover == nil { end(term, "the guard stopped PostgreSQL: \(why)") }
        case .postureRefused(let posture, let why):
            if world.guardian.refused(posture, at: world.now) {
                record(
                    "guard.postureRefused", .warning, "the guard refused the state '\(posture.rawValue)': \(why)")
            }
        case .postureTaken(let posture): world.guardian.took(posture)
        case .guardServerGone: world.server.noteGone(true)
        case .endedAsStandby: world.lineage.explained()
        case .guardIdle(let fence):
            guard case .ending(let term, _) = world.lease.phase, term.fence <= fence, !world.isServerUp else { break }
            world.server.allowWrites(false)
        case .guardKilled: world.server.noteKilled(at: world.now)
        case .guardLost(let why):
            world.guardian.disconnect()
            record("guard.lost", .warning, "lost the connection to the guard: \(why)")
        case .watchdogChecked(let failure):
            guard failure != world.guardian.watchdogFailure else { break }
            world.guardian.noteWatchdog(failure)
            world.publication.outdate()

        case .server(let facts): handle(facts)
        case .listening(let place): world.serverAddress.listens(at: place, world.server.phase)
        case .sample(let sample): handle(sample)
        case .unanswered(let control, let isReady):
            world.server.noteUnanswered(control, isReady: isReady, at: world.now)
        case .health(let report): handle(report)
        case .loginChecked(let id, let hasPassed): world.loginProof.end(id, hasPassed: hasPassed)
        case .ownCheckEnded(let failure, let beganAt): ownCheckEnded(failure: failure, beganAt: beganAt)
        case .diskMeasured(let spaces): diskMeasured(spaces)
        case .stateDirectoryIsFull: probeStateDirectory()
        case .archiveSeen(let report): archiveSeen(report)
        case .walSurveyed(let survey): walSurveyed(survey)
        case .archiveWorkEnded(let id, let outcome): archiveWorkEnded(id, outcome)
        case .strayTimelineSought(let timeline, let isFound): strayTimelineSought(timeline, isFound: isFound)
        case .backupEnded: break
        case .backupJobEnded(let failure): backupJobEnded(failure)
        case .keptDataListed(let kept): keptDataListed(kept)
        case .programsCompared(let outdated): world.outdatedPrograms = outdated
        case .databasesExamined(let facts): world.databases = facts
        case .dataRead(let data): dataRead(data)
        case .sampleFailed: world.server.samples.failed(world.moment)
        case .sampleRefused: world.server.samples.failed(world.moment, isRefused: true)
        case .recoveryCalls(let call): world.server.recovery.note(call, at: world.now)
        case .replayAdvanced: world.server.noteReplay(at: world.now)
        case .exitExplained(let cause): exitExplained(cause)
        case .peer(let status): handle(status)
        case .peerLate(let name, let silence): heartbeatLate(name, lastWordAt: world.now - silence)
        case .peerPunctual(let name): heartbeatPunctual(name)
        case .peerEnded(let name, let why):
            connectionEnded(name)
            notePeerSilent(name, why)
        case .peerSilent(let name, let why): notePeerSilent(name, why)
        case .peerAnswers(let name): askPeers([name])
        case .jobProgress(let id, let progress): world.jobs.note(progress, of: id, at: world.now)
        case .shutDown(let id, let control): shutDown(id, control)
        case .shutdownWaits(let id, let wait): shutdownWaits(id, wait)
        case .archiveAsked(let id, let hasTimeline): world.bypass.answered(id, hasTimeline: hasTimeline)
        case .directStartChecked(let id, let facts): directStartChecked(id, facts)
        case .jobEnded(let id, let end): handle(end, ofJob: id)
        case .copyLacksRoom(let id, let missing, let isReady): copyLacksRoom(id, missing, isReady: isReady)
        case .grantAsked(let id, let request): handle(request, id)
        case .turnAwayAsked(let id, let request): handle(request, id)
        case .grantAnswered(let id, let name, let received):
            let answer = world.verified(received, from: name)
            handle(answer, toRound: id, from: name)
            canvassAnswered(id, by: name, objection: answer.objection)
        case .persisted(let id, let succeeded): persisted(id, succeeded)
        case .checkpointed(let id, let succeeded):
            checkpointed(id, succeeded)
            checkpointedForTimeline(id, succeeded)
            checkpointedForSiteChange(id)
        case .hooksAnswered(let id, let refusal):
            hooksAnswered(id, refusal)
            hooksAnsweredForSiteChange(id, refusal)
        case .siteAnswered(let url, let askedAt, let answer): siteAnswered(url, askedAt: askedAt, answer)
        case .upstreamExamined(let id, let answer):
            upstreamExamined(id, answer)
            let now = world.now
            world.server.receiving.startCheck?.answered(id, answer, at: now)
            world.leaderHistory.answered(id, answer, world.moment)
        case .serverAsked(let id, let isThere):
            world.leaderHealth.probeAnswered(id, isThere: isThere, at: world.now)
            if isThere { world.isolation.probeAnswered(id, at: world.now) }
        case .slotsChanged(let id, let failure): slotsChanged(id, failure)
        case .logicalSlotsChanged(let id, let failure):
            logicalSlotsChanged(id, failure)
            droppedSlotsOfResumingClients(id, failure)
        case .leaderSlots(let id, let slots): leaderSlots(id, slots)
        case .synchronousProved(let id, let position): synchronousProved(id, position)
        case .localHistory(let id, let history): world.server.timelineFile.answered(id, history, at: world.now)
        case .duplicateProbed(let isAlive): world.publication.nameCheck.end(isTaken: isAlive)

        case .asked(let id, let request): asked(request, id)
        case .stopAsked:
            if world.stopping.ask(at: world.now) { record("stop.asked", .action, "asked to stop") }
        case .failed(let why): leave(1, why)
        }
    }

    /// What the agent found when it started.
    private mutating func begin(_ start: InstanceStart) {
        world.lineage = Lineage(stored: start.marker, wasStandby: start.wasStandby)
        if case .down = start.server { world.server.receiving.inherit(start.lastUpstream) }
        world.memory.remember(start.cachedConfiguration)
        world.store.rememberSession(start.hasSavedSession)
        world.bootstrap.resume(start.bootstrapVersion)
        world.scripts.resume(start.failedBootstraps, at: world.now)
        world.rejoin.keepOldData(start.hasOldData)
        world.migrations.resume(start.migration)
        world.memberSlots.remember(start.slotNames, at: world.now)
        world.logicalSlots.remember(start.completeSlots, isRunning: start.server.isRunning)
        if let twin = start.twin { world.rejoin.noteTwin(twin) }
        if start.isIncomplete { world.rejoin.noteIncomplete(true) }
        if start.isHalfRewound { world.rejoin.damaged("pg_rewind was interrupted") }
        resumeGrants(start.grants)
        if let marker = world.lineage.marker { world.memory.heard(of: marker.fence) }
        handle(start.server)
        world.rejoin.noteForked(start.isForked)
        if world.dataDirectory == .empty { noteForked(false) }
        if start.isServerReady, world.isServerUp { world.server.noteServing(at: world.now) }
        if start.isDemoted, !world.isServerUp { world.server.demoted() }
        if let last = start.lastCall { world.callbacks.resume(last, isServerUp: world.isServerUp) }
        switch world.control?.state {
        case .inProduction, .shuttingDown, .inCrashRecovery:
            world.callbacks.assumePrimary()
            world.server.noteCrash(at: world.now)
        case .startingUp, .shutDown, .shutDownInRecovery, .inArchiveRecovery, .unrecognized, nil: break
        }
    }

    /// Something is on disk, or could not be written.
    private mutating func persisted(_ id: EffectID, _ succeeded: Bool) {
        world.stateDisk.end(id, succeeded: succeeded)
        world.lineage.endWrite(id, succeeded: succeeded, at: world.now)
        persistedCanvass(id, succeeded)
        if persistedGrant(id, succeeded) { return }
        world.election.candidacy?.persisted(id, succeeded: succeeded)
        guard case .preparing(let fence, let timeline, marker: id, let intent) = world.promotion.phase else { return }
        guard succeeded else { return failPromotion("the promotion marker could not be written") }
        // The marker has been cleared or replaced since, so the promotion is prepared again.
        guard world.lineage.lastWrite == id else { return enterPromotion(.none) }
        enterPromotion(.preparing(fence, timeline, marker: nil, intent: intent))
        world.lineage.mark(PromotionMarker(own: timeline, fence: world.lineage.name(in: fence)), isUsed: false)
        if let intent { announcePromotion(intent, fence, timeline) }
    }
}
