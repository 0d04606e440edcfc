import ClusterHarness
import TestServers
import Testing

/// The commands report in advance how a cluster that subscribes to a publisher can lose changes.
@Suite(.serialized) struct SubscriptionWarningTests {
    @Test(.timeLimit(.minutes(30)))
    func `doctor names a subscription for as long as it confirms changes before a standby has them`() async throws {
        var plan = ClusterPlan(.embedded, ttl: 30)
        plan.members = 1
        plan.synchronousMode = "true"
        try await TestCluster.with(plan) { cluster in
            let member = cluster.members[0]
            func waitForDoctor(toSay text: String) throws {
                try waitUntil("doctor says '\(text)'", within: 180, every: 1) {
                    let output = try cluster.matriarchWithoutURL(["doctor", "-c", member.configuration]).output
                    try check(
                        output.split(whereSeparator: \.isWhitespace).joined(separator: " ").contains(text), output)
                    return true
                }
            }
            try cluster.addSubscription("prices", on: member)
            try waitForDoctor(toSay: "subscription prices in the database postgres has synchronous_commit = off")
            _ = try cluster.query(member, "alter subscription prices set (synchronous_commit = on)")
            try waitForDoctor(toSay: "synchronous_mode protects")
        }
    }
}

extension MajorVersionTests {
    @Test(
        .timeLimit(.minutes(30)),
        .enabled(if: new != nil, "MATRIARCH_PG_BIN_NEW does not name the programs of a newer PostgreSQL"))
    func `the rehearsal and the upgrade name a subscription that pg_upgrade does not keep`() async throws {
        let new = try #require(Self.new)
        var plan = ClusterPlan(.embedded, ttl: 30)
        plan.members = 1
        try await TestCluster.with(plan) { cluster in
            let member = cluster.members[0]
            try cluster.addSubscription("prices", on: member)
            let isLost = try cluster.query(member, "select current_setting('server_version_num')::int < 170000") == "t"
            func upgrade(_ verb: String, _ options: String...) throws {
                let result = try cluster.matriarchWithoutURL(
                    ["upgrade", verb, member.configuration, "--to", new] + options, within: 600)
                let text = result.output.split(whereSeparator: \.isWhitespace).joined(separator: " ")
                try check(
                    result.status == 0
                        && text.contains("subscription prices in the database postgres is disabled") == isLost,
                    "upgrade \(verb): \(result.output)")
            }
            try upgrade("rehearse")
            try cluster.stopAll()
            try upgrade("run", "--force")
            try cluster.edit(member, [("bin_dir: \(cluster.environment.postgres)", "bin_dir: \(new)")])
            try cluster.startAll(within: 180)
            let isEnabled = try cluster.query(member, "select subenabled from pg_subscription") == "t"
            try check(isEnabled != isLost, "the commands were wrong about the subscription")
            try cluster.audit(postgres: new)
        }
    }
}

extension TestCluster {
    /// Creates an enabled subscription with the default options. Its publisher is down.
    fileprivate func addSubscription(_ name: String, on member: Member) throws {
        _ = try query(
            member, "create subscription \(name) connection 'host=\(directory)' publication p with (connect = false)")
        _ = try query(member, "alter subscription \(name) enable")
    }
}
