import ClusterModel

/// Whether `state_dir` takes writes. A promotion needs one, for its marker.
package struct StateDisk: Hashable, Sendable {
    /// A write that takes longer counts as hanging.
    static let patience: Duration = .seconds(5)
    /// How much longer a member that holds the leader key waits for it, if no other member is ready to take over.
    static let lastPatience: Duration = .seconds(10)

    /// When each write began that has not ended.
    private var writes: [EffectID: Instant] = [:]
    /// Whether the last write that has ended failed.
    private(set) var hasFailed = false
    /// When the last write began that has succeeded.
    private(set) var provenAt: Instant = .distantPast
    /// What the log has said.
    private var reported: String?

    package init() {}

    mutating func begin(_ id: EffectID, at now: Instant) {
        writes[id] = now
    }

    mutating func end(_ id: EffectID, succeeded: Bool) {
        guard let began = writes.removeValue(forKey: id) else { return }
        hasFailed = !succeeded
        if succeeded { provenAt = max(provenAt, began) }
    }

    /// From when on the oldest write that has not ended counts as hanging.
    var hangsAt: Instant? { writes.values.min().map { $0 + Self.patience } }

    /// What is wrong with it; nil if nothing is.
    func trouble(at now: Instant) -> String? {
        if hasFailed { return "the last write failed" }
        return hangsAt.map { now >= $0 } == true ? "a write has not completed within \(Self.patience.seconds) s" : nil
    }

    /// Returns whether that is news.
    mutating func report(_ trouble: String?) -> Bool {
        defer { reported = trouble }
        return trouble != reported
    }
}

extension HAMachine {
    /// Writes the record of grants again, to learn whether `state_dir` takes writes. That is repeated until it succeeds.
    mutating func probeStateDirectory() {
        guard world.view != nil, world.grants.isOnDisk else { return }
        persistGrant()
    }

    mutating func keepStateDisk() -> Instant? {
        if world.stateDisk.hasFailed { probeStateDirectory() }
        let trouble = world.stateDisk.trouble(at: world.now)
        if world.stateDisk.report(trouble) { reportStateDisk(trouble) }
        return world.stateDisk.hangsAt.flatMap { world.earliest($0, $0 + StateDisk.lastPatience) }
    }

    private mutating func reportStateDisk(_ trouble: String?) {
        guard let trouble else { return record("state.writable", .action, "state_dir can be written again") }
        record(
            "state.unwritable", .warning,
            "state_dir cannot be written (\(trouble)): this member cannot be promoted until its disk works again")
    }
}

extension World {
    /// Why this standby cannot write the marker of a promotion; nil if it can, or needs none.
    var stateDiskTrouble: String? {
        guard isRunningStandby, !isStandbyCluster, let trouble = stateDisk.trouble(at: now) else { return nil }
        guard term != nil, !stateDisk.hasFailed, eligibleStandbys.isEmpty else { return trouble }
        // A slow disk is better than no leader. But a former primary does not start while this member holds the key.
        let hasWaited = stateDisk.hangsAt.map { now >= $0 + StateDisk.lastPatience } == true
        return hasWaited && otherMembers.contains { !$0.tags.isNoFailover } ? trouble : nil
    }
}
