import CLeaseGuard
import ClusterModel
import HighAvailability

/// Starts, stops and kills members.
extension SimulatedCluster {
    package func startAll() {
        for member in all { start(member) }
    }

    /// Starts an agent. It finds its PostgreSQL running if it is, and a living guard with its last state.
    package func start(_ node: SimulatedMember, resume: Bool = false, marker: Bool = true) {
        guard node.machine == nil, !node.isHostDown, !node.staysDown else { return }
        if node.stateDisk.isHanging {
            // It cannot lock `state_dir`.
            return whenStateDiskAnswers(node) { [unowned self, unowned node] in
                self.start(node, resume: resume, marker: marker)
            }
        }
        let resume = resume && node.isSessionSaved
        node.instance += 1
        node.ids = []
        node.job = nil
        node.standbyNames = nil
        node.watches = []
        node.questioned = []
        node.reportsDoubt = false
        node.lastWord = nil
        node.exit = nil
        let identity = MemberIdentity(
            name: node.name, scope: Self.scope, connURL: ModelPostgres.connURL(of: node.name), apiURL: node.apiURL,
            nonce: UInt64(node.instance))
        if otherSite != nil, let configuration = node.cachedConfiguration {
            node.settings.standbyCluster = RemoteCluster(configuration: configuration)
        }
        node.hasMachine = true
        node.witness = Witness()
        // The new agent cannot know whether this server has been told to promote.
        if let own = node.marker, own.isOwn, node.postgres.branch.timeline < own.timeline {
            node.witness.doubtfulRun = node.postgres.run?.started
        }
        node.machine = HAMachine(
            identity: identity, settings: node.settings,
            at: Moment(now: node.local(now), wall: wall + node.wallOffset, random: random.next()))
        // A new guard has to be told of a server that outlived the last one.
        if !node.guardian.isUp, node.postgres.run?.isForeign == true { node.postgres.run?.isAdopted = false }
        node.guardian.isUp = !node.cannotStartGuard
        node.guardian.connect()
        ask(node, MG_EVENT_AGENT, lasting: .seconds(3600))
        if node.hasUnseenServer { adopt(node) }
        node.home = node.recordedHome
        node.firstHome = node.home
        node.linkSession = 0
        node.second = nil
        if !resume { node.sessions = [:] }
        node.isFrozen = false
        node.inbox = []
        node.isBeingTold = false
        let adopted = node.postgres.run?.isAdopted ?? false
        let server: ServerFacts =
            node.postgres.run == nil ? .down(node.postgres.data, exit: nil) : .running(pid: 1, isAdopted: adopted)
        var begin = InstanceStart(
            server: server, marker: marker ? node.marker : nil, cachedConfiguration: node.cachedConfiguration,
            hasSavedSession: resume, bootstrapVersion: node.bootstrapVersion, grants: grantFile(node),
            migration: record(of: node), slotNames: node.slotNames)
        begin.twin = node.twin
        begin.lastUpstream = node.postgres.writtenUpstream
        begin.isServerReady =
            node.postgres.run?.isReady == true || node.sickness == .recoveryHangs
            || node.postgres.run?.hasCrashedBackend == true
        begin.wasStandby = node.postgres.isPromotedByHand || node.postgres.run?.isPrimary == false
        begin.isIncomplete = node.isIncomplete
        begin.isForked = node.isForked
        begin.lastCall = node.lastCall
        deliverInOrder(node, .started(begin), after: .milliseconds(1))
        reportHost(of: node)
        let guardian = node.guardian
        guard guardian.isUp else { return }
        let armed = guardian.deadlines != nil && (node.postgres.run != nil || !guardian.isFrozen) ? guardian.term : nil
        if let term = guardian.term {
            let open = guardian.isFrozen ? nil : guardian.deadlines
            deliverInOrder(
                node, open.map { .guardEnforces(term, quit: $0.quit, kill: $0.kill) } ?? .guardKnows(term),
                after: .milliseconds(2))
        }
        if let ended = guardian.endedTerm { deliverInOrder(node, .guardEnded(ended), after: .milliseconds(2)) }
        deliverInOrder(
            node,
            .guardReady(
                isAdopting: adopted, isPaused: guardian.posture == .paused, armed: armed,
                isPromoting: node.postgres.run != nil && guardian.hasPromoted),
            after: .milliseconds(2))
        if node.postgres.run?.isKilled == true { deliverInOrder(node, .guardKilled, after: .milliseconds(2)) }
    }

