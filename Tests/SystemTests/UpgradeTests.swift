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
            try change.replaceAll("this release", ownSlots: ["matriarch_rewind"]) { try cluster.start($0) }
            try change.replaceAll("the previous release", ownSlots: ["matriarch_rewind"]) {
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
                try programs.upgrade(member, prints: "was upgraded from")
                try writers.waitForWrite(after: clockNow(), on: leader.name, within: 60)
            }
            try writers.stop()
            try check(cluster.members.map(\.postmasterPid) == postmasters, "PostgreSQL has restarted")
            try check(try writers.lost(writers.acknowledgements, on: leader) == 0, "acknowledged writes are lost")
            try cluster.audit()
        }
    }
}
