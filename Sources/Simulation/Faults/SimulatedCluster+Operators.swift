import CLeaseGuard
import ClusterModel
import HighAvailability

/// What operators do past the agent, and what agent and guard make of it.
extension SimulatedCluster {
    /// How soon a working agent notices a server that it has not started.
    private static let noticedWithin: Duration = .milliseconds(300)

    /// How soon the guard of a standby notices that somebody has promoted it, and stops it.
    private static let promotionSeenWithin: Duration = .milliseconds(1100)

    // MARK: - PostgreSQL's own programs

    /// `pg_ctl start`. The server follows whom its files name.
    package func startByHand(_ node: SimulatedMember) {
        guard node.postgres.run == nil, let control = node.postgres.control, !node.isHostDown, !node.isHostPaused,
            !node.postgres.isDiskFull, node.postgres.startFailures == 0
        else { return }
        // PostgreSQL refuses what is not complete yet.
        if let job = node.job?.job, job.isDataCopy || job == .discardBootstrap { return }
        let isPrimary = control.state != .shutDownInRecovery && control.state != .inArchiveRecovery
        let started = newBranch()
        var run = ModelPostgres.Run(isPrimary: isPrimary, isReady: false, started: started)
        run.isForeign = true
        run.recoversFromCrash = control.state == .inProduction
        if !isPrimary {
            run.upstream = node.postgres.lastRun?.upstream
            run.upstreamHost = node.postgres.lastRun?.upstreamHost
            run.slot = node.postgres.lastRun?.slot
        }
        node.postgres.run = run
        node.postgres.state = isPrimary ? .inProduction : .inArchiveRecovery
        // Its files have the names that the last job has written.
        node.postgres.isWaiting = node.postgres.standbyNames.number > 0
        tally["servers started by hand", default: 0] += 1
        onLine?("\(node.name): an operator has started PostgreSQL as a \(isPrimary ? "primary" : "standby")")
        node.byHand = (started, now + timeToStop(node))
        becomeReady(node, started)
        notice(node, started, after: random.duration(upTo: Self.noticedWithin))
    }

    private func becomeReady(_ node: SimulatedMember, _ started: Int) {
        after(node.postgres.startTakes) { [unowned self, unowned node] in
            guard node.postgres.run?.started == started else { return }
            if node.isServerFrozen || node.isHostPaused { return self.becomeReady(node, started) }
            node.postgres.run?.isReady = true
        }
    }

    /// The agent notices the server and has the guard watch it. An agent that starts later finds it by itself.
    private func notice(_ node: SimulatedMember, _ started: Int, after delay: Duration) {
        after(delay) { [unowned self, unowned node] in
            guard node.postgres.run?.started == started, node.hasUnseenServer, node.machine != nil else { return }
            if self.isWatchedByNobody(node) { return self.notice(node, started, after: .milliseconds(50)) }
            self.find(node)
        }
    }

    /// Before a start that comes too late ends, the machine has heard of the server.
    func find(_ node: SimulatedMember) {
        guard node.hasUnseenServer, let run = node.postgres.run else { return }
        adopt(node)
        node.isBeingTold = true
        let server = FoundServer(pid: 2, isStandby: !run.isPrimary, isStarting: !run.isReady)
        deliverInOrder(node, .server(.found(server)))
    }

    /// `SELECT pg_promote()`. It does nothing to a server whose promotion has begun.
    package func promoteByHand(_ node: SimulatedMember) {
        guard let run = node.postgres.run, !run.isPrimary, run.isReady, !run.isPromoting else { return }
        hearOfPromotion(node)
        after(node.postgres.promoteTakes) { [unowned self, unowned node] in
            guard node.postgres.run?.started == run.started, node.postgres.run?.isPrimary == false else { return }
            if node.isServerFrozen || node.isHostPaused { return self.promoteByHand(node) }
            node.postgres.promote(branchNumber: self.newBranch())
            node.postgres.branchByHand = node.postgres.branch
            node.doubtfulTimelines.insert(Int64(node.postgres.branch.timeline.number))
            self.branchesByHand.insert(node.postgres.branch.number)
            self.tally["standbys promoted by hand", default: 0] += 1
            self.onLine?(
                "\(node.name): an operator has promoted PostgreSQL to timeline \(node.postgres.branch.timeline)")
            node.byHand = (run.started, self.now + self.timeToStop(node))
            self.hearOfPromotion(node)
        }
    }

    // MARK: - The guard

    /// The guard watches a server that it has not started. Without a lease, a primary is stopped after one lease's time.
    func adopt(_ node: SimulatedMember) {
        if node.hasUnseenServer { allowForStop(node) }
        node.postgres.run?.isAdopted = true
        guard ask(node, MG_EVENT_ASK_ADOPTION, MG_MODE_ADOPTED, lasting: ttl) == nil else { return }
        ask(node, MG_EVENT_ADOPTED, MG_MODE_ADOPTED, lasting: ttl)
    }

    /// The guard sees the files of a promotion in the data directory.
    private func hearOfPromotion(_ node: SimulatedMember) {
        if node.guardian.isUp, !node.isGuardFrozen, !node.isHostPaused { ask(node, MG_EVENT_ALERT) }
    }

    // MARK: - Judging

    /// Whether a member holds the leader key, under its name or under an earlier one.
    package func holdsLeaderKey(_ node: SimulatedMember) -> Bool {
        guard let name = store.leader?.value.name else { return false }
        return name == node.name || members[name] === node
    }

    /// Whether what a member acknowledges now is the operator's affair: he has started or promoted this server, it has
    /// no lease, and nobody could have stopped it yet.
    func isOperators(_ node: SimulatedMember) -> Bool {
        guard let act = node.byHand else { return false }
        guard let run = node.postgres.run, run.started == act.started else {
            node.byHand = nil
            return false
        }
        // The leader of a standby cluster keeps its lease after a pause, so its time to be stopped begins only then.
        let isSpared = remote?.isSupervised == true && node.isUnfenced
        if isWatchedByNobody(node) || isSpared { allowForStop(node) }
        if isSpared { return false }
        // The leader key allows no writes in a standby cluster.
        return now < node.byHand?.until ?? now && (remote?.isSupervised == true || !holdsLeaderKey(node))
    }

    /// Restarts the time limit for stopping an operator's server, because the agent and the guard could not act until now.
    func allowForStop(_ node: SimulatedMember) {
        guard let act = node.byHand else { return }
        node.byHand?.until = max(act.until, now + timeToStop(node))
    }

    /// Whether nobody can find or stop a server that an operator has started or promoted.
    private func isWatchedByNobody(_ node: SimulatedMember) -> Bool {
        if !node.guardian.isUp || node.isGuardFrozen || node.isHostPaused { return true }
        // The guard does not know that a standby cluster's lease allows no writes. It enforces only the deadline.
        let isLeftToAgent = remote?.isSupervised == true && node.guardian.deadlines != nil
        return (node.hasUnseenServer || isLeftToAgent) && (node.machine == nil || node.isFrozen)
    }

    private func timeToStop(_ node: SimulatedMember) -> Duration {
        if node.postgres.run?.isForeign == true { return Self.noticedWithin + ttl + .milliseconds(100) }
        // The guard leaves a standby leader to its agent, which looks once in each `loop_wait`.
        return Self.promotionSeenWithin + (remote?.isSupervised == true ? node.settings.loopWait * 2 : .zero)
    }
}
