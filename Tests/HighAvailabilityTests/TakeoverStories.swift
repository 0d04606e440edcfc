import ClusterModel
import HighAvailability
import Simulation
import Testing

/// Standbys that do not wait for the lease of a silent leader. `ttl` is 30 s.
struct TakeoverStories {
    private func cluster(
        _ mode: SynchronousSettings.Mode = .quorum, after: Duration? = .seconds(1), members: Int = 3
    ) throws -> (SimulatedCluster, leader: String, others: [String]) {
        let made = try calmCluster(members) { settings, _ in
            settings.takeoverAfter = after
            settings.synchronous = SynchronousSettings(mode: mode, isStrict: false, count: 1)
            settings.bootstrapConfiguration?["synchronous_mode"] = mode == .quorum ? "quorum" : true
        }
        made.0.clientsWrite()
        return made
    }

    /// Lets clients write until another member takes their writes. Returns how long that took.
    private func replaced(_ cluster: SimulatedCluster, _ old: String, within limit: Duration) -> Duration? {
        let began = cluster.elapsed
        while cluster.elapsed - began < limit {
            cluster.run(for: .milliseconds(10))
            cluster.clientsWrite()
            if cluster.names.contains(where: { $0 != old && cluster[$0].postgres.isWritable && cluster.leader == $0 }) {
                return cluster.elapsed - began
            }
        }
        return nil
    }

    @Test(arguments: [SynchronousSettings.Mode.on, .quorum], [2, 3, 5])
    func `a lost host costs the silence and a moment`(mode: SynchronousSettings.Mode, members: Int) throws {
        let (cluster, old, _) = try cluster(mode, members: members)
        cluster.killHost(cluster[old])
        let limit: Duration = members == 2 ? .milliseconds(5500) : .milliseconds(3500)
        #expect(replaced(cluster, old, within: limit) != nil, "\(cluster.story())")
        #expect(
            cluster.store.sync?.value.ended == nil || cluster.run(until: { $0.store.sync?.value.ended == nil }) != nil)
        // The old leader comes back as a standby.
        cluster.startHost(cluster[old])
        #expect(cluster.run(until: { $0.isHealthy(members) }, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test(arguments: [50, 200, 400, 1500, 5000]) func `a frozen host that thaws completes nothing more`(after: Int)
        throws
    {
        let (cluster, old, _) = try cluster()
        cluster.pauseHost(cluster[old])
        #expect(
            cluster.run(until: { $0.leader != old }, within: .seconds(3)) != nil, "\(cluster.story())")
        for _ in 0..<(after / 10) {
            cluster.run(for: .milliseconds(10))
            cluster.clientsWrite()
        }
        cluster.resumeHost(cluster[old])
        for _ in 0..<200 {
            cluster.run(for: .milliseconds(5))
            cluster.clientsWrite()
        }
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `without the setting, the members only say what they would have done`() throws {
        let (cluster, old, others) = try cluster(after: nil)
        cluster.killHost(cluster[old])
        cluster.run(for: .seconds(4))
        #expect(cluster.leader == old)
        #expect(others.contains { cluster.said($0, "takeover.would") }, "\(cluster.story())")
        #expect(cluster.tally["takeovers"] == nil)
        #expect(others.contains { cluster[$0].machine?.status.silences.latest.last?.wasEnough == true })
    }

    @Test(arguments: [0, nil] as [Int?]) func `a leader whose PostgreSQL answers is not silent`(after: Int?) throws {
        let (cluster, old, others) = try cluster(after: after.map { .seconds($0) } ?? .seconds(1))
        cluster.freeze(cluster[old])
        cluster.run(for: .seconds(8))
        #expect(cluster.leader == old)
        #expect(!others.contains { cluster.said($0, "leader.silent") }, "\(cluster.story())")
    }

    @Test func `only the deletion of the leader key is given up before retry_timeout`() throws {
        let (cluster, old, others) = try cluster()
        let limits = { others.compactMap { cluster[$0].machine?.world.commitLimit } }
        let usual = limits()
        #expect(usual.count == 2 && usual.allSatisfy { $0 > .seconds(2) })
        cluster.killHost(cluster[old])
        for _ in 0..<3000 where limits() == usual { cluster.run(for: .milliseconds(1)) }
        #expect(limits().contains(.seconds(2)), "\(cluster.story())")
        #expect(replaced(cluster, old, within: .seconds(3)) != nil, "\(cluster.story())")
        #expect(limits() == usual)
    }

    @Test func `a pause keeps the leader`() throws {
        let (cluster, old, _) = try cluster()
        cluster.store.setConfiguration("pause", true)
        cluster.signalAll()
        cluster.run(for: .seconds(2))
        cluster.killHost(cluster[old])
        cluster.run(for: .seconds(10))
        #expect(cluster.tally["takeovers"] == nil, "\(cluster.story())")
    }

    @Test func `the next leader may be lost soon, too`() throws {
        let (cluster, old, _) = try cluster(members: 5)
        cluster.killHost(cluster[old])
        #expect(replaced(cluster, old, within: .seconds(4)) != nil, "\(cluster.story())")
        let second = try #require(cluster.leader)
        cluster.run(for: .milliseconds(700))
        cluster.killHost(cluster[second])
        // Each end of a term doubles the patience for a while.
        #expect(replaced(cluster, second, within: .seconds(6)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }
}
