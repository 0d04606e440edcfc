import ClusterModel

/// `primary_start_timeout`: how long a leader whose PostgreSQL has crashed keeps the leader key while another member could lead.
///
/// The recovery after a crash is the only work that is ended although it makes progress. ``Standstill`` limits all other work.
enum PrimaryStartTimeout {
    /// PostgreSQL recovers from a crash. Nil if it has not crashed, or if the leader stays.
    static func recovering(_ world: World, _ facts: [Fact] = []) -> Verdict? {
        guard let crashed = world.server.crashedSince else { return nil }
        let limit = world.settings.primaryStartTimeout
        let facts =
            facts + [
                Fact("since_ms", milliseconds: world.now - crashed),
                Fact("primary_start_timeout_ms", milliseconds: limit),
            ]
        if let last = world.crashFailover {
            return world.later(crashed + limit)
                ?? Verdict(
                    "primary.recoversInPlace", .warning,
                    "recovering in place despite primary_start_timeout: the failover after the crash of \(last.member) has not helped",
                    facts + [Fact("failover_at", last.at.iso8601(fractionDigits: 0))])
        }
        let what =
            limit == .zero
            ? "PostgreSQL crashed and primary_start_timeout is 0"
            : "PostgreSQL did not come back within primary_start_timeout"
        return StepDown(.slowRecovery, at: crashed + limit).decide(
            "primary.giveWay", what, despite: "the crash recovery has exceeded primary_start_timeout", facts, world)
    }

    /// PostgreSQL is down.
    static func down(_ world: World, _ facts: [Fact]) -> Verdict? {
        // A standby that does not start has not crashed, and keeps the cluster without a primary all the same.
        if world.jobs.failures >= 3, world.server.crashedSince != nil || world.jobs.failedState == .startFailed {
            return StepDown(.crashLoop).decide(
                "primary.crashLoop", "PostgreSQL failed to start \(world.jobs.failures) times",
                facts + [Fact("failure", world.jobs.lastFailure)], world)
        }
        guard world.server.crashedSince != nil, world.crashFailover == nil else { return nil }
        // If a restart does not cure the crash, there is no reason to wait for the timeout while others could lead.
        if world.server.crashes.count >= 4 {
            return StepDown(.slowRecovery).decide(
                "primary.crashLoop", "PostgreSQL crashed \(world.server.crashes.count) times within a minute",
                facts + [Fact("crashes", number: world.server.crashes.count)], world)
        }
        return recovering(world, facts)
    }
}

extension World {
    /// Whether this leader's PostgreSQL has crashed, and recovers as a standby.
    var recoversBeforePromotion: Bool {
        term != nil && server.crashedSince != nil && !server.mayAcknowledge && !isStandbyCluster && !isPaused
    }

    /// The failover for a crash that keeps the next crash from causing another.
    var crashFailover: CrashFailover? { view?.crashFailover(at: wall) }

    /// The key `status` with which a leader whose PostgreSQL has crashed releases the leader key.
    var statusAfterCrash: ClusterStatus? {
        guard server.crashedSince != nil, !isPaused, var status = view?.status else { return nil }
        status.crashFailover = CrashFailover(member: me, at: wall)
        return status
    }
}
