import ClusterModel
import HighAvailability

/// Jobs that create or replace a data directory.
extension SimulatedCluster {
    func runBootstrap(_ node: SimulatedMember, _ id: EffectID, _ later: @escaping Later) {
        let make = { [unowned self, unowned node] in
            node.postgres = self.fresh(node.postgres)
            node.postgres.identifier = "70000000000000\(self.random.next() % 100_000)"
        }
        // The data exists before the job ends, so an agent that dies in between leaves it behind.
        let isEarly = node.settings.hasPostBootstrap
        if isEarly { later(.milliseconds(200), make) }
        later(.milliseconds(300)) { [unowned self] in
            if !isEarly { make() }
            self.end(node, id, node.postgres.control.map(JobEnd.made) ?? .failed("no data"))
        }
    }

    func runPostBootstrap(_ node: SimulatedMember, _ id: EffectID, _ later: @escaping Later) {
        later(node.postgres.scriptTakes) { [unowned self] in
            guard node.canAcknowledge else { return self.end(node, id, .failed("PostgreSQL does not answer")) }
            if node.postgres.scriptFailures > 0 {
                node.postgres.scriptFailures -= 1
                return self.end(node, id, .failed("post_bootstrap exited with status 1"))
            }
            node.postgres.isPrepared = true
            self.end(node, id, .done)
        }
    }

    func runCopy(
        _ node: SimulatedMember, _ id: EffectID, _ target: UpstreamTarget?, _ takes: Duration, isRewind: Bool,
        _ later: @escaping Later
    ) {
        // A copy waits for the records that were queued before it.
        later(max(takes, node.stateDisk.freeAt - now)) { [unowned self] in
            guard let target else { return self.end(node, id, .failed("there is no backup")) }
            if let planned = isRewind ? node.postgres.rewindEnd : node.postgres.cloneEnd {
                return self.end(node, id, planned)
            }
            guard let source = self.member(target.name), source.postgres.run?.isReady == true, !source.isServerFrozen,
                source.takesConnections, !source.isDiskBroken, self.reachable(node, source),
                !isRewind || source.postgres.isWritable || self.remote != nil
            else {
                let why = "\(target.name) does not answer"
                return self.end(node, id, isRewind ? .noSource(why) : .failed(why))
            }
            // As before PostgreSQL 14.
            if isRewind, !source.postgres.isWritable { return self.end(node, id, .failed("the source is a standby")) }
            if node.postgres.run != nil {
                self.complain("\(node.name): \(isRewind ? "rewind" : "clone") while its server runs")
            }
            if source.settings.hasPostBootstrap, !source.postgres.isPrepared {
                self.complain("\(node.name): copies \(source.name) before its bootstrap has ended")
            }
            // The job finds a restore in the history files, even if the member's view of the store is older.
            if isRewind, self.lacksRestore(node) != self.lacksRestore(source) {
                return self.end(node, id, .needsClone("an in-place restore lies between this data and the leader's"))
            }
            if !isRewind, node.postgres.lacksRoom, node.postgres.identifier != nil {
                return self.askForRoom(node, id, source, later)
            }
            self.keepUnarchivedWAL(node, source: source, isRewind: isRewind)
            node.postgres.copy(source.postgres)
            if !isRewind { node.postgres.loseEnd() }
            self.end(node, id, node.postgres.control.map(JobEnd.made) ?? .failed("no data"))
        }
    }

    /// Asks as the runtime does: before the work that a copy needs, and again when only the old data is in the way.
    private func askForRoom(
        _ node: SimulatedMember, _ id: EffectID, _ source: SimulatedMember, isReady: Bool = false,
        _ later: @escaping Later
    ) {
        lastRequest += 1
        let question = RequestID(lastRequest)
        var failure = CopyFailure("the new copy does not fit")
        failure.lacksRoom = true
        node.copyQuestions[question] = { [unowned self, unowned node, unowned source] refusal in
            if let refusal {
                failure.text += "; \(refusal)"
                return self.end(node, id, isReady ? .failed(failure.text) : .noCopy(failure))
            }
            guard isReady else {
                return later(.milliseconds(100)) { self.askForRoom(node, id, source, isReady: true, later) }
            }
            if let job = node.job?.job { self.judgeDestruction(node, job) }
            node.postgres.removeData()
            later(.milliseconds(500)) {
                guard source.postgres.run?.isReady == true, self.reachable(node, source) else {
                    failure = CopyFailure("\(source.name) does not answer")
                    failure.isDataGone = true
                    return self.end(node, id, .noCopy(failure))
                }
                node.postgres.copy(source.postgres)
                self.end(node, id, node.postgres.control.map(JobEnd.made) ?? .failed("no data"))
            }
        }
        deliverInOrder(node, .copyLacksRoom(question, failure.text, isReady: isReady))
    }

    func fresh(_ before: ModelPostgres) -> ModelPostgres {
        var made = ModelPostgres()
        made.startTakes = before.startTakes
        made.stopTakes = before.stopTakes
        made.promoteTakes = before.promoteTakes
        made.scriptFailures = before.scriptFailures
        made.scriptTakes = before.scriptTakes
        made.walKept = before.walKept
        if before.standbySlots != nil {
            made.version = before.version
            made.standbySlots = ModelStandbySlots()
        }
        made.branch.number = newBranch()
        return made
    }
}
