package import ClusterModel
import HighAvailability
package import Simulation

/// What `matriarch restore` does: it reserves a timeline, seals the recovered data with it, and requests the cut-over.
extension SimulatedCluster {
    /// The member's data as it was so many bytes ago, which may be on an earlier timeline.
    package func recovered(on node: SimulatedMember, back bytes: UInt64) -> ModelPostgres {
        var data = node.postgres
        data.run = nil
        data.lsn = LSN(max(ModelPostgres().lsn.bytes, data.lsn.bytes - min(bytes, data.lsn.bytes)))
        while let last = data.past.last, data.lsn < last.end { data.branch = data.past.removeLast().branch }
        return data
    }

    /// The data that the last cut-over on this member has replaced.
    package func formerData(on node: SimulatedMember) -> ModelPostgres? { node.restorePlace.former.last }

    /// Promotes recovered data without any client, and shuts it down.
    package func seal(_ recovered: ModelPostgres, on node: SimulatedMember, for restore: RestoreRecord) {
        var data = recovered
        data.promote(branchNumber: newBranch(), to: restore.timeline)
        data.updateControlFile()
        data.checkpoint = LSN(data.lsn.bytes + 120)
        data.controlTimeline = restore.timeline
        data.lsn = LSN(data.checkpoint.bytes + 120)
        judgeNumber(of: data.branch, madeOn: node)
        node.restorePlace.sealed = (restore.id, data)
        onLine?("OPERATOR: \(node.name) has sealed timeline \(restore.timeline), which begins at \(recovered.lsn)")
    }

    /// Runs the command in the background. It gives up at the first refusal.
    ///
    /// - Parameter sealTakes: the time between the reservation and the request for the cut-over.
    package func restoreInPlace(
        _ data: ModelPostgres, on node: SimulatedMember, sealTakes: Duration = .milliseconds(100)
    ) {
        let id = "restore-\(lastRequest)"
        let above = node.restorePlace.former.map(\.branch.timeline).reduce(data.branch.timeline, max)
        request(.reserve(id, member: node.name, above: above, target: nil), at: node) { [unowned self] restore in
            self.after(sealTakes) { [unowned self, unowned node] in
                // The command has a lock on its host, and leaves the data of a committed restore alone.
                guard self.store.promotions?.value.restore == restore, !node.isHostDown else { return }
                self.seal(data, on: node, for: restore)
                self.request(.cutOver(id), at: node) { _ in }
            }
        }
    }

    /// A restore or an undo, which some operators cancel or request a second time.
    func beginRestoreInPlace(_ fault: Fault, _ chosen: SimulatedMember) {
        var draw = SplitMix(seed: fault.choice)
        let undoing = draw.percent(50) ? all.first { !$0.restorePlace.former.isEmpty } : nil
        let node = undoing ?? chosen
        guard node.postgres.identifier != nil else { return }
        let back: UInt64 = draw.pick([0, 100, 10_000, 1_000_000]) ?? 0
        let data = undoing.flatMap(formerData) ?? recovered(on: node, back: back)
        restoreInPlace(data, on: node, sealTakes: draw.duration(upTo: .milliseconds(200)))
        let isCancelled = draw.percent(25)
        let asked = isCancelled ? draw.pick(all) ?? node : node
        after(isCancelled ? draw.duration(upTo: .milliseconds(700)) : fault.lasts) { [unowned self, unowned asked] in
            guard let id = self.store.promotions?.value.restore?.id else { return }
            self.request(isCancelled ? .cancel(id) : .cutOver(id), at: asked) { _ in }
        }
    }

    private func request(_ request: RestoreRequest, at node: SimulatedMember, then: @escaping (RestoreRecord) -> Void) {
        guard node.hasMachine, !node.isFrozen, !isHealed else { return }
        awaitRecord(ask(node.name, .restore(request)), then)
    }

    private func awaitRecord(_ id: RequestID, _ then: @escaping (RestoreRecord) -> Void) {
        after(.milliseconds(10)) { [unowned self] in
            if self.open[id] != nil { return self.awaitRecord(id, then) }
            if let restore = RestoreRecord(json: self.answer(id)?.document) { then(restore) }
        }
    }
}
