package import ClusterModel

/// The entries of a member's record that no rule of the state machine makes. They have no sequence number.
extension Decision {
    /// An operator's request has ended with this HTTP status.
    package init(request facts: [Fact], status: Int, at: WallTime) {
        self.init(
            at: at, rule: "operator.request", weight: .action,
            text: status < 300 ? "request succeeded" : "request failed",
            facts: facts + [Fact("status", number: status)])
    }

    /// A command has removed base backups.
    package init(expiry text: String, _ facts: [Fact], at: WallTime) {
        self.init(at: at, rule: .backupExpired, weight: .action, text: text, facts: facts)
    }

    /// A primary runs on a new timeline, at most this long after the last sign of the one before.
    package init(primary: String, on timeline: Timeline, after gap: Duration, at: WallTime) {
        self.init(
            at: at, rule: .primarySeen, weight: .action,
            text: "\(primary) is the primary; the cluster had none for at most \(gap.milliseconds) ms",
            facts: [Fact("leader", primary), Fact("timeline", timeline), Fact("gap_ms", milliseconds: gap)])
    }
}

extension RuleCode {
    package static let backupExpired: RuleCode = "backup.expired"
    package static let primarySeen: RuleCode = "primary.seen"
    /// The record on disk has all decisions after this one, and all changes after its fact `changes_since`.
    package static let recordThinned: RuleCode = "record.thinned"
    /// Decisions from this one's time to its fact `until` could not be written.
    package static let recordGap: RuleCode = "record.gap"

    /// The rules that tell who has changed what. A member keeps them longer than others.
    package static let changes: Set<RuleCode> = [
        "operator.request", "configuration.changed", "pause.begin", "pause.end", backupExpired, "restore.committed",
        "restore.abandoned", recordGap,
    ]
}
