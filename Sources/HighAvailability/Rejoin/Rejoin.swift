import ClusterModel

/// How this member's data stands to the leader's, and whether it must be copied again.
package struct Rejoin: Hashable, Sendable {
    /// The term of the leader to which the data was rewound.
    private(set) var rewoundTo: Fence?
    /// The term of the leader from which the data has diverged.
    private(set) var divergedFrom: Fence?
    /// Why the data must be copied again; nil if it need not.
    private var reason: CopyReason?
    /// Whether the data is a copy that has not streamed for a while yet. A backup may be of no use for this cluster, and
    /// would be none the next time either.
    package private(set) var isUntriedCopy = false
    /// Why no copy can be made: what is missing on the disk.
    private(set) var lackOfRoom: String?
    /// When to look again whether there is room: that can cost the leader a checkpoint.
    private(set) var looksForRoomAt: Instant = .distantPast
    /// Whether the old data stayed only because no other member served at that moment.
    private var isOldDataNeeded = false
    /// Whether it stayed because this member was a synchronous standby: in the running copy, and in the last one.
    private var isKeptAsVoter = false
    private(set) var wasKeptAsVoter = false
    /// Whether replaced data lies next to the data directory, to be removed once the new copy streams.
    private(set) var hasOldData = false
    /// Whether the data was replaced, and has not had everything yet that its leader had. What this member acknowledged
    /// before may be missing in it, so it neither votes nor leads.
    package private(set) var isIncomplete = false
    /// What its leader had when the new data first streamed from it.
    private var completeAt: LSN?
    /// Whether it was incomplete before the job that replaces it now.
    private(set) var wasIncomplete = false

    /// How often PostgreSQL started as a standby and exited by itself since it last streamed.
    private var exits = 0
    /// After so many exits the data counts as damaged; more after each copy that did not help.
    private var exitsBeforeClone = Rejoin.fewestExitsBeforeClone
    /// Whether the data is a mixture of two servers'. Nothing may start with it.
    private(set) var isDamaged = false
    /// The timeline of our data, if the remote cluster of a standby cluster has made another one with this number.
    private(set) var twin: Timeline?
    private static let fewestExitsBeforeClone = 4

    package init() {}

    // MARK: - Reasons for a copy

    package var needsClone: String? { reason?.text }
    /// Whether an operator wants the copy to be made from the leader, with pg_basebackup.
    package var copiesFromLeader: Bool { reason == .requested(fromLeader: true) }
    var stopsForClone: Bool { reason?.stopsServer == true }
    var isOldDataUseless: Bool { reason?.isOldDataUseless == true }

    /// An operator's request stays as it is.
    private mutating func copy(because new: CopyReason) {
        if case .requested? = reason { return }
        reason = new
    }

    package mutating func clone(because why: String) {
        copy(because: .notRewound(why))
    }

    mutating func reinitialize(fromLeader: Bool) {
        reason = .requested(fromLeader: fromLeader)
        lackOfRoom = nil
        // The operator may have repaired the backup.
        isUntriedCopy = false
    }

    mutating func copyAgain(because why: String, isBehind: Bool) {
        copy(because: .stranded(why, isBehind: isBehind))
    }

    mutating func damaged(_ why: String) {
        clone(because: why)
        isDamaged = true
    }

    /// The next copy is the leader's own.
    mutating func noteUselessBackup() {
        isUntriedCopy = true
    }

    mutating func noteTwin(_ timeline: Timeline?) {
        twin = timeline
    }

    mutating func noteDiverged(from fence: Fence) {
        divergedFrom = fence
    }

    /// Counts an unexpected exit of a standby.
    ///
    /// PostgreSQL exits each time if it has received only a part of the WAL of a newer timeline: "according to history
    /// file, WAL location ... belongs to timeline".
    mutating func noteExit(_ exit: String?, hasLeader: Bool) {
        exits += 1
        guard exits >= exitsBeforeClone, hasLeader, needsClone == nil else { return }
        reason = .exits("PostgreSQL ended \(exits) times without streaming in between (\(exit ?? "no status"))")
        exits = 0
        exitsBeforeClone = min(exitsBeforeClone * 2, 64)
    }

    /// There is no room for the copy. What an operator wanted to be replaced can go on as it was.
    mutating func lacksRoom(_ why: String, isDataGone: Bool, at now: Instant) {
        lackOfRoom = why
        looksForRoomAt = now + (isOldDataNeeded ? JobBackoff.whileOldDataIsNeeded : JobBackoff.withoutRoom)
        (isOldDataNeeded, wasKeptAsVoter, isKeptAsVoter) = (false, isKeptAsVoter, false)
        if case .requested? = reason, !isDamaged, !isDataGone { reason = nil }
    }

    /// A strict leader may name a standby for good, so a voter looks again only when it is none any more.
    mutating func needsOldData(asVoter: Bool) {
        (isOldDataNeeded, isKeptAsVoter) = (!asVoter, asVoter)
    }

    /// Under a new leader, old data may go that had to stay before.
    mutating func looksForRoomAgain() {
        looksForRoomAt = .distantPast
    }

    // MARK: - What ends them

    mutating func streams() {
        exits = 0
        exitsBeforeClone = Self.fewestExitsBeforeClone
    }

    /// It has streamed for a while, so rewinding has helped. It may help again.
    mutating func settled() {
        rewoundTo = nil
        isUntriedCopy = false
        lackOfRoom = nil
    }

    /// This member leads as the primary: the others follow its data. Returns why it was to be copied, if it was.
    mutating func leads() -> String? {
        defer { if needsClone != nil { replaced(rewoundTo: nil, isRewound: false) } }
        return needsClone
    }

    mutating func noLeader() {
        if reason?.isLastResort == true { reason = nil }
    }

    /// A rewind that failed without changing the data is no reason not to compete: the leader may only have been unreachable.
    mutating func forgetFailedRewind() {
        if case .notRewound? = reason, !isDamaged { reason = nil }
    }

    /// The data was copied, or rewound to the leader of this term.
    mutating func replaced(rewoundTo fence: Fence?, isRewound: Bool) {
        if isRewound { rewoundTo = fence }
        lackOfRoom = nil
        isUntriedCopy = !isRewound && fence != nil
        reason = nil
        isDamaged = false
        twin = nil
        divergedFrom = nil
    }

    mutating func noteIncomplete(_ isIncomplete: Bool) {
        wasIncomplete = self.isIncomplete
        self.isIncomplete = isIncomplete
        completeAt = nil
    }

    /// The data streams from the leader, which had this much at its last word.
    mutating func streams(of end: LSN) {
        if completeAt == nil { completeAt = end }
    }

    /// Another leader may have less.
    mutating func forgetEnd() {
        completeAt = nil
    }

    /// Whether the data has what its leader had when it first streamed from it.
    func isComplete(at position: LSN) -> Bool { completeAt.map { position >= $0 } ?? false }

    mutating func keepOldData(_ isThere: Bool) {
        hasOldData = isThere
    }
}
