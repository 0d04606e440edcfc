import ClusterModel
import PluginInterfaces
import PostgresControl

/// Chooses the backup of `wal_archive` for a target, turns the target into a WAL position, and checks that the archived WAL leads
/// there.
///
/// Given a time or a transaction, PostgreSQL would replay everything up to the first commit that it must leave out. That includes
/// what takes effect without a commit, such as the removal of a database's files, and the locks of the transaction.
struct ArchivePlanner: Sendable {
    /// The backups and the WAL of one cluster, as seen from the timeline that the recovery follows.
    let content: ArchiveContent
    /// Searches that WAL.
    let search: WALSearch

    private static let archiveNow =
        "To archive the latest WAL, run `select txid_current()` and `select pg_switch_wal()` on the primary"

    func complete(_ plan: inout RecoveryPlan) async throws {
        if let history = content.missing.first, history.hasSuffix(".history") {
            throw CommandFailure("\(history) is missing from the archive, so recovery cannot follow that timeline")
        }
        let usable = try usable(plan)
        var search = search
        search.segments.removeAll { $0.end <= usable.map(\.start).min() ?? .zero }
        if let target = plan.target, !content.segments.isEmpty { try await place(target, in: &plan, search, usable[0]) }
        if case .position(let given)? = plan.target { plan.limit = given }
        let backup = try choose(usable, plan.target, plan.limit)
        plan.backup = backup
        plan.dataBytes = size(of: backup)
        plan.end = try await end(from: backup, plan.target, plan.limit)
        if let limit = plan.limit, plan.end != nil {
            var stop = limit
            if plan.target?.isBetweenTransactions == true {
                stop = try await search.stop(from: backup.end, before: limit)
            }
            plan.stop = .position(stop)
            plan.end = stop
        }
        let taking = RecoveryPlan.words((backup.finishedAt ?? backup.startedAt) - backup.startedAt)
        plan.lines.append("the backup \(backup.name) has \(FreeSpace.size(backup.bytes)); taking it took \(taking)")
        plan.lines.append(
            plan.walBytes.map { "at most \(FreeSpace.size($0)) of WAL will be replayed" }
                ?? "the archived WAL cannot be listed, so only the replay will show whether it reaches the target")
    }

    /// Finds the first position that the target leaves out. For a time, there may be none yet.
    private func place(
        _ target: RecoveryTarget, in plan: inout RecoveryPlan, _ search: WALSearch, _ oldest: BaseBackup
    ) async throws {
        func require(_ record: DumpedRecord?, _ words: String) throws -> DumpedRecord {
            guard let record else {
                let other = content.formerTimelines.keys.max().map {
                    ". If it is in a history that a restore has abandoned, add --timeline \($0), or run `matriarch restore undo`"
                }
                throw CommandFailure(
                    "\(words) is not in the archived WAL after the backup \(oldest.name). \(Self.archiveNow)\(other ?? "")"
                )
            }
            let time = record.time.map { ", at \(TypedTime.local.words($0))" } ?? ""
            plan.lines.append("\(words) is at WAL position \(record.position)\(time)")
            return record
        }
        switch target {
        case .position: break
        case .time(let time): plan.limit = try await search.firstTransaction(after: time)?.position
        case .restorePoint(let name):
            plan.limit = try require(try await search.restorePoint(name), "the restore point '\(name)'").position
        case .transaction(let id, let isIncluded):
            let end = try require(try await search.end(ofTransaction: id), "the end of transaction \(id)")
            plan.limit = isIncluded ? end.stopAfter : end.position
            guard !isIncluded, let start = try await search.startOfDrop(by: id, endingAt: end.position) else { return }
            plan.limit = start
            plan.warnings.append(
                "Transaction \(id) drops a database or a tablespace, which takes effect before its commit. The recovery "
                    + "stops before that begins, at WAL position \(start), and so also leaves out the commits that other "
                    + "sessions made during the statement.")
        }
    }

    /// The backups from which recovery can follow the timeline, oldest first. There is at least one.
    private func usable(_ plan: RecoveryPlan) throws -> [BaseBackup] {
        let complete = content.backups.filter { $0.isComplete && $0.name == plan.backupName ?? $0.name }
        guard let any = complete.last else { throw BackupSite.noBackup(plan.backupName) }
        let usable = complete.filter(\.isCurrent).sorted { ($0.end, $0.name) < ($1.end, $1.name) }
        guard usable.isEmpty else { return usable }
        let history = plan.timeline.map { "the history of timeline \($0)" } ?? "the cluster's current history"
        throw CommandFailure(
            (plan.backupName.map { "the backup \($0) is not" } ?? "no backup is")
                + " on \(history): see matriarch backup list. --timeline \(any.timeline) follows the history of \(any.name)"
        )
    }

    /// The newest backup that ends before the target.
    private func choose(_ usable: [BaseBackup], _ target: RecoveryTarget?, _ position: LSN?) throws -> BaseBackup {
        let found = usable.last { backup in
            if case .time(let time)? = target, backup.finishedAt ?? time > time { return false }
            return position.map { backup.end <= $0 } ?? true
        }
        if let found { return found }
        let oldest = usable[0]
        throw CommandFailure(
            "the target is too early: the backup \(oldest.name) can be recovered only to "
                + "\(TypedTime.local.words(oldest.finishedAt ?? oldest.startedAt)) (WAL position \(oldest.end)) or later"
        )
    }

    /// The size of a backup with those that it adds to.
    private func size(of backup: BaseBackup) -> UInt64 {
        var chain = [backup]
        while let base = content.backups.first(where: { $0.name == chain.last?.base }), !chain.contains(base) {
            chain.append(base)
        }
        return chain.reduce(0) { min($0 + min($1.bytes, 1 << 60), 1 << 60) }
    }

    /// Where the replay ends at the latest; nil if the WAL cannot be listed. Throws if it ends before the target.
    private func end(from backup: BaseBackup, _ target: RecoveryTarget?, _ position: LSN?) async throws -> LSN? {
        let later = content.segments.filter { $0.end > backup.end }
        let unbroken = backup.continuation(in: later)
        let end = unbroken.last?.end ?? backup.end
        // It may also belong to a later timeline than its neighbour before it, but that is rare.
        var gap = later.dropFirst(unbroken.count).first.map {
            WALSegment(end, unbroken.last?.timeline ?? backup.timeline, size: $0.size).name
        }
        if content.segments.isEmpty { gap = content.missing.first }
        guard let target else {
            guard let gap else { return content.segments.isEmpty ? nil : end }
            throw CommandFailure("\(gap) is missing from the archive, so recovery would end there: make a new backup")
        }
        if content.segments.isEmpty { return nil }
        var reach = "WAL position \(end)"
        if let position, position < end { return position }
        var reachable = search
        reachable.segments = unbroken
        if case .time = target, let last = try await reachable.lastTransaction()?.time {
            reach = "a transaction that ended at \(TypedTime.local.words(last))"
        }
        throw CommandFailure(
            gap.map { "\($0) is missing from the archive, so recovery would end before the target, with \(reach)" }
                ?? "the archive ends before the target, with \(reach). \(Self.archiveNow)")
    }
}

extension RecoveryTarget {
    /// Whether only the transactions before the target matter, and not the other records.
    fileprivate var isBetweenTransactions: Bool {
        switch self {
        case .time, .transaction(_, isIncluded: false): true
        case .position, .restorePoint, .transaction: false
        }
    }
}
