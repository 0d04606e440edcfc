import ClusterHarness
import ClusterModel
import TestServers
import Testing

/// A cluster of the previous release is upgraded, and taken back. `Tests/run.sh upgrade` builds that release.
@Suite(.serialized) struct UpgradeTests {
    @Test(
        "The previous release becomes this one and the previous again, member by member, while clients write",
        .timeLimit(.minutes(30)))
    func upgradeAndBack() async throws {
        guard let previous = SystemEnvironment.variable("MATRIARCH_PREVIOUS_BIN") else {
            throw SystemFailure("no previous release to begin with: run `Tests/run.sh upgrade`")
        }
        try await TestCluster.with(ClusterPlan(.embedded, ttl: 20), starts: false) { cluster in
            for member in cluster.members { try cluster.start(member, of: previous) }
            try RollingChange.waitUntilAllStream(cluster, "after the start")
            let change = try RollingChange(cluster) { old, new in
                let result = try cluster.matriarch(["switchover", "--candidate", new.name, "--force"])
                try check(result.status == 0, "matriarch switchover from \(old.name): \(result.output)")
            }
            // The first release keeps no replication slots.
            let hasSlots =
                try cluster.query(try cluster.leader(), "select count(*) from pg_replication_slots") != "0"
            // From 0.4.0 on, the leader has a slot of its own.
            let ownSlots = try cluster.query(
                try cluster.leader(), "select slot_name from pg_replication_slots where slot_name = 'matriarch_rewind'")
            try change.replaceAll("this release", ownSlots: ["matriarch_rewind"]) { try cluster.start($0) }
            if !hasSlots { try dropSlots(cluster) }
            try change.replaceAll("the previous release", slots: hasSlots, ownSlots: ownSlots.isEmpty ? [] : [ownSlots])
            {
                try cluster.start($0, of: previous)
            }
            try change.finish()
            try cluster.audit()
        }
    }

    @Test(
        "`upgrade agent` replaces the previous release's agents while PostgreSQL keeps running",
        .timeLimit(.minutes(30)), arguments: StoreKind.interchangeable)
    func upgradeInPlace(store: StoreKind) async throws {
        guard let previous = SystemEnvironment.variable("MATRIARCH_PREVIOUS_BIN") else {
            throw SystemFailure("no previous release to begin with: run `Tests/run.sh upgrade`")
        }
        var plan = ClusterPlan(store, ttl: 20)
        plan.synchronousMode = "true"
        try await TestCluster.with(plan, starts: false) { cluster in
            let programs = try InstalledPrograms(cluster, release: previous)
            for member in cluster.members { try cluster.start(member, of: programs.directory) }
            try RollingChange.waitUntilAllStream(cluster, "after the start")
            let leader = try cluster.leader()
            let postmasters = cluster.members.map(\.postmasterPid)
            let writers = try Writers(cluster)
            try programs.installCurrent()
            for member in [leader] + cluster.members.filter({ $0 !== leader }) {
                let log = "\(member.directory)/upgrade.log"
                let command = try LocalProcess(
                    "upgrade agent",
                    ["\(programs.directory)/matriarch", "upgrade", "agent", member.configuration, "--supervised"],
                    account: cluster.environment.account, directory: member.directory, log: log)
                // This test is the supervisor.
                try waitUntil("the agent of \(member.name) is upgraded", within: 120, every: 0.05) {
                    if member.agent?.isRunning != true { try cluster.start(member, of: programs.directory) }
                    return !command.isRunning
                }
                let output = readText(log) ?? ""
                try check(command.exitStatus == 0 && output.contains("was upgraded from"), output)
                try writers.waitForWrite(after: clockNow(), on: leader.name, within: 60)
            }
            try writers.stop()
            try check(cluster.members.map(\.postmasterPid) == postmasters, "PostgreSQL has restarted")
            try check(try writers.lost(writers.acknowledgements, on: leader) == 0, "acknowledged writes are lost")
            try cluster.audit()
        }
    }

    /// A release without replication slots would leave them behind, and they would keep WAL for ever.
    private func dropSlots(_ cluster: TestCluster) throws {
        let answer = try LocalHTTP.call(
            "PATCH", port: cluster.members[0].restPort, "/config", body: ["postgresql": ["use_slots": false]],
            within: 10)
        try check(answer.status == 200, "PATCH /config: \(answer.status) \(answer.body)")
        for member in cluster.members {
            try waitUntil("\(member.name) has no slots", within: 60, every: 0.3) {
                try cluster.query(member, "select count(*) from pg_replication_slots") == "0"
            }
        }
    }
}
