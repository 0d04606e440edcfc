import ClusterModel

/// When the store is read: often while something is about to change, and less and less often while nothing comes of it.
extension HAMachine {
    /// How long a quiet cluster goes without a look at the keys that matter at once. A notification may be lost, and a
    /// follower renews without reading anything.
    static let glimpseInterval: Duration = .seconds(60)
    /// How long a quiet cluster goes without reading everything. The store does not notify about the members' own keys,
    /// and the connections that do may be down.
    static let quietReadInterval: Duration = .seconds(600)

    mutating func keepReading() -> Instant? {
        world.store.noteWatch(at: world.now)
        world.degraded.note(isQuiet: isQuiet, leader: world.view?.leader?.fence, at: world.now)
        let reads = world.store.reads
        guard world.store.facts != nil, !world.stopping.isLeaving, reads.inFlight == nil else { return nil }
        var due = reads.viewedAt + readInterval
        if world.view?.runningBackup != nil || !world.dueBackupJobs.isEmpty {
            due = min(due, reads.viewedAt + BackupDuty.readInterval)
        }
        if let at = reads.membersAt { due = min(due, at) }
        let readsAll = reads.isWanted || reads.needsResolving || world.now >= due
        let glimpseDue = reads.glimpsedAt + Self.glimpseInterval
        guard readsAll || isDue(glimpseDue, after: reads.glimpsedAt) else { return min(due, glimpseDue) }
        guard world.now >= reads.notBefore else { return reads.notBefore }
        let id = newID()
        if !readsAll, world.store.trouble == nil, let view = world.view {
            world.store.reads.beginGlimpse(id, at: world.now)
            send(.read(id, .glimpse(since: view.revision)))
        } else {
            world.store.reads.begin(id, at: world.now)
            send(.read(id, reads.needsResolving ? .resolving : .cluster))
        }
        return nil
    }

    /// How old the view may become. The store does not notify about the keys of Patroni members, and a cluster in
    /// motion is worth another look.
    private var readInterval: Duration {
        guard let view = world.view else { return .milliseconds(500) }
        let seenAt = world.store.reads.viewedAt
        // Members on one host should not read at the same time. This number does not change from one event to the next.
        let share = world.identity.nonce &+ UInt64(truncatingIfNeeded: seenAt.nanoseconds)
        // Waiting for what a new leader records after its promotion.
        if world.control != nil, world.job == nil, view.leader != nil,
            world.now - world.memory.leaderSince < .seconds(10)
        {
            return world.degraded.pause(after: seenAt, least: .milliseconds(200), most: .seconds(1)).spread(by: share)
        }
        if !isQuiet {
            let most = world.settings.loopWait
            // While the leader is only suspected, the store has nothing to tell but the end of its key, and it notifies
            // of that.
            let least: Duration = world.election.phase.name == .preparing ? most : .seconds(1)
            return world.degraded.pause(after: seenAt, least: least, most: most).spread(by: share)
        }
        if view.members.contains(where: { !$0.isMatriarch }) { return world.settings.loopWait }
        if world.mayOweSegment || world.unreachedSwitchpoint != nil { return world.settings.loopWait }
        // ZooKeeper does not notify about the key `status`, which has the state of the leader's slots and of its archiving.
        if world.movesSlots || world.retainsExpiredSlot || world.retainsWALForArchive { return world.settings.loopWait }
        return Self.quietReadInterval
    }

    /// Whether the cluster is as it should be, as far as this member can see.
    private var isQuiet: Bool {
        world.view?.leader != nil && world.isServerUp && world.requests.pending.isEmpty && world.job == nil
            && world.handover == nil && !world.isLagging
    }
}

extension World {
    /// Whether this standby moves permanent slots after the leader's, or has copies of its failover slots.
    fileprivate var movesSlots: Bool {
        isRunningStandby && term == nil && !settings.tags.isNoFailover
            && !(settings.slots.permanent.isEmpty && leadersSlots.isEmpty)
    }

    /// Whether this standby keeps the slot of an absent member only because the leader still listed it in the last view.
    fileprivate var retainsExpiredSlot: Bool {
        guard isRunningStandby, term == nil, let sample, let listed = view?.status?.retainSlots else { return false }
        return sample.slots.contains { slot in
            listed.contains(slot.name)
                && memberSlots.isAbsent(slot.name, for: settings.slots.memberTTL, at: sample.takenAt)
        }
    }

    /// Whether this standby retains a complete segment until it learns that the leader has archived it.
    fileprivate var retainsWALForArchive: Bool {
        guard isRunningStandby, let sample, let size = archiveLedger.survey?.segmentSize else { return false }
        return sample.slots.contains { $0.name == ArchiveProgress.slot && sample.walKept(by: $0) > size }
    }

    /// Whether this is a follower that does not stream.
    var isLagging: Bool {
        guard let sample, let leader = view?.leader, !settings.tags.isNoStream, !isPaused else { return false }
        if term != nil {
            return isStandbyLeader && remoteTarget?.remote?.servers.isEmpty == false
                && sample.receiver?.status != "streaming"
        }
        if leader.name == me { return false }
        return sample.receiver?.status != "streaming"
    }
}
