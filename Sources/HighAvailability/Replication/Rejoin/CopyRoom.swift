public import ClusterModel

/// Whether a new copy of the data fits beside the old data.
public enum CopyRoom: Hashable, Sendable {
    case besideOldData
    /// Only after the old data is removed. The text says what is missing.
    case afterOldData(String)
    case none(String)

    /// The setting that lets the old data go first.
    public static let setting = "postgresql.remove_data_directory_if_copy_does_not_fit"

    /// - Parameter disks: each disk once.
    public init(_ disks: [CopyDisk]) {
        let short = disks.filter { $0.missing > 0 }
        if short.isEmpty {
            self = .besideOldData
            return
        }
        let isHopeless = short.contains { !$0.isEnoughWithoutOld }
        let texts = short.filter { !isHopeless || !$0.isEnoughWithoutOld }.map { disk in
            let missing = isHopeless ? disk.missing - disk.old : disk.missing
            let bytes = "\(missing) bytes (\(FreeSpace.size(missing))) are missing on the disk of \(disk.path)"
            return isHopeless && disk.old > 0 ? bytes + " even without the old data" : bytes
        }
        let text = "the new copy does not fit: " + texts.joined(separator: ", and ")
        self = isHopeless ? .none(text) : .afterOldData(text)
    }
}

/// A copy did not fit on the disk.
struct LackOfRoom: Hashable, Sendable {
    /// Why the old data could not be removed to make room.
    enum OldDataNeed: Hashable, Sendable {
        case untilLeaderServes
        /// A strict leader may name a synchronous standby for good, so that one tries again when it is none any more.
        case asVoter
    }

    /// What is missing.
    var text: String
    /// When to check again whether there is room. That can cause a checkpoint on the leader.
    var nextAt: Instant
    var oldDataNeed: OldDataNeed?
    var failedAt: Instant
    /// The least free space of each disk since then, by its path.
    var leastFree: [String: UInt64] = [:]

    /// Takes a measurement. Returns whether a disk has gained a quarter of its free space, and more than a WAL segment.
    mutating func hasGained(_ spaces: [FreeSpace]) -> Bool {
        var hasGained = false
        for space in spaces {
            let least = min(leastFree[space.path] ?? .max, space.bytes)
            leastFree[space.path] = least
            if space.bytes - least > max(least / 4, 16 << 20) { hasGained = true }
        }
        return hasGained
    }
}

extension World {
    /// Why the old data must not be removed before there is a new copy; nil if it may.
    ///
    /// It may be the only data that is left, so another member has to lead, and to serve.
    package var whyOldDataStays: String? {
        if !mayRemoveOldDataForRoom {
            return "free the space, or set \(CopyRoom.setting) to true: then the old data is removed first"
        }
        guard term == nil, store.facts != nil, store.trouble == nil, let leader = view?.leader, leader.name != me else {
            return "the old data is kept as long as no other member is the leader"
        }
        // The store may still name a leader that has stopped since.
        let hasGivenWay = !isStandbyCluster && peers[leader.name]?.isInRecovery == true
        guard BootstrapRules.isLeaderServing(self), !hasGivenWay else {
            return "the old data is kept until \(leader.name) runs as the primary"
        }
        if syncInForce.hasVoter(me) {
            return "the old data is kept as long as this member is a synchronous standby"
        }
        return abandoningRestore.flatMap { RestoreRules.whyFormerDataStays(self, $0) }
    }

    /// The plan of a restore has told the operator which standbys lack the room.
    var mayRemoveOldDataForRoom: Bool { settings.removesOldDataForRoom || abandoningRestore != nil }

    /// Whether a disk is so full that a rewind may fail for that alone. A copy would have to wait for space too.
    var needsSpaceToRejoin: Bool {
        !mayRemoveOldDataForRoom && !settings.copiesInPlace && disks.spaces.contains { $0.bytes < 16 << 20 }
    }

    /// The restore that has abandoned this standby's data, unless the data is to be replaced for another reason. The member that
    /// restored keeps all of its commits.
    var abandoningRestore: RestoreRecord? {
        control?.isStandby == true && rejoin.needsClone == nil ? missedRestore : nil
    }
}

extension CopyDisk {
    fileprivate var missing: UInt64 { needed > free ? needed - free : 0 }
    fileprivate var isEnoughWithoutOld: Bool { missing <= old }
}
