import ClusterModel

/// A planned change of leader, carried out by the one that gives way.
extension HAMachine {
    /// The steps of a handover.
    mutating func carryOutHandover(_ intention: Intention) -> Bool {
        switch intention {
        case .beginHandover(let candidate, let isLeaving, let request):
            world.requests.refuse(nil)
            world.succession.beginHandover(to: candidate, isLeaving: isLeaving, request, at: world.now)
            world.server.samples.due(at: world.now)
            askPeers()
            return true
        case .handOver(let candidates):
            let id = newID()
            let notice = CandidateChoice.notice(world, among: candidates)
            warnOfHandover(to: notice.map { [$0.candidate] } ?? candidates)
            world.succession.choose(candidates, notice: notice, position: world.position, checkpoint: id, at: world.now)
            emit(.checkpoint(id))
            return false
        case .handOverKey(let candidates):
            world.succession.choose(candidates, notice: nil, position: nil, checkpoint: newID(), at: world.now)
            world.succession.release()
            release()
            return false
        case .cancelHandover(let why):
            if let handover = world.handover, handover.request != nil {
                refuseSwitchover(why)
                clearFailover()
            }
            world.succession.endHandover()
            return false
        case .clearFailover(let why):
            if let why { refuseSwitchover(why) }
            clearFailover()
            return false
        case .lastSteps:
            world.succession.prepared()
            // The hooks may make clients wait, so they come after all that can take long. A checkpoint follows them.
            if let handover = world.handover, needsHooks(handover) { stopForHandover() } else { checkpointAgain() }
            return false
        case .stopForHandover:
            stopForHandover()
            return false
        case .stopAgain:
            world.succession.stop(at: world.now)
            guard world.isServerUp else { return true }
            world.server.expectStop(true)
            start(.stop(.fast))
            return false
        case .confirmHandover(let final):
            world.succession.confirm(final: final, at: world.now)
            // A candidate that is prepared answers the notice.
            if world.reportOfCandidate == nil { askCandidates(final) }
            return true
        case .giveUpCandidate:
            world.succession.giveUpCandidate()
            return true
        case .askCandidate:
            world.succession.askedCandidate(at: world.now)
            if case .confirming(let final, _, _)? = world.handover?.phase { askCandidates(final) }
            return false
        case .askLagging:
            world.succession.askedAgain(at: world.now)
            world.server.samples.due(at: world.now)
            askPeers(world.handover?.candidate.map { [$0] })
            return false
        case .releaseToCandidate(let final):
            releaseToCandidate(final)
            return false
        case .takeBack(let final, let why):
            refuseSwitchover(why)
            world.succession.takeBack(at: world.now)
            // The other members wait for the candidate of a request.
            let request = FailoverRequest(leader: world.me, candidate: world.me)
            release(with: [.putFailover(request), .putStatus(world.releaseStatus(final))])
            return false
        default: return false
        }
    }

    /// An agent that exits asks too, so that scripts can prepare, but goes on anyway.
    mutating func hooksAnswered(_ id: EffectID, _ refusal: String?) {
        guard let handover = world.handover, case .asking(id, _) = handover.phase else { return }
        if let refusal, !handover.isLeaving {
            // Everybody may read the decisions, and the reason may have the script's output.
            record("switchover.refused", .warning, "switchover refused by pre_switchover or hold_clients")
            _ = perform(.cancelHandover(refusal))
        } else {
            world.succession.allow(at: world.now)
            world.server.samples.due(at: world.now)
            askPeers()
        }
    }

    /// The first checkpoint may take long, and the candidate prepares meanwhile. A second one writes what has changed since.
    mutating func checkpointedForHandover(_ succeeded: Bool) {
        guard let handover = world.handover, case .checkpointing(_, let since) = handover.phase else { return }
        switch handover.lap {
        case .first where succeeded && !handover.candidates.isEmpty: return world.succession.prepare(at: world.now)
        case .prepared(let times) where succeeded:
            world.succession.checkpointed(after: world.now - since)
            let isUseful = HandoverRules.isAnotherCheckpointUseful(after: times + [world.now - since])
            if isUseful, world.now < world.endOfWaitsBeforeStop { return checkpointAgain() }
        case .first, .prepared, .afterHooks: break
        }
        stopForHandover()
    }

    private mutating func checkpointAgain() {
        let id = newID()
        world.succession.checkpointAgain(id, at: world.now)
        emit(.checkpoint(id))
    }

