package import ClusterModel
package import HighAvailability

/// What the agent's page shows: the store's view of the cluster, and what the members say about themselves.
package struct PageDocuments: Sendable {
    let view: ClusterView
    private let agent: AgentStatus
    private let api: any ClusterAPI

    /// - Parameter agent: the status of the member that serves the page.
    package init(view: ClusterView, agent: AgentStatus, api: any ClusterAPI) {
        self.view = view
        self.agent = agent
        self.api = api
    }

    /// The cluster as the store describes it.
    private var stored: ClusterReport {
        var report = ClusterReport(view, scope: agent.scope)
        report.isFailsafeActive = agent.isFailsafeActive
        return report
    }

    func report(hasStore: Bool = true) async -> ClusterReport {
        var known = stored
        known.isOutdated = !hasStore && !agent.isFailsafeActive
        return await api.withStatuses(known, within: .seconds(1), isDetailed: true)
    }

    package func now(at time: WallTime, hasStore: Bool) async -> JSONObject {
        PresentState(report: await report(hasStore: hasStore), servedBy: agent.name).document(at: time)
    }

    package func story() async -> JSONObject {
        let told = await api.keptDecisions(of: stored.members)
        let events = ClusterStory(told.flatMap { $1 ?? [] }, history: view.history ?? TimelineHistory()).events
        return [
            "events": .array(events.suffix(300).map(\.json)),
            "remarks": .array(
                told.filter { $1 == nil }.map {
                    .string("\($0.0) did not return its decisions, so its events are missing")
                }),
        ]
    }
}
