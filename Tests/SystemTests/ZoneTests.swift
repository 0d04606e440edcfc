import ClusterHarness
import ClusterModel
import TestServers
import Testing

/// Real members in three zones.
@Suite(.serialized) struct ZoneTests {
    @Test("Each zone is lost in turn, and no commit", .timeLimit(.minutes(30)))
    func eachZone() async throws {
        var plan = ClusterPlan(.zooKeeper)
        plan.members = 4
        plan.synchronousMode = "quorum"
        let zones = ["a", "a", "b", "c"]
        try await TestCluster.with(plan, starts: false) { cluster in
            for (member, zone) in zip(cluster.members, zones) {
                let setting = member.number % 2 == 0 ? "site: \(zone)" : "tags: {zone: \(zone)}"
                try cluster.edit(member, [("scope: demo\n", "scope: demo\n\(setting)\n")])
            }
            try cluster.startAll()
            let writers = try Writers(cluster)
            for zone in ["a", "b", "c"] {
                // Each is lost while it has the leader.
                let lost = cluster.members.filter { zones[$0.number - 1] == zone }
                try cluster.set(["preferred_zone": .string(zone), "preferred_zone_after": 2])
                let list = try waitUntil(
                    "the leader is in zone \(zone), and no zone costs a commit", within: 90, every: 0.5
                ) {
                    let leader = try cluster.leader()
                    let text = try cluster.matriarch(["list"]).output
                    let voters = text.ranges(of: "Quorum Standby").count
                    let isSettled = text.ranges(of: "would lose no commits").count == 3 && voters == 4 - lost.count
                    return lost.contains { $0 === leader } && isSettled ? text : nil
                }
                let forecast = try cluster.matriarch(["what-if", "--lose-zone", zone])
                try check(
                    forecast.status == 0 && forecast.output.contains("No acknowledged commit would be lost"),
                    list + forecast.output)
                let old = try cluster.leader()
                let hit = clockNow()
                try cluster.killAll(lost)
                try writers.waitForWrite(after: hit, otherThan: old.name, within: 60)
                try cluster.set(["preferred_zone": .null])
                for member in lost { try cluster.start(member) }
                try cluster.waitUntilHealthy(within: 90)
            }
            try writers.stop()
            let all = writers.acknowledgements
            try Writers.requireOneWriter(all)
            let lost = try writers.lost(all, on: try cluster.leader())
            try check(lost == 0, "\(lost) of \(all.count) acknowledged writes are lost")
            tell("three zones lost in turn: 0 of \(all.count) commits lost")
            try cluster.auditIfRewound()
        }
    }
}
