import ClusterModel

/// A standby that cannot get past the switchpoint of the leader's timeline until the archive has that timeline's first segment.
///
/// Either it has read the beginning of a record that the former primary never completed, and asks the leader for the rest. Or it
/// needs a segment that a promotion has renamed to `.partial`, which no WAL sender reads. The standby says so in its key, and the
/// leader completes the segment. Once that is archived, a restart makes the standby read the record again.
enum StuckStandby {
    /// How long PostgreSQL must have waited in vain. It tries every 5 s.
    static let patience: Duration = .seconds(8)
    /// How long the leader gets to archive the segment if it keeps no record of that, as with `archive_mode = always`.
    private static let archivingTime: Duration = .seconds(30)

    static func restart(_ world: World, _ facts: [Fact]) -> Verdict? {
        guard let switchpoint = world.unreachedSwitchpoint, let timeline = world.leaderTimeline,
            world.segmentRemedy.restartedFor != timeline, case .some(let upstream?) = world.server.receiving.upstream,
            // It has asked for a position behind the torn record. Otherwise it finds the segment by itself.
            world.sample?.receiveLSN ?? .zero > switchpoint
        else { return nil }
        let isArchived = world.view?.status?.archive.map {
            $0.timeline == timeline && $0.archived.contains(switchpoint)
        }
        guard isArchived ?? world.hasWaitedForWAL(patience + archivingTime) else { return nil }
        return JobRules.backoff(world)
            ?? Verdict(
                "follow.tornRecord", .warning,
                "restarting this standby, which waits for the rest of a WAL record that the former primary has not completed",
                facts, .startJob(.restart(.standby(upstream))))
    }
}

/// Each half of the remedy is applied once for a timeline. A switch that has failed is repeated, because the segment is still owed.
struct SegmentRemedy: Hashable, Sendable {
    var nextSwitchAt = Instant.distantPast
    var restartedFor: Timeline?
}

extension World {
    /// The next switchpoint in the leader's history, if this standby is stuck before it although its upstream runs and admits it.
    var unreachedSwitchpoint: LSN? {
        let receiving = server.receiving
        guard hasWaitedForWAL(StuckStandby.patience), isRunningStandby, let sample, sample.hasRestoreCommand,
            !isPaused, !isStandbyCluster, !sample.isReplayPaused, sample.replayWait == nil, runningLeader != nil,
            case .some(let upstream?) = receiving.upstream, case .facts? = receiving.check.answer(of: upstream)
        else { return nil }
        return leadersHistory?.rows.map(\.switchLSN).first { sample.replayLSN ?? .zero <= $0 }
    }

    fileprivate func hasWaitedForWAL(_ time: Duration) -> Bool {
        let receiving = server.receiving
        return receiving.notStreamingSince.map { receiving.idleAt >= max($0, receiving.standsSince) + time } ?? false
    }

    /// Whether this leader still writes the first segment of its timeline, while not all other members stream from it.
    var mayOweSegment: Bool {
        guard isRunningPrimary, term != nil, !isPaused, let sample, sample.archiveMode != .off,
            let data = archiveLedger.survey,
            data.history.timeline == sample.timeline, !data.history.steps.isEmpty,
            data.segmentStart(sample.position) == data.timelineStart
        else { return false }
        return otherMembers.contains { $0.isStuck || $0.replicationState != .streaming }
            || sample.senders.count < otherMembers.count
    }
}

extension HAMachine {
    mutating func keepSegmentRemedy() {
        if case .restart? = world.job?.job, lastVerdict?.rule == "follow.tornRecord" {
            world.segmentRemedy.restartedFor = world.leaderTimeline
        }
        guard world.mayOweSegment, world.job == nil, world.handover == nil,
            world.sample?.takenAt ?? .distantPast > world.segmentRemedy.nextSwitchAt,
            let member = world.otherMembers.first(where: \.isStuck)
        else { return }
        world.segmentRemedy.nextSwitchAt = world.now + .seconds(15)
        record(
            "archive.switch", .action,
            "switching to a new WAL segment, because \(member.name) needs this one from the archive")
        emit(.switchWAL)
    }
}
