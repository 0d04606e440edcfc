import ClusterModel

/// What operators ask for, from the REST API.
extension HAMachine {
    mutating func answer(_ id: RequestID, _ answer: OperatorAnswer) {
        emit(.answer(id, answer))
        world.requests.remove(id)
    }

    /// A request waits for a new view if its answer may depend on that, and if one can be had.
    mutating func asked(_ request: OperatorRequest, _ id: RequestID) {
        record("operator.asked", .action, "operator request: \(request.name)", describe(request))
        guard world.store.facts != nil, world.view != nil, !world.isViewFresh || needsNewView(request) else {
            return handle(request, id)
        }
        var pending = pendingRequest(id, request)
        pending.deadline = world.now + OperatorRequests.viewLimit
        world.requests.postpone(pending)
        world.store.reads.want()
    }

    /// The store does not notify about all keys, so a view may be minutes old. That must neither refuse a request, nor hide an
    /// operation that excludes it.
    private func needsNewView(_ request: OperatorRequest) -> Bool {
        switch request {
        case .restore, .rollingRestart, .migrate: return true
        case .prepareMigration, .forgetMigration, .restart, .cancelRestart, .cancelReinitialization: return false
        default: return world.store.trouble == nil && refusalByView(of: request) != nil
        }
    }

    /// How the present view would have the request refused. Changes nothing.
    func refusalByView(of request: OperatorRequest) -> OperatorAnswer? {
        var trial = self
        return trial.begin(request, RequestID(0)).flatMap {
            [.conditionsNotMet, .notFound].contains($0.code) ? $0 : nil
        }
    }

    mutating func handle(_ request: OperatorRequest, _ id: RequestID) {
        if let answer = begin(request, id) { emit(.answer(id, answer)) }
    }

    /// Returns the answer if it is known at once; nil if the request waits for the store or a job.
    private mutating func begin(_ request: OperatorRequest, _ id: RequestID) -> OperatorAnswer? {
        switch request {
        case .switchover(let leader, let candidate, let scheduledAt):
            if leader == nil {
                return OperatorAnswer(.badRequest, "Switchover could be performed only from a specific leader")
            }
            return ask(id, request, FailoverRequest(leader: leader, candidate: candidate, scheduledAt: scheduledAt))
        case .switchoverToZone(let leader, let zone, let scheduledAt):
            var wanted = FailoverRequest(leader: leader, scheduledAt: scheduledAt)
            wanted.zone = zone
            return ask(id, .switchover(leader: leader, candidate: nil, scheduledAt: scheduledAt), wanted)
        case .failover(let candidate):
            guard candidate != nil else {
                return OperatorAnswer(.badRequest, "Failover could be performed only to a specific candidate")
            }
            return ask(id, request, FailoverRequest(candidate: candidate))
        case .failoverWithoutOthers(let candidate):
            var wanted = FailoverRequest(candidate: candidate)
            wanted.areOthersDown = true
            return ask(id, .failover(candidate: candidate), wanted)
        case .cancelSwitchover:
            guard let view = world.view, view.failover?.scheduledAt != nil else {
                return OperatorAnswer(.notFound, "no switchover is scheduled")
            }
            write(.putFailover(nil), if: [.failoverVersion(view.failoverVersion)], for: request, id)
        case .restart(let restart): return self.restart(id, restart)
        case .cancelRestart:
            if world.requests.restart == nil { return OperatorAnswer(.notFound, "no restarts are scheduled") }
            world.requests.dropRestart()
            world.publication.outdate()
            return OperatorAnswer(.done, "scheduled restart deleted")
        case .rollingRestart(let wanted): return requestRollingRestart(wanted, id)
        case .cancelRollingRestart: return cancelRollingRestart(id)
        case .dismissSlotWarning(let slot): return dismissWarning(about: slot, id)
        case .removeMember(let name): return removeMember(name, id)
        case .reinitialize(let force, let fromLeader):
            return reinitialize(force: force, fromLeader: fromLeader)
        case .cancelReinitialization: return cancelReinitialization()
        case .patchConfiguration(let patch):
            guard let view = world.view, let configuration = view.configuration else {
                return OperatorAnswer(.unavailable, "the dynamic configuration is not available")
            }
            guard let merged = merged(configuration, patch) else {
                return OperatorAnswer(.badRequest, ConfigurationSize.refusal)
            }
            if JSONValue.object(merged).isLooselyEqual(to: .object(configuration)) {
                return OperatorAnswer(.done, "", document: .object(configuration))
            }
            if let refusal = refusal(from: configuration, to: merged) { return refusal }
            return store(merged, for: request, id)
        case .prepareMigration(let next):
            let answer = MigrationRules.preparation(world, next)
            if !answer.isSuccess { record("migration.notPrepared", .action, answer.text, [Fact("migration", next.id)]) }
            if answer.isSuccess, !next.isDryRun { world.migrations.beginPreparing(next.id) }
            return answer
        case .forgetMigration(let migration):
            let answer = MigrationRules.forgetting(world, migration)
            if answer.isSuccess { world.migrations.prepare(nil, store: nil) }
            return answer
        case .restore(let request): return handle(request, id)
        case .migrate(let migration): migrate(migration, id)
        case .replaceConfiguration(let replacement):
            let document = DefaultMode.keepingMode(of: world.view?.configuration, in: replacement)
            guard ConfigurationSize.admits(document) else {
                return OperatorAnswer(.badRequest, ConfigurationSize.refusal)
            }
            if let refusal = refusal(from: world.view?.configuration, to: document) { return refusal }
            return store(document, for: request, id)
        }
        return nil
    }

