import ClusterReports
import HighAvailability
import PluginInterfaces

extension DoctorRules {
    /// Reports what a failover would mean for logical slots, subscriptions and the server's commits.
    static func failover(_ store: StoreFacts) -> [DoctorFinding] {
        store.risks.map { DoctorFinding(.failover, $0.remedy == nil ? .fine : .warning, $0.text, remedy: $0.remedy) }
    }

    /// Reports how long the loss of the leader's host stops writes, and how to shorten that.
    static func takeover(_ store: StoreFacts, _ host: HostFacts?) -> [DoctorFinding] {
        guard store.error == nil, store.leader != nil else { return [] }
        let facts = store.takeover
        var obstacles = facts.obstacles
        if let version = host?.runningVersion, !TakeoverReadiness.isSafe(serverVersion: version) {
            obstacles.append("this release of PostgreSQL may complete the first commits after a start too early")
        }
        let isOn = facts.after.map { $0 > .zero } ?? false
        let loss = "the loss of the leader's host stops writes for"
        let election = "If that host also runs the store's leader, the store's own election comes first"
        if isOn, obstacles.isEmpty {
            let reason = facts.timeout != facts.after ? ", extended because the standbys are no majority" : ""
            let text =
                "\(loss) about \((facts.timeout + .seconds(1)).secondsText): the standbys replace a leader that has not responded for "
                + "\(facts.timeout.secondsText) (takeover_after\(reason)), and each takeover doubles this time for 10 minutes. \(election)"
            return [DoctorFinding(.lease, .fine, text)]
        }
        let lease = store.lease.map { "up to \($0.granted.secondsText)" } ?? "the rest of its lease"
        let text = "\(loss) \(lease), because the standbys wait until the lease expires. \(election)"
        if obstacles.isEmpty {
            return [
                DoctorFinding(
                    .lease, .fine, text, remedy: "to shorten that: matriarch edit-config -s takeover_after=2s")
            ]
        }
        let effect = "takeover_after \(isOn ? "has" : "would have") no effect: \(obstacles.joined(separator: "; "))"
        return [DoctorFinding(.lease, isOn ? .warning : .fine, "\(text). \(effect)")]
    }
}
