import ClusterModel

/// A store that has lost its data, or shows older data: how that is noticed, and what is written again.
extension HAMachine {
    /// Judges a view that may not be later than the last one. Returns false if it only arrived late, and does not
    /// count.
    mutating func isPlausible(_ view: ClusterView) -> Bool {
        guard let old = world.view else {
            // A new instance knows the newest term from its disk. A store that no longer knows the cluster may have
            // lost only the cluster's keys.
            let isForgotten =
                world.memory.newestFence > .none && view.initialize == .absent && view.leader == nil
            if isForgotten || isBehindNewestTerm(view) { noteRollback(view, before: remembered(besides: view)) }
            return true
        }
        if view.revision < old.revision {
            // A linearizable read that began after the other one had ended shows no less, unless the store went back.
            guard view.requestedAt >= world.store.reads.viewedAt, world.rollback.confirms(view.revision) else {
                return false
            }
            noteRollback(view, before: old)
            return true
        }
        world.rollback.forgetLowerRevision()
        let wasRegistered = old.systemIdentifier != nil || world.rollback.loss?.before.systemIdentifier != nil
        let isEmptied =
            wasRegistered && view.initialize == .absent && view.leader == nil && view.configuration == nil
            && view.failsafe == nil
        let isReplaced = view.revision.era > old.revision.era && (view.era ?? 0) < view.revision.era
        let isOlder = view.leader.map { world.isOld($0.fence) && $0.fence != old.leader?.fence } ?? false
        if world.rollback.loss == nil, isEmptied || isReplaced || isOlder { noteRollback(view, before: old) }
        return true
    }

    /// What an earlier instance knew better than a store that has gone back. If the store has lost the whole cluster, the
    /// last primary registers it with a `sync` that names no other member.
    private func remembered(besides view: ClusterView) -> ClusterView {
        guard view.systemIdentifier != nil, let sync = world.grants.record.sync else { return view }
        var before = view
        before.sync = sync
        before.syncVersion = view.syncVersion ?? EntryVersion(created: 0, number: 0)
        return before
    }

    private func isBehindNewestTerm(_ view: ClusterView) -> Bool {
        let newest = world.memory.newestFence
        guard newest > .none else { return false }
        if let leader = view.leader { return leader.fence < newest }
        return (view.revision.era, view.revision.number) < (newest.era, newest.number)
    }

    private mutating func noteRollback(_ view: ClusterView, before: ClusterView) {
        world.election.setCanvass(nil)
        // After several losses in a row, the first view knew the most, if it knew anything.
        let first = world.rollback.loss.flatMap { $0.before.systemIdentifier == nil ? nil : $0.before }
        let wasUnlisted =
            before.failsafe.map { !$0.isEmpty && $0[world.me] == nil } == true
            // A new agent has not seen the store before.
            || world.view == nil && world.grants.record.isUnlisted
        world.rollback.note(
            Rollback(seenAt: world.now, before: first ?? before, found: view),
            unlisted: wasUnlisted
                ? UnlistedMember(under: world.memory.newestFence, version: view.failsafeVersion, since: world.now) : nil
        )
        record(
            "store.returned", .warning,
            view.initialize == .absent
                ? "the store has lost this cluster's keys" : "the store has gone back to an older state",
            [
                Fact("revision", .string(view.revision.description)),
                Fact("before", .string(before.revision.description)), Fact("newest_fence", world.memory.newestFence),
                Fact("leader", view.leader?.name),
            ])
    }

    /// Ends the state of an unlisted member. The list that was found may be the newest after all, written again before
    /// this member looked; the leader reports by which list it leads.
    mutating func settleUnlisted() {
        guard let unlisted = world.rollback.unlisted, let view = world.view, let leader = view.leader,
            !world.isLeaderOfThePast
        else { return }
        if leader.fence > unlisted.under || view.failsafeVersion != unlisted.version {
            world.rollback.listed()
        } else if leader.fence == unlisted.under, view.failsafe?[world.me] != nil, let list = view.failsafeVersion,
            let peer = world.peers[leader.name], peer.askedAt >= unlisted.since, peer.failsafeList == list.description
        {
            world.rollback.listed()
        }
    }

