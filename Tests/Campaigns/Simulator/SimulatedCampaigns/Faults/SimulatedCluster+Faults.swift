import ClusterModel
import HighAvailability
import Simulation

/// Begins and ends faults.
extension SimulatedCluster {
    /// Begins a fault and schedules its end.
    func begin(_ fault: Fault) {
        let leading = fault.hitsLeader ? (store.leader?.value.name ?? store.terms.last?.name).flatMap(member) : nil
        let node = leading ?? all[fault.target % all.count]
        let other = all[(fault.target + 1 + Int(fault.choice % UInt64(max(1, all.count - 1)))) % all.count]
        tally[fault.kind.rawValue, default: 0] += 1
        onLine?("FAULT \(fault.kind.rawValue) \(node.name) (other \(other.name)) for \(fault.lasts.milliseconds) ms")
        switch fault.kind {
        case .killEverything: killEverything(fault)
        case .cutStore:
            cutStore(node)
            finally(fault, node) { self.joinStore(node) }
        case .cutPeers:
            cut(node, from: all, oneWay: false)
            finally(fault, node) { self.join(node) }
        case .cutHost:
            cutStore(node)
            cut(node, from: all, oneWay: false)
            finally(fault, node) {
                self.join(node)
                self.joinStore(node)
            }
        case .deaf:
            cut(node, from: fault.choice % 2 == 0 ? [other] : all, oneWay: true)
            finally(fault, node) { self.join(node) }
        case .splitZones: splitZones(fault)
        case .lossyNetwork:
            wordsLost = 300
            wordsTwice = 300
            finally(fault, node) {
                self.wordsLost = 0
                self.wordsTwice = 0
            }
        case .storeOutage, .storeElection:
            stopStore()
            finally(fault, node) { self.startStore(electsLeader: fault.kind == .storeElection) }
        case .storeLost, .storeEmptied, .storeSetBack: beginStoreLoss(fault)
        case .grantorForgets, .unlistedReturns: beginFailsafeTrial(fault, node)
        case .slowStore:
            let usual = storeDelay
            storeDelay = .milliseconds(Int64(100 + fault.choice % 1900))
            finally(fault, node) { self.storeDelay = usual }
        case .lateAnswers:
            // At most the time for which the agent waits for a renewal.
            node.answersLate = ttl * Int(fault.choice % 25) / 100
            finally(fault, node) { node.answersLate = .zero }
        case .slowStart, .slowPromotion, .hangingStop, .failingStart, .diskFull, .heldReplication, .rewindImpossible:
            beginPostgresFault(fault, node)
        case .repeatedCrash: beginRepeatedCrash(fault)
        case .replayBacklog: beginReplayBacklog(fault, leader: node)
        case .migrate: beginMigration(fault)
        case .oneStoreOutage:
            let number = ruling + Int(fault.choice % 2)
            stopOne(number)
            finally(fault, node) { self.startOne(number) }
        case .lateCutOver: cutOverTrial = (delay: fault.lasts, restartsAgent: fault.choice % 2 == 0)
        case .cutOneStore:
            cutOne(node, ruling + Int(fault.choice % 2))
            finally(fault, node) { self.joinStore(node) }
        case .changeTTL, .changeSessionLimit: beginSessionAct(fault)
        case .switchover, .failover, .restart, .reinitialize, .changeConfiguration, .changeSynchrony, .pause,
            .stopAgent:
            beginOperatorFault(fault, node, other)
        case .stopByHand, .startByHand, .restartByHand, .killByHand, .promoteByHand, .renameMember:
            beginAct(fault, node)
        case .stateDirFull, .stateDirHangs:
            setStateDisk(of: node, fault.kind == .stateDirFull ? .full : .hanging)
            finally(fault, node) { self.setStateDisk(of: node, .working) }
        case .restoreData, .rollBackHost: beginRestore(fault, node)
        case .restoreInPlace: beginRestoreInPlace(fault, node)
        case .failingPromotion:
            node.postgres.promotionFailure = ModelPostgres.PromotionFailure(choice: fault.choice)
            finally(fault, node) { node.postgres.promotionFailure = nil }
        case .lowDiskSpace, .brokenWatchdog:
            let path = fault.kind == .lowDiskSpace ? \SimulatedMember.isShortOfSpace : \.isWatchdogBroken
            node[keyPath: path] = true
            reportHost(of: node)
            finally(fault, node) {
                node[keyPath: path] = false
                self.reportHost(of: node)
            }
        case .restartAgent: beginAgentRestart(fault, node)
        case .pausedUpgrade: beginPausedUpgrade(fault)
        case .reuseAddress: beginAddressReuse(fault, node, other)
        case .renameWithoutPrimary: beginRenameWithoutPrimary(fault, node)
        case .joinElection: beginLateJoin(fault, node)
        case .mistakenTTL: beginMistakenTTL(fault)
        case .setClock:
            // By up to two days, forward or back.
            node.wallOffset = .seconds(Int64(fault.choice % 345_600) - 172_800)
            finally(fault, node) { node.wallOffset = .zero }
        case .killAgent, .freezeAgent, .killGuard, .freezeGuard, .freezeAgentAndGuard, .crashServer, .freezeServer,
            .freezeAgentAndServer, .killHost, .freezeGuardAndServer, .pauseHost:
            beginProcessFault(fault, node)
        }
    }

