import ClusterModel

/// What the replication slots of this server need next.
///
/// Each member has a slot on every server that it streams from, or may stream from after a failover. So the slot exists
/// before the standby asks for it, and a new leader still has the WAL that the others lack. A slot that no standby uses
/// is moved forward behind its member, so that it keeps no more WAL than that member needs to stream, or to be rewound.
struct SlotPlan: Hashable, Sendable {
    /// What the plan is made from.
    struct Situation: Hashable, Sendable {
        /// A member of the cluster, this one included.
        struct Peer: Hashable, Sendable {
            var name: String
            var tags = Tags()
            /// The furthest WAL that it is known to have, on our timeline.
            var position: LSN?
            var isRunning = true
        }

        var me: String
        /// Whether this is the primary, or the leader of a standby cluster: the others stream from it.
        var isPrimary: Bool
        var leader: String?
        var isPaused = false
        var members: [Peer]
        /// The slots that exist.
        var slots: [ReplicationSlot]
        /// What was written or replayed here: no slot is moved further.
        var position: LSN
        /// Slot names that belong to members or did, and when each member was last seen.
        var lastSeen: [String: Instant] = [:]
        /// The permanent physical slots that the configuration has or had.
        var permanent: Set<String> = []
        /// The positions of the leader's slots.
        var published: [String: LSN] = [:]
        /// The absent members' slots that the leader keeps.
        var retained: Set<String> = []
        /// From where WAL is retained for the archive; nil if none is.
        var archive: LSN?
        /// The slot of a partner site that does not need it now.
        var resting: String?
        var rewindPoints = RewindPoints()
        /// `use_pg_rewind`.
        var usesRewind = true
        /// `max_slot_wal_keep_size`; nil: no limit.
        var walLimit: UInt64?
        /// Whether this server may have the slot for its own rewind: it is a primary, and has slots to spare.
        var hasRoomForRewindSlot = false
        var settings = SlotSettings()
        var now: Instant
    }

    var changes: [SlotChange] = []
    /// Members that would share a slot, because their names differ only in what a slot's name cannot have.
    var collisions: [[String]] = []
    /// Slots that nothing uses and that the plan leaves alone.
    var idle: [ReplicationSlot] = []

    /// A slot is moved when that frees a WAL segment of the usual size, and stays so far behind its member: what a
    /// standby has received may not be on its disk yet.
    static let segment: UInt64 = 16 << 20
    private static let smallestSegment: UInt64 = 1 << 20
    /// The most changes at a time.
    static let mostChanges = 64

