package import ClusterModel
import HighAvailability

/// Segments, their status files and the archiver, in clusters that have ``walArchive``.
extension SimulatedCluster {
    package func beginArchiving(_ archive: ModelArchive) {
        walArchive = archive
        var round = 0
        func tick() {
            round += 1
            for node in all where node.postgres.identifier != nil && !node.isHostDown {
                fillWAL(node)
                runArchiver(node)
                recycleWAL(node)
                if (round + node.index) % 8 == 0 { survey(node) }
            }
            after(.milliseconds(250), tick)
        }
        tick()
    }

    package func walSurvey(_ node: SimulatedMember) -> WALSurvey {
        let postgres = node.postgres
        let steps = postgres.past.map { TimelineAncestry.Step(timeline: $0.branch.timeline, switchpoint: $0.end) }
        var survey = WALSurvey(
            systemIdentifier: postgres.identifier ?? "",
            history: TimelineAncestry(timeline: postgres.branch.timeline, steps: steps),
            segmentSize: ModelArchive.segmentSize)
        survey.isPrimary = [.inProduction, .shutDown].contains(postgres.state)
        survey.end = node.wal.end
        survey.files = node.wal.files
        survey.kept = node.wal.kept
        survey.failing = node.wal.failure?.file
        survey.canReadBack = walArchive?.canReadBack == true
        survey.failedAgo = now - (node.wal.failure?.at ?? now)
        return survey
    }

    private func survey(_ node: SimulatedMember) {
        if node.job == nil || node.postgres.run != nil { deliverInOrder(node, .walSurveyed(walSurvey(node))) }
    }

    /// A primary queues the segments that it has completed. A standby notes those that it has received as done.
    private func fillWAL(_ node: SimulatedMember) {
        let data = walSurvey(node)
        let end = data.segmentStart(node.postgres.lsn)
        if node.wal.end == .zero { node.wal.end = end }
        let own = data.segmentStart(data.history.steps.last?.switchpoint ?? .zero)
        for name in data.names(in: RangeSet(min(node.wal.end, end)..<end), limit: .max) {
            node.wal.files[name] = data.isPrimary && data.range(of: name)?.lowerBound ?? own >= own ? .ready : .done
        }
        node.wal.end = end
        node.wal.files[WALSegment(end, data.history.timeline, size: data.segmentSize).name] = .unmarked
    }

    private func runArchiver(_ node: SimulatedMember) {
        guard let run = node.postgres.run, run.isPrimary, !run.hasShutDown, !node.wal.isArchiving,
            let name = walSurvey(node).names(.ready).first
        else { return }
        node.wal.isArchiving = true
        archive(name, on: node, isAlive: { node.postgres.run?.started == run.started }) { [unowned self] isDone in
            node.wal.isArchiving = false
            node.wal.failure = isDone ? nil : (name, self.now)
            node.wal.attempts.append((name, isDone))
            if isDone, node.wal.files[name] == .ready { node.wal.files[name] = .done }
            if self.walArchive?.files[name] == false, run.started != node.postgres.run?.started,
                node.postgres.state == .shutDown || node.postgres.run != nil, !self.hasLostHost
            {
                self.complain("\(node.name): a planned stop has torn \(name)")
            }
        }
    }

    private func archive(
        _ name: String, on node: SimulatedMember, isAlive: @escaping () -> Bool, _ done: @escaping (Bool) -> Void
    ) {
        if node.wal.command?() == true { complain("\(node.name) runs archive_command twice at once") }
        guard let archive = walArchive, !archive.isDown, !archive.refuses(name) else {
            return after(.milliseconds(10)) { done(false) }
        }
        walArchive?.files[name] = archive.files[name] ?? false
        node.wal.command = isAlive
        after(archive.takes) { [unowned self] in
            node.wal.command = nil
            done(isAlive() && self.walArchive?.finish(name) == true)
        }
    }

    /// Checkpoints and restartpoints keep two segments, those of the archive's slot, and a primary's queue.
    private func recycleWAL(_ node: SimulatedMember) {
        guard let run = node.postgres.run else { return }
        if node.wal.start?.run != run.started {
            node.wal.start = (run.started, node.wal.restartpoint.take() ?? node.wal.end, now)
        }
        guard let start = node.wal.start else { return }
        // A new slot begins at the last restartpoint.
        let slot = node.postgres.slots[ArchiveProgress.slot]
        if let slot, !node.wal.hasSlot { node.postgres.slots[ArchiveProgress.slot] = min(slot, start.position) }
        node.wal.hasSlot = slot != nil
        guard now - start.at > .seconds(15) else { return }
        let data = walSurvey(node)
        let limit = min(
            LSN(data.end.bytes - 2 * data.segmentSize), node.postgres.slots[ArchiveProgress.slot] ?? data.end)
        for (name, status) in data.files.sorted(by: { $0.key < $1.key }) where !run.isPrimary || status == .done {
            guard let range = data.range(of: name), range.upperBound <= limit else { continue }
            node.wal.files[name] = nil
            if walArchive?.has(name) != true, !node.wal.kept.contains(name), range.lowerBound >= archivesFrom {
                complain("\(node.name) removes \(name), which is not archived")
            }
        }
    }

