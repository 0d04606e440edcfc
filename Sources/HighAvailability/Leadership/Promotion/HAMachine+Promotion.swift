import ClusterModel

/// The promotion of this member's PostgreSQL, from its announcement to its end.
extension HAMachine {
    mutating func enterPromotion(_ phase: PromotionPhase) {
        world.promotion.enter(phase, at: world.now)
    }

    /// Marker on disk, intent in the store, guard armed: PostgreSQL is promoted only after all three.
    mutating func prepare(_ fence: Fence, _ timeline: Timeline) {
        let marker = newID()
        world.lineage.name(fence, in: fence)
        emit(.persistMarker(marker, PromotionMarker(own: timeline, fence: fence)))
        enterPromotion(.preparing(fence, timeline, marker: marker, intent: newID()))
        if world.guardian.armedTerm != fence, let term = world.term { emit(.arm(fence, term.deadlines)) }
    }

    /// Writes the intent. It may leave this member as the only one that can lead, so the marker is on disk before.
    mutating func announcePromotion(_ intent: EffectID, _ fence: Fence, _ timeline: Timeline) {
        guard let view = world.view else { return enterPromotion(.none) }
        let isAlone = world.leadsAloneFirst(after: view.sync)
        let records = world.promotions(announcing: timeline, as: fence, replacing: isAlone ? view.sync : nil)
        // An intent of an earlier term with the same session may arrive late. It must not replace this one.
        var change = ClusterChange(if: world.leaderIsOurs(fence), [.putPromotions(records)])
        if isAlone, view.sync != SyncState(leader: world.me) {
            change.add(.putSync(SyncState(leader: world.me)), if: .syncVersion(view.syncVersion))
        }
        world.store.begin(intent, .promotionIntent)
        send(.commit(intent, change))
    }

    /// The outcome of the intent. Returns false if it belongs to a promotion that has ended.
    mutating func announcedPromotion(_ id: EffectID, _ outcome: ChangeOutcome) -> Bool {
        guard case .preparing(let fence, let timeline, let marker, intent: id) = world.promotion.phase else {
            return false
        }
        if outcome.isCommitted {
            enterPromotion(.preparing(fence, timeline, marker: marker, intent: nil))
            // The view is read again after the promotion, because a read now would slow it down.
            if world.isSynchronous { world.upkeep.changed(at: world.now) }
        } else {
            record("promote.noIntent", .warning, "the promotion could not be recorded in the store: \(outcome)")
            enterPromotion(.none)
            world.store.reads.want()
            world.jobs.wait(until: world.now + .milliseconds(100))
        }
        return true
    }

    mutating func promote(_ fence: Fence) {
        guard case .preparing(_, let timeline, _, _) = world.promotion.phase else { return }
        enterPromotion(.promoting(fence, timeline))
        world.promotion.forgetRestart()
        world.lineage.signalled()
        world.server.signalledPromotion()
        world.guardian.notePromotion()
        world.publication.become(.promoted)
        doomUnprovenSlots()
        start(.promote(fence, from: world.sample?.timeline ?? timeline, to: timeline))
    }

    /// The guard is connected. If an earlier instance gave the promote signal, it may still take effect, and is not
    /// given again.
    mutating func guardReady(isAdopting: Bool, isPaused: Bool, armed term: Fence?, isPromoting: Bool) {
        world.guardian.connect(isAdopting: isAdopting, isPaused: isPaused, armed: term, at: world.now)
        if isPromoting, world.promotion.phase == .none, world.job == nil, !world.isRunningPrimary,
            let marker = world.lineage.marker
        {
            enterPromotion(.promoting(marker.fence, marker.timeline))
            world.lineage.signalled()
            world.server.signalledPromotion()
            world.server.allowWrites(true)
        }
        if let term = world.term {
            // It may have a later deadline, from before the connection was lost.
            emit(world.guardian.armedTerm == term.fence ? .shorten(term.fence, term.deadlines) : armed(term))
            if term.isFrozen { emit(.posture(.stopping)) }
        }
    }

    mutating func failPromotion(_ why: String) {
        enterPromotion(.none)
        // The signal may have been given, and PostgreSQL may have become a primary since the last sample. In a pause it
        // stays one.
        world.server.samples.forget(before: world.now)
        world.server.samples.due(at: world.now)
        record("promote.failed", .warning, "the promotion failed: \(why)")
        world.lease.sitOut(until: world.now + world.settings.ttl)
        if let term = world.term { end(term, "the promotion failed") }
    }