    /// A former primary must not forget a newer timeline when the agent that has reported it restarts.
    mutating func noteTimeline(of peer: PeerStatus) {
        guard world.view?.initialize == .absent, let timeline = world.timeline(of: peer) else { return }
        if world.mayHaveOurData(peer) {
            world.memory.heardWhileUnregistered(peer, on: timeline)
        } else if world.systemIdentifier != nil {
            world.memory.heardOfForeignData(at: peer.name)
        }
    }

    /// A transaction with an era may arrive at any later time, so that era is not used again.
    mutating func noteEra(in change: ClusterChange) {
        for case .putEra(let era) in change.writes { world.rollback.tries(era) }
    }
}

extension World {
    /// While its PostgreSQL starts, a member reports no system identifier.
    func mayHaveOurData(_ peer: PeerStatus) -> Bool { [nil, systemIdentifier].contains(peer.systemIdentifier) }

    /// Whether the store itself has gone back to before the newest term that this member knows. If somebody has only removed the
    /// cluster's keys, to create it again, the store's revision has gone on.
    var hasStoreForgottenTerm: Bool {
        rollback.loss.map { $0.found.revision.number < memory.newestFence.number } ?? false
    }

    /// Adds the era that an acquisition must write for its number to be above all earlier ones.
    func addEra(to change: inout ClusterChange, _ view: ClusterView) {
        if let era = eraToWrite(view) { change.add(.putEra(era), if: .eraVersion(view.eraVersion)) }
    }

    /// The era that must be written together with the leader key; nil if none is needed.
    func eraToWrite(_ view: ClusterView) -> UInt32? {
        let newest = memory.newestFence
        let stored = view.era ?? 0
        // The next number is above the revision, in the era that the store itself has.
        let isAbove = stored > newest.era || stored == newest.era && view.revision.number >= newest.number
        // A number that cannot be right is replaced.
        let isKnown = view.era != nil || view.eraVersion == nil
        if isAbove, isKnown, stored >= view.revision.era, rollback.loss == nil { return nil }
        let tried = rollback.triedEra > stored ? rollback.triedEra : 0
        return max(view.revision.era, Fence.era(after: max(stored, newest.era, tried)))
    }

    /// What the store has lost of the keys that all members need, unless they were changed since.
    func lostKeys(_ loss: Rollback, _ view: ClusterView) -> ClusterChange {
        var change = ClusterChange(if: [], [])
        if let configuration = loss.before.configuration, configuration != view.configuration,
            view.configurationVersion == loss.found.configurationVersion
        {
            change.add(.putConfiguration(configuration), if: .configurationVersion(view.configurationVersion))
        }
        if isSynchronous, loss.before.syncVersion != nil, loss.before.sync != view.sync,
            view.syncVersion == loss.found.syncVersion
        {
            change.add(.putSync(loss.before.sync), if: .syncVersion(view.syncVersion))
        }
        // Written again even if it says the same: members that it did not list before believe no old list.
        if let list = view.failsafeList, view.failsafeVersion == loss.found.failsafeVersion, isFailsafeOn {
            change.add(.putFailsafe(list.stored), if: .failsafeVersion(view.failsafeVersion))
        }
        if let promotions = lostPromotions(loss, view) { change.writes.append(.putPromotions(promotions)) }
        return change
    }

    /// The records of promotions together with those that the store has lost; nil if it has them all.
    func lostPromotions(_ loss: Rollback, _ view: ClusterView) -> PromotionRecords? {
        var promotions = view.promotions
        for (timeline, record) in loss.before.promotions.records { promotions.records[timeline] = record }
        promotions.restores.merge(loss.before.promotions.restores) { $0.state < $1.state ? $1 : $0 }
        return promotions == view.promotions ? nil : promotions
    }
}