    private func finally(_ fault: Fault, _ node: SimulatedMember, _ action: @escaping () -> Void) {
        after(fault.lasts) { [unowned self] in
            self.onLine?("END of \(fault.kind.rawValue) \(node.name)")
            action()
        }
    }

    /// Processes or whole hosts end or stop.
    private func beginProcessFault(_ fault: Fault, _ node: SimulatedMember) {
        switch fault.kind {
        case .killAgent:
            killAgent(node)
            finally(fault, node) { self.start(node, resume: fault.choice % 3 != 0) }
        case .freezeAgent:
            freeze(node)
            finally(fault, node) { self.thaw(node) }
        case .killGuard: if !node.isServerFrozen { killGuard(node) }
        case .freezeGuard:
            guard !node.isServerFrozen else { return }
            freezeGuard(node)
            finally(fault, node) { self.thawGuard(node) }
        case .freezeAgentAndGuard:
            guard !node.isServerFrozen else { return }
            freeze(node)
            freezeGuard(node)
            finally(fault, node) {
                self.thawGuard(node)
                self.thaw(node)
            }
        case .crashServer: crashPostgres(node)
        case .freezeServer:
            guard !node.isGuardFrozen, node.guardian.isUp else { return }
            freezeServer(node)
            finally(fault, node) { self.thawServer(node) }
        case .freezeAgentAndServer:
            guard !node.isGuardFrozen, node.guardian.isUp else { return }
            freeze(node)
            freezeServer(node)
            finally(fault, node) {
                self.thawServer(node)
                self.thaw(node)
            }
        case .killHost:
            killHost(node)
            // A host that is down after the heal is meant to stay down.
            finally(fault, node) { if !self.isHealed { self.startHost(node) } }
        case .freezeGuardAndServer:
            node.isExcused = true
            freezeGuard(node)
            freezeServer(node)
            finally(fault, node) {
                self.thawServer(node)
                self.thawGuard(node)
                self.after(.milliseconds(20)) { node.isExcused = node.isHostPaused }
            }
        case .pauseHost:
            pauseHost(node)
            finally(fault, node) { self.resumeHost(node) }
        default: break
        }
    }

    /// All hosts lose power and come back in a random order.
    private func killEverything(_ fault: Fault) {
        var draw = SplitMix(seed: fault.choice)
        for member in all { killHost(member) }
        for member in all {
            after(fault.lasts + draw.duration(upTo: .seconds(2))) { [unowned self] in
                if member.isHostDown, !self.isHealed { self.startHost(member) }
            }
        }
    }

    /// The network splits into two zones that cannot reach each other. The store is in one of them.
    private func splitZones(_ fault: Fault) {
        var draw = SplitMix(seed: fault.choice)
        let far = all.filter { _ in draw.percent(50) }
        let near = all.filter { member in !far.contains { $0 === member } }
        for member in far {
            cut(member, from: near, oneWay: false)
            if fault.choice % 3 != 0 { cutStore(member) }
        }
        after(fault.lasts) { [unowned self] in
            for member in far {
                self.join(member)
                self.joinStore(member)
            }
        }
    }

    private func beginPostgresFault(_ fault: Fault, _ node: SimulatedMember) {
        func finally(_ action: @escaping () -> Void) { after(fault.lasts, action) }
        switch fault.kind {
        case .slowStart:
            let usual = node.postgres.startTakes
            node.postgres.startTakes = fault.lasts
            crashPostgres(node)
            finally { node.postgres.startTakes = usual }
        case .slowPromotion:
            let usual = node.postgres.promoteTakes
            // The agent cannot tell a promotion that shows no progress for 20 s from one that hangs. Replay may follow, and is
            // reported every 2 s.
            node.postgres.promoteTakes = min(fault.lasts, .seconds(17))
            node.limitSilenceBeforeReplay()
            finally { node.postgres.promoteTakes = usual }
        case .hangingStop:
            node.postgres.hangsInStop = true
            finally { node.postgres.hangsInStop = false }
        case .failingStart:
            node.postgres.startFailures = 1 + Int(fault.choice % 4)
            crashPostgres(node)
        case .diskFull:
            node.postgres.isDiskFull = true
            crashPostgres(node)
            finally { node.postgres.isDiskFull = false }
        case .heldReplication:
            node.postgres.isReplicationHeld = true
            finally { node.postgres.isReplicationHeld = false }
        case .rewindImpossible:
            node.postgres.rewindEnd =
                fault.choice % 2 == 0 ? .needsClone("neither checksums nor wal_log_hints") : .failed("it failed")
            // The copy that follows fits only without the old data.
            node.postgres.lacksRoom = (fault.choice >> 8) % 3 == 0
        // It stays broken: the member needs a new copy of the data.
        default: break
        }
    }

