package import ClusterModel
package import HighAvailability

/// What a failover would mean for a logical slot, a subscription or the server's commits. `doctor`, `plan` and `what-if` all
/// print these statements.
package struct FailoverRisk: Hashable, Sendable {
    package var text: String
    /// Nil if the statement reports that there is no risk.
    package var remedy: String?

    package init(_ text: String, remedy: String? = nil) {
        // Names come from the database's users.
        self.text = text.printable
        self.remedy = remedy?.printable
    }

    /// The statement and its remedy as a paragraph.
    package var paragraph: String {
        guard let remedy else { return text.prefix(1).uppercased() + text.dropFirst() + "." }
        return "Warning: \(text). Remedy: \(remedy)."
    }
}

extension ClusterReport {
    /// The statements for this cluster, from what the leader's agent reports.
    package func failoverRisks(configuration: JSONObject) -> [FailoverRisk] {
        guard let leader, leader.role == .leader, leader.status != nil else { return [] }
        let isSynchronous = ClusterMode(configuration: configuration).isSynchronous
        return (isSynchronous ? Self.risks(ofCommitsOn: leader) : [])
            + leader.logicalReplication.subscriptions.map { Self.risk(of: $0, isSynchronous: isSynchronous) }
            + LogicalSlotRisks(self, leader: leader, configuration: configuration).all
    }

    private static let unflushed =
        "a standby confirms a commit before it has flushed it, and the commit can be lost if both hosts fail"

    private static func risks(ofCommitsOn leader: Member) -> [FailoverRisk] {
        let value = leader.synchronousCommit
        guard !value.waitsForStandbys || value == .remoteWrite else { return [] }
        let effect =
            value.waitsForStandbys
            ? unflushed : "commits do not wait for a standby, and a failover can lose them despite synchronous_mode"
        return [
            FailoverRisk(
                "the server on \(leader.name) has synchronous_commit = \(value.rawValue), so \(effect)",
                remedy: "run `matriarch edit-config -p synchronous_commit=on`, and remove any value that overrides it "
                    + "from the members' configuration files or with `ALTER SYSTEM RESET synchronous_commit` and `SELECT pg_reload_conf()`"
            )
        ]
    }

    private static func risk(of subscription: Subscription, isSynchronous: Bool) -> FailoverRisk {
        let value = subscription.synchronousCommit
        let database = subscription.database
        let subject = "the subscription \(subscription.name) in the database \(database)"
        let repair =
            "in the database \(database), run ALTER SUBSCRIPTION \(subscription.name) SET (synchronous_commit = on)"
        let loss =
            "confirms changes to its publisher before a standby has them. Any failover can lose these changes "
            + "permanently, because the publisher does not send them again"
        guard isSynchronous else {
            return FailoverRisk(
                "replication is asynchronous, so \(subject) \(loss)",
                remedy: "turn on synchronous_mode" + (value.waitsForStandbys ? "" : "; then, \(repair)"))
        }
        let setting = "\(subject) has synchronous_commit = \(value.rawValue), so"
        switch value {
        case .off, .local: return FailoverRisk("\(setting) it \(loss)", remedy: repair)
        case .remoteWrite: return FailoverRisk("\(setting) \(unflushed)", remedy: repair)
        case .on, .remoteApply: return FailoverRisk("\(setting) synchronous_mode protects the changes that it confirms")
        }
    }
}

extension ClusterReport.Member {
    package var logicalReplication: LogicalReplicationStatus {
        status?.logicalReplication ?? LogicalReplicationStatus()
    }

    var synchronousCommit: SynchronousCommit { status?.synchronousCommit ?? .on }

    /// Whether the server or one of its subscriptions completes commits without waiting for a standby.
    var commitsLocally: Bool {
        key.localCommits != nil || !synchronousCommit.waitsForStandbys
            || logicalReplication.subscriptions.contains { !$0.synchronousCommit.waitsForStandbys }
    }
}