    /// Kills the agent. The guard and PostgreSQL go on.
    package func killAgent(_ node: SimulatedMember) {
        guard node.machine != nil else { return }
        node.machine = nil
        node.hasMachine = false
        node.instance += 1
        guardLogs(node)
        // Clients with an open request notice that the connection ended.
        open = open.filter { $0.value.member != node.name }
        node.inbox = []
        if let job = node.job?.job {
            switch job {
            case .bootstrap, .postBootstrap, .discardBootstrap, .clone, .rewind, .prePromote, .checkRestore,
                .installRestore:
                // The agent's job dies with it, and an unfinished copy is not a data directory.
                node.job = nil
            case .start, .stop, .demote, .promote, .follow, .restart, .reload, .nameStandbys, .switchArchive: break
            }
        }
        for other in all where other !== node && reachable(other, node) {
            for name in other.expectedNames(at: node) {
                deliver(other, .peerEnded(name, "connection reset"), after: .milliseconds(2))
            }
        }
    }

    /// Everything on the host ends at once, without a message to other members.
    package func killHost(_ node: SimulatedMember) {
        open = open.filter { $0.value.member != node.name }
        node.machine = nil
        node.hasMachine = false
        node.instance += 1
        node.inbox = []
        node.isHostDown = true
        node.job = nil
        node.isServerFrozen = false
        if node.sickness?.isOfServer == true { node.sickness = nil }
        node.isGuardFrozen = false
        node.isHostPaused = false
        node.postgres.crash()
        node.guardian = ModelGuard()
        node.isBootedAnew = true
        noticeSilence(of: node) { $0.isHostDown }
    }

    package func startHost(_ node: SimulatedMember) {
        guard !node.staysDown else { return }
        node.isHostDown = false
        start(node)
    }

    /// Other members notice after a while that a member sends nothing, if that is still so.
    func noticeSilence(of node: SimulatedMember, while holds: @escaping (SimulatedMember) -> Bool) {
        for other in all { noticeSilence(of: node, by: other) { node, _ in holds(node) } }
    }

    private func noticeSilence(
        of silent: SimulatedMember, by hearer: SimulatedMember,
        while holds: @escaping (SimulatedMember, SimulatedMember) -> Bool
    ) {
        for name in hearer.expectedNames(at: silent) {
            let silence = lateTakes(silent)
            after(silence) { [unowned self, unowned silent, unowned hearer] in
                if holds(silent, hearer) { self.deliver(hearer, .peerLate(name, silence: silence)) }
            }
            after(silenceTakes) { [unowned self, unowned silent, unowned hearer] in
                if holds(silent, hearer) { self.deliver(hearer, .peerEnded(name, "no heartbeat")) }
            }
        }
    }

    /// How long a member says nothing before its heartbeat is late. Its last one is taken to arrive just before it falls silent.
    /// Like a real agent, it sends them more often than a long `takeover_after` asks for.
    private func lateTakes(_ node: SimulatedMember) -> Duration {
        min(silenceTakes, node.settings.takeoverAfter ?? silenceTakes) / 2
    }

    package func crashPostgres(_ node: SimulatedMember) {
        guard node.postgres.run != nil else { return }
        if node.sickness == .diskHangs { return killWithoutExit(node) }
        node.isServerFrozen = false
        crash(node, exit: "ended by signal 9")
    }

    /// Stops the agent's process (SIGSTOP).
    package func freeze(_ node: SimulatedMember) {
        node.isFrozen = true
        noticeSilence(of: node) { $0.isFrozen }
    }

    package func thaw(_ node: SimulatedMember) {
        guard node.isFrozen else { return }
        node.impededAt = now
        // Only the agent stops a standby leader that was promoted by hand. Its server may have been frozen too.
        if remote?.isSupervised == true { allowForStop(node) }
        node.isFrozen = false
        awaken(node)
    }

    /// Delivers what arrived while the agent was stopped.
    private func awaken(_ node: SimulatedMember) {
        guard node.machine != nil, !node.isFrozen, !node.isHostPaused else { return }
        let instance = node.instance
        after(.milliseconds(1) + node.turn) { [unowned self, unowned node] in
            if node.instance == instance { self.empty(inboxOf: node) }
        }
        deliver(node, .wake, after: .milliseconds(2))
        if answers(node, node.home) { reportExpiredSession(node) }
        after(.milliseconds(5)) { [unowned self, unowned node] in self.greet(node) }
    }

    /// Delivers messages in their order. New ones wait behind them.
    private func empty(inboxOf node: SimulatedMember) {
        let instance = node.instance
        while !node.isFrozen, !node.isHostPaused, node.instance == instance, let event = node.inbox.first {
            node.inbox.removeFirst()
            handle(node, event)
        }
    }

    // MARK: - Guard and server processes