    private func beginOperatorFault(_ fault: Fault, _ node: SimulatedMember, _ other: SimulatedMember) {
        guard node.machine != nil else { return }
        // `/sync` names a fixed pair here. An operator who makes another member the leader would have to change it too.
        if let sync = store.sync?.value, sync.awaited == nil, [.failover, .switchover].contains(fault.kind),
            other.name != sync.leader, !sync.standbys.contains(other.name)
        {
            return
        }
        // The low bits choose the other member, these bits the kind of request.
        let way = fault.choice >> 32 % 8
        switch fault.kind {
        case .switchover: askForSwitchover(node, fault.choice % 2 == 0 ? other.name : nil, way)
        case .failover: ask(node.name, .failover(candidate: other.name))
        case .restart: askForRestart(node, way)
        case .reinitialize: ask(node.name, .reinitialize(force: fault.choice % 2 == 0, fromLeader: way == 0))
        case .changeConfiguration:
            let lag = JSONValue.integer(Int64(fault.choice % 1000))
            guard way == 0, var whole = store.configuration?.value else {
                ask(node.name, .patchConfiguration(["maximum_lag_on_failover": lag]))
                return
            }
            whole["maximum_lag_on_failover"] = lag
            ask(node.name, .replaceConfiguration(whole))
        case .changeSynchrony:
            let mode = node.settings.synchronous.mode
            guard mode != .off else { return }
            change(synchronousMode: .off)
            after(fault.lasts) { [unowned self] in self.change(synchronousMode: mode) }
        case .pause:
            ask(node.name, .patchConfiguration(["pause": true]))
            after(fault.lasts) { [unowned self, unowned node] in
                guard node.machine != nil, !node.isFrozen else { return }
                self.ask(node.name, .patchConfiguration(["pause": .null]))
            }
        case .stopAgent:
            deliver(node, .stopAsked)
            // A leader also tries to release its key for five seconds.
            watchEnd(of: node, node.instance, limit: Self.mostSecondsToLeave + (node.witness.term == nil ? 0 : 5))
            after(fault.lasts) { [unowned self, unowned node] in
                if node.machine == nil { self.start(node) }
            }
        default: break
        }
    }

    /// An agent that is asked to stop must exit soon, even without the store and the other members.
    ///
    /// - Parameter forSuccessor: the seconds that it may wait besides for the next primary, as the manual says.
    private func watchEnd(
        of node: SimulatedMember, _ instance: Int, limit: Int, undisturbed: Int = 0, forSuccessor: Int = 10
    ) {
        after(.seconds(1)) { [unowned self, unowned node] in
            guard node.machine != nil, node.instance == instance else { return }
            if node.machine?.lastVerdict?.rule == "stop.successor", forSuccessor > 0 {
                return self.watchEnd(
                    of: node, instance, limit: limit, undisturbed: undisturbed, forSuccessor: forSuccessor - 1)
            }
            // The agent may wait for a cut-over that is in progress. The lease limits that time.
            let isDisturbed =
                node.isFrozen || node.isGuardFrozen || node.isServerFrozen || node.isHostPaused || node.job != nil
                || node.witness.cutOverFrom != nil || node.isStalled
            if !self.isExcused(.stopDelayed, if: isDisturbed), undisturbed >= limit {
                self.complain("\(node.name): still running \(undisturbed) s after it was asked to stop")
                return
            }
            self.watchEnd(
                of: node, instance, limit: limit, undisturbed: isDisturbed ? 0 : undisturbed + 1,
                forSuccessor: forSuccessor)
        }
    }

    private static let mostSecondsToLeave = 12

