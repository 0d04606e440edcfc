import ClusterModel

/// Keeps logical replication clients from getting ahead of a member that may lead next.
///
/// The key `sync` lists those members, and `synchronized_standby_slots` always includes their slots. A standby joins the
/// parameter first, and the key once it has everything that was sent without it. It leaves the key first, so a leader that
/// cannot reach the store never shortens the parameter. A standby is promoted with the slots of all other members.
extension HAMachine {
    mutating func noteStandbySlots(_ sample: PostgresSample) {
        guard world.settings.slots.standbySlots == .managed else { return world.standbyPace = StandbyPace() }
        world.standbySlots.adopt(sample)
        world.standbySlots.note(sample)
        guard world.managesStandbySlots, !sample.isInRecovery, world.term != nil else {
            return world.standbyPace = StandbyPace()
        }
        world.standbyPace.note(world.confirmedByCandidates(sample), primary: sample.position, at: world.now)
    }

    /// The leader's part, after its write of `sync`. Nothing else removes a slot from the value of a primary.
    mutating func keepStandbySlots(_ leading: LeaderRecord.Leading) -> Instant? {
        guard world.managesStandbySlots || world.standbySlots.written != nil,
            !world.store.isCommitting(.record(.sync)), world.rollback.loss == nil, world.job == nil
        else { return nil }
        let wanted = world.managesStandbySlots ? world.slotsToAwait(leading.sample) : nil
        if wanted == world.standbySlots.written, !world.standbySlots.needsJob(leading.sample) {
            if world.standbySlots.isProving {
                let since = max(world.standbySlots.appliedAt ?? .distantPast, leading.term.since)
                world.server.samples.hurry(at: world.now + max(.milliseconds(20), (world.now - since) / 2))
            }
            tellProtection(leading.sample)
            return nil
        }
        let next = max(world.jobs.nextAt, world.synchrony.nextAt)
        if world.now < next { return next }
        let members = wanted?.subtracting([StandbySlots.placeholder]).sorted() ?? []
        if wanted != world.standbySlots.written, !members.isEmpty, !leading.sample.failoverSlots.isEmpty {
            record(
                "logical.waits", .action,
                "logical replication clients wait for the slots \(members.joined(separator: ", "))")
        }
        world.standbySlots.write(wanted)
        start(.nameStandbys(.primary(leading.term.fence)))
        return nil
    }

    /// Sets the value that a job writes.
    mutating func noteStandbySlots(for role: StartRole) {
        guard world.managesStandbySlots else {
            if world.standbySlots.written != nil { world.standbySlots.write(nil) }
            return
        }
        guard case .primary = role else { return world.standbySlots.write(world.slotsToBePromotedWith) }
        // Without the store, and without a server that shows its value, it is not known who may lead next.
        let before = world.standbySlots.written ?? (world.view == nil ? [StandbySlots.placeholder] : [])
        world.standbySlots.write(before.union(world.slotsOfSuccessors))
    }

    private mutating func tellProtection(_ sample: PostgresSample) {
        let slots = Fact("slots", sample.failoverSlots.map(\.name).sorted().joined(separator: ", "))
        var warning: Verdict?
        if sample.failoverSlots.isEmpty {
            warning = nil
        } else if world.standbySlots.isOverridden {
            warning = Verdict(
                "logical.overridden", .warning,
                "not maintaining synchronized_standby_slots, because it is set in PostgreSQL's own configuration files: "
                    + "remove it there or run ALTER SYSTEM RESET synchronized_standby_slots, then run `matriarch reload`",
                [slots, Fact("value", sample.standbySlots)])
        } else if world.standbySlots.written == [] {
            warning = Verdict(
                "logical.alone", .warning,
                "no standby is available: logical replication clients continue, and receive changes that only the primary has",
                [slots])
        }
        if world.standbySlots.isNews(warning?.rule), let warning { record(warning) }
    }
}

extension World {
    var managesStandbySlots: Bool { settings.slots.standbySlots == .managed && standbySlots.isSupported }

    /// Whether the clients of failover slots wait for the slots that this agent lists.
    package var holdsBackClients: Bool { managesStandbySlots && !standbySlots.isOverridden }

    /// Whether a standby may be added to the key `sync`, as far as logical replication is concerned.
    func isAwaitedByClients(_ member: String) -> Bool {
        !holdsBackClients || standbySlots.isProven(ReplicationSlot.name(forMember: member))
    }