    /// Notes how far a candidate has come.
    mutating func noteAdvance(of status: PeerStatus) {
        guard let handover = world.handover, handover.candidates.contains(status.name),
            world.succession.notice?.candidate ?? status.name == status.name, let position = status.position
        else { return }
        switch handover.phase {
        case .preparing:
            // The candidate's small figures vary with the load.
            let behind = [status.replayBacklog, world.lag(of: status.name)].filter { $0 > ReplayRules.smallBacklog }
            let left = (behind + [world.lagOfSlotlessClients]).reduce(0) { $0 + min($1, 1 << 60) }
            if left > 0 { world.succession.note(left: left, at: world.now) }
        case .stopping, .confirming:
            world.succession.note(left: LSN.last.bytes(aheadOf: status.receivedPosition ?? position), at: world.now)
        case .choosing, .checkpointing, .asking, .releasing: break
        }
    }

    private func needsHooks(_ handover: Handover) -> Bool {
        world.settings.hookTimeout != nil && handover.lap != .afterHooks && !handover.candidates.isEmpty
    }

    private mutating func stopForHandover() {
        guard let term = world.term, let handover = world.handover else { return }
        switch handover.phase {
        case .checkpointing where needsHooks(handover), .preparing where needsHooks(handover):
            // While the lease is still renewed: a slow hook must not prevent a clean shutdown.
            let id = newID()
            world.succession.ask(id, at: world.now)
            let only = handover.candidates.count == 1 ? handover.candidates.first : nil
            return emit(
                .askHooks(
                    id, term.fence, candidate: handover.candidate ?? only, isLeaving: handover.isLeaving))
        case .checkpointing: break
        case .choosing, .asking, .preparing, .stopping, .confirming, .releasing: return
        }
        reportUncopiedSlots(candidates: handover.candidates)
        world.lease.freeze()
        world.succession.stop(at: world.now)
        world.guardian.tell(.stopping)
        world.server.expectStop(true)
        world.server.noteOwnStop(at: world.now)
        emit(.posture(.stopping))
        start(.stop(.fast))
        world.callbacks.begins(
            because: handover.isLeaving ? "the agent is stopping" : "another member is about to be promoted")
    }

    /// PostgreSQL has written its shutdown checkpoint, so the handover need not wait for its last processes.
    mutating func shutDown(_ id: EffectID, _ control: ControlData) {
        guard let job = world.job, job.id == id, !world.isPaused,
            // Another program may have started the next server already.
            case .up(_, let since) = world.server.phase, since <= job.since
        else { return }
        // The site that takes over waits for the final position too.
        if job.job == .demote { return world.server.noteShutDown(control, at: world.now) }
        guard case .stopping? = world.handover?.phase else { return }
        world.server.noteShutDown(control, at: world.now)
        // Before the next leader's scripts hear anything: they may move an address.
        tellScripts(.primary, because: world.callbacks.cause) { $0.stopped() }
    }

    private mutating func askCandidates(_ final: LSN) {
        writeFinalStatus(final)
        askPeers(world.leavesWithCommits ? nil : world.handover?.candidates)
    }

    private mutating func releaseToCandidate(_ final: LSN) {
        let isLaggard = isLaggard(final)
        let heirs = heirs(final)
        var writes: [ClusterWrite] = isLaggard ? [.putFailover(nil)] : []
        let isPrepared = world.succession.notice.map { world.hasAllWAL($0.candidate, final) } ?? false
        if !isPrepared { world.succession.withdrawNotice() }
        if isPrepared || heirs != nil || world.isFailsafeOn {
            writes.append(.putStatus(world.releaseStatus(final, heirs: heirs)))
        } else {
            writeFinalStatus(final)
        }
        world.succession.release(droppingRequest: isLaggard)
        world.succession.noteHandedOver(at: world.now)
        release(to: heirs, with: writes)
    }

    private mutating func writeFinalStatus(_ final: LSN) {
        let status = world.finalStatus(final)
        guard world.isLeaderKeyOurs, status != world.view?.status, !world.store.isCommitting(.finalStatus) else {
            return
        }
        world.store.expect(status)
        commit(ClusterChange(if: world.leaderIsOurs(world.term?.fence), [.putStatus(status)]), .finalStatus)
    }

    /// Whether the named candidate may lack WAL, and no election would notice. It would lead without acknowledged commits. Once
    /// the request is gone, the synchronous standbys go first, or the standby with the most WAL.
    private mutating func isLaggard(_ final: LSN) -> Bool {
        guard let name = world.handover?.candidate, !world.hasAllWAL(name, final),
            world.isSynchronous
                ? !world.syncInForce.admits(name) : world.handover?.request?.isSwitchover == true && !world.isPaused
        else { return false }
        let other = world.isSynchronous ? "a synchronous standby" : "the member with the most WAL"
        record(
            "switchover.candidateBehind", .warning,
            "\(name) may not have received all WAL, so \(other) becomes the leader")
        return true
    }

