import ClusterModel

/// The leader's part in the upkeep of the keys that all members read.
extension HAMachine {
    mutating func keepRecords() -> Instant? {
        // What a migration has copied must stay as it is.
        guard let term = world.term, world.isLeaderKeyOurs, let view = world.view, let sample = world.sample,
            !sample.isInRecovery || world.isStandbyLeader, world.isServerUp, !world.isGivingWay,
            world.migration?.copied == nil,
            !world.isMakingCluster
        else { return nil }
        guard world.now >= world.upkeep.nextAt else { return world.upkeep.nextAt }
        // A view from before our last change would have us repeat it.
        guard view.requestedAt >= world.upkeep.viewsCountFrom else { return nil }
        let leading = LeaderRecord.Leading(term: term, view: view, sample: sample)
        let isPrimary = !sample.isInRecovery
        var deadlines = [keep(.identifier, leading), keep(.configuration, leading)]
        if isPrimary { deadlines += [keepCheckpoint()] }
        world.failsafe.settleLists(at: view.failsafeVersion)
        deadlines += [keep(.failsafe, leading), keep(.lostKeys, leading)]
        // The commits of a primary that is about to be demoted still wait for its standbys.
        if !isPrimary || !world.isStandbyCluster { deadlines += [keep(.sync, leading)] }
        if isPrimary, !world.isStandbyCluster { deadlines += [keepSynchronous(leading), keepStandbySlots(leading)] }
        deadlines += [keepTimelineFile()]
        if isPrimary { correctMarker(term, sample) }
        deadlines += [keep(.history, leading), keep(.status, leading), keep(.rollingRestart, leading)]
        return world.earliest(deadlines)
    }

    private mutating func keep(_ record: LeaderRecord, _ leading: LeaderRecord.Leading) -> Instant? {
        if world.store.isCommitting(.record(record)) { return nil }
        switch record.plan(world, leading) {
        case .upToDate:
            if record == .lostKeys { world.rollback.end() }
        case .later(let instant): return instant
        case .write(let change, let why):
            if record == .failsafe, case .putFailsafe(let stored)? = change.writes.first {
                world.failsafe.write(FailsafeList(stored: stored), over: leading.view.failsafeVersion)
                // The next instance must know of each list that may be in the store.
                saveLeadership()
                guard world.grants.isOnDisk else { return nil }
            }
            if let why { self.record(why) }
            if case .putSync(let state)? = change.writes.first { world.synchrony.elects(state) }
            if record == .status, case .putStatus(let status)? = change.writes.first {
                logSlotWarnings(status, after: leading.view.status)
                // The view shows it at once.
                world.store.expect(status)
                world.upkeep.wroteStatus(nextAt: world.now + world.settings.loopWait)
            }
            commit(change, .record(record))
        }
        return nil
    }

    /// The history in the store comes from the primary's own file.
    mutating func keepTimelineFile() -> Instant? {
        let file = world.server.timelineFile
        guard let sample = world.sample, sample.timeline.number > 1, file.history?.currentTimeline != sample.timeline
        else { return nil }
        if world.now < file.nextAt { return file.nextAt }
        guard file.inFlight == nil else { return nil }
        world.server.timelineFile.forget()
        readTimelineFile()
        return nil
    }
}