    /// Whether clients would have to wait for this standby for too long.
    func delaysClients(_ member: String, _ sample: PostgresSample) -> Bool {
        holdsBackClients && standbyPace[member] == .late && !sample.failoverSlots.isEmpty
    }

    /// What the key `sync` should list in asynchronous mode.
    func awaitedStandbys(_ leading: LeaderRecord.Leading) -> AwaitedStandbys? {
        guard holdsBackClients, !leading.sample.isInRecovery else { return nil }
        if keepsStandbys { return leading.view.sync.awaited }
        return standbyPace.awaited(
            after: leading.view.sync.awaited, leader: me, proven: standbyPace.prompt.filter(isAwaitedByClients))
    }

    /// Whether the running standby has another value than it should be promoted with.
    func needsStandbySlots(_ sample: PostgresSample) -> Bool {
        guard managesStandbySlots else { return standbySlots.written != nil }
        return standbySlots.written != slotsToBePromotedWith || standbySlots.needsJob(sample)
    }

    /// Whether the promotion has to wait for that value, because clients would not wait for a member that may lead next.
    func lacksStandbySlots(_ sample: PostgresSample) -> Bool {
        guard holdsBackClients else { return false }
        let needed = slotsOfListed.intersection(slotsToBePromotedWith)
        if !needed.isSubset(of: standbySlots.written ?? []) { return true }
        return standbySlots.needsJob(sample) && !needed.isSubset(of: StandbySlots.slots(in: sample))
    }

    /// The value for the running primary.
    fileprivate func slotsToAwait(_ sample: PostgresSample) -> Set<String> {
        let slots = slotsOfSuccessors
        // While commits wait for a standby to return, so do clients.
        guard slots.isEmpty, settings.synchronous.isOn, synchrony.written?.number ?? 0 > 0 else { return slots }
        return atLeastOne(existing(standbySlots.written ?? []))
    }

    /// The slots of the members that may lead next, and of the standbys that are about to join them.
    fileprivate var slotsOfSuccessors: Set<String> {
        let named = synchrony.written?.folded.subtracting([SynchronousNames.placeholder]).map(StandbyLogin.memberName)
        return slotsOfListed.union(
            existing(slots(of: settings.synchronous.isOn ? named ?? [] : standbyPace.prompt.sorted())))
    }

    /// The value for a standby. It has no effect until the promotion. From then on clients wait until the new leader has
    /// changed the key `sync`, because the former leader's slot does not advance.
    fileprivate var slotsToBePromotedWith: Set<String> {
        if settings.tags.isNoFailover { return [] }
        return atLeastOne(slotsOfListed.union(existing(slots(of: otherMembers.map(\.name)))))
    }

    /// The slots of the members that the key `sync` lists.
    private var slotsOfListed: Set<String> {
        guard let sync = view?.sync else { return [] }
        let leaders = [sync.leader, sync.awaited?.leader].compactMap(\.self)
        let listed = slots(of: leaders + sync.standbys + (sync.awaited?.standbys ?? []))
        return mayHaveClients ? listed : existing(listed)
    }

    private func slots(of members: [String]) -> Set<String> {
        Set(members.map(ReplicationSlot.name(forMember:))).subtracting([ReplicationSlot.name(forMember: me)])
    }

    /// Before 17.7 and 18.1, parallel queries fail while the value has a slot that does not exist. So it has one only where
    /// a client has to wait for it.
    private func existing(_ slots: Set<String>) -> Set<String> {
        sample.map { slots.intersection($0.slots.filter(\.isPhysical).map(\.name)) } ?? slots
    }

    private func atLeastOne(_ slots: Set<String>) -> Set<String> {
        slots.isEmpty && mayHaveClients ? [StandbySlots.placeholder] : slots
    }

    private var mayHaveClients: Bool { sample?.failoverSlots.isEmpty != true }

    /// What each member that could be promoted has confirmed through its slot; nil if it does not stream from this primary.
    fileprivate func confirmedByCandidates(_ sample: PostgresSample) -> [String: LSN?] {
        var confirmed: [String: LSN?] = [:]
        for member in otherMembers where !tags(of: member).isNoFailover {
            let slot = sample.slots.first { $0.name == ReplicationSlot.name(forMember: member.name) && $0.isActive }
            // A standby that has diverged reports a position of another history.
            let follows = member.timeline == sample.timeline || peers[member.name]?.timeline == sample.timeline
            confirmed[member.name] = .some(follows ? slot?.restartLSN : nil)
        }
        return confirmed
    }
}
