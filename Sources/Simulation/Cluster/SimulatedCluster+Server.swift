import CLeaseGuard
import ClusterModel
package import HighAvailability

/// Jobs that work on PostgreSQL.
extension SimulatedCluster {
    typealias Later = (Duration, @escaping () -> Void) -> Void

    package func stopServer(_ node: SimulatedMember, _ mode: StopMode) {
        if mode == .immediate, node.isGuardFrozen { replaceStalledGuard(node, node.instance) }
        guard let started = node.postgres.run?.started else { return }
        if mode == .fast { return cleanStop(node) {} }
        // A stopped process ignores SIGQUIT, so the guard sends SIGKILL later.
        after(node.isServerFrozen ? .milliseconds(500) : .milliseconds(10)) { [unowned self, unowned node] in
            guard node.postgres.run?.started == started else { return }
            if node.guardian.isUp, !node.isGuardFrozen {
                self.ask(node, MG_EVENT_STOP, lasting: .milliseconds(500))
            } else if !node.isServerFrozen, node.sickness != .diskHangs {
                self.crash(node, exit: "ended by signal 3")
            }
        }
    }

    /// A primary's backends go on until the guard has killed them too. Those of a standby acknowledge nothing.
    func killPostmaster(_ node: SimulatedMember) {
        if node.isGuardFrozen { replaceStalledGuard(node, node.instance) }
        let started = node.postgres.run?.started
        after(.milliseconds(150)) { [unowned self, unowned node] in
            guard node.postgres.run?.started == started, node.guardian.isUp else { return }
            let endsAlone = node.postgres.run?.isPrimary == false && !node.isServerFrozen && node.sickness == nil
            if !node.isGuardFrozen || endsAlone { self.crashPostgres(node) }
        }
    }

    /// The agent kills a guard that does not answer an order to stop PostgreSQL, once PostgreSQL has ended.
    private func replaceStalledGuard(_ node: SimulatedMember, _ instance: Int) {
        at(now + .milliseconds(2500)) { [unowned self, unowned node] in
            guard node.instance == instance, node.isGuardFrozen else { return }
            if node.postgres.run == nil, !node.isFrozen, !node.isHostPaused { self.killGuard(node) }
        }
    }

    package func crash(_ node: SimulatedMember, exit: String) {
        node.postgres.crash()
        silent(node, exit: exit)
    }

    /// `checkpointed`: called when a primary has written its shutdown checkpoint. It then takes a moment to end.
    package func cleanStop(_ node: SimulatedMember, checkpointed: (() -> Void)? = nil, _ done: @escaping () -> Void) {
        guard let started = node.postgres.run?.started else { return done() }
        if node.postgres.run?.walClients.isEmpty == false {
            return waitForSenders(node, since: now) { [unowned self, unowned node] in
                if node.postgres.run?.started != started { return done() }
                self.cleanStop(node, checkpointed: checkpointed, done)
            }
        }
        if node.postgres.hangsInStop || node.isServerFrozen || node.isDiskBroken
            || node.sickness == .postmasterStopped || node.sickness == .recoveryHangs
        {
            // Only a kill from outside ends it.
            if node.job != nil { watchHealth(node) }
            after(.milliseconds(20)) { [unowned self, unowned node] in
                if node.postgres.run?.started == started { self.cleanStop(node, done) } else { done() }
            }
            return
        }
        after(node.postgres.stopTakes) { [unowned self, unowned node] in
            guard node.postgres.run?.started == started else { return done() }
            if node.isServerFrozen || node.isHostPaused || node.isDiskBroken { return self.cleanStop(node, done) }
            node.postgres.beginCleanStop()
            if node.postgres.run?.isPrimary == true { self.shutdownEnds.insert(node.postgres.lsn) }
            self.replicate()
            let end = { [unowned self, unowned node] in
                node.postgres.endCleanStop()
                self.silent(node, exit: "exited with status 0")
                done()
            }
            guard let checkpointed, let run = node.postgres.run, run.isPrimary, run.isReady else { return end() }
            node.postgres.shutDown()
            checkpointed()
            self.linger(node) { [unowned self, unowned node] in
                guard node.postgres.run?.started == started else { return done() }
                if node.isServerFrozen || node.isHostPaused || node.isDiskBroken {
                    self.cleanStop(node, done)
                } else {
                    end()
                }
            }
        }
    }

