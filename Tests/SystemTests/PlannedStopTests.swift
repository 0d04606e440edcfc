import ClusterHarness
import Glibc
import TestServers
import Testing

/// What scripts see of planned work.
@Suite(.serialized) struct PlannedStopTests {
    /// Logs its name and the field `primary`. A file with its name decides what else it does.
    private static let hook = #"""
        #!/bin/sh
        cd "$(dirname "$0")" || exit
        echo $1 $(sed -n 's/.*"primary":"*\([a-z0-9]*\).*/\1/p') >>calls
        [ ! -e "$1" ] || . "./$1"
        """#

    private static func run(_ body: @escaping @Sendable (TestCluster) throws -> Void) async throws {
        var plan = ClusterPlan(.embedded, ttl: 30)
        plan.members = 2
        plan.postgresqlLines = ["pre_switchover", "hold_clients", "release_clients", "before_stop"].map {
            "  \($0): @DIR@/../hook \($0)"
        }
        plan.postgresqlLines += [
            "  release_clients_after: 600", "  callbacks:", "    on_stop: sh -c 'sleep 7; touch @DIR@/stopped'",
        ]
        try await TestCluster.with(plan, starts: false) { cluster in
            try writeFile("\(cluster.directory)/hook", hook)
            chmod("\(cluster.directory)/hook", 0o755)
            try cluster.startAll()
            try body(cluster)
        }
    }

    /// Requires exactly these calls.
    private static func expect(_ calls: String..., in cluster: TestCluster, during work: () throws -> Void) throws {
        let path = "\(cluster.directory)/calls"
        try writePrivate("", to: path, account: cluster.environment.account)
        try work()
        try waitUntil("the hooks are called", within: 60) {
            let found = try readFile(path).split(separator: "\n").map(String.init)
            try check(found == calls, "the calls are \(found), not \(calls)")
            return true
        }
    }

    @Test(.timeLimit(.minutes(30))) func `each planned stop of the primary holds the clients, and releases them`()
        async throws
    {
        try await Self.run { cluster in
            let first = try cluster.leader()
            let second = try #require(cluster.members.first { $0 !== first })
            func command(_ words: String..., succeeds: Bool = true) throws {
                let result = try cluster.matriarch(words + ["--force"], within: 120)
                try check((result.status == 0) == succeeds, result.output)
                try cluster.waitUntilHealthy()
            }
            try Self.expect("before_stop", in: cluster) { try command("restart", second.name) }
            try writeFile("\(cluster.directory)/hold_clients", "exit 1")
            try Self.expect("pre_switchover", "hold_clients", "release_clients \(first.name)", in: cluster) {
                try command("switchover", succeeds: false)
            }
            try Self.expect("hold_clients", "before_stop", "release_clients \(first.name)", in: cluster) {
                try command("restart", first.name)
            }
            unlink("\(cluster.directory)/hold_clients")
            try Self.expect(
                "pre_switchover", "hold_clients", "before_stop", "release_clients \(second.name)", in: cluster
            ) {
                try cluster.stop(first)
            }
            try check(readText("\(first.directory)/stopped") != nil, "the agent has not waited for on_stop")

            // This stop waits until the clients are released.
            try cluster.edit(second, [("release_clients_after: 600", "release_clients_after: 1")])
            try cluster.killAgent(second)
            for member in cluster.members { try cluster.start(member) }
            try cluster.waitUntilHealthy()
            try writeFile("\(cluster.directory)/before_stop", "until grep -q release calls; do sleep 0.1; done")
            try Self.expect("hold_clients", "before_stop", "release_clients null", in: cluster) {
                try command("restart", second.name)
            }
        }
    }
}
