import ClusterModel
import Simulation
import Testing

@testable import HighAvailability

/// Data that goes back in time, and promotions that fail, in the synchronous modes.
struct AcknowledgedStories {
    private func cluster(
        _ mode: SynchronousSettings.Mode, members: Int = 3
    ) throws -> (SimulatedCluster, leader: String, others: [String]) {
        try calmCluster(members, ttl: .seconds(5)) { settings, _ in
            settings.loopWait = .seconds(1)
            settings.maximumLagOnFailover = 1 << 40
            settings.synchronous = SynchronousSettings(mode: mode)
            settings.bootstrapConfiguration?["synchronous_mode"] = mode == .quorum ? "quorum" : true
        }
    }

    /// Writes a small commit, and waits until the leader has published it.
    private func commit(_ cluster: SimulatedCluster) {
        cluster.clientsWrite(200)
        cluster.run(for: .seconds(3))
    }

    private func waitForPrimary(_ cluster: SimulatedCluster) throws -> String {
        try #require(cluster.run(until: { $0.primary != nil }, within: .seconds(40)) != nil, "\(cluster.story())")
        return try #require(cluster.primary)
    }

    @Test func `a sample that arrives late does not cost a primary`() throws {
        let (cluster, leader, _) = try cluster(.on)
        var late = try #require(cluster[leader].machine?.world.sample)
        commit(cluster)
        late.takenAt = cluster.now
        cluster.deliver(cluster[leader], .sample(late))
        cluster.run(for: .seconds(1))
        #expect(cluster.primary == leader && !cluster.said(leader, "primary.lacksCommits"), "\(cluster.story())")
    }

    @Test func `a restored standby leads only when an operator orders it`() throws {
        let (cluster, old, others) = try cluster(.on, members: 2)
        let standby = cluster[others[0]]
        let backup = standby.postgres.lsn
        commit(cluster)
        #expect(cluster.storeCopy.status?.value.acknowledged?.position == cluster[old].postgres.lsn)
        for member in cluster.all { cluster.killHost(member) }
        standby.postgres.lsn = backup
        cluster.startHost(standby)
        cluster.run(for: .seconds(30))
        #expect(cluster.primary == nil && cluster.said(standby.name, "race.lacksCommits"), "\(cluster.story())")
        cluster.ask(standby.name, .failover(candidate: standby.name))
        #expect(try waitForPrimary(cluster) == standby.name)
        #expect(cluster.violations.isEmpty)
    }

    @Test(arguments: [false, true]) func `a voter that lags votes, and one that was restored does not`(isRestored: Bool)
        throws
    {
        let (cluster, old, others) = try cluster(.quorum)
        let voter = cluster[others[0]]
        let backup = voter.postgres.lsn
        voter.postgres.isReplicationHeld = !isRestored
        commit(cluster)
        cluster.killHost(cluster[old])
        cluster.killHost(voter)
        voter.postgres.lsn = backup
        cluster.startHost(voter)
        cluster.run(for: .seconds(30))
        #expect(cluster.primary == (isRestored ? nil : others[1]), "\(cluster.story())")
        #expect(cluster.violations.isEmpty)
    }

    @Test func `a leader whose data is replaced while it holds the key does not start as the primary`() throws {
        let (cluster, old, _) = try cluster(.on)
        let leader = cluster[old]
        let backup = leader.postgres.lsn
        commit(cluster)
        cluster.killAgent(leader)
        cluster.crashPostgres(leader)
        leader.postgres.lsn = backup
        cluster.start(leader, resume: true)
        #expect(try waitForPrimary(cluster) != old)
        #expect(cluster.said(old, "primary.lacksCommits"), "\(cluster.story())")
        #expect(cluster.violations.isEmpty)
    }

