import ClusterModel
import ClusterReports

/// Restarts several members without taking the cluster down.
enum RestartSequence {
    /// How long a replica may take until it streams again.
    static let patience = Duration.seconds(120)

    /// The replicas first and the leader last. If one of `inheritedParameters` is being lowered, the leader restarts
    /// first.
    static func order(_ members: [ClusterReport.Member]) -> [ClusterReport.Member] {
        let leader = members.filter(\.isLeader)
        let replicas = members.filter { !$0.isLeader }
        return leader.contains(where: lowers) ? leader + replicas : replicas + leader
    }

    private static func lowers(_ member: ClusterReport.Member) -> Bool {
        let reasons = (member.status?["pending_restart_reason"] ?? member.entry["pending_restart_reason"])?.object
        return ClusterReport.inheritedParameters.contains { name in
            guard let reason = reasons?[name], let old = reason["old_value"]?.lenientInteger,
                let new = reason["new_value"]?.lenientInteger
            else { return false }
            return new < old
        }
    }

    /// Waits until a restarted member streams or leads. Returns why the next member must not follow.
    static func settle(_ member: ClusterReport.Member, _ access: ClusterAccess) async throws -> String? {
        guard let base = member.base else { return nil }
        let pause = Duration.seconds(1)
        var waited = Duration.zero
        var seen = "does not respond"
        while waited < patience {
            let outcome = await access.api.call(
                "GET", base: base, path: "/patroni", body: nil, within: ClusterAccess.patience)
            if let status = outcome.answer?.json?.object {
                let state = status["state"]?.string ?? "unknown"
                // A replica that has never streamed, such as one with `nostream`, need not.
                let streamed = member.state == "streaming" || member.status?["replication_state"] != nil
                let isBack = member.isLeader || !streamed || status["replication_state"]?.string == "streaming"
                if state == MemberState.running.rawValue, isBack { return nil }
                seen = "is \(state)" + (isBack ? "" : ", but is not streaming")
            }
            try await CommandEnvironment.current.sleep(pause)
            waited += pause
        }
        return "\(member.name) \(seen) \(patience.milliseconds / 1000) s after its restart"
    }
}
