import ClusterModel

/// When a new agent may replace this one while PostgreSQL keeps running.
///
/// The new agent resumes the session and the term, as it does after a crash, so a replacement is safe at any time. These
/// rules choose a moment at which it also interrupts nothing.
enum AgentUpgradeRules {
    /// The least time that a leader's new agent is given to start and to renew the lease.
    static let leastLease: Duration = .seconds(3)

    /// What the member is doing that a new agent would interrupt or forget.
    static func work(_ world: World) -> String? {
        if world.stopping.isAsked { return "the agent is shutting down" }
        if let job = world.job { return "a job is running: \(job.job.name)" }
        if let why = ClusterOperation.agentUpgrade.obstacle(among: world.operations) { return why }
        if !world.requests.pending.isEmpty || !world.requests.deferred.isEmpty {
            return "an operator's request is in progress"
        }
        if world.requests.restart != nil {
            return
                "a restart is scheduled, which the new agent would not perform; cancel it with `matriarch flush MEMBER restart`"
        }
        if world.backupDuty.isRunning, let run = world.backupDuty.own { return "\(run.title) is running" }
        return world.archive.report.isBackupRunning ? "a base backup is running" : nil
    }

    /// Why the new agent might not be able to continue where this one ends.
    static func risk(_ world: World) -> String? {
        guard world.isServerUp, world.sample != nil else { return "PostgreSQL is not running, or does not respond" }
        guard world.guardian.isReady else { return "the guard is not connected" }
        // The kernel does not replace a program while one of its threads waits for a disk.
        for case .writeHangs(let path) in world.health.report.findings.map(\.trouble) {
            return "a write to the file system of \(path) does not complete"
        }
        if world.failsafe.isActive || world.namedGrant != nil { return "the cluster is running in failsafe mode" }
        guard world.view != nil, world.store.facts != nil, world.store.trouble == nil else {
            return world.store.condition
        }
        guard let deadlines = world.term?.deadlines else { return nil }
        let needed = max(leastLease, deadlines.granted / 3)
        if deadlines.finish - world.now >= needed { return nil }
        return "less than \(needed.milliseconds) ms of the lease are left; if this persists, raise ttl"
    }
}

extension HAMachine {
    /// Why a new agent should not replace this one now; nil if it may. The cluster must be paused, or this member must be
    /// leading or streaming with nothing else to do.
    package var obstacleToAgentUpgrade: String? {
        if let why = AgentUpgradeRules.work(world) ?? AgentUpgradeRules.risk(world) { return why }
        guard let standing, !standing.isQuiet, !world.isPaused else { return nil }
        return standing.text
    }
}

extension AgentStatus {
    /// Whether an agent that started beside a running server knows enough to answer health checks correctly.
    package var knowsRole: Bool {
        guard peer.state == .running, sample != nil else { return false }
        return leaderUntil != nil || view.map { $0.leader?.name != peer.name } ?? false
    }
}
