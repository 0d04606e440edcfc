import AgentConfiguration
import ClusterModel
import HighAvailability
import PostgresControl

extension Agent {
    /// The one place on the way from the API to the store where PostgreSQL's own parameters are judged, by the installed
    /// version. The state machine judges the other settings, together with what is stored at that moment.
    ///
    /// Unknown parameters are stored, because other members may have another version.
    nonisolated func parameterRefusal(_ request: OperatorRequest) async -> OperatorAnswer? {
        let change: JSONObject
        switch request {
        case .patchConfiguration(let patch), .replaceConfiguration(let patch): change = patch
        default: return nil
        }
        // The state machine refuses it at once.
        guard ConfigurationSize.admits(change) else { return nil }
        let new = ConfigurationChange.parameters(from: status.view?.configuration, to: change)
        guard !new.isEmpty, let catalog = await catalog, let judge = await judge else { return nil }
        let settings = new.map { ServerSetting($0.name, $0.value) }
        let faults = await judge.judge(settings).judged.faults
        let reasons = settings.filter { catalog.entries[$0.name.lowercased()] != nil }.compactMap { faults[$0] }
            .map { "postgresql.parameters.\($0)" }
        if reasons.isEmpty { return nil }
        return OperatorAnswer(
            .notProcessable, "The configuration was not changed:\n" + reasons.joined(separator: "\n"))
    }
}