    init(_ situation: Situation) {
        let streaming = situation.members.filter { !$0.tags.isNoStream }
        let byName = Dictionary(grouping: streaming) { ReplicationSlot.name(forMember: $0.name) }
        collisions = byName.values.filter { $0.count > 1 }.map { $0.map(\.name).sorted() }.sorted { $0[0] < $1[0] }

        var drops: [String] = []
        var creations: [String] = []
        var advances: [SlotChange] = []
        let wanted = byName.compactMapValues { members in members.first(where: situation.wants) }
        let existing = Set(situation.slots.map(\.name))
        let permanent = situation.permanentWanted.subtracting(wanted.keys)
        for slot in situation.slots {
            guard slot.isPhysical, !slot.isActive else {
                if !slot.isActive { idle.append(slot) }
                continue
            }
            let mayDrop = !situation.isPaused && !situation.settings.reserves(slot)
            if let member = wanted[slot.name] {
                if mayDrop, situation.isUseless(slot, for: member) {
                    drops.append(slot.name)
                    creations.append(slot.name)
                } else if let target = situation.target(of: slot, for: member) {
                    advances.append(.advance(slot.name, to: target))
                }
            } else if slot.name == situation.resting {
                if situation.position.bytes(aheadOf: slot.restartLSN ?? .last) >= Self.segment {
                    advances.append(.advance(slot.name, to: situation.position))
                }
            } else if permanent.contains(slot.name) {
                if !situation.isPaused, slot.isLost || slot.restartLSN == nil {
                    drops.append(slot.name)
                    creations.append(slot.name)
                } else if let target = situation.target(ofPermanent: slot) {
                    advances.append(.advance(slot.name, to: target))
                } else if situation.isPrimary {
                    idle.append(slot)
                }
            } else if slot.name == ArchiveProgress.slot {
                if situation.archive == nil || slot.isLost || slot.restartLSN == nil {
                    drops.append(slot.name)
                } else if let target = situation.archive.map({ min($0, situation.position) }),
                    target.bytes(aheadOf: slot.restartLSN ?? target) >= Self.smallestSegment
                {
                    advances.append(.advance(slot.name, to: target))
                }
            } else if slot.name == ReplicationSlot.forRewind {
                if !situation.wantsRewindSlot || slot.isLost || slot.restartLSN == nil {
                    drops.append(slot.name)
                } else if let target = situation.target(ofRewindSlot: slot) {
                    advances.append(.advance(slot.name, to: target))
                }
            } else if situation.isRemoved(slot) {
                if mayDrop { drops.append(slot.name) }
            } else if situation.isOfMember(slot.name) {
                if mayDrop, !situation.isRetained(slot.name) { drops.append(slot.name) }
            } else {
                idle.append(slot)
            }
        }
        let maintained = permanent.filter { _ in !situation.isPrimary }.union(wanted.keys).union(
            ReplicationSlot.ofAgent)
        advances += Self.renewals(
            of: situation.slots.filter { maintained.contains($0.name) && !drops.contains($0.name) }, besides: advances)
        creations += wanted.keys.filter { !existing.contains($0) }
        creations += permanent.filter { !existing.contains($0) }
        // No client will ever look for them there.
        if !situation.mayLead { creations.removeAll(where: permanent.contains) }
        if situation.keepsAll {
            creations += situation.retained.filter { name in
                !existing.contains(name) && byName[name] == nil && situation.isRetained(name)
            }
        }
        // What is dropped makes room, where the server has no slot to spare. The members' slots go before the archive's.
        var changes = drops.sorted().map(SlotChange.drop) + creations.sorted().map(SlotChange.create) + advances
        if situation.archive != nil, !existing.contains(ArchiveProgress.slot) {
            changes.append(.create(ArchiveProgress.slot))
        }
        if situation.wantsRewindSlot, !existing.contains(ReplicationSlot.forRewind), creations.isEmpty {
            changes.append(.create(ReplicationSlot.forRewind))
        }
        self.changes = Array(changes.prefix(Self.mostChanges))
    }

    /// No client uses the slots that the agent moves, so `idle_replication_slot_timeout` would invalidate one that has to stay.
    private static func renewals(of slots: [ReplicationSlot], besides advances: [SlotChange]) -> [SlotChange] {
        let moved = advances.compactMap { if case .advance(let name, _) = $0 { name } else { nil } }
        return slots.filter { $0.isAging && $0.isPhysical && !$0.isActive && !moved.contains($0.name) }.compactMap {
            slot in
            slot.restartLSN.map { .advance(slot.name, to: $0) }
        }
    }
}

extension SlotPlan.Situation {
    /// Whether every member's slot is kept here: any of them may stream from a server that can become the leader.
    fileprivate var keepsAll: Bool {
        settings.isOn && settings.memberTTL > .zero && members.first { $0.name == me }?.tags.isNoFailover != true
    }

    fileprivate func wants(_ member: Peer) -> Bool {
        settings.isOn && member.name != me && (keepsAll || streamsHere(member))
    }

    /// Whether a member is to stream from this server as things are.
    private func streamsHere(_ member: Peer) -> Bool {
        guard member.tags.replicateFrom != nil else { return isPrimary }
        var sources: [String: String?] = [:]
        for member in members { sources[member.name] = .some(member.tags.replicateFrom) }
        // While its source is down, a member streams from the leader.
        guard let source = Cascade.source(of: member.name, sources, leader: leader),
            members.contains(where: { $0.name == source && $0.isRunning })
        else { return isPrimary }
        return source == me && member.name != leader
    }

