import ClusterModel

/// Shows on which timeline a standby has replayed its WAL.
///
/// Without a WAL receiver, a sample may have its timeline from `pg_control`, which lags until the next restartpoint. WAL of a newer
/// timeline then looks like WAL beyond the end of the old one. `CHECKPOINT` brings the file up to date.
struct TimelineProof: Hashable, Sendable {
    private(set) var inFlight: EffectID?
    /// What had been replayed when the last checkpoint was requested.
    private var position = LSN.zero
    /// When that checkpoint had succeeded.
    private var endedAt: Instant = .distantFuture
    private(set) var nextAt: Instant = .distantPast

    /// Whether the sample proves that the standby has replayed WAL of the sample's timeline beyond this position.
    func shows(_ sample: PostgresSample, beyond end: LSN) -> Bool { sample.takenAt > endedAt && position > end }

    /// Whether another checkpoint is needed to decide that.
    func isNeeded(_ sample: PostgresSample, beyond end: LSN) -> Bool {
        sample.replayLSN ?? .zero > end && (position <= end || endedAt == .distantFuture)
    }

    mutating func begin(_ id: EffectID, at sample: PostgresSample) {
        inFlight = id
        position = sample.replayLSN ?? .zero
        endedAt = .distantFuture
    }

    mutating func end(succeeded: Bool, at now: Instant, pause: Duration) {
        inFlight = nil
        if succeeded { endedAt = now } else { nextAt = now + pause }
    }
}

extension World {
    /// While no leader responds: where the sample's timeline has ended according to the store, if this standby has replayed more and
    /// no checkpoint has confirmed that timeline. It may really be on the next one, with commits that no other member has.
    var unprovenTimelineEnd: LSN? {
        if let leader = view?.leader, !peers.isUnreachable(leader.name) { return nil }
        guard let sample, let end = end(of: sample.timeline), sample.replayLSN ?? .zero > end
        else { return nil }
        return server.receiving.proof.shows(sample, beyond: end) ? nil : end
    }
}

extension HAMachine {
    /// Requests a checkpoint on a standby that seems to be beyond the end of its timeline. Returns the next deadline.
    mutating func keepTimelineProof() -> Instant? {
        let receiving = world.server.receiving
        let proof = world.server.receiving.proof
        // In a standby cluster, a member may still stream from its former upstream while it compares its data with the next one's.
        guard
            receiving.notStreamingSince != nil || world.isStandbyLeader || world.unverifiedTimeline != nil
                || world.unprovenTimelineEnd != nil,
            proof.inFlight == nil,
            world.isRunningStandby, world.job == nil, !world.isPaused, !world.stopping.isAsked,
            let sample = world.sample
        else { return nil }
        var ends = [receiving.check.end(of: sample.timeline), world.unprovenTimelineEnd].compactMap(\.self)
        if case .beyond(_, let end)? = world.divergence(of: sample) { ends.append(end) }
        guard ends.contains(where: { proof.isNeeded(sample, beyond: $0) }) else { return nil }
        if world.now < proof.nextAt { return proof.nextAt }
        let id = newID()
        world.server.receiving.proof.begin(id, at: sample)
        emit(.checkpoint(id))
        return nil
    }

    mutating func checkpointedForTimeline(_ id: EffectID, _ succeeded: Bool) {
        guard world.server.receiving.proof.inFlight == id else { return }
        world.server.receiving.proof.end(succeeded: succeeded, at: world.now, pause: world.settings.loopWait)
        world.server.samples.hurry(at: world.now + .milliseconds(1))
    }
}