    /// Only the postmaster is killed, because the guard ends the term if it is asked for an immediate stop. It kills the other
    /// processes then, as after any crash.
    private mutating func repeatPromotion() {
        guard let term = world.term else { return }
        world.promotion.restart(in: term.fence, at: world.now)
        guard world.isServerUp else { return }
        world.callbacks.begins(because: reason)
        world.server.expectStop(true)
        emit(.killPostmaster)
    }

    /// Whether a promotion has ended only because PostgreSQL is to be started and promoted again.
    func isBegunAnew(_ job: Job, _ end: JobEnd) -> Bool {
        guard case .promote(let fence, _, _) = job, case .failed = end, world.term?.fence == fence else { return false }
        return world.server.recovery.isPending || world.promotion.restartedAt != nil
    }

    /// The term of a promotion is over.
    mutating func dropPromotion(of fence: Fence) {
        enterPromotion(.none)
        world.promotion.forgetRestart()
        dropUnusedMarker(fence)
    }

    // MARK: - Checkpoint

    /// Other members can rewind to this one only after its first checkpoint.
    mutating func keepCheckpoint() -> Instant? {
        if let sample = world.sample { world.promotion.noteCheckpoint(in: sample) }
        guard world.promotion.needsCheckpoint, world.promotion.checkpoint == nil else { return nil }
        // The checkpoint that shows that commits wait for standbys comes first: a long one would hold it up.
        let first = world.promotion.since + .seconds(3)
        let isSettled = world.synchrony.isEffective && (world.synchrony.isProven || !world.mayTakeOver)
        if world.settings.synchronous.isOn, !isSettled, world.now < first { return first }
        let id = newID()
        world.promotion.beginCheckpoint(id)
        emit(.checkpoint(id))
        return nil
    }

    mutating func checkpointed(_ id: EffectID, _ succeeded: Bool) {
        let blocking = world.settings.synchronous.blocking
        let isBlocked = succeeded && world.isRunningStandby && world.sample?.synchronousNames == blocking.text
        if world.synchrony.endBlocking(id, proving: isBlocked ? blocking : nil, world.moment) { return }
        if world.promotion.endCheckpoint(id, succeeded: succeeded), !succeeded {
            world.upkeep.wait(until: world.now + .seconds(1))
        }
        if world.restore.cutOver?.phase == .checkpointing(id) {
            enterCutOver(.checkpointing(nil))
        }
        if case .checkpointing(id, _)? = world.handover?.phase { checkpointedForHandover(succeeded) }
    }
}

extension World {
    /// Whether a promotion that fails or hangs is repeated: once in a term, if no other member can take over.
    var mayRepeatPromotion: Bool {
        guard let term, !isPaused, !stopping.isAsked else { return false }
        return promotion.repeatedTerm != term.fence && eligibleStandbys.isEmpty
    }

    /// The records of promotions with the one that this member is about to make.
    ///
    /// - Parameter sync: the key `sync`, if it is going to name this member alone.
    func promotions(announcing timeline: Timeline, as name: Fence, replacing sync: SyncState?) -> PromotionRecords {
        var records = view?.promotions ?? PromotionRecords()
        records.records[timeline] = PromotionRecords.Record(leader: me, fence: name)
        records.records[timeline]?.formerSync = sync == SyncState(leader: me) ? syncBeforePromotion : sync
        return lineage.takingBack(records, leader: me, in: name)
    }

    /// Whether `/sync` must name this member alone before its promotion, because no standby has what it is going to acknowledge.
    ///
    /// A strict server that was started to acknowledge nothing leaves the others their chance until it does. One that may go on
    /// alone would do so later because of that.
    func leadsAloneFirst(after sync: SyncState) -> Bool {
        isSynchronous && !(settings.synchronous.isStrict && synchrony.acknowledgement.isBlocked && sync.admits(me))
    }
}

// MARK: - Intentions

extension HAMachine {
    /// The steps of a promotion.
    mutating func carryOutPromotion(_ intention: Intention) -> Bool {
        switch intention {
        case .runPrePromote(let fence):
            enterPromotion(.hook(fence))
            start(.prePromote(fence))
        case .beginPromotion(let fence, let timeline): prepare(fence, timeline)
        case .promote(let fence): promote(fence)
        case .repeatPromotion: repeatPromotion()
        case .failPromotion(let why):
            failPromotion(why)
            return true
        default: break
        }
        return false
    }
}