    @Test(arguments: [false, true]) func `after a promotion that fails, another standby leads`(isHandedOver: Bool)
        throws
    {
        let (cluster, old, others) = try cluster(.quorum)
        var failing: String?
        cluster.fault = { node, effect in
            guard case .startJob(_, .promote) = effect, failing ?? node.name == node.name else { return nil }
            failing = node.name
            return .notSent
        }
        if isHandedOver { cluster.deliver(cluster[old], .stopAsked) } else { cluster.killHost(cluster[old]) }
        cluster.run(until: { _ in failing != nil }, within: .seconds(30))
        let first = try #require(failing)
        #expect(try waitForPrimary(cluster) == others.first { $0 != first })
        #expect(cluster.said(first, "sync.restored"))
        #expect(cluster.violations.isEmpty)
    }

    @Test func `a switchover to a member that cannot write its state_dir is refused before anything stops`() throws {
        let (cluster, old, others) = try cluster(.quorum)
        let run = cluster[old].postgres.run
        cluster.fault = { node, effect in
            if node.name == others[0], case .persistGrant = effect { .notSent } else { nil }
        }
        cluster.ask(old, .switchover(leader: old, candidate: others[0], scheduledAt: nil))
        cluster.run(for: .seconds(2))
        let answers = cluster[old].answers.values.flatMap(\.self)
        #expect(
            answers.map(\.text) == [
                "Switchover failed: \(others[0]) cannot be promoted: its state_dir cannot be written"
            ])
        #expect(cluster[old].postgres.run == run)
        cluster.fault = nil
        cluster.run(for: .seconds(10))
        #expect(cluster.storeCopy.members[others[0]]?.value.keptFromLeadingBy == [])
    }

    @Test func `a strict leader whose standbys are both lost stays the primary`() throws {
        let (cluster, old, others) = try calmCluster { settings, _ in
            settings.synchronous = SynchronousSettings(mode: .quorum, isStrict: true, count: 2)
            settings.bootstrapConfiguration?["synchronous_mode"] = "quorum"
        }
        let run = cluster[old].postgres.run
        for name in others { cluster.killHost(cluster[name]) }
        cluster.run(for: .seconds(90))
        #expect(cluster[old].postgres.run == run, "\(cluster.story())")
    }

    /// A server that restarts ends at the last complete record, and would seem to have lost the rest.
    @Test(
        arguments: [(0x300_2000, 0x300_1F10, 0x300_1F10), (0x300_2010, 0x300_1F10, 0x300_2010)]
            as [(UInt64, UInt64, UInt64)])
    func `only the end of a WAL record is published`(flushed: UInt64, replayed: UInt64, published: UInt64) {
        let now = Instant(nanoseconds: 1)
        var sample = PostgresSample(takenAt: now, isInRecovery: false, serverVersion: 150_000, timeline: Timeline(1))
        sample.writeLSN = LSN(0x300_4008)
        sample.senders = [.init(applicationName: "b", flushLSN: LSN(flushed), replayLSN: LSN(replayed))]
        var synchrony = Synchrony()
        synchrony.write(SynchronousNames(1, of: ["b"]), isStart: true, at: now)
        synchrony.prove(EffectID(1), at: now)
        _ = synchrony.proved(EffectID(1), LSN(0x300_0000), Moment(now: now, wall: WallTime(microseconds: 0)))
        synchrony.note(sample, at: now)
        var confirmations = Confirmations()
        confirmations.note(sample, synchrony, leader: "a")
        let record = confirmations.record(after: nil, SyncState(leader: "a", standbys: ["b"]), system: "7")
        #expect(record?.position == LSN(published))
        #expect(record?.confirmed == ["a": LSN(0x300_4008), "b": LSN(published)])
    }

    @Test(arguments: [SynchronousNames.blocking, .noStandby, SynchronousNames(1, of: ["b"])])
    func `a standby's checkpoint proves only the setting for which it was requested`(next: SynchronousNames) {
        let moment = Moment(now: Instant(nanoseconds: 1), wall: WallTime(microseconds: 0))
        var synchrony = Synchrony()
        synchrony.beginBlocking(EffectID(1))
        synchrony.write(next, isStart: false, at: moment.now)
        _ = synchrony.endBlocking(EffectID(1), proving: .blocking, moment)
        #expect(synchrony.written == next)
        #expect(synchrony.acknowledgement.isBlocked == (next == .blocking))
    }
}
