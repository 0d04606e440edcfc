import ClusterModel

/// Carries out the steps of a cut-over, and keeps its record in the store up to date.
extension HAMachine {
    mutating func carryOut(_ step: RestoreStep) -> Bool {
        switch step {
        case .switchOver:
            guard let view = world.view, let leader = view.leader else { return false }
            enterCutOver(.switching)
            let request = FailoverRequest(leader: leader.name, candidate: world.me)
            commit(ClusterChange(if: [.failoverVersion(view.failoverVersion)], [.putFailover(request)]), .failover)
        case .lead(let fence):
            enterCutOver(.leading)
            world.restore.cutOver?.lead(in: fence)
            return true
        case .checkpoint:
            let id = newID()
            enterCutOver(.checkpointing(id))
            emit(.checkpoint(id))
        case .stop:
            enterCutOver(.stopping)
            // It is started again even if a pause begins now.
            world.server.noteOwnStop(at: world.now)
            start(.stop(.fast))
        case .commit(let change):
            enterCutOver(.committing)
            world.restore.mayBeCommitted = true
            writeRestore(change)
        case .abandon(let why):
            abandonCutOver(why)
            return true
        }
        return false
    }

    mutating func enterCutOver(_ phase: CutOver.Phase) {
        let now = world.now
        world.restore.cutOver?.enter(phase, at: now)
    }

    private mutating func abandonCutOver(_ why: String) {
        world.restore.cutOver = nil
        world.restore.reason = String(why.prefix(RestoreRecord.longestText))
    }

    private mutating func failCutOver(_ why: String) {
        guard world.restore.cutOver != nil else { return }
        record("restore.abandoned", .warning, "abandoning the in-place restore, and keeping the current data: \(why)")
        abandonCutOver(why)
    }

    // MARK: - Jobs

    mutating func finishRestoreCheck(_ end: JobEnd, _ failure: String) {
        guard case .sealed(let seal) = end else { return failCutOver("the recovered data is not ready: \(failure)") }
        world.restore.cutOver?.seal = seal
    }

    /// Nothing that was known about the former data holds for the new one.
    mutating func finishRestoreInstall(_ timeline: Timeline, _ end: JobEnd) {
        guard case .made(let control) = end else { return }
        world.restore.installed = timeline
        world.server.replaceData(.initialized(control))
        world.server.forgetCrash()
        world.confirmations.forgetServer()
        world.logicalSlots.forget()
        world.rejoin.replaced(rewoundTo: nil, isRewound: false)
        noteIncomplete(false)
        if let view = world.view {
            world.synchrony.elects(view.sync)
            if let record = view.promotions.records[timeline], world.lineage.marker?.timeline ?? Timeline(0) < timeline
            {
                mark(PromotionMarker(timeline: timeline, origin: record.origin))
            }
        }
    }

    // MARK: - The record

    private mutating func writeRestore(_ change: ClusterChange) {
        world.restore.write = change
        commit(change, .restore)
    }

    mutating func restoreWritten(_ outcome: ChangeOutcome) {
        let isCommitPoint = world.restore.cutOver?.phase == .committing
        world.store.reads.distrust(before: world.now)
        world.upkeep.changed(at: world.now)
        switch outcome {
        case .committed:
            // The outage does not wait for a read, which may fail.
            if let change = world.restore.write { world.store.expect(change) }
            world.restore.mayBeCommitted = false
            guard isCommitPoint, let restore = world.restoreInForce else { break }
            world.restore.cutOver = nil
            record(
                "restore.committed", .action,
                "in-place restore: the cut-over is committed, and timeline \(restore.timeline) is the cluster's history now",
                restore.facts)
        case .refused(let why), .notSent(let why):
            world.restore.nextWriteAt = world.now + .milliseconds(200)
            guard isCommitPoint else { break }
            world.restore.mayBeCommitted = false
            failCutOver("the store did not accept the cut-over: \(why)")
        case .unknown(let why):
            world.store.reads.resolve()
            // If it was applied, the record shows that, and the recovered data is installed.
            if isCommitPoint { abandonCutOver("the store did not respond to the cut-over: \(why)") }
        }
        world.restore.write = nil
    }

    private mutating func noteCommitted(_ restore: RestoreRecord) {
        if world.restore.seen != restore.timeline {
            world.restore.seen = restore.timeline
            // The leader has another history in the same term, so an earlier rewind does not make the data fit it.
            world.rejoin.forgetRewind()
        }
        if world.missedRestore == nil, world.isRunningPrimary { world.restore.installed = restore.timeline }
    }

    /// Records that a cut-over is abandoned which the store shows as requested, and on which this member no longer works.
    mutating func keepRestore() -> Instant? {
        guard let view = world.view, !view.promotions.restores.isEmpty else { return nil }
        if let restore = world.restoreInForce { noteCommitted(restore) }
        guard var restore = world.requestedRestore, world.restore.cutOver == nil, world.store.facts != nil,
            world.isViewFresh, !world.store.isCommitting(.restore), !world.stopping.isLeaving,
            // A store that has gone back may show a request that was committed later.
            world.dataTimeline != restore.timeline
        else { return nil }
        guard world.now >= world.restore.nextWriteAt else { return world.restore.nextWriteAt }
        restore.state = .abandoned
        restore.reason = world.restore.reason ?? "the agent on \(world.me) was restarted"
        writeRestore(
            ClusterChange(
                if: [.promotionsVersion(view.promotionsVersion)], [.putPromotions(view.promotions.with(restore))]))
        return nil
    }
}
