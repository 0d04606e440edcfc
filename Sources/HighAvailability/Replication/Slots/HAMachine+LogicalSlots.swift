import ClusterModel

/// Creates the permanent logical slots on the primary, and maintains the copies of logical slots on a standby.
extension HAMachine {
    mutating func keepLogicalSlots() -> Instant? {
        let settings = world.settings.slots
        let configured = settings.permanent.filter { $0.kind == .logical }
        let leftBehind = world.logicalSlots.leftBehind(
            world.slotsLeftBehind, for: world.settings.slots.memberTTL, at: world.now)
        keepSynchronization()
        let leadersSlots = world.leadersSlots
        if configured.isEmpty, world.logicalSlots.names.isEmpty, world.logicalSlots.doomed.isEmpty, leftBehind.isEmpty,
            leadersSlots.isEmpty
        {
            world.logicalSlots.note(awaited: [])
            return nil
        }
        guard world.isServerUp, let sample = world.sample, world.view != nil, !world.stopping.isLeaving else {
            return nil
        }
        world.logicalSlots.note(configured: Set(configured.map(\.name)), existing: sample.slots)
        world.logicalSlots.noteCopies(sample)
        // A demotion may be refused or taken back, and a replaced site may be promoted again. While the configuration and the
        // settings differ, such a change is under way.
        if world.isStandbyCluster,
            world.hasPrimary || !sample.isInRecovery || world.partner.lastPrimary != nil || world.isReplaced
                || world.remoteTarget == nil
        {
            return nil
        }
        // The copies in a standby cluster would stand still, and keep WAL for ever.
        let isStandbyCluster = world.isStandbyCluster
        let wanted = isStandbyCluster ? [] : settings.permanentLogical
        if isStandbyCluster { world.logicalSlots.forget() }
        let awaited = awaitedCopies(sample)
        world.logicalSlots.note(awaited: awaited)
        let nextLookAt = keepProofs(wanted, sample)
        if let names = world.logicalSlots.takeRecord() { emit(.persistCompleteSlots(names)) }
        guard world.job == nil, sample.isInRecovery || world.term != nil else { return nextLookAt }
        if world.logicalSlots.isNews(sample) { plan(wanted, leftBehind: leftBehind, sample) }
        return sample.synchronizesSlots && !awaited.isEmpty ? hastenCopies(sample) : nextLookAt
    }

    private mutating func plan(_ wanted: [PermanentSlot], leftBehind: Set<String>, _ sample: PostgresSample) {
        let known = world.logicalSlots.names
        let plan = LogicalSlotPlan(
            isPrimary: !sample.isInRecovery, isKeptByServer: sample.synchronizesSlots, isPaused: world.isPaused,
            isStreaming: sample.receiver?.status == "streaming",
            hasPatroni: world.otherMembers.contains { !$0.isMatriarch }, wanted: wanted, copied: world.leadersSlots,
            failover: Set(world.view?.status?.failoverSlots ?? []),
            unwanted: world.isStandbyCluster ? known : known.filter { !world.settings.slots.isPermanent($0) },
            leftBehind: leftBehind, doomed: world.logicalSlots.doomed, slots: sample.slots,
            published: world.publishedSlots,
            replayed: sample.replayLSN ?? .zero)
        tell(plan)
        if !plan.changes.isEmpty { change(plan.changes) }
    }

    private mutating func change(_ changes: [LogicalSlotChange]) {
        let id = newID()
        world.logicalSlots.work.begin(id)
        emit(.changeLogicalSlots(id, changes))
    }

    /// Has PostgreSQL reload its settings when the first failover slot appears, and when the last one is gone.
    private mutating func keepSynchronization() {
        let isNeeded = world.needsSlotSynchronization
        guard isNeeded != world.logicalSlots.isSynchronizing else { return }
        world.logicalSlots.isSynchronizing = isNeeded
        // A permanent slot has the same settings in effect already.
        if world.settings.slots.permanentLogical.isEmpty { world.server.noteNewSettings(jobRuns: world.job != nil) }
    }

    /// The copies of the leader's slots that are not ready: by slot on a standby, and by member and slot on the primary.
    private func awaitedCopies(_ sample: PostgresSample) -> Set<String> {
        if sample.isInRecovery {
            guard let leader = world.leaderTarget, world.streams(from: leader) else { return [] }
            return world.leadersSlots.intersection(world.unprovenSlots)
        }
        let own = Set(world.readySlots)
        let standbys = world.peers.all.filter {
            $0.isStreaming && !$0.tags.isNoFailover && !world.peers.isUnreachable($0.name)
        }
        return Set(
            standbys.flatMap { peer in own.subtracting(peer.readySlots ?? Array(own)).map { "\(peer.name)/\($0)" } })
    }

    /// PostgreSQL's copy becomes ready when the slot's client has confirmed a snapshot record that is newer than the copy. An idle
    /// primary writes no such record, and the standby's worker then sleeps for up to 30 s.
    private mutating func hastenCopies(_ sample: PostgresSample) -> Instant? {
        guard world.logicalSlots.polling.isFrequent, world.logicalSlots.work.id == nil, !world.isPaused,
            world.handover?.isStoppingWrites != true
        else { return nil }
        if world.now >= world.logicalSlots.polling.nextAt {
            world.logicalSlots.polling.polled(world.moment)
            change([sample.isInRecovery ? .wakeWorker : .logSnapshot])
        }
        let next = world.logicalSlots.polling.nextAt
        if sample.isInRecovery { world.server.samples.hurry(at: next) }
        return next
    }