    /// Whether a slot has to be made again: it has lost its WAL, or keeps old rows for a standby that streams from
    /// another server and never tells this one to let them go.
    fileprivate func isUseless(_ slot: ReplicationSlot, for member: Peer) -> Bool {
        if slot.isLost || slot.restartLSN == nil { return true }
        // A leader that is not promoted yet will need its slots as they are.
        let isSettled = leader != nil && (isPrimary || leader != me)
        return slot.hasXmin && isSettled && !streamsHere(member)
    }

    /// How far an unused slot is moved; nil: it stays.
    fileprivate func target(of slot: ReplicationSlot, for member: Peer) -> LSN? {
        guard let reached = member.position.map({ min($0, position) }) else { return nil }
        let streamed = LSN(reached.bytes(aheadOf: LSN(SlotPlan.segment)))
        return step(of: slot, to: min(streamed, rewindPoint(before: reached)))
    }

    /// From where WAL is retained for a rewind. That must not make PostgreSQL invalidate the slot, which is needed to stream.
    private func rewindPoint(before reached: LSN) -> LSN {
        guard usesRewind else { return reached }
        let start = rewindPoints.start(before: reached) ?? reached
        return walLimit.map { max(start, LSN(position.bytes(aheadOf: LSN($0 / 2)))) } ?? start
    }

    private func step(of slot: ReplicationSlot, to target: LSN) -> LSN? {
        target.bytes(aheadOf: slot.restartLSN ?? target) >= SlotPlan.segment ? target : nil
    }

    /// In a pause there is no failover, and no agent may be running that would move the slot.
    fileprivate var wantsRewindSlot: Bool {
        usesRewind && hasRoomForRewindSlot && settings.isOn && !isPaused && members.contains(where: maySucceed)
    }

    private func maySucceed(_ member: Peer) -> Bool {
        member.name != me && !member.tags.isNoFailover && !member.tags.isNoStream
    }

    /// It follows the slowest member that could be promoted, but only one whose own slot retains WAL here anyway.
    fileprivate func target(ofRewindSlot slot: ReplicationSlot) -> LSN? {
        let reached = members.filter { maySucceed($0) && $0.isRunning }.compactMap { member -> LSN? in
            let name = ReplicationSlot.name(forMember: member.name)
            guard let start = slots.first(where: { $0.name == name })?.restartLSN else { return nil }
            return max(start, member.position ?? start)
        }
        return step(of: slot, to: rewindPoint(before: reached.reduce(LSN(position.bytes + 1), min)))
    }

    /// Whether this server is the primary, or may be the next one.
    fileprivate var mayLead: Bool { isPrimary || members.first { $0.name == me }?.tags.isNoFailover != true }

    /// The permanent slots that belong on this server. None for itself: a member's slot may be permanent.
    fileprivate var permanentWanted: Set<String> {
        settings.isOn ? settings.permanentPhysical.subtracting([ReplicationSlot.name(forMember: me)]) : []
    }

    /// How far a permanent slot is moved on a replica: its client uses that of the leader. nil: it stays.
    fileprivate func target(ofPermanent slot: ReplicationSlot) -> LSN? {
        guard !isPrimary, let start = slot.restartLSN, let reached = published[slot.name] else { return nil }
        let target = min(reached, position)
        return target.bytes(aheadOf: start) >= SlotPlan.segment ? target : nil
    }

    /// Whether a permanent slot was removed from the configuration.
    fileprivate func isRemoved(_ slot: ReplicationSlot) -> Bool {
        permanent.contains(slot.name) && !settings.isPermanent(slot.name)
            && !members.contains { ReplicationSlot.name(forMember: $0.name) == slot.name }
    }

    /// Whether a slot's name is that of a member that is here or was.
    fileprivate func isOfMember(_ slot: String) -> Bool {
        lastSeen[slot] != nil || members.contains { ReplicationSlot.name(forMember: $0.name) == slot }
    }

    /// Whether the slot of an absent member is kept for its return.
    fileprivate func isRetained(_ slot: String) -> Bool {
        guard settings.isOn, settings.memberTTL > .zero,
            !members.contains(where: { ReplicationSlot.name(forMember: $0.name) == slot })
        else { return false }
        // The leader's list is what the others go by; the leader goes by its own clock.
        if !isPrimary, retained.contains(slot) { return true }
        return lastSeen[slot].map { now - $0 < settings.memberTTL } ?? false
    }
}
