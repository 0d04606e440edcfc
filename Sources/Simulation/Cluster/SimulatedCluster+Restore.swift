import ClusterModel
import HighAvailability

/// The directories of in-place restores on a member's disk.
package struct ModelRestorePlace {
    /// The directory that waits for its cut-over.
    package var sealed: (id: String, data: ModelPostgres)?
    /// The restore that was installed last.
    var installed: String?
    /// The data that cut-overs have replaced, oldest first.
    package var former: [ModelPostgres] = []
}

/// The jobs of an in-place restore.
extension SimulatedCluster {
    func runRestoreCheck(_ node: SimulatedMember, _ id: EffectID, _ restore: String, _ later: @escaping Later) {
        later(.milliseconds(10)) { [unowned self] in
            guard let (sealedFor, data) = node.restorePlace.sealed, sealedFor == restore, let system = data.identifier
            else { return self.end(node, id, .failed("no data is sealed for this restore")) }
            let steps = data.past.map { TimelineAncestry.Step(timeline: $0.branch.timeline, switchpoint: $0.end) }
            let ancestry = TimelineAncestry(timeline: data.branch.timeline, steps: steps)
            self.end(node, id, .sealed(RestoreSeal(id: restore, systemIdentifier: system, ancestry: ancestry)))
        }
    }

    /// The directories are exchanged before the job ends, so an agent that dies in between finds the new data.
    func runRestoreInstall(_ node: SimulatedMember, _ id: EffectID, _ restore: String, _ later: @escaping Later) {
        later(.milliseconds(20)) { [unowned self] in
            if node.postgres.run != nil { return self.end(node, id, .failed("a postmaster is running")) }
            if node.restorePlace.installed != restore {
                guard let (sealedFor, data) = node.restorePlace.sealed, sealedFor == restore else {
                    return self.end(node, id, .failed("no data is sealed for this restore"))
                }
                node.restorePlace.former.append(node.postgres)
                node.restorePlace.sealed = nil
                node.restorePlace.installed = restore
                node.postgres.copy(data)
                node.postgres.state = .shutDown
            }
            later(.milliseconds(20)) {
                self.end(node, id, node.postgres.control.map(JobEnd.made) ?? .failed("no data"))
            }
        }
    }
}
