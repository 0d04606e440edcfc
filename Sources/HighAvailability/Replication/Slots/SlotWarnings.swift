import ClusterModel

/// Which logical slots an operator has to check after a failover.
///
/// The leader publishes its logical slots with its timeline. A leader on a later timeline replaces that record with its own,
/// and adds the warnings in the same write. So they follow from the store alone, and a restart of the agent loses none.
enum SlotWarnings {
    /// The warnings of a primary.
    ///
    /// - Parameters:
    ///   - stored: the key `status`.
    ///   - history: the history of the primary's timeline.
    ///   - usable: the logical slots from which a client can continue.
    ///   - dropped: the slots that this member has dropped because their clients were ahead.
    static func current(
        _ stored: ClusterStatus, me: String, history: TimelineHistory, usable: Set<String>, dropped: Set<String>
    ) -> [SlotWarning] {
        var warnings = stored.slotWarnings
        for var warning in ofFailover(after: stored.logicalClients, me: me, history: history, usable: usable) {
            warning.isRepeated = warnings.contains { $0.slot == warning.slot }
            warnings.removeAll { $0.slot == warning.slot }
            warnings.append(warning)
        }
        return warnings.suffix(LogicalClients.limit).compactMap { warning in
            // A slot that was missing has been recreated.
            if usable.contains(warning.slot) { return warning.kind == .mayBeAhead ? warning : nil }
            var warning = warning
            if dropped.contains(warning.slot) { warning.kind = .ahead }
            // Otherwise its owner has dropped it.
            return warning.kind == .mayBeAhead ? nil : warning
        }
    }

    private static func ofFailover(
        after former: LogicalClients?, me: String, history: TimelineHistory, usable: Set<String>
    ) -> [SlotWarning] {
        guard let former, former.leader != me || former.isBeforeRestore, former.timeline < history.currentTimeline,
            let index = history.rows.lastIndex(where: { $0.timeline <= former.timeline })
        else { return [] }
        let fork = history.rows[index]
        if let end = former.end, !former.isBeforeRestore, fork.timeline == former.timeline, fork.switchLSN > end {
            return []
        }
        let timeline = history.rows.dropFirst(index + 1).first?.timeline ?? history.currentTimeline
        return former.isHeldBack.keys.sorted().compactMap { slot in
            let isLost = !usable.contains(slot)
            guard isLost || former.mayBeAhead(slot, of: me) else { return nil }
            var warning = SlotWarning(
                slot: slot, isLost ? .lost : .mayBeAhead, timeline: timeline, position: fork.switchLSN)
            warning.isAfterRestore = former.isBeforeRestore
            return warning
        }
    }
}

extension World {
    /// The history of the running primary; nil until its file has been read.
    func history(ofPrimary sample: PostgresSample) -> TimelineHistory? {
        guard !sample.isInRecovery else { return nil }
        if sample.timeline.number <= 1 { return TimelineHistory() }
        return server.timelineFile.history.flatMap { $0.currentTimeline == sample.timeline ? $0 : nil }
    }

    /// The logical slots and the warnings about them, as the leader writes them into the key `status`.
    func logicalStatus(_ view: ClusterView, _ sample: PostgresSample) -> (LogicalClients?, warnings: [SlotWarning]) {
        let stored = view.status ?? ClusterStatus()
        // The slots of a standby cluster have no clients.
        if sample.isInRecovery { return (nil, stored.slotWarnings) }
        guard let history = history(ofPrimary: sample) else { return (stored.logicalClients, stored.slotWarnings) }
        var isHeldBack: [String: Bool] = [:]
        for slot in sample.slots where !slot.isPhysical && !slot.isLost && !logicalSlots.doomed.contains(slot.name) {
            isHeldBack[slot.name] = holdsBackClients && slot.isFailover
        }
        return (
            isHeldBack.isEmpty ? nil : LogicalClients(leader: me, timeline: sample.timeline, isHeldBack: isHeldBack),
            SlotWarnings.current(
                stored, me: me, history: history, usable: Set(isHeldBack.keys), dropped: resumingClients.ahead)
        )
    }

    /// The last leader's logical slots, as this member stores them when it takes the leader key.
    func logicalClientsAfterElection(_ view: ClusterView) -> LogicalClients? {
        guard var clients = view.status?.logicalClients else { return nil }
        let isListed =
            isSynchronous ? !syncInForce.isEmpty && syncInForce.admits(me) : view.awaitedStandbys?.admits(me) == true
        // A listed member may have been restored from a backup.
        let isAwaited = isListed && AcknowledgedRules.afterElection(self) == acknowledged
        if !isAwaited, clients.leader != me, clients.isHeldBack.values.contains(true) { clients.unawaited = me }
        return clients
    }
}

extension HAMachine {
    /// Logs the warnings that a write of the key `status` adds.
    mutating func logSlotWarnings(_ status: ClusterStatus, after known: ClusterStatus?) {
        // A client that is ahead was logged when it was found.
        for warning in status.slotWarnings where warning.kind != .ahead && known?.slotWarnings.contains(warning) != true
        {
            record(warning)
        }
    }

    mutating func record(_ warning: SlotWarning, _ facts: [Fact] = []) {
        let sentences = warning.sentences.joined(separator: " ")
        let text = sentences.prefix(1).lowercased() + sentences.dropFirst().dropLast()
        let facts =
            [Fact("slot", warning.slot), Fact("timeline", warning.timeline), Fact("position", warning.position)] + facts
        switch warning.kind {
        case .mayBeAhead: record("logical.mayBeAhead", .warning, text, facts)
        case .ahead: record("logical.ahead", .warning, text, facts)
        case .lost: record("logical.lost", .warning, text, facts)
        }
    }

    /// Returns the answer if it is known at once; nil if the request waits for the store.
    mutating func dismissWarning(about slot: String, _ id: RequestID) -> OperatorAnswer? {
        guard let term = world.term, world.isLeaderKeyOurs, var status = world.view?.status else {
            return OperatorAnswer(.unavailable, "only the leader can dismiss a warning")
        }
        guard status.slotWarnings.contains(where: { $0.slot == slot }) else {
            return OperatorAnswer(.notFound, "there is no warning about this slot")
        }
        guard !world.isWritingStatus, !world.isGivingWay, world.migration == nil else {
            return OperatorAnswer(.conflict, "the leader is updating the store: try again")
        }
        status.slotWarnings.removeAll { $0.slot == slot }
        record("logical.dismissed", .action, "dismissing the warning about the logical slot \(slot) on request")
        world.store.expect(status)
        write(.putStatus(status), if: world.leaderIsOurs(term.fence), for: .dismissSlotWarning(slot), id)
        return nil
    }
}
