import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// Settings that change while the agents run.
@Suite(.serialized) struct ReloadTests {
    private static func edit(
        _ cluster: TestCluster, _ member: TestCluster.Member, _ change: (String) -> String
    ) throws {
        guard let text = readText(member.configuration) else { throw SystemFailure("no \(member.configuration)") }
        try writePrivate(change(text), to: member.configuration, account: cluster.environment.account)
    }

    private static func waitForLog(_ member: TestCluster.Member, _ words: String, count: Int = 1) throws {
        try waitUntil("\(member.name) logs '\(words)'", within: 60) {
            (readText(member.log) ?? "").split(separator: "\n").count { $0.contains(words) } >= count
        }
    }

    @Test("A reload applies callbacks and the log format", .timeLimit(.minutes(30))) func reload() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 1
        try await TestCluster.with(plan) { cluster in
            let member = cluster.members[0]
            let told = "\(cluster.directory)/told"
            try Self.edit(cluster, member) { text in
                text.replacing(
                    "postgresql:\n  listen", with: "postgresql:\n  callbacks: {on_reload: 'touch \(told)'}\n  listen")
                    + "\nlog: {format: 'agent|%(levelname)s|%(message)s', deduplicate_heartbeat_logs: true}\n"
            }
            member.agent?.send(SIGHUP)
            try waitUntil("the new callback is called", within: 60) { access(told, F_OK) == 0 }
            member.agent?.send(SIGHUP)
            try Self.waitForLog(member, "agent|INFO|configuration reloaded")
        }
    }
}
