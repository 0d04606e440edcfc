public import ClusterModel

/// Which base backups stay.
public struct BackupRetention: Hashable, Sendable {
    /// So many of the newest stay; nil: no rule.
    public var count: Int?
    /// Any moment of this last time stays within reach; nil: no rule.
    public var age: Duration?

    public init(count: Int? = nil, age: Duration? = nil) {
        self.count = count
        self.age = age
    }

    /// The backups of one cluster that are not needed any more, oldest first. The newest one always stays, and so does each
    /// one that a recovery reads, or that a backup needs which stays. Those that were never completed go.
    public func expired(_ backups: [BaseBackup], at now: WallTime) -> [BaseBackup] {
        let complete = backups.filter(\.isCurrent).sorted { $0.order > $1.order }
        var kept = Set(backups.filter { $0.isRunning || $0.isUnreadable }.map(\.name))
        if let newest = complete.first { kept.insert(newest.name) }
        if count == nil, age == nil { kept.formUnion(backups.filter(\.isComplete).map(\.name)) }
        if let count { kept.formUnion(complete.prefix(max(0, count)).map(\.name)) }
        if let age {
            let inTime = complete.prefix { now - ($0.finishedAt ?? now) < age }
            kept.formUnion(inTime.map(\.name))
            // Recovery to the first moments of that time begins with the one before.
            if let before = complete.dropFirst(inTime.count).first { kept.insert(before.name) }
        }
        // What the cluster has left behind goes with the backups of its time.
        let oldest = complete.last { kept.contains($0.name) }?.name ?? ""
        kept.formUnion(backups.filter { $0.isComplete && $0.isLeftBehind && $0.name > oldest }.map(\.name))
        kept.formUnion(backups.filter(\.isInUse).map(\.name))
        for backup in backups.sorted(by: { $0.name > $1.name }) where kept.contains(backup.name) {
            if let base = backup.base { kept.insert(base) }
        }
        return backups.filter { !kept.contains($0.name) }.sorted { $0.name < $1.name }
    }
}
