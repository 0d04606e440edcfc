import AgentRuntime
import ClusterModel
import HighAvailability
import RESTServer
import SystemServices

/// The agent as the REST server sees it.
struct AgentAPI: AgentControl {
    let agent: Agent
    let page: AgentPage
    let serviceManager: ServiceManager?
    let onUpgrade: @Sendable () async -> OperatorAnswer
    /// Passes reloaded settings to the parts outside the agent; returns the settings that were rejected.
    let onReload: @Sendable () async -> String?

    func status() -> AgentStatus { agent.status }

    func callbacks() -> CallbackReport { agent.callbackReport }

    func answer(_ question: PageQuestion) async -> JSONObject { await page.answer(question) }

    func journal(last count: Int) async -> [JSONValue] { await agent.journal.read(last: count) }

    func keep(_ decision: Decision) { agent.journal.add(decision) }

    func freshSample(within limit: Duration) async -> PostgresSample? { await agent.freshSample(within: limit) }

    func perform(_ request: OperatorRequest) async -> OperatorAnswer { await agent.perform(request) }

    func grant(_ request: GrantRequest) async -> GrantAnswer { await agent.grant(request) }

    func turnAway(_ request: TurnAwayRequest) async -> GrantAnswer { await agent.turnAway(request) }

    func upgradeAgent() async -> OperatorAnswer { await onUpgrade() }

    func reload() async -> String? {
        serviceManager?.tell(.reloading)
        defer { serviceManager?.tell(.ready) }
        return await agent.reload(others: onReload)
    }

    /// Picks up certificates, keys and credentials whose files have been replaced.
    func followRenewals() async {
        var silentRounds = 0
        while !Task.isCancelled {
            // A store that stays silent may be overloaded, and so may this host.
            if silentRounds < 15 || silentRounds % 5 == 0 { await agent.takeNewLogin() }
            silentRounds = status().storeSilentSince == nil ? 0 : silentRounds + 1
            if silentRounds == 0 || silentRounds % 5 == 1 { await agent.takeRenewals(others: onReload) }
            if silentRounds == 0 { await waitWhileStoreAnswers() } else { try? await Task.sleep(for: .seconds(1)) }
        }
    }

    /// Waits for a minute, or until the store stops responding. The store may have rejected the credentials, and the
    /// lease would then expire.
    private func waitWhileStoreAnswers() async {
        let changes = statusChanges()
        guard status().storeSilentSince == nil else { return }
        _ = await cancelling(after: .seconds(60)) {
            for await _ in changes where status().storeSilentSince != nil { return }
            // The agent is exiting, and must not open new connections.
            try? await Task.sleep(for: .seconds(60))
        }
    }

    func freshView(within limit: Duration) async -> ClusterView? { await agent.freshView(within: limit) }

    func wakeUp() { agent.wakeUp() }

    func statusChanges() -> AsyncStream<Void> { agent.statusChanges() }

    func prepareMigration(_ body: JSONObject) async -> OperatorAnswer { await agent.prepareMigration(body) }

    func forgetMigration(_ id: String) async -> OperatorAnswer { await agent.forgetMigration(id) }
}
