import ClusterModel

/// The end of a term, from the loss of the lease to the release of the leader key.
extension HAMachine {
    /// The lease is no longer ours, whatever phase it was in.
    mutating func loseLease(_ reason: String, _ mode: StopMode) {
        world.lease.keep(proof: nil)
        switch world.lease.phase {
        case .held(let term):
            if !survives(lossOf: term, reason) { lose(term, reason, mode) }
        case .proving(let fence, _):
            record("lease.lost", .warning, "lost the leader key: \(reason)", [Fact("fence", fence)])
            world.lease.noteEnded(fence)
            world.lease.leave()
        case .acquiring, .unresolved:
            world.lease.leave()
            world.store.reads.want()
        case .none, .ending, .releasing: break
        }
    }

    mutating func lose(_ term: Term, _ reason: String, _ mode: StopMode) {
        if world.handover?.isStoppingWrites == true {
            // PostgreSQL is down or on its way there, so the handover ends as if the leader key had been released.
            if world.server.mayAcknowledge {
                end(term, reason, .immediate)
            } else {
                leave(term, isOver: true)
                emit(.endTerm)
            }
            return world.succession.endHandover()
        }
        record("lease.lost", .warning, "lost the lease: \(reason)", [Fact("fence", term.fence)])
        world.rollback.note(leaseEnd: term.deadlines.end)
        let isBeingPromoted = world.server.isPromoteSignalled && !world.isRunningPrimary
        if world.isPaused, !isBeingPromoted {
            leave(term, isOver: true)
        } else {
            end(term, reason, mode)
        }
    }

    /// Ends a term: PostgreSQL is stopped, then the leader key is released.
    mutating func end(_ term: Term, _ reason: String, _ mode: StopMode = .immediate) {
        world.lease.noteEnded(term.fence)
        world.guardian.arm(nil)
        dropPromotion(of: term.fence)
        if let handover = world.handover {
            settle(handover, OperatorAnswer(.unavailable, "Switchover failed: \(reason)"))
            world.succession.endHandover()
        }
        world.lease.end(term, reason: reason, mode)
        world.publication.become(world.isStandbyLeader ? .replica : .demoted)
        // Ending the term makes the guard stop PostgreSQL at once. During a fast stop its last deadline holds instead.
        if mode == .immediate { emit(.endTerm) }
        switch world.job?.job {
        case .start?, .promote?, .restart?, .prePromote?, .postBootstrap?, .follow?, .reload?, .nameStandbys?,
            .switchArchive?:
            cancelJob()
        case .stop?, .demote?, .bootstrap?, .discardBootstrap?, .clone?, .rewind?, .checkRestore?, .installRestore?,
            nil:
            break
        }
        if world.server.mayAcknowledge {
            if world.isPaused { world.server.noteOwnStop(at: world.now) }
            stopServer(mode)
        }
    }

    /// During a pause nothing stops PostgreSQL when the lease expires. The guard still has the deadline.
    mutating func suspend(_ term: Term) {
        leave(term, isOver: false)
        world.store.reads.want()
    }

    /// Leaves a term without stopping anything.
    private mutating func leave(_ term: Term, isOver: Bool) {
        if isOver {
            world.lease.noteEnded(term.fence)
            world.guardian.arm(nil)
        }
        world.lease.leave()
        dropPromotion(of: term.fence)
        if let handover = world.handover {
            settle(handover, OperatorAnswer(.unavailable, "Switchover failed: the lease was lost"))
            world.succession.endHandover()
        }
    }

    /// The leader key was never confirmed, so no term has begun.
    mutating func giveUpKey(_ fence: Fence) {
        if !world.isPaused { world.lease.noteEnded(fence) }
        world.lease.leave()
        world.store.reads.want()
    }

    // MARK: - Release

