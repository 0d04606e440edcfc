import ClusterModel
import ClusterReports
import PluginInterfaces

extension DoctorRules {
    /// Reports what a failover would mean for logical slots, subscriptions and the server's commits.
    static func failover(_ store: StoreFacts) -> [DoctorFinding] {
        store.risks.map { DoctorFinding(.failover, $0.remedy == nil ? .fine : .warning, $0.text, remedy: $0.remedy) }
    }

    /// Reports how long the loss of the leader's host stops writes, and how to shorten that.
    static func takeover(_ store: StoreFacts, _ host: HostFacts?) -> [DoctorFinding] {
        // In a pause, and without a standby, nobody would replace the leader.
        guard store.error == nil, store.leader != nil, !store.isPaused, store.view?.members.count != 1 else {
            return []
        }
        let facts = store.takeover.including(host)
        let lease = facts.lease ?? store.lease?.granted
        // If the store has granted none, the lease is taken to be long.
        let length = lease ?? .seconds(86_400)
        let outage = facts.outage(lease: length)
        let loss = "the loss of the leader's host stops writes for"
        let election =
            (facts.delay > .zero ? "That includes \(facts.delay.secondsText) for the replay of WAL. " : "")
            + "If that host also runs the store's leader, the store's own election comes first"
        if outage.end == .takeover {
            let reason =
                (facts.timeout != facts.after ? ", extended because the standbys are no majority" : "")
                + (facts.caution > 1 ? ", extended after a recent takeover" : "")
            let text =
                "\(loss) about \(outage.duration.secondsText): the standbys replace a leader that has not responded for "
                + "\((facts.timeout * facts.caution).secondsText) (takeover_after\(reason)), and each takeover doubles this time for 10 minutes. \(election)"
            return [DoctorFinding(.lease, .fine, text)]
        }
        let wait = lease == nil ? "the rest of its lease" : "up to \(outage.duration.secondsText)"
        let text = "\(loss) \(wait), because the standbys wait until the lease expires. \(election)"
        guard facts.obstacles.isEmpty else {
            let effect =
                "takeover_after \(facts.isOn ? "has" : "would have") no effect: \(facts.obstacles.joined(separator: "; "))"
            return [DoctorFinding(.lease, facts.isOn ? .warning : .fine, "\(text). \(effect)")]
        }
        let advised = facts.with(after: .seconds(2)).outage(lease: length)
        let remedy =
            "to shorten that to about \(advised.duration.secondsText): matriarch edit-config -s takeover_after=2s"
        return [DoctorFinding(.lease, .fine, text, remedy: advised.duration < outage.duration ? remedy : nil)]
    }
}