    /// Stops the guard's process. Its own timer ends it, and PostgreSQL with it, unless the agent is faster.
    package func freezeGuard(_ node: SimulatedMember) {
        guard node.guardian.isUp, !node.isGuardFrozen else { return }
        node.isGuardFrozen = true
        watchFrozenGuard(node)
    }

    /// The guard set its timer in its last round.
    private func watchFrozenGuard(_ node: SimulatedMember) {
        guard let end = node.guardian.ownEnd(at: node.local(now)), let deadlines = node.guardian.deadlines else {
            return
        }
        let known = node.guardian.term
        at(node.global(end)) { [unowned self, unowned node] in
            // Its end would not stop a server that it has adopted, so it sets no timer for one.
            guard node.isGuardFrozen, node.guardian.term == known, node.postgres.run?.isForeign != true else { return }
            self.killGuard(node)
        }
        let patience = max(
            min(deadlines.granted / 8, .milliseconds(250)) + LeaseDeadlines.stoppingBudget(deadlines.granted) / 2,
            .milliseconds(750))
        after(patience + .milliseconds(250)) { [unowned self, unowned node] in
            guard node.isGuardFrozen, node.guardian.term == known, node.machine != nil, !node.isFrozen else { return }
            self.killGuard(node)
            // The agent ends PostgreSQL, too.
            if node.postgres.run?.isForeign == true, !node.isServerFrozen { node.postgres.crash() }
        }
    }

    package func thawGuard(_ node: SimulatedMember) {
        guard node.isGuardFrozen else { return }
        node.isGuardFrozen = false
        catchUp(node)
    }

    /// The guard dies. The death signal ends PostgreSQL, and the agent starts another guard.
    package func killGuard(_ node: SimulatedMember) {
        guard node.guardian.isUp, !node.isHostDown else { return }
        node.isGuardFrozen = false
        node.guardian = ModelGuard()
        node.guardian.isUp = false
        deliverInOrder(node, .guardLost("the connection ended"), after: .milliseconds(1))
        if let run = node.postgres.run, !run.isForeign {
            if node.isServerFrozen {
                // The signal has no effect until the server runs again: one of the residual risks.
                node.isExcused = true
                node.postgres.run?.hasDeathSignal = true
            } else {
                node.postgres.crash()
            }
        }
        replaceGuard(node, node.instance)
    }

    private func replaceGuard(_ node: SimulatedMember, _ instance: Int) {
        after(.milliseconds(120)) { [unowned self, unowned node] in
            guard node.instance == instance, node.machine != nil, !node.guardian.isUp else { return }
            if node.cannotStartGuard {
                // The agent sees in the process table that PostgreSQL has ended.
                guard node.postgres.run == nil else { return }
                return self.deliverInOrder(node, .server(.down(node.postgres.data, exit: nil)))
            }
            // Its socket is in `state_dir`.
            if node.stateDisk.isHanging { return self.replaceGuard(node, instance) }
            node.guardian.isUp = true
            self.ask(node, MG_EVENT_AGENT, lasting: .seconds(3600))
            let isAdopting = node.postgres.run != nil
            if node.hasUnseenServer { node.isBeingTold = true }
            // A frozen server has outlived the guard that started it.
            if isAdopting { self.adopt(node) }
            self.deliverInOrder(
                node, .server(isAdopting ? .running(pid: 1, isAdopted: true) : .down(node.postgres.data, exit: nil)))
            if !isAdopting { self.deliverInOrder(node, .guardServerGone) }
            self.deliverInOrder(node, .guardReady(isAdopting: isAdopting), after: .milliseconds(1))
        }
    }

    /// Stops all PostgreSQL processes. The guard runs, and kills them at K.
    package func freezeServer(_ node: SimulatedMember) {
        guard node.postgres.run != nil else { return }
        watchHealth(node)
        node.isServerFrozen = true
    }

    package func thawServer(_ node: SimulatedMember) {
        guard node.isServerFrozen else { return }
        node.isServerFrozen = false
        // The guard's SIGQUIT is pending. Other servers are judged as if they ignored it, because their lease has room for that.
        if let run = node.postgres.run, run.isForeign || run.isAdopted, node.guardian.rules.stopping {
            return crashPostgres(node)
        }
        let isUnguarded = !node.guardian.isUp && (node.machine == nil || node.isExcused)
        if let run = node.postgres.run, !run.isForeign, run.hasDeathSignal || isUnguarded {
            // The signal of the dead guard arrives now.
            after(.milliseconds(3)) { [unowned self, unowned node] in
                node.isExcused = node.isHostPaused
                if node.postgres.run != nil { self.crashPostgres(node) }
            }
        }
        replicate()
    }