    /// Releases the leader key. Does nothing while PostgreSQL may accept writes.
    ///
    /// - Parameters:
    ///   - heirs: `/sync` for the members that have everything.
    ///   - writes: what else is written in the same transaction.
    mutating func release(to heirs: SyncState? = nil, with writes: [ClusterWrite] = []) {
        guard world.mayReleaseKey else { return }
        enterPromotion(.none)
        announceDemotion(because: "this member releases the leader key")
        let hasLed = !world.lease.isNone && world.rollback.loss == nil
        guard let fence = releasableFence else { return }
        world.lease.noteEnded(fence)
        dropUnusedMarker(fence)
        world.guardian.arm(nil)
        endTermOfGuard()
        guard world.store.facts != nil, world.isLeaderKeyOurs else {
            world.lease.leave()
            world.store.reads.want()
            // There is nothing to release, so no answer will end the handover.
            if case .releasing? = world.handover?.phase { world.succession.endHandover() }
            return
        }
        if world.failsafe.lastRound > 0 { endFailsafe("this member releases the leader key") }
        world.lease.release(fence)
        sendRelease(of: fence, to: heirs, with: writes, hasLed: hasLed)
    }

    /// The number of the leader key; nil if there is none, or a transaction about it is still under way.
    private var releasableFence: Fence? {
        switch world.lease.phase {
        case .held(let term), .ending(let term, _): term.fence
        case .proving(let fence, _): fence
        case .none: world.view?.leader?.fence
        case .acquiring, .unresolved, .releasing: nil
        }
    }

    /// Deletes the leader key, in one transaction with what the next election must know.
    private mutating func sendRelease(of fence: Fence, to heirs: SyncState?, with writes: [ClusterWrite], hasLed: Bool)
    {
        var heirs = heirs
        if heirs == nil, let former = world.syncToRestore {
            noteRestoring(former)
            heirs = former
        }
        let list = hasLed ? world.failsafeListToLeave : nil
        var writes = writes
        if hasLed, writes.isEmpty, let status = world.statusAfterCrash { writes = [.putStatus(status)] }
        guard heirs != nil || !writes.isEmpty || list != nil, let view = world.view else {
            return send(.release(newID()))
        }
        var change = ClusterChange(if: world.leaderIsOurs(fence), [.releaseLeader])
        if let heirs {
            change.conditions.append(.syncVersion(view.syncVersion))
            change.writes.insert(.putSync(heirs), at: 0)
        }
        if let list { change.writes.insert(.putFailsafe(list.stored), at: 0) }
        change.writes.insert(contentsOf: writes, at: 0)
        let id = newID()
        world.store.begin(id, .releaseWithWrites)
        world.succession.releases(by: id, heirs: heirs, view)
        send(world.succession.notice == nil ? .commit(id, change) : .exchange(id, change))
    }

    /// The key could not be released together with other changes.
    mutating func releaseAlone() {
        guard world.mayReleaseKey else {
            // Another program has started PostgreSQL since the first attempt. The key is released after its stop.
            world.lease.leave()
            world.store.reads.want()
            return world.succession.endHandover()
        }
        guard world.handover?.dropsRequest == true else { return send(.release(newID())) }
        commit(ClusterChange(if: [.leaderIsOurs], [.putFailover(nil), .releaseLeader]), .lastRelease)
    }

    mutating func released(_ outcome: ChangeOutcome) {
        guard case .releasing(let fence) = world.lease.phase else { return }
        world.lease.leave()
        world.lease.noteEnded(fence)
        world.store.reads.distrust(before: world.now)
        world.succession.endHandover()
        switch outcome {
        case .committed, .refused:
            world.store.forgetLeader()
            record("lease.released", .action, "released the leader key", [Fact("fence", fence)])
        case .notSent(let why):
            world.lease.wait(until: world.now + .milliseconds(500))
            trouble(why)
        case .unknown(let why):
            world.store.reads.resolve()
            world.lease.wait(until: world.now + .milliseconds(100))
            record("lease.releaseUnknown", .warning, "it is unknown whether the leader key was released: \(why)")
        }
    }
}

// MARK: - Intentions

extension HAMachine {
    /// The leader key and the term.
    mutating func carryOutLease(_ intention: Intention) -> Bool {
        switch intention {
        case .release: release()
        case .endTerm(let mode, let reason):
            if let term = world.term { end(term, reason, mode) }
        case .abandonTerm(let reason):
            guard let term = world.term else { return false }
            world.lease.sitOut(until: world.now + world.settings.ttl)
            end(term, reason)
        case .suspendTerm:
            if let term = world.term { suspend(term) }
        case .giveUpKey(let fence): giveUpKey(fence)
        default: return false
        }
        return true
    }
}