    private mutating func tell(_ plan: LogicalSlotPlan) {
        for name in world.logicalSlots.news(plan.blocked.keys.sorted()) {
            record(
                "slots.blocked", .warning,
                "not recreating the logical slot \(name), because its client would miss changes: \(plan.blocked[name] ?? ""). "
                    + "Resynchronize the client's data, then remove the slot from `slots` and add it back",
                [Fact("slot", name)])
        }
        for change in plan.changes {
            switch change {
            case .create(let slot, _):
                record("slots.create", .action, "creating the logical slot \(slot.name)", [Fact("slots", slot.name)])
            case .drop(let name), .dropAtOnce(let name):
                record("slots.drop", .action, "dropping the logical slot \(name)", [Fact("slots", name)])
            case .advance, .protect, .logSnapshot, .wakeWorker: break
            }
        }
    }

    mutating func logicalSlotsChanged(_ id: EffectID, _ failure: String?) {
        let isOurs = world.logicalSlots.work.id == id
        if let why = world.logicalSlots.work.end(id, failure: failure, at: world.now) {
            record("slots.failed", .warning, "logical slots could not be changed: \(why)")
        }
        // The position of a new slot is published at once: from then on no other leader takes it for a new one.
        if isOurs, world.isRunningPrimary { world.server.samples.due(at: world.now) }
    }

    /// Looks at the leader's slots until all copies are known to be complete.
    private mutating func keepProofs(_ wanted: [PermanentSlot], _ sample: PostgresSample) -> Instant? {
        if !sample.isInRecovery && world.term != nil || world.logicalSlots.areOriginals {
            let own = wanted.isEmpty ? [] : sample.slots.filter { world.settings.slots.describes($0) && !$0.isLost }
            world.logicalSlots.own(own.map(\.name))
        }
        guard sample.isInRecovery, world.term == nil, !wanted.isEmpty else { return nil }
        if let leader = world.leaderTarget, let fence = leader.fence, world.streams(from: leader) {
            world.logicalSlots.follow(fence)
        }
        let needsProof = !Set(world.unprovenSlots).isDisjoint(with: world.slotsCopiedByAgent)
        if !needsProof, sample.synchronizesSlots { world.logicalSlots.forgetCopyable() }
        guard needsProof, world.logicalSlots.look == nil,
            let leader = world.leaderTarget, world.streams(from: leader)
        else { return nil }
        if world.now < world.logicalSlots.polling.nextAt { return world.logicalSlots.polling.nextAt }
        let id = newID()
        world.logicalSlots.ask(id)
        emit(.lookAtSlots(id, leader, wanted.map(\.name) + [world.feedbackSlot]))
        return nil
    }

    mutating func leaderSlots(_ id: EffectID, _ slots: [LeaderSlot]?) {
        guard world.logicalSlots.looked(id, world.moment), let slots, let sample = world.sample else { return }
        let wereUnproven = !world.unprovenSlots.isEmpty
        world.logicalSlots.seen(
            slots, feedback: world.feedbackSlot, wanted: world.settings.slots.permanentLogical, sample, at: world.now)
        // The next look compares with what this standby has by then.
        if !world.unprovenSlots.isEmpty {
            world.server.samples.hurry(at: world.logicalSlots.polling.nextAt - .milliseconds(50))
        } else if wereUnproven {
            record("slots.ready", .action, "the copies of the logical slots are complete", [])
        }
    }

    /// Copies that may be incomplete are dropped before the promotion, and afterwards if that fails.
    mutating func doomUnprovenSlots() {
        let names = world.doomedByPromotion
        world.logicalSlots.doom(names)
        guard !names.isEmpty else { return }
        record(
            "slots.unproven", .warning,
            "dropping copies of logical slots that may be incomplete: clients that continued from them would miss changes",
            [Fact("slots", names.joined(separator: ", "))])
    }

    /// Reports the logical slots that the next leader will lack, before this primary stops.
    mutating func reportUncopiedSlots(candidates: [String]) {
        guard !candidates.isEmpty, let sample = world.sample, !sample.isInRecovery else { return }
        let kept = world.readySlots
        for slot in sample.slots where slot.isUsable && !slot.isForTableSynchronization {
            let remedy: String
            if kept.contains(slot.name) {
                guard candidates.allSatisfy({ world.peers[$0]?.readySlots?.contains(slot.name) == false }) else {
                    continue
                }
                remedy = "its copy is not ready, so resynchronize the client's data"
            } else if !world.settings.slots.isOn {
                remedy = "to keep such a slot, turn on postgresql.use_slots and add it to `slots`"
            } else {
                remedy =
                    "to keep such a slot, add it to `slots`"
                    + (sample.synchronizesSlots ? " or create it with failover = true" : "")
            }
            record(
                "slots.notCopied", .warning,
                "the next leader will not have the logical slot \(slot.name), and a client that creates it again skips the "
                    + "changes in between: \(remedy)",
                [Fact("slot", slot.name)])
        }
    }
}