    // MARK: - Jobs

    package func end(_ node: SimulatedMember, _ id: EffectID, _ end: JobEnd) {
        guard let running = node.job, running.id == id, running.instance == node.instance else { return }
        node.job = nil
        deliverInOrder(node, .jobEnded(id, end))
    }

    package func cancelJob(_ node: SimulatedMember, _ id: EffectID) {
        guard let running = node.job, running.id == id, !node.clingsToJobs else { return }
        if node.hangingJobs?(running.job) == true { return }
        if node.stateDisk.isHanging, running.job.stateDirectoryUse != .nothing {
            return whenStateDiskAnswers(node) { [unowned self, unowned node] in self.cancelJob(node, id) }
        }
        after(.milliseconds(5)) { [unowned self, unowned node] in
            guard let running = node.job, running.id == id else { return }
            if case .clone = running.job, node.postgres.lacksRoom, node.postgres.identifier == nil {
                var failure = CopyFailure("cancelled")
                failure.isDataGone = true
                return self.end(node, id, .noCopy(failure))
            }
            self.end(node, id, .cancelled)
        }
    }

    package func startJob(_ node: SimulatedMember, _ id: EffectID, _ job: Job, _ fault: Mishap?) {
        if node.job != nil { complain("\(node.name): \(job.name) while a job runs") }
        node.job = (id, job, node.instance)
        node.jobInputs = node.machine?.jobInputs
        let instance = node.instance
        // The cluster owns the scheduled actions, so they must not retain the cluster.
        let later: Later = { [unowned self, unowned node] delay, action in
            self.after(delay) { [unowned self, unowned node] in
                let act = { [unowned self, unowned node] in
                    guard node.instance == instance, node.job?.id == id, !node.isHostDown else { return }
                    guard node.sickness == .diskReadOnly, job.writesData else { return action() }
                    self.end(node, id, .failed("read-only file system"))
                }
                let step = { [unowned self, unowned node] in
                    job.writesData ? self.whenDataDiskAnswers(node, act) : act()
                }
                if job.stateDirectoryUse == .nothing { step() } else { self.whenStateDiskAnswers(node, step) }
            }
        }
        if case .notSent? = fault {
            later(.milliseconds(20)) { [unowned self] in self.end(node, id, .failed("made to fail")) }
            return
        }
        if node.hangingJobs?(job) == true {
            return node.blockedByDisk.append { [unowned self, unowned node] in self.end(node, id, .failed("it hung")) }
        }
        judgeDestruction(node, job)
        judgeRewindAcrossRestore(node, job)
        if node.postgres.run?.isKilled == true, job.needsStoppedServer {
            complain("\(node.name): \(job.name) while killed processes may still write")
        }
        if job.stateDirectoryUse == .record, node.stateDisk.condition == .full {
            later(.milliseconds(20)) { [unowned self] in self.end(node, id, .failed("no space left in state_dir")) }
            return
        }
        if job.isDataCopy, node.postgres.run?.isForeign == true {
            // The programs refuse the data of a running server.
            later(.milliseconds(20)) { [unowned self] in
                self.find(node)
                self.end(node, id, .overtaken)
            }
            return
        }
        let bypasses = node.jobInputs?.bypassesArchive == true
        node.standbySlots = node.jobInputs?.standbySlots
        switch job {
        case .bootstrap: runBootstrap(node, id, later)
        case .postBootstrap: runPostBootstrap(node, id, later)
        case .discardBootstrap:
            later(.milliseconds(5)) { [unowned self] in
                node.postgres = self.fresh(node.postgres)
                self.end(node, id, .done)
            }
        case .clone(let target, _): runCopy(node, id, target, node.postgres.cloneTakes, isRewind: false, later)
        case .rewind(let target): runCopy(node, id, target, node.postgres.rewindTakes, isRewind: true, later)
        case .checkRestore(let restore): runRestoreCheck(node, id, restore, later)
        case .installRestore(let restore, _): runRestoreInstall(node, id, restore, later)
        case .start(let role): runStart(node, id, role, later)
        case .stop(let mode):
            later(.zero) { [unowned self] in
                if mode == .fast {
                    let checkpointed = {
                        later(.zero) {
                            node.postgres.control.map { self.deliverInOrder(node, .shutDown(id, $0)) } ?? ()
                        }
                    }
                    self.cleanStop(node, checkpointed: checkpointed) {
                        later(.milliseconds(8)) { self.end(node, id, .done) }
                    }
                } else {
                    self.stopServer(node, mode)
                    later(.milliseconds(30)) { self.end(node, id, .done) }
                }
            }
        case .demote:
            later(.zero) { [unowned self] in
                self.cleanStop(node) { later(.milliseconds(8)) { self.end(node, id, .done) } }
            }
        case .prePromote:
            later(.milliseconds(50)) { [unowned self] in
                let fails = node.postgres.promotionFailure == .beforeSignal
                self.end(node, id, fails ? .failed("pre_promote exited with status 1") : .done)
            }
        case .promote(let fence, _, let timeline): runPromote(node, id, fence, timeline, later)
        case .follow(let upstream):
            later(.milliseconds(5)) { [unowned self] in
                if node.isServerFrozen { return self.end(node, id, .failed("PostgreSQL does not answer")) }
                self.takeUpNames(node)
                guard node.postgres.run != nil else {
                    // The files are written all the same.
                    node.postgres.followWhileDown(upstream)
                    return self.end(node, id, .failed("PostgreSQL is not running"))
                }
                node.postgres.run?.bypassesArchive = bypasses
                self.takeUpRecoverySettings(node)
                if node.postgres.run?.follow(upstream) == true { self.connectReceiver(node) }
                self.end(node, id, .done)
            }
        case .reload(let role), .nameStandbys(let role), .switchArchive(let role):
            later(.milliseconds(5)) { [unowned self] in
                self.takeUpNames(node)
                node.postgres.run?.bypassesArchive = bypasses
                self.takeUpRecoverySettings(node)
                // The files also name the upstream.
                if case .standby(let upstream) = role, node.postgres.run?.isPrimary == false {
                    _ = node.postgres.run?.follow(upstream)
                }
                self.end(node, id, .done)
            }
        case .restart(let role):
            later(.zero) { [unowned self] in
                self.cleanStop(node) { later(.milliseconds(10)) { self.runStart(node, id, role, later) } }
            }
        }
    }

