import AgentConfiguration
import ConfigurationTree
import PluginInterfaces
import Testing

@testable import AgentRuntime

struct StopBudgetTests {
    @Test(
        arguments: [
            ([], false, 10), ([], true, 10), (["INVOCATION_ID"], false, 30), (["INVOCATION_ID"], true, 30),
            (["INVOCATION_ID", "NOTIFY_SOCKET"], true, 30), (["INVOCATION_ID", "NOTIFY_SOCKET"], false, 300),
        ] as [([String], Bool, Int)])
    func `the default of stop_timeout fits the supervisor`(variables: [String], isPatroni: Bool, seconds: Int) {
        let store = StoreSection(name: "embedded", node: .init(.map([]), at: .init(source: "test")))
        var setup = AgentSetup(
            settings: Settings(scope: "demo", name: "pg1", store: store), registry: PluginRegistry(),
            configurationPath: nil, environment: Dictionary(uniqueKeysWithValues: variables.map { ($0, "x") }))
        setup.hasPatronisName = isPatroni
        #expect(setup.stopTimeout == .seconds(seconds))
        setup.settings.stopTimeout = .seconds(77)
        #expect(setup.stopTimeout == .seconds(77))
    }
}
