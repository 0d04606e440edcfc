import ClusterModel

/// The replication slots of members: created and dropped here, and announced to the other members by the leader.
extension HAMachine {
    /// Plans again with each new sample of PostgreSQL and each new view of the store.
    mutating func keepSlots() {
        let sampledAt = world.isServerUp ? world.sample?.takenAt : nil
        guard !world.stopping.isLeaving,
            world.memberSlots.isNews(viewedAt: world.view?.requestedAt, sampledAt: sampledAt)
        else { return }
        let sample = sampledAt == nil ? nil : world.sample
        let ttl = world.settings.slots.memberTTL
        if let view = world.view,
            let names = world.memberSlots.note(view, existing: sample?.slots, ttl: ttl, at: world.now)
        {
            emit(.persistSlotNames(names))
        }
        world.memberSlots.rewindPoints.note(sample?.checkpoint, maxWALSize: sample?.maxWALSize)
        guard let sample, world.memberSlots.work.isShown(by: sample) else { return }
        switch world.job?.job {
        case nil, .promote?: break
        default: return
        }
        world.memberSlots.note(permanent: world.settings.slots.permanentPhysical, existing: sample.slots)
        guard let view = world.view else { return changeSlots(changesWithoutStore(sample), sample) }
        let others = view.members.filter { $0.name != world.me }.map { member in
            SlotPlan.Situation.Peer(
                name: member.name, tags: member.tags, position: world.position(of: member, on: sample.timeline),
                isRunning: member.state == .running)
        }
        let plan = SlotPlan(situation(others, sample))
        warn(plan, sample)
        changeSlots(plan.changes, sample)
    }

    /// How long a starting agent waits for its first view of the store before it plans without one.
    private static let viewPatience: Duration = .seconds(5)

    /// This agent has started during an outage of the store, so it does not know the members. Slots only advance, as far as a
    /// leader in failsafe mode reports. The slot for a rewind is dropped, because nothing tells how far it may advance.
    private func changesWithoutStore(_ sample: PostgresSample) -> [SlotChange] {
        guard let since = world.store.unwatchedSince, world.now - since >= Self.viewPatience else { return [] }
        let others = world.publishedSlots.filter { world.memberSlots.lastSeen[$0.key] != nil }.map {
            SlotPlan.Situation.Peer(name: $0.key, position: $0.value)
        }
        var situation = situation(others.filter { $0.name != world.me }, sample)
        situation.hasRoomForRewindSlot = false
        return SlotPlan(situation).changes.filter {
            if case .advance = $0 { true } else { $0 == .drop(ReplicationSlot.forRewind) }
        }
    }

    private mutating func changeSlots(_ changes: [SlotChange], _ sample: PostgresSample) {
        if changes.isEmpty { return }
        if ReplicationSlot.ofAgent.map(SlotChange.create).contains(where: changes.contains) {
            emit(.persistSlotNames(world.memberSlots.lastSeen.keys.sorted()))
        }
        report(changes, lost: sample.slots.filter(\.isLost).map(\.name))
        if sample.slots.contains(where: { $0.name == ArchiveProgress.slot && $0.isLost }) {
            world.archive.noteLostSlot(at: sample.position)
        }
        let id = newID()
        world.memberSlots.work.begin(id)
        emit(.changeSlots(id, changes))
    }

    mutating func slotsChanged(_ id: EffectID, _ failure: String?) {
        let isOurs = world.memberSlots.work.id == id
        if let why = world.memberSlots.work.end(id, failure: failure, at: world.now) {
            record("slots.failed", .warning, "replication slots could not be changed: \(why)")
        }
        // The others need to know what a new slot keeps.
        if isOurs, world.isRunningPrimary || world.isStandbyLeader { world.server.samples.due(at: world.now) }
    }

