import ClusterModel
import Testing

@testable import HighAvailability
@testable import Simulation

/// A standby on timeline 1 that does not stream from its leader, which has a later timeline.
struct StuckStandbyTests {
    private static let switchpoint = LSN(10 << 24 + 400)

    /// - Parameters:
    ///   - seconds: how long the standby has not moved.
    ///   - switchpoints: the leader's history.
    private func standby(
        seconds: Int, switchpoints: [LSN] = [switchpoint], hasWAL: Bool = true,
        _ change: (inout PostgresSample) -> Void = { _ in }
    ) throws -> HAMachine {
        let (cluster, leader, others) = try calmCluster()
        var machine = try #require(cluster[others[0]].machine)
        var world = machine.world
        let history = TimelineHistory(
            rows: zip(UInt32(1)..., switchpoints).map { .init(timeline: Timeline($0), switchLSN: $1, reason: "") })
        let timeline = Timeline(UInt32(switchpoints.count + 1))
        world.changeView { $0.history = history }
        var peer = try #require(world.peers[leader])
        (peer.timeline, peer.askedAt) = (timeline, world.now)
        world.peers.heard(peer)

        var sample = try #require(world.sample)
        (sample.receiver, sample.hasRestoreCommand, sample.isWaitingForWAL) = (nil, true, true)
        // It has asked for the rest of a record that begins at the first switchpoint.
        (sample.replayLSN, sample.receiveLSN) = (Self.switchpoint, LSN(12 << 24))
        change(&sample)
        let upstream = try #require(world.leaderTarget)
        let since = world.now - .seconds(seconds)
        world.server.receiving = Receiving()
        world.server.receiving.follow(upstream, at: since)
        for instant in [since, world.now] {
            sample.takenAt = instant
            world.server.receiving.note(sample, at: instant)
        }
        world.take(sample)
        world.server.receiving.check.begin(upstream)
        world.server.receiving.check.ask(EffectID(0), at: sample)
        machine.world = world
        let facts = UpstreamFacts(
            systemIdentifier: try #require(sample.systemIdentifier), timeline: timeline, position: LSN(20 << 24),
            history: history, hasWAL: hasWAL)
        machine.upstreamExamined(EffectID(0), .facts(facts))
        return machine
    }

    private static func delay(_ sample: inout PostgresSample) {
        (sample.isWaitingForWAL, sample.replayWait) = (false, ReplayWait(.delay))
    }

    @Test func `only a standby that waits for WAL is stuck`() throws {
        #expect(try standby(seconds: 9).world.unreachedSwitchpoint == Self.switchpoint)
        #expect(try standby(seconds: 7).world.unreachedSwitchpoint == nil)
        #expect(try standby(seconds: 60, Self.delay).world.unreachedSwitchpoint == nil)
        #expect(try standby(seconds: 60) { $0.isReplayPaused = true }.world.unreachedSwitchpoint == nil)
    }

    @Test(arguments: [[switchpoint], [switchpoint, LSN(15 << 24)]], [false, true])
    func `it is restarted once the segment is archived`(switchpoints: [LSN], isArchived: Bool) throws {
        var world = try standby(seconds: 60, switchpoints: switchpoints).world
        var archive = ArchiveProgress(systemIdentifier: "7", timeline: try #require(world.leaderTimeline))
        archive.archived = RangeSet(.zero..<LSN(isArchived ? 11 << 24 : 10 << 24))
        world.changeView { $0.status?.archive = archive }
        #expect((StuckStandby.restart(world, [])?.rule == "follow.tornRecord") == isArchived)
    }

    @Test(arguments: [(9, false), (40, true)])
    func `a leader without a record gets time to archive it`(seconds: Int, restarts: Bool) throws {
        var world = try standby(seconds: seconds).world
        world.changeView { $0.status?.archive = nil }
        #expect((StuckStandby.restart(world, [])?.rule == "follow.tornRecord") == restarts)
    }

    @Test func `the former primary's segment is hidden until the standby has waited in vain`() throws {
        func isHidden(_ machine: HAMachine) -> Bool {
            var machine = machine
            machine.keepHiddenWAL()
            return machine.world.hiddenWAL?.ends == [Timeline(1): Self.switchpoint]
        }
        #expect(isHidden(try standby(seconds: 19, hasWAL: false)))
        #expect(!isHidden(try standby(seconds: 21, hasWAL: false)))
        #expect(isHidden(try standby(seconds: 60)))
        #expect(isHidden(try standby(seconds: 60, hasWAL: false, Self.delay)))
    }
}