    /// What the jobs do before data becomes a standby, or is replaced with that of a source.
    func keepUnarchivedWAL(_ node: SimulatedMember, source: SimulatedMember? = nil, isRewind: Bool = false) {
        guard walArchive != nil else { return }
        if node.postgres.identifier != nil {
            fillWAL(node)
            node.wal.restartpoint = node.wal.restartpoint ?? node.wal.end
            let data = walSurvey(node)
            deliverInOrder(node, .walSurveyed(data))
            let published = node.jobInputs?.archiveProgress
            for name in WALCopies.toKeep(data, leader: source.map { walSurvey($0).history }, published: published) {
                node.wal.kept.insert(name)
                node.wal.files[name] = .done
            }
        }
        guard let source else { return }
        fillWAL(source)
        node.wal.hasSlot = false
        node.wal.restartpoint = isRewind ? min(node.wal.end, source.postgres.past.last?.end ?? .zero) : nil
        // As after a rewind by an earlier release, the source's queue stays.
        node.wal.files = isRewind ? source.wal.files : [:]
        node.wal.end = source.wal.end
    }

    func perform(_ node: SimulatedMember, _ id: EffectID, _ work: ArchiveWork) {
        let instance = node.instance
        let end = { [unowned self, unowned node] (outcome: ArchiveWork.Outcome) in
            guard node.instance == instance else { return }
            self.deliverInOrder(node, .archiveWorkEnded(id, outcome))
            if case .archive = work, outcome != .done { return }
            self.survey(node)
        }
        var outcome = ArchiveWork.Outcome.done
        switch work {
        case .mark(let names, let status): for name in names { node.wal.files[name] = status }
        case .keep(let names): node.wal.kept.formUnion(names)
        case .discard(let names):
            node.wal.kept.subtract(names)
            if let name = names.first(where: { walArchive?.has($0) != true && walSurvey(node).range(of: $0) != nil }) {
                complain("\(node.name) removes its copy of \(name), which is not archived")
            }
        case .readBack(let name):
            let isWhole = walArchive?.files[name]
            outcome =
                walArchive?.isDown == true ? .failed("unreachable") : isWhole.map { $0 ? .done : .different } ?? .absent
        case .archive(let name):
            // A promotion terminates the command.
            let isAlive = { node.instance == instance && node.postgres.run?.isPrimary != true }
            if node.postgres.run?.isPrimary == true {
                complain("\(node.name) runs archive_command beside its archiver")
            }
            return archive(name, on: node, isAlive: isAlive) { end($0 ? .done : .failed("status 1")) }
        case .offer(let names, let past): return offer(node, names, past: past, end)
        }
        after(.milliseconds(20)) { end(outcome) }
    }

    private func offer(
        _ node: SimulatedMember, _ names: [String], past: [String], _ end: @escaping (ArchiveWork.Outcome) -> Void
    ) {
        let instance = node.instance
        let run = node.postgres.run?.started
        let withheld = past.filter { node.wal.files[$0] == .ready }
        for name in withheld { node.wal.files[name] = .unmarked }
        func returnWithheld() {
            for name in withheld where node.wal.files[name] == .unmarked { node.wal.files[name] = .ready }
        }
        for name in names { node.wal.files[name] = .ready }
        node.wal.attempts = []
        func watch() {
            guard node.instance == instance else { return returnWithheld() }
            let archived = node.wal.attempts.filter(\.hasSucceeded).map(\.file)
            let failed = node.wal.attempts.first { !$0.hasSucceeded && !past.contains($0.file) }?.file
            let isComplete = names.isEmpty ? !archived.isEmpty : names.allSatisfy(archived.contains)
            guard isComplete || failed != nil || node.postgres.run?.started != run else {
                return after(.milliseconds(20), watch)
            }
            for name in names where node.wal.files[name] == .ready { node.wal.files[name] = .done }
            returnWithheld()
            end(.tried(archived: archived, failed: failed))
        }
        watch()
    }
}
