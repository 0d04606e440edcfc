import ClusterModel

/// A long job is running. May it go on?
enum JobRules {
    static func running(_ world: World) -> Verdict? {
        guard let running = world.job else { return nil }
        let name = running.job.name
        if running.isCancelling { return .wait("job.cancelling", "cancelling: \(name)") }
        switch running.job {
        case .promote(let fence, _, _), .start(.primary(let fence)), .restart(.primary(let fence)):
            if world.term?.fence != fence, world.handover == nil { return termOver(name) }
            return becomingPrimary(world, running)
        // The leader's crash recovery has its limit also if a promotion is to follow it.
        case .start(.standby) where world.recoversBeforePromotion:
            let limit = PrimaryStartTimeout.recovering(world)
            if limit != nil { return limit.otherwise(.wait("job.running", "in progress: \(name)")) }
        case .prePromote, .postBootstrap:
            if world.term == nil { return termOver(name) }
        case .clone(let source, _):
            if let source, let verdict = sourceChanged(world, source, name) { return verdict }
        case .rewind(let source):
            if let verdict = sourceChanged(world, source, name) { return verdict }
        // The handover goes on while PostgreSQL waits for its standbys and its archiver.
        case .stop where world.handover != nil && world.server.shutDown != nil: return nil
        case .start(.standby), .restart(.standby), .stop, .demote, .follow, .reload, .nameStandbys, .switchArchive,
            .bootstrap, .discardBootstrap, .checkRestore, .installRestore:
            break
        }
        let facts = running.progress.map { [Fact("progress", .object($0))] } ?? []
        let slowAt = Self.slowAt(running)
        if let slowAt, world.now >= slowAt {
            return Verdict(
                "job.slow", .warning,
                "in progress for over \(slowAfter.milliseconds / 60_000) minutes without a sign of progress: \(name). "
                    + "Check PostgreSQL's log and the disks", facts)
        }
        return .wait("job.running", "in progress: \(name)", facts, until: slowAt)
    }

    private static func becomingPrimary(_ world: World, _ running: RunningJob) -> Verdict? {
        let limit =
            if case .promote = running.job {
                Standstill.promoting(world, running).otherwise(RecoveryRules.promotion(world))
            } else {
                Standstill.starting(world, running)
            }
        return limit.otherwise(.wait("job.running", "in progress: \(running.job.name)"))
    }

    /// The stopped data is being read again. The limit is for a disk that does not respond.
    static func rereading(_ world: World) -> Verdict? {
        guard let limit = world.server.rereadSince.map({ $0 + .seconds(3) }), world.now < limit else { return nil }
        return .wait("postgres.unknown", "checking the data directory after the pause", until: limit)
    }

    /// The answer of a rule that would start a job during the pause after a failure; nil if that pause is over.
    static func backoff(_ world: World, _ facts: [Fact] = []) -> Verdict? {
        guard world.now < world.jobs.nextAt else { return nil }
        return .wait(
            "job.backoff", "waiting before the next attempt", facts + [Fact("failure", world.jobs.lastFailure)],
            until: world.jobs.nextAt)
    }

    /// Jobs that change no data take seconds, if disks and scripts answer.
    private static let slowAfter: Duration = .seconds(300)

    private static func slowAt(_ running: RunningJob) -> Instant? {
        switch running.job {
        case .bootstrap, .postBootstrap, .clone, .rewind: nil
        default: (running.progressedAt ?? running.since) + slowAfter
        }
    }

    /// The source led in the term that was noted. In another term everything has to be judged again.
    private static func sourceChanged(_ world: World, _ source: UpstreamTarget, _ name: String) -> Verdict? {
        guard let fence = source.fence, let leader = world.view?.leader, leader.fence != fence,
            leader.name != source.name
        else { return nil }
        return Verdict(
            "job.sourceChanged", .action, "cancelling because the leader has changed: \(name)",
            [Fact("leader", leader.name)], .cancelJob)
    }

    private static func termOver(_ name: String) -> Verdict {
        Verdict(
            "job.termOver", .warning, "cancelling because this member is no longer the leader: \(name)", [], .cancelJob)
    }
}