    /// Commits what a request asks for. The request waits for the outcome.
    mutating func write(
        _ write: ClusterWrite, if conditions: [ClusterCondition], for request: OperatorRequest, _ id: RequestID
    ) {
        var pending = pendingRequest(id, request)
        if case .putConfiguration(let document) = write {
            pending.document = .object(document)
            pending.changes = SettingChanges(from: world.view?.configuration ?? [:], to: document)
        }
        if case .putRollingRestart(let record) = write { pending.document = record?.storedValue() }
        if case .putFailover(let wanted) = write { pending.zone = wanted?.zone }
        pending.commit = commit(ClusterChange(if: conditions, [write]), .request)
        world.requests.add(pending)
    }

    /// The configuration with the patch applied; nil if either is too large.
    private func merged(_ configuration: JSONObject, _ patch: JSONObject) -> JSONObject? {
        guard ConfigurationSize.admits(patch) else { return nil }
        let merged = configuration.merging(patch)
        return ConfigurationSize.admits(merged) ? merged : nil
    }

    /// The answer to a change that has wrong values, before anything is stored.
    private mutating func refusal(from old: JSONObject?, to new: JSONObject) -> OperatorAnswer? {
        guard let refusal = configurationCheck.refusal(from: old, to: new) else { return nil }
        // The complaint may quote a value.
        let isMasked = SettingChanges(from: old ?? [:], to: new).isMasked
        record(
            "operator.refused", .action,
            isMasked ? "The configuration was not changed" : refusal.text.replacing("\n", with: " "))
        return refusal
    }

    func pendingRequest(_ id: RequestID, _ request: OperatorRequest) -> PendingRequest {
        var patience = max(.seconds(10), world.settings.loopWait) * 2
        switch request {
        case .switchover, .failover: patience += world.settings.hookTimeout ?? .zero
        default: break
        }
        return PendingRequest(
            id: id, request: request, deadline: world.now + patience, leader: world.view?.leader?.name)
    }

    func describe(_ request: OperatorRequest) -> [Fact] {
        switch request {
        case .switchover(let leader, let candidate, let at):
            [Fact("from", leader), Fact("to", candidate), Fact("at", at?.iso8601())]
        case .switchoverToZone(let leader, let zone, let at):
            [Fact("from", leader), Fact("zone", zone), Fact("at", at?.iso8601())]
        case .failover(let candidate): [Fact("to", candidate)]
        case .failoverWithoutOthers(let candidate): [Fact("to", candidate), Fact("others_are_down", .bool(true))]
        default: []
        }
    }