    /// No destructive job runs on the leader, or on what may be the last copy of the data.
    func judgeDestruction(_ node: SimulatedMember, _ job: Job) {
        guard job.isDataCopy || job == .discardBootstrap else { return }
        switch job {
        // The remote cluster has the data.
        case .clone(let target?, _) where target.remote != nil: return
        case .rewind(let target) where target.remote != nil: return
        case .bootstrap, .postBootstrap, .discardBootstrap, .clone, .rewind, .start, .stop, .demote, .prePromote,
            .promote, .follow, .restart, .reload, .nameStandbys, .switchArchive, .checkRestore, .installRestore:
            break
        }
        if let leader = store.leader, leader.value.name == node.name, leader.value.session == node.session,
            node.session != nil, !isExcused(.outdatedLeaderKey, if: isLeaderKeyOutdated(for: node))
        {
            complain("\(node.name): \(job.name) although it holds the lease")
        }
        if case .bootstrap = job, node.postgres.identifier != nil {
            complain("\(node.name): bootstrap over existing data")
        }
        if case .bootstrap = job { return }
        if case .discardBootstrap = job {
            let identifier = node.postgres.identifier
            if identifier != nil, all.contains(where: { $0 !== node && $0.postgres.identifier == identifier }) {
                complain("\(node.name): \(job.name) after others have copied its data")
            }
            if identifier != nil, store.initialize?.value == identifier {
                complain("\(node.name): \(job.name) although the cluster is registered")
            }
            return
        }
        // An emptied store does not know the cluster, but the data does.
        let identifier =
            store.initialize?.value ?? node.postgres.identifier ?? all.compactMap(\.postgres.identifier).first
        let others = all.filter { $0 !== node && $0.postgres.identifier == identifier }
        if others.isEmpty { complain("\(node.name): \(job.name) of what may be the last copy") }
    }

