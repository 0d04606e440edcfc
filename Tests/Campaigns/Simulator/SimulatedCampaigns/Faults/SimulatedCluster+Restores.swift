import ClusterModel
import HighAvailability
import Simulation

/// An earlier state of a member's disks.
struct MemberBackup {
    enum Kind {
        /// A base backup. `state_dir` is not part of it. `asStandby`: the operator creates `standby.signal`.
        case data(asStandby: Bool)
        /// A snapshot of the whole host, with `state_dir`.
        case host
    }

    private let kind: Kind
    private let postgres: ModelPostgres
    private let cachedConfiguration: JSONObject?
    private let restoreRecords: (SimulatedMember) -> Void

    /// Nil while the member has no complete data.
    init?(_ kind: Kind, of node: SimulatedMember) {
        guard node.postgres.identifier != nil, node.job?.job.isDataCopy != true else { return nil }
        self.kind = kind
        var postgres = node.postgres
        postgres.crash()
        self.postgres = postgres
        cachedConfiguration = node.cachedConfiguration
        restoreRecords = node.stateDirectorySnapshot()
    }

    func restore(on node: SimulatedMember) {
        node.postgres.copy(postgres)
        node.cachedConfiguration = cachedConfiguration
        switch kind {
        case .data(let asStandby): if !asStandby { node.postgres.state = postgres.state }
        case .host:
            node.postgres.state = postgres.state
            node.postgres.slots = postgres.slots
            restoreRecords(node)
        }
    }
}

extension SimulatedMember {
    /// Returns a function that puts the present records of `state_dir` back.
    fileprivate func stateDirectorySnapshot() -> (SimulatedMember) -> Void {
        { [marker, twin, isIncomplete, isForked, grants, turnedAwayFrom, slotNames, bootstrapVersion] node in
            node.marker = marker
            node.twin = twin
            node.isIncomplete = isIncomplete
            node.isForked = isForked
            node.grants = grants
            node.turnedAwayFrom = turnedAwayFrom
            node.slotNames = slotNames
            node.bootstrapVersion = bootstrapVersion
        }
    }
}

/// A member's data goes back in time.
extension SimulatedCluster {
    /// The backup is made now. After half of the fault's time the host goes down, and it returns with the backup.
    func beginRestore(_ fault: Fault, _ node: SimulatedMember) {
        let kind: MemberBackup.Kind = fault.kind == .rollBackHost ? .host : .data(asStandby: fault.choice % 4 != 0)
        guard let backup = MemberBackup(kind, of: node) else { return }
        after(fault.lasts / 2) { [unowned self, unowned node] in
            guard !self.isHealed else { return }
            self.restore(backup, on: node)
            self.after(fault.lasts / 2) { [unowned self, unowned node] in
                if node.isHostDown { self.startHost(node) }
            }
        }
    }

    /// Stops the host and replaces its data. The host stays down.
    func restore(_ backup: MemberBackup, on node: SimulatedMember) {
        if !node.isHostDown { killHost(node) }
        let before = node.postgres.lsn
        backup.restore(on: node)
        node.wentBackAt = now
        // It no longer has the WAL that it has confirmed. Synchronous commits are still judged.
        if confirmed?.name == node.name { confirmed = nil }
        onLine?("OPERATOR: the data of \(node.name) goes back from \(before) to \(node.postgres.lsn)")
    }
}
