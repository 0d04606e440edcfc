import ClusterModel
import HighAvailability
import SimulatedCampaigns
import Simulation
import Testing

/// The checks report a broken promise, whatever the state machines believe.
struct JudgeTests {
    private func cluster(_ change: (inout MachineSettings, String) -> Void = { _, _ in }) throws -> SimulatedCluster {
        let cluster = SimulatedCluster(4, ttl: .seconds(3)) { settings, name in
            settings.loopWait = .seconds(1)
            change(&settings, name)
        }
        cluster.startAll()
        try #require(cluster.run(until: { $0.isHealthy(4) }, within: .seconds(60)) != nil, "\(cluster.story())")
        cluster.run(for: .seconds(8))
        return cluster
    }

    @Test func `a commit that stays in the leader's zone breaks synchronous_zone_strict`() throws {
        let cluster = try cluster { settings, name in
            settings.tags = Tags(["zone": name < "pg3" ? "east" : "west"])
            settings.synchronous = SynchronousSettings(mode: .quorum, isStrict: true, count: 1)
            settings.synchronous.isZoneStrict = true
            settings.bootstrapConfiguration?["synchronous_mode"] = "quorum"
        }
        defer { cluster.end() }
        let leader = cluster[try #require(cluster.primary)]
        cluster.clientsWrite()
        for member in cluster.all where member.settings.tags.zone != leader.settings.tags.zone {
            member.postgres.isReplicationHeld = true
        }
        // This commit waits.
        cluster.clientsWrite()
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
        leader.postgres.standbyNames = .noStandby
        cluster.clientsWrite()
        #expect(cluster.violations.contains { $0.contains("no member outside its zone") })
    }

    @Test func `an undisturbed cluster is normal, and one with a forgotten record is not`() throws {
        let cluster = SimulatedCluster(2)
        defer { cluster.end() }
        cluster.startAll()
        cluster.judgeAftermath()
        try #require(cluster.violations.isEmpty, "\(cluster.story())")
        cluster["pg2"].isIncomplete = true
        cluster.judgeAftermath()
        #expect(cluster.violations.contains { $0.contains("pg2 has a record of incomplete data") })
    }

    @Test func `a list that has grown in state_dir is not bounded`() throws {
        let cluster = try cluster()
        defer { cluster.end() }
        cluster.judgeAftermath()
        cluster["pg2"].slotNames = (1...200).map { "gone\($0)" }
        cluster.judgeAftermath()
        #expect(cluster.violations.contains { $0.contains("200 elements, in state_dir of pg2") })
    }

    @Test func `an excuse is counted only when it is needed`() throws {
        let cluster = try cluster()
        defer { cluster.end() }
        cluster.clientsWrite()
        #expect(cluster.excuses.isEmpty)
        cluster.promoteByHand(try #require(cluster.all.first { $0.name != cluster.primary }))
        #expect(cluster.run(until: { $0.excuses[.serverByHand] != nil }, within: .seconds(1)) != nil)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }
}