    private func situation(_ others: [SlotPlan.Situation.Peer], _ sample: PostgresSample) -> SlotPlan.Situation {
        let members = others + [.init(name: world.me, tags: world.settings.tags)]
        // The slot for a rewind leaves two free: one for a base backup, and one for whatever an administrator creates next.
        let spareSlots = sample.slotCapacity - sample.slots.count { $0.name != ReplicationSlot.forRewind }
        return SlotPlan.Situation(
            me: world.me, isPrimary: !sample.isInRecovery || world.isStandbyLeader, leader: world.view?.leader?.name,
            isPaused: world.isPaused,
            members: members, slots: sample.slots, position: sample.writeLSN ?? sample.replayLSN ?? .zero,
            lastSeen: world.memberSlots.lastSeen, permanent: world.memberSlots.permanent,
            published: world.publishedSlots, retained: Set(world.view?.status?.retainSlots ?? []),
            archive: world.archiveRetention?.position, resting: world.restingSlot,
            rewindPoints: world.memberSlots.rewindPoints, usesRewind: world.settings.usesRewind,
            walLimit: sample.slotLimit,
            hasRoomForRewindSlot: !sample.isInRecovery && spareSlots >= 3, settings: world.settings.slots,
            now: world.now)
    }

    /// Records what people may look for. Slots move forward all the time, so that is not recorded.
    private mutating func report(_ changes: [SlotChange], lost: [String]) {
        let created = changes.compactMap { if case .create(let name) = $0 { name } else { nil } }
        let dropped = changes.compactMap { if case .drop(let name) = $0 { name } else { nil } }
        let reasons = [
            ("PostgreSQL has invalidated", dropped.filter(lost.contains)),
            ("are not needed any more", dropped.filter { !lost.contains($0) }),
        ]
        for (reason, names) in reasons where !names.isEmpty {
            record(
                "slots.drop", .action, "dropping replication slots that \(reason)",
                [Fact("slots", names.joined(separator: ", "))])
        }
        if !created.isEmpty {
            record(
                "slots.create", .action, "creating missing replication slots",
                [Fact("slots", created.joined(separator: ", "))])
        }
    }

    private mutating func warn(_ plan: SlotPlan, _ sample: PostgresSample) {
        if world.memberSlots.isNews(collisions: plan.collisions) {
            for names in plan.collisions {
                record(
                    "slots.collision", .warning,
                    "\(names.joined(separator: " and ")) share one replication slot name: rename all but one",
                    [Fact("slot", ReplicationSlot.name(forMember: names[0]))])
            }
        }
        for slot in world.memberSlots.toName(plan.idle, sample) {
            record(
                "slots.idle", .warning,
                "nothing uses the replication slot \(slot.name), which keeps \(slot.kept >> 20) MB of WAL on this server: "
                    + world.remedy(forIdleSlot: slot.name),
                [Fact("slot", slot.name), Fact("kept_bytes", number: slot.kept)])
        }
    }
}

extension ClusterStatus {
    /// Whether the other members have to hear of it: a position matters to none until it moved by some records' worth.
    ///
    /// - Parameter logical: the slots whose every move counts, because a client would otherwise receive its last changes again.
    func isNews(after known: ClusterStatus, logical: [String] = []) -> Bool {
        func moved(_ old: LSN?, _ new: LSN?) -> Bool {
            guard let old, let new else { return old != new }
            return new < old || new.bytes(aheadOf: old) >= HAMachine.positionStep
        }
        return moved(known.optime, optime) || known.retainSlots != retainSlots || known.slots.count != slots.count
            || slots.contains { moved(known.slots[$0.key], $0.value) }
            || logical.contains { known.slots[$0] != slots[$0] } || known.failoverSlots != failoverSlots
            || known.roster?.entries != roster?.entries || known.crashFailover != crashFailover
            // However small a commit is, it must not be lost.
            || known.acknowledged != acknowledged
    }
}

