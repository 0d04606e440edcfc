import ClusterModel

/// Which logical slots have to survive a change of leader, and which of them would on this member.
extension World {
    /// The slots from which clients could continue on this member: a primary's permanent and failover slots, or a standby's
    /// complete copies of them.
    var readySlots: [String] {
        guard let sample, settings.slots.isOn, !isStandbyCluster else { return [] }
        return sample.slots.filter { slot in
            guard slot.isUsable, slot.isLastingFailover || settings.slots.describes(slot) else {
                return false
            }
            if !sample.isInRecovery || logicalSlots.areOriginals { return !logicalSlots.doomed.contains(slot.name) }
            // A former primary's own slot is about to be dropped, to make room for the copy.
            return isKeptByAgent(slot, sample) ? isProven(slot, sample) : slot.isSynced && !hasDiverged(slot)
        }.map(\.name).sorted()
    }

    /// The leader's permanent and failover slots of which this standby has no copy that is known to be complete.
    var unprovenSlots: [String] {
        // A member that may not lead needs no copies.
        guard sample?.isInRecovery == true, !isStandbyCluster, !settings.tags.isNoFailover else { return [] }
        let wanted = leadersSlots.union(settings.slots.permanentLogical.map(\.name))
        return wanted.isEmpty ? [] : wanted.subtracting(readySlots).sorted()
    }

    /// The copies that a promotion of this standby has to drop. From version 17 on, PostgreSQL itself invalidates a copy that
    /// lacks catalog rows, and refuses its client.
    package var doomedByPromotion: [String] {
        guard let sample else { return [] }
        let unproven = unprovenSlots
        return sample.slots.filter {
            !$0.isPhysical && unproven.contains($0.name) && (isKeptByAgent($0, sample) || hasDiverged($0))
        }.map(\.name).sorted()
    }

    /// The slots that the leader is known to have. Its own report arrives before the next read of the key `status`.
    var leadersSlots: Set<String> {
        guard let view, settings.slots.isOn, !isStandbyCluster else { return [] }
        let leader = view.leader.flatMap { peers[$0.name] }
        return Set((view.status?.failoverSlots ?? []) + (leader?.isInRecovery == false ? leader?.readySlots ?? [] : []))
    }

    /// Whether PostgreSQL needs the settings with which a standby copies failover slots. Other clusters do without
    /// `hot_standby_feedback`, because it delays vacuum on the primary.
    var needsSlotSynchronization: Bool {
        // Only the synchronization can drop a copy. So it stays on while there is one, or if that is unknown.
        if sample.map({ $0.slots.contains(where: \.isSynced) }) ?? logicalSlots.isSynchronizing {
            return !isStandbyCluster
        }
        // PostgreSQL copies slots only from a primary.
        let isCascading = settings.tags.replicateFrom.map { $0 != view?.leader?.name } ?? false
        return !leadersSlots.isEmpty && !settings.tags.isNoFailover && !isCascading
    }

    /// Clients' own logical slots that a former primary still has, and from which no client continues here. They retain WAL on
    /// this server and dead catalog rows on the primary. From version 16 on, clients can read other slots on a standby.
    var slotsLeftBehind: Set<String> {
        guard let sample, sample.isInRecovery, term == nil || isStandbyCluster, view?.leader != nil,
            sample.receiver?.status == "streaming"
        else { return [] }
        let left = sample.slots.filter { sample.serverVersion < 160_000 || $0.isFailover && !$0.isSynced }
        return Set(left.filter { !$0.isPhysical && !settings.slots.reserves($0) }.map(\.name))
    }

    /// The permanent slots that this standby has to copy from the leader's files.
    var slotsCopiedByAgent: [String] {
        let failover = view?.status?.failoverSlots ?? []
        return isBehindNoStream ? [] : settings.slots.permanentLogical.map(\.name).filter { !failover.contains($0) }
    }

    /// Whether the agent advances and proves this copy. PostgreSQL copies only failover slots, and Patroni creates none.
    func isKeptByAgent(_ copy: ReplicationSlot, _ sample: PostgresSample) -> Bool {
        !sample.synchronizesSlots || !copy.isFailover && settings.slots.describes(copy)
    }

    private func isProven(_ copy: ReplicationSlot, _ sample: PostgresSample) -> Bool {
        // A copy that was read at a start may be ahead of the WAL that has arrived since.
        logicalSlots.proofs[copy.name] == .done && copy.confirmedLSN ?? .zero <= sample.position
    }

    /// Whether the copy's position is in WAL that the cluster has abandoned. It would skip the changes that replace that WAL.
    private func hasDiverged(_ copy: ReplicationSlot) -> Bool {
        guard let reached = logicalSlots.reached[copy.name], reached.position == copy.confirmedLSN else { return false }
        return end(of: reached.timeline).map { $0 < reached.position } ?? false
    }

    /// Whether the running standby was last seen to get its WAL from this leader, directly or through others.
    func streams(from leader: UpstreamTarget) -> Bool {
        guard let sample, sample.receiver?.status == "streaming", sample.takenAt >= server.receiving.upstreamSince,
            case .some(.some(let upstream)) = server.receiving.upstream
        else { return false }
        return upstream.name == leader.name || settings.tags.replicateFrom != nil
    }

    /// Whether this standby gets its WAL through a member tagged `nostream`. Then the leader never learns which old rows it needs,
    /// and no copy of a logical slot can become complete.
    private var isBehindNoStream: Bool {
        guard settings.tags.replicateFrom != nil else { return false }
        let sources = cascade
        var name = me
        while let source = Cascade.source(of: name, sources, leader: view?.leader?.name) {
            if view?.member(source)?.tags.isNoStream == true { return true }
            name = source
        }
        return false
    }

    /// The leader's slot that tells it which old rows this standby needs: ours, or that of the member through which we
    /// get our WAL.
    var feedbackSlot: String {
        var name = me
        if settings.tags.replicateFrom != nil {
            let sources = cascade
            while let source = Cascade.source(of: name, sources, leader: view?.leader?.name) { name = source }
        }
        return ReplicationSlot.name(forMember: name)
    }
}

extension PostgresSample {
    /// Whether PostgreSQL itself can copy logical slots to the standbys.
    var synchronizesSlots: Bool { serverVersion >= 170_000 }
}

extension ReplicationSlot {
    /// Whether this is the logical slot that the configuration describes.
    func matches(_ slot: PermanentSlot) -> Bool {
        name == slot.name && !isPhysical && database == slot.database && plugin == slot.plugin
    }

    /// Whether a client can read this logical slot: its creation has finished, and it has not been invalidated.
    var isUsable: Bool { !isPhysical && !isLost && confirmedLSN != nil }

    /// Whether a subscription uses it for the initial copy of one table. Without the slot, that copy restarts or reports an error.
    var isForTableSynchronization: Bool {
        let parts = name.split(separator: "_")
        return parts.count == 5 && parts[0] == "pg" && parts[2] == "sync"
    }

    var isLastingFailover: Bool { isFailover && !isForTableSynchronization }
}
