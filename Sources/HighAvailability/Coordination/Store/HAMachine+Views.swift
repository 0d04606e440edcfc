import ClusterModel

/// What changes with a new view of the store.
extension HAMachine {
    mutating func handle(_ view: ClusterView) {
        // Which of two sessions has the leader key is read through the new one.
        if world.store.change?.isMoving == true { return world.store.reads.want(at: world.now + .milliseconds(50)) }
        var view = view
        view.leader = inOurTerm(view.leader)
        // A view that was requested before our last change shows what is no longer true.
        guard world.store.reads.believes(view) else { return world.store.reads.want() }
        guard isPlausible(view) else { return world.store.reads.want(at: world.now + .milliseconds(100)) }
        storeAnswered()
        world.store.reads.viewed(at: world.now)
        if followMark(in: view) { return }
        if world.migrations.movedAway != nil {
            // What this store says about a leader and a pause is out of date.
            view.leader = nil
            view.configuration?["pause"] = nil
        }
        if view.problems != world.view?.problems ?? [], !view.problems.isEmpty {
            record(
                "store.unreadable", .warning, "ignoring unreadable values in the store",
                [Fact("problems", view.problems)])
        }
        let before = world.view
        world.store.show(view)
        world.memory.falseNumbers.newView()
        // A request that is being removed is settled. A newer one shows up once that has ended.
        if world.store.isCommitting(.failover) { world.store.forgetFailover() }
        if world.migrations.movedAway == nil, let configuration = view.configuration, world.memory.isNews(view) {
            emit(.applyConfiguration(configuration, isMixed: view.members.contains { !$0.isMatriarch }))
        }
        world.memory.see(view)
        let configuration = world.configurationInForce
        if configuration?["partner"] != nil || world.partner.exists || world.partner.pending != nil {
            world.sites.see(configuration)
        }
        world.memory.members.see(view, at: world.wall)
        world.memory.returning.see(view, before: before)
        // The store does not notify about the members' keys.
        if world.term != nil, !world.memory.returning.members.isEmpty {
            world.store.reads.wantMembers(at: world.now + .seconds(1))
        }
        noteBootstrap(view)
        notePause()
        noteConfiguration(view, before: before)
        noteLeader(view, before: before)
        noteMember(view)
        noteFailsafeList(view, before: before)
        settleAcquisition(view)
        if case .releasing = world.handover?.phase, !world.isLeaderKeyOurs { world.succession.endHandover() }
        for pending in world.requests.takeDeferred(for: view) { handle(pending.request, pending.id) }
    }

    /// A glimpse does not change the view. If it differs, everything is read.
    mutating func handle(_ glimpse: ClusterGlimpse) {
        storeAnswered()
        world.store.reads.glimpsed(at: world.now)
        var glimpse = glimpse
        glimpse.leader = inOurTerm(glimpse.leader)
        guard let known = world.view?.glimpse, known != glimpse else { return }
        world.store.reads.want()
        record(
            "store.unannounced", .routine, "the store changed without a notification: reading all keys",
            [
                Fact("leader", glimpse.leader?.name), Fact("leader_changed", .bool(known.leader != glimpse.leader)),
                Fact("request_changed", .bool(known.failoverVersion != glimpse.failoverVersion)),
                Fact("configuration_changed", .bool(known.configurationVersion != glimpse.configurationVersion)),
            ])
    }

    /// The leader key with the number that our term has.
    ///
    /// The era is written together with the leader key. If somebody changes the key `era` by hand, the next terms get
    /// other numbers, but this one goes on: no other member has held the leader key since.
    private func inOurTerm(_ leader: ClusterView.Leader?) -> ClusterView.Leader? {
        guard var leader, let term = world.term, world.failsafe.leaseLost == nil, leader.name == world.me,
            leader.session == world.store.facts?.id, leader.fence.number == term.fence.number
        else { return leader }
        leader.fence = term.fence
        return leader
    }

    // MARK: - Parts

    private mutating func noteBootstrap(_ view: ClusterView) {
        let wasMakingCluster = world.isMakingCluster
        world.bootstrap.see(view.initialize)
        // From now on callbacks, members and load balancers may know of the new cluster.
        if wasMakingCluster, !world.isMakingCluster { world.server.samples.due(at: world.now) }
    }

