import ClusterModel
import HighAvailability
import Testing

@testable import Simulation

/// The candidate of a switchover prepares while the old primary still writes. `ttl` is 30 s.
struct CandidacyStories {
    enum Mode: CaseIterable {
        case asynchronous, synchronous, strict, quorum, takeover
    }

    private func cluster(_ mode: Mode = .asynchronous) throws -> (SimulatedCluster, old: String, candidate: String) {
        let (cluster, old, others) = try calmCluster { settings, _ in
            guard mode != .asynchronous else { return }
            let isQuorum = mode == .quorum || mode == .takeover
            settings.takeoverAfter = mode == .takeover ? .seconds(1) : nil
            settings.synchronous = SynchronousSettings(
                mode: isQuorum ? .quorum : .on, isStrict: mode == .strict, count: 1)
            settings.bootstrapConfiguration?["synchronous_mode"] = isQuorum ? "quorum" : true
        }
        cluster.clientsWrite()
        return (cluster, old, cluster.store.sync?.value.standbys.first ?? others[0])
    }

    private func switchOver(_ cluster: SimulatedCluster, _ old: String, to candidate: String?) -> RequestID {
        cluster.ask(old, .switchover(leader: old, candidate: candidate, scheduledAt: nil))
    }

    private func runUntilStop(_ cluster: SimulatedCluster, _ old: String) throws {
        try #require(
            cluster.run(until: { $0[old].machine?.world.handover?.phase.isStopping == true }, within: .seconds(10))
                != nil,
            "\(cluster.story())")
    }

    private func settle(_ cluster: SimulatedCluster, members: Int = 3) {
        #expect(cluster.run(until: { $0.isHealthy(members) }, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `every switchover does without the archive, also to a former candidate`() throws {
        let (cluster, first, second) = try cluster()
        for member in cluster.all { member.postgres.archive = [] }
        for (old, new) in [(first, second), (second, first), (first, second), (second, first)] {
            cluster.clientsWrite()
            cluster.run(for: .seconds(30))
            _ = switchOver(cluster, old, to: new)
            try #require(cluster.run(until: { $0.primary == new }) != nil, "\(cluster.story())")
            settle(cluster)
        }
        #expect(cluster.tally["promotions without the archive"] == 4, "\(cluster.story())")
    }

    /// A restartpoint can take seconds, and the promotion and the first commits would wait for it.
    @Test(arguments: Mode.allCases)
    func `a candidate requests no restartpoint`(mode: Mode) throws {
        let (cluster, old, candidate) = try cluster(mode)
        cluster[candidate].counts = [:]
        _ = switchOver(cluster, old, to: candidate)
        try #require(cluster.run(until: { $0.leader == candidate }, within: .seconds(10)) != nil, "\(cluster.story())")
        #expect(cluster[candidate].counts["checkpoint"] == nil, "\(cluster.story())")
        settle(cluster)
    }

    /// Notes what a member does between the old primary's stop and its own promote signal, and waits for that signal.
    private func steps(of name: String, _ cluster: SimulatedCluster) -> [String] {
        var steps: [String] = []
        cluster.fault = { node, effect in
            guard node.name == name, !steps.contains("promote") else { return nil }
            switch effect {
            case .store(_, .exchange), .store(_, .commit): steps.append("transaction")
            case .startJob(_, let job): steps.append(job.name)
            case .queryPeers: steps.append("question")
            default: break
            }
            return nil
        }
        cluster.run(until: { _ in steps.contains("promote") }, within: .seconds(5))
        cluster.fault = nil
        return steps
    }

    @Test(arguments: Mode.allCases, [true, false])
    func `after the stop, the candidate needs one transaction`(mode: Mode, isLeaving: Bool) throws {
        let (cluster, old, named) = try cluster(mode)
        if isLeaving { cluster.deliver(cluster[old], .stopAsked) } else { _ = switchOver(cluster, old, to: named) }
        try runUntilStop(cluster, old)
        let candidate = try #require(cluster.names.first { cluster.said($0, "switchover.prepare") })
        #expect(isLeaving || candidate == named)
        #expect(steps(of: candidate, cluster) == ["transaction", "promote"], "\(cluster.story())")
        #expect(!cluster.said(candidate, "lease.unresolved") && !cluster.said(candidate, "race.begin"))
        settle(cluster, members: isLeaving ? 2 : 3)
        #expect(cluster.primary == candidate)
        #expect(cluster[candidate].postgres.branch.timeline == Timeline(2))
        #expect(!cluster.said(old, "rejoin.rewind") && !cluster.said(old, "rejoin.clone"))
    }

    @Test func `a leader whose disk fills hands over in the same way`() throws {
        let (cluster, old, _) = try cluster()
        cluster[old].settings.minimumFreeSpace = 256 << 20
        cluster.deliver(cluster[old], .settings(cluster[old].settings))
        cluster.deliver(cluster[old], .diskMeasured([FreeSpace(path: "/data", bytes: 1 << 20, holdsWAL: true)]))
        try #require(cluster.run(until: { $0.said(old, "leader.move") }, within: .seconds(60)) != nil)
        try runUntilStop(cluster, old)
        let candidate = try #require(cluster.names.first { cluster.said($0, "switchover.prepare") })
        #expect(steps(of: candidate, cluster) == ["transaction", "promote"], "\(cluster.story())")
    }

    @Test(arguments: ["pg2", "pg3"])
    func `without a named candidate, the one with the highest priority prepares`(favourite: String) throws {
        let (cluster, old, _) = try calmCluster(4) { settings, name in
            if name == favourite { settings.tags = Tags(["failover_priority": 5]) }
        }
        try #require(old != favourite)
        _ = switchOver(cluster, old, to: nil)
        #expect(cluster.run(until: { $0.primary == favourite }, within: .seconds(2)) != nil, "\(cluster.story())")
        #expect(cluster.said(favourite, "switchover.prepare"))
    }

    @Test func `the candidate is promoted while the old primary's archiver finishes its work`() throws {
        let (cluster, old, candidate) = try cluster()
        cluster.lingers = .milliseconds(900)
        _ = switchOver(cluster, old, to: candidate)
        try #require(cluster.run(until: { $0.primary == candidate }, within: .seconds(5)) != nil)
        #expect(cluster[old].postgres.run != nil && cluster[old].callbacks.last == "on_stop primary")
        settle(cluster)
        #expect(cluster.decisions(old, "postgres.stopped").first?["exit"]?.string == "exited with status 0")
        #expect(cluster[old].callbacks.suffix(2) == ["on_stop primary", "on_role_change replica"])
    }

    @Test func `a candidate that does not get ready costs no write`() throws {
        let (cluster, old, candidate) = try cluster()
        cluster.cutStore(cluster[candidate])
        let id = switchOver(cluster, old, to: candidate)
        #expect(cluster.run(until: { $0.answer(id) != nil || $0.primary != old }, within: .seconds(12)) != nil)
        #expect(
            cluster.answer(id)?.text
                == "Switchover failed: \(candidate) did not become ready: it is waiting for the store to confirm its session"
        )
        #expect(cluster.primary == old && !cluster.said(old, "postgres.stopped"))
        cluster.joinStore(cluster[candidate])
        cluster.run(for: .seconds(1))
        settle(cluster)
        #expect(cluster[candidate].machine?.status.candidacy == nil)
    }

    @Test func `the leader asks a candidate whose last report is out of date`() throws {
        let (cluster, old, candidate) = try cluster()
        let id = switchOver(cluster, old, to: candidate)
        try #require(cluster.run(until: { $0[candidate].machine?.status.candidacy != nil }, within: .seconds(5)) != nil)
        let first = try #require(cluster[candidate].machine?.status.candidacy)
        try #require(cluster.run(until: { $0[candidate].machine?.status.candidacy?.waitsFor == nil }) != nil)
        cluster.run(for: .milliseconds(4))
        let current = cluster[candidate].machine?.peerStatus(askedAt: cluster.now)
        var stale = try #require(current)
        stale.candidacy = first
        cluster.deliver(cluster[old], .peer(stale))
        #expect(cluster.run(until: { $0.answer(id) != nil }, within: .seconds(1)) != nil, "\(cluster.story())")
        #expect(cluster.said(old, "switchover.preparing") && cluster.primary == candidate)
    }

    @Test func `a hook pauses no client for a candidate that does not get ready`() throws {
        let (cluster, old, others) = try calmCluster { settings, _ in settings.hookTimeout = .seconds(30) }
        cluster.cutStore(cluster[others[0]])
        let id = switchOver(cluster, old, to: others[0])
        #expect(cluster.run(until: { $0.answer(id) != nil }, within: .seconds(12)) != nil)
        #expect(cluster.said(old, "switchover.notReady") && cluster[old].askedHooks.isEmpty)
    }

    @Test(arguments: Mode.allCases, [true, false])
    func `a candidate that misses the last WAL does not lead: the old primary goes on`(mode: Mode, dies: Bool) throws {
        let (cluster, old, candidate) = try cluster(mode)
        let id = switchOver(cluster, old, to: candidate)
        try runUntilStop(cluster, old)
        if dies { cluster.killHost(cluster[candidate]) } else { cluster[candidate].postgres.isReplicationHeld = true }
        try #require(cluster.run(until: { $0.primary == nil }, within: .seconds(1)) != nil)
        #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(2)) != nil, "\(cluster.story())")
        #expect(cluster.primary == old && cluster[old].postgres.branch.timeline == Timeline(1))
        #expect(cluster.answer(id)?.text.hasSuffix("has received all WAL, so \(old) stays the leader") == true)
        if dies { cluster.startHost(cluster[candidate]) } else { cluster[candidate].postgres.isReplicationHeld = false }
        settle(cluster)
        #expect(cluster.primary == old && cluster.store.failover?.value == nil)
    }

    @Test func `what a primary writes that is started by hand in the middle reaches the candidate too`() throws {
        let (cluster, old, candidate) = try cluster()
        _ = switchOver(cluster, old, to: candidate)
        try runUntilStop(cluster, old)
        cluster[candidate].postgres.isReplicationHeld = true
        try #require(cluster.run(until: { $0[old].postgres.run == nil }, within: .seconds(1)) != nil)
        cluster[old].postgres.startTakes = .milliseconds(1)
        cluster.startByHand(cluster[old])
        cluster.run(for: .milliseconds(2))
        #expect(cluster.write() == old)
        let written = cluster[old].postgres.lsn
        try #require(cluster.run(until: { $0.said(old, "switchover.stopAgain") }, within: .seconds(1)) != nil)
        cluster[candidate].postgres.isReplicationHeld = false
        settle(cluster)
        #expect(cluster.primary.map { cluster[$0].postgres.lsn > written } == true, "\(cluster.story())")
        #expect(!cluster.said(old, "rejoin.rewind"))
    }

    @Test(arguments: Mode.allCases, [10, 300])
    func `a short stop_timeout ends the wait for replay, but not the confirmation`(mode: Mode, seconds: Int) throws {
        let (cluster, old, _) = try cluster(mode)
        cluster[old].settings.stopTimeout = .seconds(seconds)
        cluster.deliver(cluster[old], .settings(cluster[old].settings))
        for node in cluster.all where node.name != old {
            let replay = ModelReplay(from: node.postgres.lsn, since: cluster.now)
            node.postgres.run?.replay = replay
        }
        // Its replay takes 20 s.
        cluster.clientsWrite(1 << 30)
        cluster.run(for: .seconds(2))
        cluster.deliver(cluster[old], .stopAsked)
        let hasReleased = cluster.run(until: { $0.said(old, "switchover.release") }, within: .seconds(5)) != nil
        #expect(hasReleased == (seconds == 10), "\(cluster.story())")
        #expect(!cluster.said(old, "switchover.releaseUnconfirmed") && cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `an agent that exits hands over to another member if the candidate dies`() throws {
        let (cluster, old, _) = try cluster()
        cluster.deliver(cluster[old], .stopAsked)
        try runUntilStop(cluster, old)
        let candidate = try #require(cluster.names.first { cluster.said($0, "switchover.prepare") })
        cluster.killHost(cluster[candidate])
        #expect(
            cluster.run(until: { $0.primary.map { $0 != old } ?? false }, within: .seconds(3)) != nil,
            "\(cluster.story())")
        #expect(cluster.violations.isEmpty)
    }

    @Test(arguments: [false, true])
    func `a late candidate is passed over only for a member that can be promoted at once`(isOtherBlocked: Bool) throws {
        let (cluster, old, _) = try cluster()
        _ = switchOver(cluster, old, to: nil)
        try runUntilStop(cluster, old)
        let prepared = try #require(cluster.names.first { cluster.said($0, "switchover.prepare") })
        let other = try #require(cluster.names.first { $0 != old && $0 != prepared })
        if isOtherBlocked { cluster.blockReplay(on: cluster[other], by: Backend(pid: 77, isActive: true)) }
        cluster.cut(cluster[prepared], from: [cluster[old]], oneWay: false)
        try #require(cluster.run(until: { $0.said(old, "switchover.confirm") }, within: .seconds(5)) != nil)
        cluster.run(for: .milliseconds(500))
        #expect(cluster.said(old, "switchover.release") == !isOtherBlocked, "\(cluster.story())")
        cluster.run(for: .seconds(1))
        #expect(cluster.said(old, "switchover.release") && cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test(arguments: Mode.allCases) func `without the leader's word, the store tells the candidate`(mode: Mode) throws {
        let (cluster, old, candidate) = try cluster(mode)
        _ = switchOver(cluster, old, to: candidate)
        try #require(cluster.run(until: { $0.said(old, "switchover.release") }, within: .seconds(5)) != nil)
        cluster.cut(cluster[old], from: [cluster[candidate]], oneWay: false)
        #expect(
            cluster.run(until: { $0.primary == candidate }, within: .milliseconds(300)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty)
    }

    @Test(arguments: Mode.allCases)
    func `the candidate stays prepared if the store answers the release late`(mode: Mode) throws {
        let (cluster, old, candidate) = try cluster(mode)
        _ = switchOver(cluster, old, to: candidate)
        try #require(cluster.run(until: { $0.said(old, "switchover.release") }, within: .seconds(5)) != nil)
        // The old leader sees the free key first.
        var view = try #require(cluster[old].machine?.world.view)
        view.leader = nil
        view.requestedAt = cluster.now
        cluster.deliver(cluster[old], .store(0, .view(EffectID(0), view)))
        #expect(cluster.run(until: { $0.primary == candidate }, within: .seconds(1)) != nil, "\(cluster.story())")
        #expect(!cluster.said(candidate, "lease.unresolved"), "\(cluster.story())")
        settle(cluster)
        #expect(cluster[old].machine?.status.handover == nil)
    }

    @Test(arguments: [true, false])
    func `the others wait for a slow candidate that the leader has chosen`(isLeaving: Bool) throws {
        let (cluster, old, _) = try cluster()
        if isLeaving { cluster.deliver(cluster[old], .stopAsked) } else { _ = switchOver(cluster, old, to: nil) }
        try runUntilStop(cluster, old)
        let candidate = try #require(cluster.names.first { cluster.said($0, "switchover.prepare") })
        cluster.fault = { node, effect in
            guard case .store(_, .exchange) = effect, node.name == candidate else { return nil }
            return .late(.milliseconds(200))
        }
        try #require(cluster.run(until: { $0.primary.map { $0 != old } ?? false }, within: .seconds(2)) != nil)
        #expect(cluster.primary == candidate && cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `a transaction that arrives after another member's whole term is refused`() throws {
        let (cluster, old, candidate) = try cluster()
        var isLate = true
        cluster.fault = { node, effect in
            guard case .store(_, .exchange) = effect, node.name == candidate, isLate else { return nil }
            isLate = false
            return .late(.seconds(8))
        }
        _ = switchOver(cluster, old, to: candidate)
        try #require(cluster.run(until: { _ in !isLate }, within: .seconds(5)) != nil)
        try #require(cluster.run(until: { $0.primary != nil }, within: .seconds(7)) != nil, "\(cluster.story())")
        let other = try #require(cluster.primary)
        #expect(other != candidate)
        for name in cluster.names where name != candidate { cluster.killHost(cluster[name]) }
        cluster.store.deleteLeader()
        #expect(cluster.run(until: { $0.said(candidate, "lease.refused") }, within: .seconds(10)) != nil)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }
}
