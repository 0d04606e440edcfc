import ClusterModel

/// A standby replays the WAL in `pg_wal` and in the archive before it streams.
///
/// Meanwhile PostgreSQL grants queries `max_standby_archive_delay` anew for each segment, so reports can keep the standby from
/// ever streaming. Once they have blocked replay for long, the agent suspends that delay.
/// PostgreSQL then cancels the queries that conflict, which only it can tell from the others.
package struct CatchUp: Hashable, Sendable {
    /// How long queries have blocked replay since the standby last streamed or had no WAL to replay.
    private(set) var blockedFor = Duration.zero
    /// Whether that has exceeded half of the settings' limit. A wait that is under way keeps the whole limit, so a later change
    /// would come only after the next one had begun.
    private(set) var isDelayUsedUp = false
    private var sampledAt: Instant?
    /// When the setting may be written again.
    private(set) var nextWriteAt = Instant.distantPast

    mutating func note(_ sample: PostgresSample) {
        let elapsed = sample.takenAt - (sampledAt ?? sample.takenAt)
        sampledAt = sample.takenAt
        if !sample.isInRecovery || sample.replicationState == .streaming || sample.isWaitingForWAL
            || sample.replayWait?.cause == .delay
        {
            blockedFor = .zero
            isDelayUsedUp = false
        } else if sample.replayWait?.backends.isEmpty == false {
            blockedFor += elapsed
            if let limit = sample.conflictLimit, blockedFor > limit / 2 { isDelayUsedUp = true }
        }
    }

    mutating func noteWrite(at now: Instant) {
        nextWriteAt = now + .seconds(5)
    }
}

extension World {
    /// Whether jobs write a standby's files with `max_standby_archive_delay = 0`.
    var suspendsArchiveDelay: Bool {
        server.receiving.catchUp.isDelayUsedUp && isRunningStandby && isLedByOther && !isPaused && wantedUpstream != nil
    }
}

extension HAMachine {
    /// Suspends the delay, or restores it. The sample also shows what an earlier instance of the agent has left.
    mutating func keepArchiveDelay() -> Instant? {
        guard world.isRunningStandby, world.job == nil, !world.stopping.isAsked, let sample = world.sample,
            sample.isArchiveDelaySuspended != world.suspendsArchiveDelay,
            let upstream = world.server.receiving.upstream
        else { return nil }
        let due = world.server.receiving.catchUp.nextWriteAt
        guard sample.takenAt >= due else {
            world.server.samples.hurry(at: max(due, world.server.samples.soonest))
            return nil
        }
        if world.suspendsArchiveDelay {
            record(
                "replay.suspendDelay", .warning,
                "queries keep this standby from streaming: suspending max_standby_archive_delay until it has caught up")
        } else {
            record("replay.restoreDelay", .action, "restoring max_standby_archive_delay")
        }
        world.server.receiving.catchUp.noteWrite(at: world.now)
        start(.switchArchive(.standby(upstream)))
        return nil
    }
}