    /// The candidates that have everything up to the last record of a PostgreSQL that has stopped. With a quorum they
    /// would need votes; as the only synchronous standbys they need none.
    ///
    /// The candidates may fail. So the other synchronous standbys stay in `sync` if they compare themselves with the final
    /// position, which the same transaction publishes.
    private func heirs(_ final: LSN) -> SyncState? {
        guard let view = world.view, world.isSynchronous, let handover = world.handover else { return nil }
        let isOutsider = handover.request?.isSwitchover == true && handover.candidate.map(view.sync.admits) == false
        guard view.sync.quorum > 0 || isOutsider else { return nil }
        let heirs = handover.candidates.filter { world.hasAllWAL($0, final) }
        guard !heirs.isEmpty else { return nil }
        let others = view.members.filter {
            $0.isMatriarch && view.sync.hasVoter($0.name) && !heirs.contains($0.name)
        }
        return SyncState(leader: world.me, standbys: (heirs + others.map(\.name)).sorted())
    }

    /// The leader asks for a switchover as an operator does.
    mutating func requestSwitchover(to candidate: String?) {
        guard let view = world.view else { return }
        commit(
            ClusterChange(
                if: [.leaderIsOurs, .failoverVersion(view.failoverVersion)],
                [.putFailover(FailoverRequest(leader: world.me, candidate: candidate))]), .failover)
    }

    mutating func clearFailover() {
        guard let view = world.view, view.failover != nil, !world.store.isCommitting(.failover) else { return }
        commit(ClusterChange(if: [.failoverVersion(view.failoverVersion)], [.putFailover(nil)]), .failover)
        world.store.forgetFailover()
    }
}

extension World {
    /// Whether a member has received the shutdown checkpoint that begins at `final`. After an unclean stop, the end of the WAL is
    /// unknown.
    func hasAllWAL(_ name: String, _ final: LSN) -> Bool {
        finalControl?.state == .shutDown && peers[name]?.position.map { $0 > final } == true
    }

    /// How many bytes of this primary's WAL a member had not received when it last answered.
    func lag(of name: String) -> UInt64 {
        peers[name]?.position.flatMap { theirs in position.map { $0.bytes(aheadOf: theirs) } } ?? 0
    }

    /// What the candidate that this leader has named says of this handover.
    var reportOfCandidate: CandidateReport? {
        guard let notice = succession.notice, let report = peers[notice.candidate]?.candidacy,
            report.term == notice.term
        else { return nil }
        return report
    }

    /// The key `status` for the transaction that releases the leader key. It tells the members that no grant is needed any more.
    fileprivate func releaseStatus(_ final: LSN, heirs: SyncState? = nil) -> ClusterStatus {
        var status = finalStatus(final, heirs: heirs)
        if isFailsafeOn, isLeaderKeyOurs { status.releasedTerm = view?.leader?.fence }
        return status
    }

    /// The other members compare their positions with the one at which this leader stopped.
    fileprivate func finalStatus(_ final: LSN, heirs: SyncState? = nil) -> ClusterStatus {
        var status = view?.status ?? ClusterStatus()
        let end = finalControl?.lastRecordBeforeSwitch ?? final
        status.optime = end
        if finalControl?.state == .shutDown, status.logicalClients?.leader == me { status.logicalClients?.end = end }
        status.acknowledged = acknowledgedNow
        // If no member that may lead next depends on votes or lacks WAL, each must have all of it.
        if !syncInForce.isEmpty, let control = finalControl, control.state == .shutDown,
            heirs != nil || syncInForce.standbys.allSatisfy({ hasAllWAL($0, final) })
        {
            status.acknowledged = AcknowledgedPosition(
                systemIdentifier: control.systemIdentifier, timeline: control.timeline, position: end)
        }
        return status
    }
}

extension HAMachine {
    /// Reports what the databases lose by this change of leader, while the primary still accepts writes.
    fileprivate mutating func warnOfHandover(to candidates: [String]) {
        guard world.isRunningPrimary else { return }
        if world.databases.hasUnloggedTables {
            record("switchover.unlogged", .warning, "the unlogged tables will be empty on the next leader")
        }
        for name in candidates {
            let mismatches = world.peers[name]?.databases.mismatches(unlike: world.databases) ?? []
            if mismatches.isEmpty { continue }
            record("switchover.mismatch", .warning, "on \(name), \(mismatches.joined(separator: "; "))")
        }
    }
}
