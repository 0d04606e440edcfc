import ClusterModel
import ClusterReports
import PostgresControl

/// What the cluster must be like for a restore. It is checked before anything changes, and again before the cut-over.
enum RestoreChecks {
    /// Every reason why the data of this member cannot replace the cluster's now, each with its remedy.
    static func obstacles(_ report: ClusterReport, member name: String, isUndo: Bool = false) -> [String] {
        var found = report.missingMembers.map { "\($0.warning): \($0.remedy)" }
        if report.isPaused { found.append("the cluster is paused: run `matriarch resume`") }
        if report.isFailsafeActive { found.append("the store is unreachable: repair it first") }
        if report.scheduledSwitchover != nil {
            found.append("a switchover is scheduled: cancel it with `matriarch flush switchover`")
        }
        if report.leader == nil { found.append("the cluster has no leader: see `matriarch explain`") }
        if report.leader?.role == "standby_leader" {
            found.append("this is a standby cluster: restore the cluster that it follows")
        }
        if let own = report.member(name) {
            if !own.isLeader, Tags(describedBy: own.entry).isNoFailover || !own.keptFromLeadingBy.isEmpty {
                found.append("\(name) cannot be promoted, and so cannot restore: run the command on another member")
            }
        } else if !report.missingMembers.contains(where: { $0.name == name }) {
            found.append("\(name) is not a member of the cluster: start its agent")
        }
        return found + report.members.compactMap { obstacle($0, mayBeDown: isUndo && $0.name != name) }
    }

    /// - Parameter mayBeDown: an undo is also the way out for a standby that cannot take the restored data.
    private static func obstacle(_ member: ClusterReport.Member, mayBeDown: Bool) -> String? {
        guard let status = member.status else { return "\(member.name) does not respond: start its agent" }
        guard member.entry["x_matriarch"]?["restore_by_copy"]?.bool == true else {
            return "\(member.name) runs Patroni or an older release of Matriarch: upgrade it"
        }
        if mayBeDown, !member.isLeader { return nil }
        guard member.isReplicating || member.isLeader && status["state"]?.string == MemberState.running.rawValue else {
            let wanted = member.isLeader ? "running" : "streaming"
            return "\(member.name) is not \(wanted) (\(member.state)): see `matriarch explain`"
        }
        if let free = member.freeBytes, free < CopyDisks.walReserve {
            return "\(member.name) has only \(FreeSpace.size(free)) of free disk space: free some"
        }
        return nil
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

extension ClusterReport.Member {
    /// Whether the member itself reports that it receives WAL as it should.
    var isReplicating: Bool {
        guard !isLeader, status?["state"]?.string == MemberState.running.rawValue else { return false }
        // After a restart, a delayed standby streams only when it has replayed the WAL that it has.
        return status?["replication_state"]?.string == "streaming" || isDelayed || Tags(describedBy: entry).isNoStream
    }
}
