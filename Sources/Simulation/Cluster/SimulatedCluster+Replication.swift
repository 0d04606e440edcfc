package import ClusterModel
import HighAvailability

/// Streaming replication.
extension SimulatedCluster {
    /// Standbys receive the WAL of their upstream if they can reach it and its timeline continues theirs.
    package func replicate() {
        // Twice, because a cascading standby receives what its upstream has just received.
        for _ in 0..<2 {
            var moved = false
            for member in all {
                guard let run = member.postgres.run, !run.isPrimary, run.isReady else { continue }
                if member.isServerFrozen || member.isHostPaused { continue }
                restoreWAL(on: member)
                moved = stream(member, run) || moved
            }
            if !moved { return }
        }
    }

    private func stream(_ node: SimulatedMember, _ run: ModelPostgres.Run) -> Bool {
        if remote != nil, branchesByHand.contains(node.postgres.branch.number),
            node.machine == nil || node.isFrozen || node.isUnfenced
        {
            node.unattendedAt = now
        }
        guard let upstream = run.upstream, let source = member(upstream), now >= run.nextTryAt, !node.postgres.isCutOff
        else {
            node.postgres.isStreaming = false
            return false
        }
        // The connection that was open at the shutdown checkpoint delivers the rest (`linger`).
        if node.postgres.linkRate != nil, node.postgres.isStreaming, source.postgres.segmentRest > 0,
            source.postgres.lsn.bytes == source.postgres.checkpoint.bytes + 120, source.postgres.run != nil
        {
            return false
        }
        // PostgreSQL starts a WAL receiver only when it has replayed everything.
        if !node.postgres.isStreaming, run.replay?.standsStill == true { return false }
        guard source.postgres.run?.isReady == true, node.postgres.isPast(of: source.postgres),
            !node.postgres.isForked(from: source.postgres),
            node.postgres.identifier == source.postgres.identifier, keepsWAL(source, for: node),
            run.slot.map({ source.postgres.slots[$0] != nil }) ?? true,
            !run.hasFixedTimeline || node.postgres.branch == source.postgres.branch
        else {
            node.postgres.isStreaming = false
            let next = now + ModelPostgres.retryInterval
            node.postgres.run?.nextTryAt = next
            at(next) { [unowned self] in self.replicate() }
            return false
        }
        // An open connection survives this.
        guard reachable(node, source), !source.isServerFrozen else {
            node.postgres.isStreaming = false
            return false
        }
        if node.postgres.isTwin(of: source.postgres) {
            // After a crash, pg_control may name the timeline before. The agent learns the true one only from the running server,
            // and leaves it `UnverifiedTimeline.connectionTime` to connect.
            if node.postgres.hasCrashedLate {
                node.postgres.updateControlFile()
                node.unattendedAt = now + .seconds(4)
            }
            // PostgreSQL connects by itself, and cannot replay what it gets. The agent has to repair that when it is back.
            if isExcused(.unattendedStandby, if: now < node.unattendedAt + node.settings.loopWait * 2) {
                node.postgres.isStreaming = false
                return false
            }
            let areBothByHand = [node, source].allSatisfy { member in
                (member.postgres.past.map(\.branch) + [member.postgres.branch]).contains {
                    branchesByHand.contains($0.number)
                }
            }
            if isExcused(.twinsByHand, if: areBothByHand && node.marker?.origin != .byHand) {
                if node.postgres.run?.isKnownAsTwin == false {
                    ask(node.name, .reinitialize(force: true, fromLeader: true))
                }
                node.postgres.run?.isKnownAsTwin = true
                node.postgres.isStreaming = false
                return false
            }
            complain("\(node.name) streams from another timeline with the same number")
        }
        node.postgres.isStreaming = true
        if let slot = run.slot, source.postgres.standbySlots != nil {
            source.postgres.confirm(node.postgres.lsn, through: slot)
        }
        if node.postgres.isReplicationHeld || node.isDiskBroken { return false }
        let lag = node.postgres.branch == source.postgres.branch ? node.postgres.streamLag : 0
        let end = LSN(source.postgres.lsn.bytes(aheadOf: LSN(lag)))
        if node.postgres.lsn >= end, node.postgres.branch == source.postgres.branch { return false }
        if node.postgres.branch != source.postgres.branch, node.postgres.recoveryPoint == nil {
            node.postgres.recoveryPoint = (node.postgres.branch.timeline, node.postgres.lsn)
        }
        node.postgres.lsn = end
        node.postgres.content = source.postgres.content
        node.postgres.branch = source.postgres.branch
        node.postgres.past = source.postgres.past
        node.postgres.controlTimeline = source.postgres.controlTimeline
        node.postgres.checkpoint = source.postgres.checkpoint
        if let slot = run.slot { source.postgres.slots[slot] = node.postgres.lsn }
        return true
    }

