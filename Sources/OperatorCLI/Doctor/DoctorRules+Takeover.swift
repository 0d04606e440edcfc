import ClusterReports
import PluginInterfaces

extension DoctorRules {
    /// Reports what a failover would mean for logical slots, subscriptions and the server's commits.
    static func failover(_ store: StoreFacts) -> [DoctorFinding] {
        store.risks.map { DoctorFinding(.failover, $0.remedy == nil ? .fine : .warning, $0.text, remedy: $0.remedy) }
    }

    /// Reports how long the loss of the leader's host stops writes, and how to shorten that.
    static func takeover(_ store: StoreFacts, _ host: HostFacts?) -> [DoctorFinding] {
        guard store.error == nil, store.leader != nil else { return [] }
        let facts = store.takeover.including(host)
        let lease = store.lease?.granted
        // If the store has granted none, the lease is taken to be long.
        let length = lease ?? .seconds(86_400)
        let outage = facts.outage(lease: length)
        let loss = "the loss of the leader's host stops writes for"
        let election = "If that host also runs the store's leader, the store's own election comes first"
        if outage.end == .takeover {
            let reason = facts.timeout != facts.after ? ", extended because the standbys are no majority" : ""
            let text =
                "\(loss) about \(outage.duration.secondsText): the standbys replace a leader that has not responded for "
                + "\(facts.timeout.secondsText) (takeover_after\(reason)), and each takeover doubles this time for 10 minutes. \(election)"
            return [DoctorFinding(.lease, .fine, text)]
        }
        let wait = lease == nil ? "the rest of its lease" : "up to \(outage.duration.secondsText)"
        let text = "\(loss) \(wait), because the standbys wait until the lease expires. \(election)"
        guard facts.obstacles.isEmpty else {
            let effect =
                "takeover_after \(facts.isOn ? "has" : "would have") no effect: \(facts.obstacles.joined(separator: "; "))"
            return [DoctorFinding(.lease, facts.isOn ? .warning : .fine, "\(text). \(effect)")]
        }
        // Without the setting, the timeout is that for one second.
        let factor = max(1, facts.timeout / max(facts.after ?? .seconds(1), .milliseconds(1)))
        let advised = Outage.estimate(.lostHost(lease: length, takeover: .seconds(2) * factor))
        let remedy =
            "to shorten that to about \(advised.duration.secondsText): matriarch edit-config -s takeover_after=2s"
        return [DoctorFinding(.lease, .fine, text, remedy: advised.end == .takeover ? remedy : nil)]
    }
}
