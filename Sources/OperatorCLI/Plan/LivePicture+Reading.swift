import ClusterModel
import ClusterReports
import HighAvailability

extension LivePicture {
    /// Completes the report with the dynamic configuration and the timeline history. Changes nothing.
    init(_ report: ClusterReport, _ access: ClusterAccess) async throws {
        guard report.members.count <= Self.mostMembers else {
            throw CommandFailure("the cluster has more than \(Self.mostMembers) members, which is too many to simulate")
        }
        let report = try await Self.settled(report, access)
        let document = try await access.dynamicConfiguration(report)
        let history = try await access.first("GET", of: report.leaderFirst, path: "/history")
        self.init(report, configuration: document, history: TimelineHistory.read(Array(history.body.utf8)).history)
    }

    /// Waits until standbys that a restart disconnected are streaming again. Their lag would otherwise look like data
    /// loss.
    private static func settled(_ first: ClusterReport, _ access: ClusterAccess) async throws -> ClusterReport {
        let environment = CommandEnvironment.current
        var report = first
        // PostgreSQL tries again after 5 seconds.
        var follower = Follower(for: .seconds(8), every: .seconds(1))
        while report.isReconnecting(at: environment.now()), try await follower.pause() {
            report = try await access.fullReport()
        }
        return report
    }
}

extension ClusterReport {
    /// Whether a standby does not stream yet because its server, or the leader's, has just started.
    fileprivate func isReconnecting(at now: WallTime) -> Bool {
        func isNew(_ member: Member?) -> Bool {
            guard let started = member?.status?.serverStart.flatMap(WallTime.parse)?.time else { return false }
            // The hosts' clocks may differ.
            return (Duration.seconds(-30) ... .seconds(30)).contains(now - started)
        }
        return members.contains { $0.isCutOff && (isNew($0) || isNew(leader)) }
    }
}
