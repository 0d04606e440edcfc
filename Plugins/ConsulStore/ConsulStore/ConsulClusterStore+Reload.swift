import ClusterModel
import ConfigurationTree
import PluginInterfaces
import Synchronization
import SystemServices

extension ConsulClusterStore {
    private static let section = "consul"
    /// The time limit for each request that tests the new settings.
    private static let trialLimit = Duration.seconds(4)

    /// Applies a new token, hosts and TLS settings. Always reads certificates and keys again. Tests the new
    /// settings first, and rejects them if they would cost the session.
    func reconfigure(_ section: ConfigurationNode) async -> StoreReconfiguration {
        let (read, complaints) = ConsulSettings.read(section, path: Self.section)
        guard let wanted = read else { return .refused(complaints) }
        func complaint(
            _ key: String?, _ message: String, _ severity: ConfigurationComplaint.Severity = .error
        ) -> ConfigurationComplaint {
            ConfigurationComplaint(severity, key: key, in: section, path: Self.section, message)
        }
        let former = settings.withLock { $0 }
        let trial: ConsulClient
        do throws(StoreError) {
            trial = try await blocking { () throws(StoreError) in try ConsulClient(wanted) }
        } catch {
            return .refused(complaints + [complaint(nil, error.message)])
        }
        var taken = former
        taken.endpoints = wanted.endpoints
        taken.encryption = wanted.encryption
        taken.token = wanted.token
        taken.datacenter = wanted.datacenter
        if taken != former || !trial.encrypts(like: client) {
            if let error = await test(trial) {
                let isUnreachable = error.code == .unreachable || error.code == .timedOut
                // If neither the old nor the new settings work, the change may be the fix.
                guard isUnreachable, await test(client) != nil else {
                    await trial.close()
                    let key = error.code == .notAuthorized && section["token"] != nil ? "token" : nil
                    let why = isUnreachable ? "the old servers respond, but the new ones do not: " : ""
                    return .refused(complaints + [complaint(key, why + error.message)])
                }
            }
            client.adopt(trial)
            if taken.token != former.token { registrar?.noteNewToken() }
            // The watch's query is still waiting on the old endpoint.
            watch.doubt()
            settings.withLock { $0 = taken }
        } else {
            await trial.close()
        }
        let rest = [
            ("consistency", wanted.consistency != former.consistency), ("checks", wanted.checks != former.checks),
            ("register_service", (wanted.service == nil) != (former.service == nil)),
            ("service_tags", wanted.service?.tags != former.service?.tags),
            ("service_check_interval", wanted.service?.checkInterval != former.service?.checkInterval),
            (
                "service_check_tls_server_name",
                wanted.service?.checkServerName != former.service?.checkServerName
            ),
        ]
        // If the service is not registered, its settings have no effect.
        let isRegistered = wanted.service != nil && former.service != nil
        let warnings = rest.filter { $0.1 && (isRegistered || !$0.0.hasPrefix("service_")) }.map {
            complaint($0.0, "has changed; restart the agent to apply the change", .warning)
        }
        return .taken(complaints + warnings)
    }

    /// Whether a client can read and write the cluster's keys, and renew the existing session.
    private func test(_ client: ConsulClient) async -> StoreError? {
        let purpose = "test the new section"
        func answer(_ call: ConsulCall) async -> Result<ConsulAnswer, StoreError> {
            await client.call(call, within: Self.trialLimit).mapError(\.error)
        }
        func refusal(_ answer: ConsulAnswer) -> StoreError {
            refusals.error(answer, purpose, at: client.endpoint)
        }
        let leader = place.path(leaderKey)
        switch await answer(.get(place.entry(leader), [("consistent", nil)], for: purpose)) {
        case .failure(let error): return error
        case .success(let answer) where answer.status == 200 || (answer.status == 404 && answer.index != nil): break
        case .success(let answer): return refusal(answer)
        }
        guard let anchor = anchor.withLock({ $0 }) else { return nil }
        // An additional renewal is harmless; only the session's own renewals are counted.
        switch await answer(ConsulSession.renewal(anchor.session)) {
        case .failure(let error): return error
        case .success(let answer) where answer.status == 200: break
        case .success(let answer) where answer.status == 404:
            return StoreError(
                .misconfigured,
                "\(client.endpoint) does not know this agent's session: it belongs to another cluster or datacenter; "
                    + "`matriarch store migrate` moves a cluster to another store")
        case .success(let answer): return refusal(answer)
        }
        let plan = TransactionPlan(impossibleWriteOf: anchor.path)
        switch await answer(.put("/v1/txn", body: plan.body, for: purpose)) {
        case .failure(let error): return error
        case .success(let answer) where answer.status == 200: return nil
        case .success(let answer) where answer.status == 409:
            guard case .failed(let problems)? = ConsulReply.transaction(answer.body, isConflict: true) else {
                return refusals.malformed(purpose, at: client.endpoint)
            }
            return problems.first(where: \.isPermission).map { refusals.notAuthorized(purpose, $0.text) }
        case .success(let answer): return refusal(answer)
        }
    }
}