    /// The standby connects at once, even if it was waiting before the next attempt.
    func connectReceiver(_ node: SimulatedMember) {
        node.postgres.run?.nextTryAt = .distantPast
        replicate()
    }

    /// Whether the source still has the WAL that this standby needs next, because of its own limit or a slot.
    private func keepsWAL(_ source: SimulatedMember, for node: SimulatedMember) -> Bool {
        guard let kept = source.postgres.walKept else { return true }
        if let slot = node.postgres.run?.slot, source.postgres.slots[slot] != nil { return true }
        return source.postgres.lsn.bytes(aheadOf: node.postgres.lsn) <= kept
    }

    /// What a standby's upstream says about itself.
    func examine(_ node: SimulatedMember, _ target: UpstreamTarget) -> UpstreamAnswer {
        // A server that is only known from `primary_conninfo` has its address for a name.
        guard let source = member(target.name) ?? HostAddress(target.name).flatMap({ member($0.host) }),
            !source.isHostDown, !source.isHostPaused, reachable(node, source)
        else { return .silent("timed out") }
        guard let run = source.postgres.run else { return .silent("connection refused", isDown: true) }
        guard run.isReady, !source.isServerFrozen, source.takesConnections, let identifier = source.postgres.identifier
        else { return .silent("timed out") }
        var facts = UpstreamFacts(
            systemIdentifier: identifier, timeline: source.postgres.branch.timeline, position: source.postgres.lsn,
            isInRecovery: !run.isPrimary, history: source.postgres.history, hasWAL: keepsWAL(source, for: node))
        facts.hasOtherWAL = node.postgres.hasOtherWAL(than: source.postgres)
        if source === remote, otherSite != nil { facts.apiURL = source.apiURL }
        return .facts(facts)
    }

    /// The comparison of a stopped standby with its primary, before a start.
    func isForkedFromReference(_ node: SimulatedMember) -> Bool {
        guard let reference = node.jobInputs?.referenceForStart, case .facts(let facts) = examine(node, reference)
        else { return false }
        return facts.isInRecovery == false && facts.hasOtherWAL
    }

    /// The slots of a server, and which members stream from them.
    package func slots(of node: SimulatedMember) -> [ReplicationSlot] {
        node.postgres.slots.sorted { $0.key < $1.key }.map { name, position in
            let isActive = all.contains {
                $0.postgres.isStreaming && $0.postgres.run?.upstream == node.name && $0.postgres.run?.slot == name
            }
            return ReplicationSlot(name: name, isActive: isActive, restartLSN: position)
        }
    }

    /// No PostgreSQL process of this member is left.
    func silent(_ node: SimulatedMember, exit: String?) {
        digest?.note(now, node.name, "stopped", exit ?? "")
        node.isServerFrozen = false
        if node.sickness?.isOfServer == true { node.sickness = nil }
        // Only the guard reports it. A stopped guard reports it when it runs again.
        tellSilence(node, exit)
    }

    private func tellSilence(_ node: SimulatedMember, _ exit: String?) {
        if node.isGuardFrozen {
            after(.milliseconds(50)) { [unowned self, unowned node] in
                guard node.postgres.run == nil else { return }
                self.tellSilence(node, exit)
            }
            return
        }
        serverEnded(node)
        deliverInOrder(node, .guardServerGone, after: .milliseconds(5))
        deliverInOrder(node, .server(.down(node.postgres.data, exit: exit)), after: .milliseconds(5))
    }
}
