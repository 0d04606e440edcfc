package import ClusterModel

/// Operators start and cancel a rolling restart on any member. ``RollingRestartRules`` carries it out.
extension HAMachine {
    /// Returns the answer if it is known at once; nil if the request waits for the store.
    mutating func requestRollingRestart(_ wanted: RollingRestartRecord.Request, _ id: RequestID) -> OperatorAnswer? {
        guard let view = world.view, world.store.facts != nil else {
            return OperatorAnswer(.unavailable, "the store is not available")
        }
        if view.rollingRestart?.isActive == true {
            return OperatorAnswer(
                .conflict, "another rolling restart is running or scheduled; `matriarch flush restart` cancels it")
        }
        if let name = wanted.members.first(where: { view.member($0) == nil }) {
            return OperatorAnswer(.conditionsNotMet, "'\(name.prefix(80))' is not a member of this cluster")
        }
        let involved = view.members.filter {
            wanted.members.isEmpty || wanted.members.contains($0.name) || $0.name == view.leader?.name
        }
        if let why = RollingRestartPlan.refusal(of: involved, view.configuration ?? JSONObject()) {
            return OperatorAnswer(.conditionsNotMet, why)
        }
        // A restore may have ended by the scheduled time.
        let ignored: ClusterOperation? = wanted.scheduledAt == nil ? nil : .restore
        if let why = ClusterOperation.rollingRestart.obstacle(among: world.operations, ignoring: ignored) {
            return OperatorAnswer(.conditionsNotMet, why)
        }
        let record = RollingRestartRecord(
            id: String(world.random, radix: 16), wanted, after: view.rollingRestart, at: world.wall)
        write(
            .putRollingRestart(record), if: [.rollingRestartVersion(view.rollingRestartVersion)],
            for: .rollingRestart(wanted), id)
        return nil
    }

    /// Stops a rolling restart that is running, so that it can be continued later. Any other record is removed.
    mutating func cancelRollingRestart(_ id: RequestID) -> OperatorAnswer? {
        guard let view = world.view, let record = view.rollingRestart else {
            return OperatorAnswer(.notFound, "there is no rolling restart")
        }
        let stopped = record.stopped("it was cancelled; run the command again to continue", at: world.wall)
        write(
            .putRollingRestart(record.state == .running ? stopped : nil),
            if: [.rollingRestartVersion(view.rollingRestartVersion)], for: .cancelRollingRestart, id)
        return nil
    }

    /// Keeps what the leader knows of the members up to date while a rolling restart needs it.
    mutating func keepRollingRestart() -> Instant? {
        // The next server starts from the installed programs.
        if !world.isServerUp { world.outdatedPrograms.removeAll(where: \.isReplacedByRestart) }
        guard world.term != nil, let record = world.view?.rollingRestart, record.isActive else { return nil }
        if record.state == .waiting, world.wall < record.since { return world.instant(of: record.since) }
        // A switchover has its own questions, and clients may be waiting for it.
        guard world.handover == nil else { return nil }
        if world.now >= world.upkeep.nextRollingPollAt {
            world.upkeep.polledRollingRestart(nextAt: world.now + RollingRestartRules.pollInterval)
            world.store.reads.want()
            world.server.samples.due(at: world.now)
            askPeers()
        }
        return world.upkeep.nextRollingPollAt
    }
}

extension RollingRestartRecord {
    /// For how long a new request continues a rolling restart that has stopped, instead of restarting its members again.
    static let continuesStopped: Duration = .seconds(86_400)
    /// The same for one that is complete. A command that was interrupted may be run again after the cluster has finished.
    static let continuesDone: Duration = .seconds(3600)

    /// The record of a new request, which continues the last rolling restart if that is recent.
    package init(id: String, _ request: Request, after last: RollingRestartRecord?, at now: WallTime) {
        self.init(id: id, request, at: now)
        guard let last else { return }
        let limit = last.state == .done ? Self.continuesDone : Self.continuesStopped
        if (request.scheduledAt ?? now) - last.changedAt < limit { servers = last.servers }
    }
}