extension World {
    /// What an operator can do about an unused slot that retains WAL.
    func remedy(forIdleSlot name: String) -> String {
        // PostgreSQL refuses to drop such a copy.
        if let sample, sample.isInRecovery, sample.slots.contains(where: { $0.name == name && $0.isSynced }) {
            return "it is a copy that advances with the primary's slot, and only while this standby streams directly "
                + "from the primary; see docs/tasks/logical-replication.md"
        }
        return settings.slots.isPermanent(name)
            ? "if it is not needed, remove it from `slots` in the dynamic configuration"
            : "if it is not needed, drop it with pg_drop_replication_slot"
    }

    /// The positions of the leader's slots: those in the store, or later ones that a leader in failsafe mode has told.
    var publishedSlots: [String: LSN] {
        let stored = view?.status?.slots ?? [:]
        return grants.slots.isEmpty || liveGrant == nil ? stored : stored.merging(grants.slots, uniquingKeysWith: max)
    }

    /// The key `status` as the leader writes it.
    func describedStatus(_ view: ClusterView, _ sample: PostgresSample, _ position: LSN) -> ClusterStatus {
        let settings = settings.slots
        // A logical slot that is not here stays listed, so that no later leader takes it for a new one.
        let logical = settings.reserved.union(settings.permanentLogical.map(\.name))
        var slots = (view.status?.slots ?? [:]).filter { logical.contains($0.key) }
        if isStandbyCluster {
            // Its clients use it at the other site. After a change of sites they would miss what lies between.
            for name in logical where slots[name] == nil { slots[name] = position }
        }
        for slot in sample.slots where !slot.isPhysical && logical.contains(slot.name) {
            slots[slot.name] = slot.confirmedLSN ?? slots[slot.name]
        }
        guard settings.isOn else { return ClusterStatus(optime: position, slots: slots) }
        let positions = slotPositions(sample)
        guard settings.memberTTL > .zero else {
            slots.merge(positions.filter { settings.isPermanent($0.key) }) { _, new in new }
            return ClusterStatus(optime: position, slots: slots)
        }
        slots.merge(positions) { _, new in new }
        let streaming = view.members.filter { !$0.tags.isNoStream }.map { ReplicationSlot.name(forMember: $0.name) }
        let present = Set(view.members.map { ReplicationSlot.name(forMember: $0.name) })
        let absent = memberSlots.lastSeen.filter { name, seen in
            !present.contains(name) && now - seen < settings.memberTTL
        }
        let retained = Set(streaming).union(absent.keys).subtracting(settings.permanent.map(\.name))
        return ClusterStatus(optime: position, slots: slots, retainSlots: retained.sorted())
    }

    /// The positions that the members' slots and the permanent ones keep, and our own: on the next leader a slot of our
    /// name starts there.
    func slotPositions(_ sample: PostgresSample) -> [String: LSN] {
        var positions: [String: LSN] = [:]
        for slot in sample.slots
        where slot.isPhysical && (memberSlots.lastSeen[slot.name] != nil || settings.slots.isPermanent(slot.name)) {
            positions[slot.name] = slot.restartLSN
        }
        positions[ReplicationSlot.name(forMember: me)] = sample.position
        // These come last, so that a copy never advances to the position of a member with the same name.
        for slot in sample.slots where !slot.isPhysical && settings.slots.isPermanent(slot.name) {
            positions[slot.name] = slot.confirmedLSN
        }
        return positions
    }

    /// The slot that this member streams through on another one; nil if the members make no slots.
    var upstreamSlot: String? { settings.slots.isOn ? ReplicationSlot.name(forMember: me) : nil }

    /// The furthest WAL of a timeline that a member is known to have.
    func position(of member: Member, on timeline: Timeline) -> LSN? {
        // A new primary finds the positions that its predecessor has published, which may be beyond the fork.
        var known = [isRunningPrimary ? nil : view?.status?.slots[ReplicationSlot.name(forMember: member.name)]]
        if member.timeline == timeline { known.append(member.position) }
        if let peer = peers[member.name], peer.timeline == timeline { known.append(peer.position) }
        return known.compactMap(\.self).max()
    }
}