    /// Checks a switchover or failover, and writes it to the store for the leader.
    private mutating func ask(
        _ id: RequestID, _ request: OperatorRequest, _ wanted: FailoverRequest
    ) -> OperatorAnswer? {
        if let refusal = SwitchoverRules.refusal(world, wanted) {
            record("operator.refused", .action, refusal.text)
            return refusal
        }
        guard let view = world.view else { return nil }
        write(.putFailover(wanted), if: [.failoverVersion(view.failoverVersion)], for: request, id)
        return nil
    }

    private mutating func restart(_ id: RequestID, _ restart: RestartRequest) -> OperatorAnswer? {
        if let at = restart.scheduledAt {
            if world.isPaused { return OperatorAnswer(.failed, "Can't schedule restart in the paused state") }
            if world.requests.restart != nil {
                return OperatorAnswer(.conflict, "Another restart is already scheduled")
            }
            world.requests.schedule(restart, of: world.sample?.postmasterStartTime)
            world.publication.outdate()
            return OperatorAnswer(.accepted, "Restart scheduled for \(at.iso8601())")
        }
        if let why = RestartRules.conditions(restart, world) {
            return OperatorAnswer(.unavailable, "restart conditions are not satisfied: \(why)")
        }
        // `patronictl` has no other way back. A copy that has not failed is not given up for a restart of all members.
        if world.hasFailedRequestedCopy {
            withdrawCopy()
        } else if let job = world.job, !job.job.onlyWritesSettings {
            return OperatorAnswer(.unavailable, "\(job.job.name) already in progress")
        }
        switch world.server.phase {
        case .up where world.sample != nil || world.isLockedOut: break
        case .up, .unknown:
            return OperatorAnswer(.unavailable, "postgres is still starting")
        case .down(.initialized):
            // Earlier failures do not count against an operator who wants it started now.
            world.server.forgetCrash()
            world.jobs.forgetFailures()
        case .down:
            return OperatorAnswer(.unavailable, "restart failed: there is no data to start PostgreSQL on")
        }
        world.requests.add(pendingRequest(id, .restart(restart)))
        return nil
    }

    private mutating func reinitialize(force: Bool, fromLeader: Bool) -> OperatorAnswer {
        guard let leader = world.view?.leader else {
            return OperatorAnswer(.unavailable, "Cluster has no leader, can not reinitialize")
        }
        if leader.name == world.me {
            return OperatorAnswer(.unavailable, "I am the leader, can not reinitialize")
        }
        if let job = world.job, !force, !job.job.onlyWritesSettings {
            return OperatorAnswer(.unavailable, "\(job.job.name) already in progress")
        }
        cancelJob()
        world.rejoin.reinitialize(fromLeader: fromLeader)
        // In a pause, only what the agent has stopped itself is started again.
        world.server.noteOwnStop(at: world.now)
        world.jobs.forgetFailures()
        world.scripts.forgetMethodFailures()
        return OperatorAnswer(.done, "reinitialize started")
    }

    private mutating func cancelReinitialization() -> OperatorAnswer {
        guard world.rejoin.isCopyRequested else { return OperatorAnswer(.notFound, "no reinitialization is requested") }
        guard world.canKeepOldData else {
            return OperatorAnswer(.conflict, "there is no usable data to return to: this member needs a new copy")
        }
        withdrawCopy()
        return OperatorAnswer(.done, "reinitialize cancelled")
    }

    private mutating func withdrawCopy() {
        if case .clone? = world.job?.job { cancelJob() }
        world.rejoin.withdrawRequest()
        world.jobs.forgetFailures()
        record("reinitialize.cancelled", .action, "the reinitialization is cancelled: returning to the old data")
    }
}

extension World {
    fileprivate var canKeepOldData: Bool { !rejoin.isDamaged && (isServerUp || control != nil) }

    /// A copy needs a leader, and the election may need this member's data or its vote. Only an operator knows whether the data
    /// is good enough for that.
    var remedyForRequestedCopy: String {
        guard rejoin.isCopyRequested, canKeepOldData else { return "" }
        return "; to let it take part in the election with its old data, run `matriarch reinit --cancel \(me)`"
    }

    /// Whether a copy that an operator has requested has failed, and the old data can still start.
    var hasFailedRequestedCopy: Bool { rejoin.isCopyRequested && jobs.failures > 0 && canKeepOldData }
}
