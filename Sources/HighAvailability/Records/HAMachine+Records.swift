import ClusterModel

/// The leader's part in the upkeep of the keys that all members read.
extension HAMachine {
    mutating func keepRecords() {
        // What a migration has copied must stay as it is.
        guard let term = world.term, world.isLeaderKeyOurs, let view = world.view, let sample = world.sample,
            !sample.isInRecovery || world.isStandbyLeader, world.isServerUp, !world.isGivingWay,
            world.migration?.copied == nil,
            !world.isMakingCluster
        else { return }
        guard world.now >= world.upkeep.nextAt else { return wake(at: world.upkeep.nextAt) }
        // A view from before our last change would have us repeat it.
        guard view.requestedAt >= world.upkeep.viewsCountFrom else { return }
        let leading = LeaderRecord.Leading(term: term, view: view, sample: sample)
        keep(.identifier, leading)
        keep(.configuration, leading)
        let isPrimary = !sample.isInRecovery
        if isPrimary { keepCheckpoint() }
        world.failsafe.settleLists(at: view.failsafeVersion)
        keep(.failsafe, leading)
        keep(.lostKeys, leading)
        keep(.sync, leading)
        if isPrimary { keepSynchronous(leading) }
        keepTimelineFile(sample)
        if isPrimary { correctMarker(term, sample) }
        keep(.history, leading)
        keep(.status, leading)
    }

    private mutating func keep(_ record: LeaderRecord, _ leading: LeaderRecord.Leading) {
        if world.store.isCommitting(.record(record)) { return }
        switch record.plan(world, leading) {
        case .upToDate:
            if record == .lostKeys { world.rollback.end() }
        case .later(let instant): wake(at: instant)
        case .write(let change, let why):
            if record == .failsafe, case .putFailsafe(let stored)? = change.writes.first {
                world.failsafe.write(FailsafeList(stored: stored), over: leading.view.failsafeVersion)
                // The next instance must know of each list that may be in the store.
                saveLeadership()
                guard world.grants.isOnDisk else { return }
            }
            if let why { self.record(why) }
            if case .putSync(let state)? = change.writes.first { world.synchrony.elects(state) }
            if record == .status, case .putStatus(let status)? = change.writes.first {
                // The view shows it at once.
                world.store.expect(status)
                world.upkeep.wroteStatus(nextAt: world.now + world.settings.loopWait)
            }
            commit(change, .record(record))
        }
    }

    /// The history in the store comes from the primary's own file.
    mutating func keepTimelineFile(_ sample: PostgresSample) {
        let file = world.server.timelineFile
        guard sample.timeline.number > 1, file.history?.currentTimeline != sample.timeline else { return }
        if world.now < file.nextAt { return wake(at: file.nextAt) }
        guard file.inFlight == nil else { return }
        world.server.timelineFile.forget()
        readTimelineFile()
    }
}
