import ClusterModel
import ClusterReports
import HighAvailability
import PostgresControl

/// What the cluster must be like for a restore. It is checked before anything changes, and again before the cut-over.
enum RestoreChecks {
    /// Every reason why the data of this member cannot replace the cluster's now, each with its remedy.
    static func obstacles(_ report: ClusterReport, member name: String, isUndo: Bool = false) -> [String] {
        // An undo is also the way out for a standby that cannot take the restored data.
        func mayBeDown(_ member: ClusterReport.Member) -> Bool { isUndo && member.name != name && !member.isLeader }
        var found = report.findings().filter { finding in
            guard finding.code == .notRunning || finding.code == .notStreaming else {
                return [.missing, .paused, .failsafe, .noLeader, .unreachable].contains(finding.code)
                    || finding.code == .stalled && finding.member.flatMap(report.member)?.condition.works == false
            }
            return finding.member.flatMap(report.member).map(mayBeDown) != true
        }.map(\.sentence)
        found += ClusterOperation.restore.obstacle(among: report.operations).map { [$0] } ?? []
        if report.leader?.role == .standbyLeader {
            found.append("this is a standby cluster: restore the cluster that it follows")
        }
        if let own = report.member(name) {
            if !own.isLeader, own.key.tags.isNoFailover || !own.key.keptFromLeadingBy.isEmpty {
                found.append("\(name) cannot be promoted, and so cannot restore: run the command on another member")
            }
        } else if !report.missingMembers.contains(where: { $0.name == name }) {
            found.append("\(name) is not a member of the cluster: start its agent")
        }
        for member in report.members where member.status != nil {
            if !member.key.isMatriarch {
                found.append("\(member.name) runs Patroni: replace it with Matriarch")
            } else if let free = member.status?.details?.freeBytes, free < CopyDisks.walReserve, !mayBeDown(member) {
                found.append("\(member.name) has only \(FreeSpace.size(free)) of free disk space: free some")
            }
        }
        return found
    }

    /// The disks of this host on which the recovered data does not fit. Blocks.
    ///
    /// - Parameter bytes: what the recovery needs; nil if only the size of the present data is known.
    static func lackOfSpace(in place: RestorePlace, for bytes: UInt64?) throws -> [String] {
        let present = place.live.usage()
        // Recovered tablespaces and WAL go to the disks of the present ones.
        let outside = present.filter { !$0.path.hasPrefix(place.live.path + "/") }
        let total = bytes ?? present.map(\.bytes).reduce(0, +)
        let rest = total - min(total, outside.map(\.bytes).reduce(0, +))
        var disks = CopyDisks([CopyDisks.Usage(path: place.root, bytes: rest)] + outside)
        // The data of an earlier attempt is removed first.
        if let staged = try place.staged() { disks.count(old: DataDirectory(staged.path).usage()) }
        return disks.all.filter { $0.needed > $0.free + $0.old }.map {
            "the recovery needs \(FreeSpace.size($0.needed)) on the disk of \($0.path), which has "
                + "\(FreeSpace.size($0.free + $0.old)) free: free disk space, or run the command on another member"
        }
    }

    /// Throws unless the list is empty.
    static func require(none obstacles: [String]) throws {
        if obstacles.isEmpty { return }
        throw CommandFailure("the cluster cannot be restored now:" + obstacles.map { "\n  - \($0)" }.joined())
    }
}