    /// Records the settings that have changed, including changes made directly in the store.
    private mutating func noteConfiguration(_ view: ClusterView, before: ClusterView?) {
        guard before?.configurationVersion != view.configurationVersion, let old = before?.configuration,
            let new = view.configuration
        else { return }
        var changes = SettingChanges(from: old, to: new)
        changes.all.removeAll { $0.name == "pause" }
        let names = changes.all.map(\.name)
        if names.isEmpty { return }
        record(
            "configuration.changed", .action,
            "the dynamic configuration has changed: " + names.prefix(8).joined(separator: ", ")
                + (names.count > 8 ? ", and \(names.count - 8) more" : ""), changes.facts())
    }

    /// A store that has lost the configuration has not ended a pause.
    private mutating func notePause() {
        let isPaused = world.isPaused
        guard world.memory.notePause(isPaused, at: world.now) else { return }
        if !isPaused, !world.isServerUp {
            world.confirmations.forgetServer()
            readDataAgain()
        }
        record(
            isPaused ? "pause.begin" : "pause.end", .action,
            isPaused ? "PAUSE: the agent no longer starts or stops PostgreSQL" : "the pause has ended")
        world.publication.outdate()
    }

    mutating func noteLeader(_ view: ClusterView, before: ClusterView?) {
        judgeOwnKey(view)
        if view.systemIdentifier != nil { world.rollback.note(leaseEnd: nil) }
        guard let leader = view.leader else { return noteNoLeader(view, before: before) }
        // A store that went back shows a leader that no member follows.
        if world.isLeaderOfThePast { return }
        if leader.name != world.me {
            world.rollback.end()
            world.logicalSlots.note(areOriginals: false)
        }
        if !world.isOld(leader.fence) { world.grants.remember(clusterIn: view) }
        settleUnlisted()
        world.memory.heard(of: leader.fence)
        if before?.leader?.fence != leader.fence {
            notePriority(ofNewLeader: leader.name, view, before: before)
            record(
                "leader.changed", leader.name == world.me ? .routine : .action,
                "\(leader.name) is the leader",
                [Fact("leader", leader.name), Fact("fence", leader.fence), Fact("before", before?.leader?.name)])
            if leader.fence != world.succession.notice?.term { world.succession.withdrawNotice() }
            world.memory.noteNewLeader(at: world.now)
            world.jobs.forgetFailures()
            world.rejoin.looksForRoomAgain()
            world.rejoin.forgetEnd()
            if before?.leader != nil, !world.isStandbyCluster { world.rejoin.forgetFailedRewind() }
        }
        let member = view.member(leader.name)
        var guardCoverage = world.peers[leader.name]?.guardCoverage ?? member?.guardCoverage
        // Of a server that is down, the guard has nothing to stop. What counts is how it was while it ran.
        if world.peers[leader.name]?.acceptsNoWrites == true, let last = world.memory.lastHolder,
            last.fence == leader.fence
        {
            guardCoverage = last.guardCoverage
        }
        // It counts as paused until it reports itself that it is not: if it is cut off, it may not know that the pause
        // is over.
        let word = world.peers[leader.name]
        let saysPaused = member?.isPaused == true && !world.hasResumed(word)
        world.memory.noteLeader(
            LastHolder(
                name: leader.name, fence: leader.fence, guardCoverage: guardCoverage,
                wasPaused: world.isPaused || saysPaused || world.isPausedUnseen(word)),
            isMe: leader.name == world.me, isHarmless: world.doCommitsWait, in: view)
        if world.election.vacancy != nil || leader.fence != before?.leader?.fence { world.election.end() }
    }

    private mutating func noteNoLeader(_ view: ClusterView, before: ClusterView?) {
        if before?.leader != nil || before == nil {
            record(
                "leader.none", .action, "the cluster has no leader",
                [Fact("before", before?.leader?.name ?? world.memory.lastHolder?.name)])
        }
        noteVacancy()
        world.rejoin.noLeader()
        // The remote cluster is still there, and the data still differs from it.
        if !world.isStandbyCluster { world.rejoin.forgetFailedRewind() }
        noteUnfencedLeader()
        if let sample = world.sample { noteUnknownUpstream(sample) }
    }

    private mutating func noteMember(_ view: ClusterView) {
        guard let facts = world.store.facts, !world.store.isCommitting(.member) else { return }
        if view.member(world.me)?.session != facts.id { world.publication.outdate() }
    }
}
