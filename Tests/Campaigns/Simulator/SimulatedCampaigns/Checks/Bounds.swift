import ClusterModel
import HighAvailability
import Simulation

/// The check "bounded": nothing that the agents keep grows with time.
///
/// Exempt are WAL that a member or the archive needs, the operator's permanent slots, and the rows of a timeline history.
struct Bounds {
    /// The most elements of any collection in an agent's `World`, in `state_dir` or in the store.
    static let mostElements = 128
    /// A slot stays one segment behind its member, and moves only by whole segments.
    private static let slack: UInt64 = 2 * (16 << 20)

    private let cluster: SimulatedCluster
    /// The positions at the time of creation, by slot name. The agents have until the judgement to act on them.
    private let positions: [String: LSN]

    /// - Parameter gone: the members that have been away for longer than `member_slots_ttl`, and so need no WAL.
    init(_ cluster: SimulatedCluster, gone: [SimulatedMember] = []) {
        self.cluster = cluster
        let present = cluster.all.filter { member in !gone.contains { $0 === member } }
        positions = Dictionary(present.map { ($0.slotName, $0.postgres.lsn) }, uniquingKeysWith: min)
    }

    /// The slots that retain more than twice `max_wal_size` before the latest checkpoint, although nobody needs that.
    var excessWAL: [String] {
        cluster.all.filter { $0.hasMachine && $0.postgres.run?.isReady == true }.flatMap { node in
            node.postgres.slots.sorted { $0.key < $1.key }.compactMap { name, start in
                let excess = oldestAllowed(for: name, on: node).bytes(aheadOf: start)
                guard excess > Self.slack else { return nil }
                return "the slot \(name) on \(node.name) retains \(excess >> 20) MB of WAL beyond its bound"
            }
        }
    }

    private func oldestAllowed(for slot: String, on node: SimulatedMember) -> LSN {
        let isExempt =
            slot == ArchiveProgress.slot || node.settings.slots.permanent.contains { $0.name == slot }
            || cluster.formerSlotNames.contains(slot)
        guard !isExempt, let own = positions[node.slotName] else { return .zero }
        let redo = ModelCheckpoints.latest(at: own).redo
        let forRewind = node.settings.usesRewind ? 2 * ModelCheckpoints.maxWALSize : 0
        return min(LSN(redo.bytes(aheadOf: LSN(forRewind))), positions[slot] ?? own)
    }

    /// The collections that have more than ``mostElements``.
    var longCollections: [String] {
        var roots: [(name: String, value: Any)] = [
            ("the keys", cluster.store.view(at: cluster.now)), ("the other keys", cluster.store.otherKeys),
            ("the sessions", cluster.store.sessions),
        ]
        for node in cluster.all {
            let records = (slotNames: node.slotNames, grants: node.grants, marker: node.marker)
            roots.append(("state_dir of \(node.name)", records))
            if let world = node.machine?.world { roots.append(("World of \(node.name)", world)) }
        }
        return roots.compactMap { name, value in
            Self.longCollection(in: value).map { "a collection has \($0.count) elements, in \(name): \($0.path)" }
        }
    }

    private static func longCollection(in value: Any) -> (path: String, count: Int)? {
        // A survey lists the files in `pg_wal`, including the unarchived ones.
        if type(of: value) == TimelineHistory.self || type(of: value) == WALSurvey.self { return nil }
        let mirror = Mirror(reflecting: value)
        if [.collection, .set, .dictionary].contains(mirror.displayStyle), mirror.children.count > mostElements {
            return ("", mirror.children.count)
        }
        for (label, child) in mirror.children {
            if let (path, count) = longCollection(in: child) { return (".\(label ?? "element")\(path)", count) }
        }
        return nil
    }
}

extension SimulatedMember {
    var slotName: String { ReplicationSlot.name(forMember: name) }
}

extension SimulatedCluster {
    /// The slots of members before they were renamed. To the agents, these members are absent and may return.
    var formerSlotNames: Set<String> {
        Set(members.filter { $0.key != $0.value.name }.keys.map(ReplicationSlot.name(forMember:)))
    }

    func complain(unbounded findings: [String]) {
        if let first = findings.first { complain("not bounded: \(first)") }
    }
}