    private func runStart(_ node: SimulatedMember, _ id: EffectID, _ role: StartRole, _ later: @escaping Later) {
        later(.milliseconds(10)) { [unowned self] in
            if node.postgres.run?.isForeign == true {
                self.find(node)
                return self.end(node, id, .overtaken)
            }
            if node.postgres.run != nil { return self.end(node, id, .failed("a postmaster is running")) }
            guard node.guardian.isUp, !node.isGuardFrozen else {
                return later(.seconds(1)) { self.end(node, id, .failed("the guard does not answer")) }
            }
            if node.postgres.isDiskFull { return self.end(node, id, .failed("no space left on device")) }
            if node.postgres.startFailures > 0 {
                node.postgres.startFailures -= 1
                return self.end(node, id, .failed("could not start"))
            }
            if node.hasBadSettings, !node.startsWithLastSettings {
                return self.end(node, id, .notStarted(StartFailure("bad settings", hasLastSettings: true)))
            }
            if case .standby = role, self.isForkedFromReference(node) {
                return self.end(node, id, .needsClone("this standby has replayed other WAL on the same timeline"))
            }
            let started = self.newBranch()
            var fence: Fence?
            if case .primary(let term) = role { fence = term }
            let mode = fence == nil ? MG_MODE_REPLICA : MG_MODE_PRIMARY
            if let why = self.ask(node, MG_EVENT_ASK_START, mode, fence) { return self.end(node, id, .failed(why)) }
            if fence == nil { self.keepUnarchivedWAL(node) }
            node.postgres.run = .init(isPrimary: fence != nil, isReady: false, started: started)
            node.postgres.beginReplay()
            let hasCrashed = fence != nil && node.postgres.state == .inProduction
            node.postgres.run?.recoversFromCrash = hasCrashed
            let wasPrimary = node.postgres.state == .inProduction
            node.postgres.run?.hasRecoveredAsStandby = fence == nil && wasPrimary
            node.postgres.state = fence == nil ? .inArchiveRecovery : .inProduction
            if fence != nil {
                self.lastPrimary = node
                self.beginWriting(on: node, run: started)
            }
            self.ask(node, MG_EVENT_STARTED, mode, fence)
            if case .standby(let upstream) = role { _ = node.postgres.run?.follow(upstream) }
            self.takeUpRecoverySettings(node, isStart: true)
            self.takeUpNames(node, isStart: true)
            self.deliverInOrder(node, .server(.running(pid: 1, isAdopted: false)))
            self.becomeReady(node, id, started, node.postgres.startTakes)
        }
    }

    /// The server becomes ready, whether or not the agent still waits for it.
    private func becomeReady(_ node: SimulatedMember, _ id: EffectID, _ started: Int, _ takes: Duration) {
        let instance = node.instance
        after(takes) { [unowned self, unowned node] in
            let isOurs = node.postgres.run?.started == started
            if isOurs, node.isServerFrozen || node.isHostPaused || node.isDiskBroken {
                return self.becomeReady(node, id, started, .milliseconds(100))
            }
            if isOurs, node.postgres.run?.isPrimary == false, self.waitsForCommand(node) {
                // The job ends before the server answers, as `pg_ctl` does.
                if node.instance == instance { self.end(node, id, .done) }
                return self.becomeReady(node, id, started, .seconds(1))
            }
            if isOurs, self.replaysOn(node) { return self.becomeReady(node, id, started, Self.replayStep) }
            if isOurs { node.postgres.run?.isReady = true }
            guard node.instance == instance else { return }
            self.end(node, id, isOurs ? .done : .failed("it ended during its start"))
        }
    }