    /// The whole machine stops, like a virtual machine that is suspended. What it acknowledges right after it resumes
    /// is a residual risk.
    package func pauseHost(_ node: SimulatedMember) {
        guard !node.isHostDown else { return }
        node.isHostPaused = true
        node.isExcused = true
        noticeSilence(of: node) { $0.isHostPaused }
    }

    package func resumeHost(_ node: SimulatedMember) {
        guard node.isHostPaused else { return }
        if node.hasUnseenServer || remote?.isSupervised == true { allowForStop(node) }
        node.isHostPaused = false
        // The guard runs again after a few milliseconds, and the backends may be faster.
        after(.milliseconds(4)) { [unowned self, unowned node] in
            self.catchUp(node)
            // The next pause may have begun.
            node.isExcused = node.isHostPaused
        }
        awaken(node)
    }

    // MARK: - Network

    package func cutStore(_ node: SimulatedMember) {
        guard !node.isStoreCut else { return }
        node.isStoreCut = true
        node.proofs = [:]
        tell(node, .disconnected("connection lost"), after: .milliseconds(5))
    }

    package func joinStore(_ node: SimulatedMember) {
        node.isStoreCut = false
        node.cutFrom = []
        guard answers(node, node.home) else { return }
        let number = node.home
        if stores[number].expire(at: now) { expired(number) }
        reportExpiredSession(node)
        if let session = node.session {
            if stores[number].model.beatsByItself { _ = stores[number].touch(session, at: now) }
            reconnect(node)
            tell(node, .connected, after: .milliseconds(5))
        }
    }

    /// The ensemble stops answering. Its sessions expire at the end, unless a new leader renews them all.
    package func stopStore() {
        if !isStoreStopped { stoppedAt = now }
        isStoreStopped = true
        for member in all where member.storeReachable {
            member.proofs = [:]
            let instance = member.instance
            after(Self.outageNoticed) { [unowned self, unowned member] in
                guard member.instance == instance else { return }
                self.tell(member, .disconnected("no server answers"))
                // If the store was back before the outage was noticed, the last message must say that it is connected.
                if !self.isStoreStopped, member.storeReachable {
                    self.tell(member, .connected, after: .milliseconds(1))
                }
            }
        }
    }

    package func startStore(electsLeader: Bool) {
        guard isStoreStopped else { return }
        isStoreStopped = false
        for number in stores.indices {
            if electsLeader { stores[number].renewAll(at: now) }
            if stores[number].expire(at: now) { expired(number) }
        }
        for member in all where member.storeReachable { joinStore(member) }
    }

    package func reachable(_ a: SimulatedMember, _ b: SimulatedMember) -> Bool {
        !a.isHostDown && !b.isHostDown && !a.isolated.contains(b.name) && !b.isolated.contains(a.name)
            && !a.deafTo.contains(b.name) && !b.deafTo.contains(a.name) && !a.isHostPaused && !b.isHostPaused
    }

    /// Whether a request on an open connection arrives. The answer may still get lost.
    func arrives(from sender: SimulatedMember, at receiver: SimulatedMember) -> Bool {
        !sender.isHostDown && !receiver.isHostDown && !sender.isolated.contains(receiver.name)
            && !receiver.isolated.contains(sender.name) && !receiver.deafTo.contains(sender.name)
    }

    /// Cuts a member off from others, in both directions, or only so that it receives nothing.
    package func cut(_ node: SimulatedMember, from others: [SimulatedMember], oneWay: Bool) {
        for other in others where other !== node {
            if oneWay { node.deafTo.insert(other.name) } else { node.isolated.insert(other.name) }
            let pairs = oneWay ? [(node, other)] : [(node, other), (other, node)]
            for (hearer, silent) in pairs {
                noticeSilence(of: silent, by: hearer) { [unowned self] in !self.arrives(from: $0, at: $1) }
            }
        }
    }

    package func join(_ node: SimulatedMember) {
        node.isolated = []
        node.deafTo = []
        for other in all where other !== node { other.isolated.remove(node.name); other.deafTo.remove(node.name) }
        after(.milliseconds(10)) { [unowned self, unowned node] in
            for member in self.all where member === node || node.isWatching(member) { self.greet(member) }
        }
    }

    // MARK: - For stories

    /// A client writes to a member that accepts it.
    @discardableResult
    package func write(_ bytes: UInt64 = 100_000) -> String? {
        guard let node = all.first(where: { $0.postgres.isWritable && !$0.isHostDown }) else { return nil }
        node.postgres.lsn = LSN(node.postgres.lsn.bytes + bytes)
        replicate()
        return node.name
    }

    package func isHealthy(_ count: Int) -> Bool {
        guard let leader, primary == leader else { return false }
        return all.filter { $0.postgres.isStreaming && $0.postgres.run?.upstream == leader }.count == count - 1
            && store.members.count >= count
    }
}