    private func askForSwitchover(_ node: SimulatedMember, _ candidate: String?, _ way: UInt64) {
        let leader = store.leader?.value.name
        if way >= 3, way % 2 == 1, let leader, let zone = candidate.flatMap({ self[$0].settings.tags.zone }) {
            ask(node.name, .switchoverToZone(leader: leader, zone: zone, scheduledAt: nil))
            return
        }
        guard way < 3 else {
            ask(node.name, .switchover(leader: leader, candidate: candidate, scheduledAt: nil))
            return
        }
        let ahead = Duration.milliseconds(Int64(500 + 2500 * way))
        ask(node.name, .switchover(leader: leader, candidate: candidate, scheduledAt: wall + ahead))
        // Some operators cancel the switchover: well before it begins, or at the last moment.
        guard way > 0 else { return }
        after(ahead - .milliseconds(way == 1 ? 1000 : 1)) { [unowned self, unowned node] in
            guard node.machine != nil, !node.isFrozen else { return }
            self.ask(node.name, .cancelSwitchover)
        }
    }

    private func askForRestart(_ node: SimulatedMember, _ way: UInt64) {
        switch way {
        case 0: ask(node.name, .restart(RestartRequest(role: .primary)))
        case 1: ask(node.name, .restart(RestartRequest(timeout: .milliseconds(50))))
        case 2, 3:
            ask(node.name, .restart(RestartRequest(scheduledAt: wall + .seconds(2))))
            guard way == 3 else { return }
            after(.milliseconds(1990)) { [unowned self, unowned node] in
                guard node.machine != nil, !node.isFrozen else { return }
                self.ask(node.name, .cancelRestart)
            }
        default: ask(node.name, .restart(RestartRequest()))
        }
    }

    /// A member that no operator repairs: its host is dead, it cannot reach the store, or its agent is stopped.
    private func leaveBroken(_ member: SimulatedMember) {
        switch random.below(4) {
        case 0:
            member.isSupervised = true
            thaw(member)
            if !member.isHostDown, member.machine == nil { start(member) }
            cutStore(member)
            join(member)
        case 1:
            freeze(member)
            // A stopped agent answers no requests.
            open = open.filter { $0.value.member != member.name }
        default: killHost(member)
        }
    }

    /// Whether the cluster is paused: according to the store, or to the members that saw the pause if the store has
    /// lost it.
    var isPauseWanted: Bool {
        guard let configuration = store.configuration else {
            return all.contains { $0.hasMachine && $0.witness.isPaused }
        }
        return configuration.value["pause"]?.bool == true
    }

    func takeBackPause() {
        guard isPauseWanted else { return }
        // Where the store has lost the configuration, operators write the one with which the cluster began. One without
        // the synchronous mode would turn that off.
        store.setConfiguration("pause", false, ifLost: all.first?.settings.bootstrapConfiguration)
        signalAll()
    }

    /// Ends all faults, except on the member that stays broken.
    func heal(except broken: SimulatedMember?) {
        isHealed = true
        fault = nil
        wordsLost = 0
        wordsTwice = 0
        jitter = min(jitter, .milliseconds(3))
        storeDelay = min(storeDelay, .milliseconds(5))
        for number in stoppedStores.sorted() { startOne(number) }
        startStore(electsLeader: false)
        endSessionActs()
        takeBackPause()
        if let broken { leaveBroken(broken) }
        makeRoomForRemoteData(on: all.filter { $0 !== broken })
        if all.contains(where: { $0.wentBackAt != nil }) {
            after(ttl * 3 + .seconds(15)) { [unowned self] in self.orderFailoverIfNoMemberMayLead() }
        }
        after(ttl * 2 + .seconds(10)) { [unowned self] in self.cancelCopiesWithoutLeader() }
        makeRoomOnAwaitedStandbys()
        for member in all where member !== broken {
            member.answersLate = .zero
            member.wallOffset = .zero
            join(member)
            member.postgres.hangsInStop = false
            member.postgres.hasFrozenReceiver = false
            member.hangingJobs = nil
            member.postgres.isDiskFull = false
            member.postgres.isReplicationHeld = false
            member.postgres.startFailures = 0
            member.postgres.promotionFailure = nil
            member.postgres.startTakes = .milliseconds(100)
            member.postgres.promoteTakes = .milliseconds(80)
            member.postgres.replayTakes = .zero
            member.postgres.fatalCommands = []
            // The monitor's question for the timeline is answered again. With a marker, the agent must do without it.
            if member.marker?.timeline != member.postgres.branch.timeline {
                member.postgres.isTimelineUnanswered = false
            }
            setStateDisk(of: member, .working)
            member.isShortOfSpace = false
            member.isWatchdogBroken = false
            reportHost(of: member)
            if member.isHostPaused { resumeHost(member) }
            cure(member)
            thawServer(member)
            thawGuard(member)
            thaw(member)
            if member.isHostDown { member.isHostDown = false }
            if member.isStoreCut || !member.cutFrom.isEmpty { joinStore(member) }
            member.isSupervised = true
            if member.machine == nil { start(member) }
        }
    }
}