    private func runPromote(
        _ node: SimulatedMember, _ id: EffectID, _ fence: Fence, _ timeline: Timeline, _ later: @escaping Later
    ) {
        later(.milliseconds(2)) { [unowned self] in
            let guardian = node.guardian
            guard let run = node.postgres.run else { return self.end(node, id, .failed("no postmaster is running")) }
            guard guardian.isUp, !node.isGuardFrozen else {
                return later(.seconds(1)) { self.end(node, id, .failed("the guard does not answer")) }
            }
            if let why = self.ask(node, MG_EVENT_ASK_PROMOTION, MG_MODE_NONE, fence) {
                return self.end(node, id, .failed(why))
            }
            if run.isPrimary, !self.isExcused(.serverUnheard, if: node.hasServerByHand) {
                self.complain("\(node.name): a primary is promoted")
            }
            self.judgeAnnouncement(of: node, in: fence, to: timeline)
            if node.postgres.promotionFailure == .beforeSignal {
                return self.end(node, id, .failed("cannot create the file promote"))
            }
            self.ask(node, MG_EVENT_PROMOTING, MG_MODE_NONE, fence)
            // From now on the promotion happens, whether or not the agent waits for it.
            let branch = ModelPostgres.Branch(
                timeline: self.freeTimeline(from: timeline, on: node), number: self.newBranch())
            node.postgres.run?.isPromoting = true
            node.postgres.run?.recoversFromCrash = false
            node.postgres.beginReplay()
            self.becomePrimary(node, id, run.started, branch, node.postgres.promoteTakes)
        }
    }

    private func becomePrimary(
        _ node: SimulatedMember, _ id: EffectID, _ started: Int, _ branch: ModelPostgres.Branch, _ takes: Duration
    ) {
        let instance = node.instance
        after(takes) { [unowned self, unowned node] in
            guard node.postgres.run?.started == started, node.postgres.run?.isPrimary == false else {
                // It ended, or the signal of an earlier instance promoted it. The agent that waits sees the result.
                guard node.instance == instance else { return }
                let isPromoted = node.postgres.run?.started == started
                self.end(node, id, isPromoted ? .done : .failed("it ended during its promotion"))
                return
            }
            if node.isServerFrozen || node.isHostPaused || node.isDiskBroken || node.sickness == .recoveryHangs {
                return self.becomePrimary(node, id, started, branch, .milliseconds(100))
            }
            if self.waitsForCommand(node) { return self.becomePrimary(node, id, started, branch, .seconds(1)) }
            if node.postgres.hasFrozenReceiver || node.postgres.run?.isPromoting == false {
                return self.becomePrimary(node, id, started, branch, .milliseconds(100))
            }
            if node.postgres.replaysBeforePromotion(at: self.now) {
                // The agent reports the progress of replay less often than it is computed here.
                if node.instance == instance, self.elapsed.milliseconds % 2000 < 20 {
                    self.deliverInOrder(node, .jobProgress(id, ["step": "replaying WAL"]))
                }
                return self.becomePrimary(node, id, started, branch, .milliseconds(20))
            }
            if self.replaysOn(node) { return self.becomePrimary(node, id, started, branch, Self.replayStep) }
            if self.exitsByCommand(node) { return self.becomePrimary(node, id, started, branch, .milliseconds(10)) }
            if node.postgres.promotionFailure == .crash {
                self.crashPostgres(node)
                return self.becomePrimary(node, id, started, branch, .milliseconds(10))
            }
            self.judgeBypass(node, creating: branch.timeline)
            self.lastPrimary = node
            self.judgePromotion(node)
            self.judgeNumber(of: branch, madeOn: node)
            node.postgres.promote(branchNumber: branch.number, to: branch.timeline)
            self.beginWriting(on: node, run: started)
            if node.instance == instance { self.end(node, id, .done) }
        }
    }

    /// Whether the recovery stands still because of a command. Its agent notices that.
    private func waitsForCommand(_ node: SimulatedMember) -> Bool {
        guard let command = node.postgres.hangingCommand, node.postgres.run?.leftOut.contains(command) == false,
            command != .restore || node.postgres.run?.bypassesArchive == false
        else { return false }
        deliver(node, .recoveryCalls(RecoveryCall(command, process: 4242)), after: .milliseconds(1))
        return true
    }
}
