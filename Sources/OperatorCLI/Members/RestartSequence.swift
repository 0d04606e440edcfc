import ClusterModel
import ClusterReports
import HighAvailability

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
        var key = member.key
        key.pendingRestartReason = member.status?.pendingRestartReason ?? key.pendingRestartReason
        return !key.lowered.isEmpty
    }

    /// Waits until a restarted member streams or leads. Returns why the next member must not follow.
    static func settle(_ member: ClusterReport.Member, _ access: ClusterAccess) async throws -> String? {
        guard let base = member.base else { return nil }
        // A replica that did not stream before need not.
        let streamed = member.state == "streaming" || member.status?.isStreaming == true
        var now = member
        let isBack = try await Follower.wait(for: patience, every: .seconds(1)) {
            now.status = await access.status(at: base)
            guard now.status?.state == .running else { return false }
            return !streamed || ![.notStreaming, .delayed].contains(now.condition)
        }
        let seen = now.status.map {
            $0.state == .running ? "is running, but is not streaming" : "is \($0.state.rawValue)"
        }
        return isBack ? nil : "\(member.name) \(seen ?? "does not respond") \(patience.secondsText) after its restart"
    }
}
