import ClusterModel

/// Data that has to be rewound or copied again, and timelines that exist twice.
extension HAMachine {
    /// Data that is not a part of the cluster's history.
    mutating func carryOutRejoin(_ intention: Intention) -> Bool {
        switch intention {
        case .stopDiverged(let fence):
            world.rejoin.noteDiverged(from: fence, on: world.dataTimeline, leaderTimeline: world.leaderTimeline)
            start(.stop(.fast))
        case .copyAgain(let why, let isBehind):
            world.rejoin.copyAgain(because: why, isBehind: isBehind)
            return true
        case .demote(let relation):
            switch relation {
            case .fits: break
            case .diverged:
                if let term = world.term { world.rejoin.noteDiverged(from: term.fence, on: world.dataTimeline) }
            case .twin: noteTwin(world.sample?.timeline)
            }
            start(.demote)
        case .stopTwin(let timeline):
            noteTwin(timeline)
            start(.stop(.fast))
        case .stopForked:
            noteForked(true)
            start(.stop(.fast))
        case .stopPromoted(let timeline):
            // The stop ends the term. The next leader may be on this timeline, and the remote cluster's may begin at the
            // same position, so that only the record tells them apart.
            if world.view?.promotions.records[timeline]?.origin != .remote { disown(timeline, isMade: false) }
            stopServer(.immediate)
        case .disown(let timeline): disown(timeline, isMade: true)
        case .seekRewindTurn(let isClaimed): seekRewindTurn(isClaimed: isClaimed)
        case .avoidUpstream(let name):
            world.server.receiving.avoid(name, under: world.view?.leader?.fence)
            return true
        default: break
        }
        return false
    }

    /// The old data may be the only data that is left, so it goes before there is a copy only if another member serves.
    mutating func copyLacksRoom(_ id: RequestID, _ missing: String, isReady: Bool) {
        var refusal = world.whyOldDataStays
        if let running = world.job, !running.isCancelling, case .clone = running.job {
        } else {
            refusal = "the old data is kept because the copy was cancelled"
        }
        if let refusal {
            record("clone.keepOldData", .warning, "\(missing); \(refusal)")
            if world.mayRemoveOldDataForRoom {
                world.rejoin.needsOldData(
                    world.syncInForce.hasVoter(world.me) ? .asVoter : .untilLeaderServes)
            }
        } else if isReady {
            record("clone.removeOldData", .warning, "removing the old data before there is a copy: \(missing)")
        }
        emit(.answerCopy(id, refusal: refusal))
    }

    /// A member that waits for disk space tries again when it has more. pg_rewind comes first again: it may have failed only
    /// because the disk was full, and it needs much less space and time than a copy.
    mutating func retryIfSpaceWasFreed(_ spaces: [FreeSpace]) {
        guard world.job == nil, world.rejoin.findsSpace(spaces, at: world.now), !world.isServerUp else { return }
        world.jobs.forgetFailures()
        // As when the leader is lost, a standby cluster's data still differs from the remote cluster's.
        if !world.isStandbyCluster { world.rejoin.forgetFailedRewind() }
    }

    /// Rewinding does not help, so the next job is a copy.
    mutating func giveUpRewinding(because why: String, isDamaged: Bool = false) {
        record("rejoin.giveUpRewind", .warning, "this member must be reinitialized: \(why)")
        if isDamaged { world.rejoin.damaged(why) } else { world.rejoin.clone(because: why) }
    }

    /// The record is on disk before the data changes.
    mutating func noteIncomplete(_ isIncomplete: Bool) {
        let isNews = world.rejoin.isIncomplete != isIncomplete
        if isNews || isIncomplete { world.rejoin.noteIncomplete(isIncomplete) }
        if isNews { emit(.persistIncomplete(isIncomplete)) }
    }

    /// Looks whether replaced data has everything by now.
    mutating func keepComplete(_ sample: PostgresSample) {
        guard world.rejoin.isIncomplete, world.job == nil else { return }
        // The leader of a standby cluster has no other leader than the remote cluster's. The end of an earlier timeline is
        // enough for it: the record never restrains a leader, and its standbys can only get what it has.
        let endOfRemote = world.isStandbyLeader ? sample.receiver?.latestEndLSN : nil
        if let end = world.endOfLeader(sample) ?? endOfRemote, end > .zero { world.rejoin.streams(of: end) }
        if world.rejoin.isComplete(at: sample.position) { noteIncomplete(false) }
    }

    private mutating func noteTwin(_ timeline: Timeline?) {
        guard let timeline else { return }
        world.rejoin.noteTwin(timeline)
        emit(.persistTwin(timeline))
    }

    /// - Parameter isMade: whether the remote cluster is known to have a timeline with this number.
    private mutating func disown(_ timeline: Timeline, isMade: Bool) {
        guard let view = world.view, let term = world.term, !world.store.isCommitting(.record(.history)),
            world.now >= world.upkeep.nextAt
        else { return }
        var promotions = view.promotions
        promotions.records[timeline] = .remote
        promotions.records[timeline]?.isMade = isMade
        commit(ClusterChange(if: world.leaderIsOurs(term.fence), [.putPromotions(promotions)]), .record(.history))
    }
}
