import ConfigurationTree
import Logging
import PluginInterfaces
import ZooKeeperStore

/// `fleet-members HOSTS MODE MEMBER-KEY SCOPE...` runs three members of each cluster. MODE is `takeovers` or `default`.
@main
struct FleetMembers {
    static func main() async throws {
        LoggingSystem.bootstrap { StreamLogHandler.standardError(label: $0) }
        let arguments = CommandLine.arguments
        guard arguments.count > 4 else { throw StoreError(.misconfigured, "expected HOSTS MODE MEMBER-KEY SCOPE...") }
        try await withThrowingDiscardingTaskGroup { group in
            for scope in arguments.dropFirst(4) {
                for name in ["pg1", "pg2", "pg3"] {
                    let member = IdleMember(
                        store: try makeStore(hosts: arguments[1], scope: scope, name: name), scope: scope, name: name,
                        leads: name == "pg1",
                        mayTakeOver: arguments[2] == "takeovers")
                    group.addTask { try await member.run(memberKey: Array(arguments[3].utf8)) }
                }
                try await Task.sleep(for: .milliseconds(50))
            }
        }
    }

    private static func makeStore(hosts: String, scope: String, name: String) throws -> any CoordinationStore {
        #if ZooKeeper
            let mark = SourceMark(source: "arguments")
            let value = ConfigurationNode(.scalar(text: hosts, isPlain: true), at: mark)
            return try ZooKeeperStoreFactory().makeStore(
                ConfigurationNode(.map([.init(key: "hosts", keyMark: mark, value: value)]), at: mark),
                PluginContext(
                    root: "/service/\(scope)/", memberName: name, scope: scope, stateDirectory: "/nonexistent",
                    retryTimeout: .seconds(10), logger: Logger(label: name) { _ in SwiftLogNoOpLogHandler() }))
        #else
            throw StoreError(.misconfigured, "this build lacks the trait ZooKeeper")
        #endif
    }
}
