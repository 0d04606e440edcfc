import ClusterModel
import Simulation
import Testing

@testable import HighAvailability

/// The objections to a member, and the one function that lets it take the leader key.
struct EligibilityTests {
    /// A cluster in which `a` leads, with `b` and `c` as its standbys.
    private static func view(_ configuration: JSONObject = ["synchronous_mode": "quorum"]) -> ClusterView {
        var view = ClusterView(revision: StoreRevision(number: 7), requestedAt: .distantPast)
        view.configuration = configuration
        view.leader = .init(
            name: "a", session: nil, version: EntryVersion(created: 5, number: 0), fence: Fence(era: 0, number: 5))
        view.members = ["a", "b", "c"].map { name in
            var member = Member(name: name, state: .running)
            (member.role, member.xlogLocation) = (name == "a" ? .primary : .replica, LSN(5_000_000))
            (member.guardCoverage, member.lease) = (.guarded, .seconds(30))
            return member
        }
        view.status = ClusterStatus()
        view.status?.optime = LSN(5_000_000)
        view.sync = SyncState(leader: "a", standbys: ["b", "c"])
        view.sync.quorum = 1
        return view
    }

    @Test func `each defect of a member is an objection of its own`() {
        func objections(_ configuration: JSONObject = [:], _ change: (inout ClusterView) -> Void) -> [Objection] {
            var view = Self.view(configuration)
            change(&view)
            return Eligibility(view: view).objections(to: PeerStatus(view.members[1]))
        }
        #expect(objections { _ in } == [])
        #expect(objections { $0.members[1].tags.values["nofailover"] = true } == [.noFailover])
        #expect(objections { $0.members[1].keptFromLeadingBy = ["full"] } == [.poorHost("full")])
        #expect(objections { $0.members[1].state = .stopped } == [.notStandby])
        #expect(objections { $0.members[1].xlogLocation = LSN(1) } == [.lag(4_999_999)])
        #expect(objections(["maximum_lag_on_failover": 4_999_999]) { $0.members[1].xlogLocation = LSN(1) } == [])
        #expect(objections(["synchronous_mode": true]) { $0.members[1].xlogLocation = LSN(1) } == [])
        #expect(objections(["synchronous_mode": true]) { $0.sync.standbys = ["c"] } == [.notSynchronous])
        #expect(objections { $0.sync.standbys = ["c"] } == [])
        #expect(objections(["failsafe_mode": true]) { $0.failsafe = ["a": "", "c": ""] } == [.notListed])
    }

    @Test(arguments: [false, true])
    func `no leader gives way to a standby that cannot follow the cluster's timeline`(keepsTimeline: Bool) throws {
        let (cluster, leader, others) = try calmCluster()
        var world = try #require(cluster[leader].machine?.world)
        world.changeView {
            $0.history = TimelineHistory(rows: [.init(timeline: Timeline(1), switchLSN: LSN(1), reason: "")])
        }
        var peer = PeerStatus(name: others[0], askedAt: world.now, state: .running)
        (peer.isInRecovery, peer.timeline, peer.position) = (true, Timeline(1), world.position)
        peer.keepsTimeline = keepsTimeline
        world.peers.heard(peer)
        #expect(world.eligibleStandbys.map(\.name).contains(peer.name) == !keepsTimeline)
        let view = try #require(world.view)
        var member = try #require(view.member(peer.name))
        member.keepsTimeline = keepsTimeline
        #expect(Eligibility(view: view).admits(member) == !keepsTimeline)
    }

    private static let lists: [(JSONValue, [String], [Objection])] = [
        (true, ["c"], [.notAwaited]), (true, ["b"], []), (true, [], [.notAwaited]), (false, ["c"], []),
        (.null, ["c"], []),
    ]

    @Test(arguments: lists)
    func `only a standby that logical clients wait for is eligible while the setting is on`(
        setting: JSONValue, standbys: [String], expected: [Objection]
    ) {
        var view = Self.view(["manage_synchronized_standby_slots": setting])
        view.sync = SyncState()
        view.sync.awaited = AwaitedStandbys(leader: "a", standbys: Set(standbys))
        #expect(Eligibility(view: view).objections(to: PeerStatus(view.members[1])) == expected)
    }

    @Test func `an ordered failover overrides the list of awaited standbys`() throws {
        var world = try standby()
        world.changeView {
            $0.configuration = ["manage_synchronized_standby_slots": true]
            $0.sync.awaited = AwaitedStandbys(leader: "another")
        }
        #expect(outcome(.elected, world) == "race.notAwaited")
        #expect(outcome(.named, world) == "race.notAwaited")
        let order = FailoverRequest(candidate: world.me)
        world.changeView { $0.failover = order }
        #expect(outcome(.named, world) == "lease.acquired")
    }

    @Test func `a running leader accepts a failover to a standby that is not awaited, but no switchover`() throws {
        let (cluster, leader, others) = try calmCluster()
        var world = try #require(cluster[leader].machine?.world)
        let awaited = AwaitedStandbys(leader: world.me)
        world.changeView {
            $0.configuration = ["manage_synchronized_standby_slots": true]
            $0.sync.awaited = awaited
        }
        let candidate = others[0]
        var peer = PeerStatus(name: candidate, askedAt: world.now, state: .running)
        (peer.isInRecovery, peer.timeline, peer.position) = (true, world.sample?.timeline, world.position)
        world.peers.heard(peer)
        func refusals(_ request: FailoverRequest) -> [Objection] {
            let handover = Handover(
                phase: .choosing(since: world.now), candidate: candidate, candidates: [], isLeaving: false,
                request: request)
            return CandidateChoice.candidates(world, handover, world.now).refused.map(\.objection)
        }
        #expect(refusals(FailoverRequest(candidate: candidate)) == [])
        #expect(refusals(FailoverRequest(leader: world.me, candidate: candidate)) == [.notAwaited])
    }

    @Test func `doctor reports what would prevent a takeover`() {
        func forecast(strictCount: Int? = nil, _ change: (inout ClusterView) -> Void) -> [String] {
            var view = Self.view()
            change(&view)
            let settings = SynchronousSettings(mode: .quorum, isStrict: strictCount != nil, count: strictCount ?? 1)
            return TakeoverReadiness.forecast(view, settings)
        }
        #expect(forecast { _ in } == [])
        #expect(forecast { $0.configuration = [:] } == ["synchronous_mode is off"])
        #expect(forecast { $0.configuration?["pause"] = true } == ["the cluster is paused"])
        #expect(forecast { $0.members[0].guardCoverage = .adopted } == ["no guard would stop a"])
        #expect(
            forecast { $0.members[0].localCommits = "the server has synchronous_commit = off" } == [
                "the server has synchronous_commit = off, so a replaced leader could still confirm commits"
            ])
        #expect(forecast { ($0.members[2].lease, $0.members[2].guardCoverage) = (nil, nil) } == ["c runs Patroni"])
        #expect(forecast { $0.members[2].state = .stopped } == ["too few synchronous standbys respond"])
        #expect(forecast(strictCount: 2) { _ in }.first?.hasPrefix("too few standbys would be left") == true)
        let barred = forecast { for index in [1, 2] { $0.members[index].tags.values["nofailover"] = true } }
        #expect(barred == ["no synchronous standby can be promoted"])
    }

    @Test func `a takeover without a majority takes longer`() {
        #expect(TakeoverReadiness.timeout(.seconds(2), standbys: 2, Self.view()) == .seconds(2))
        #expect(TakeoverReadiness.timeout(.seconds(2), standbys: 1, Self.view()) == .seconds(5))
    }

    /// A standby of a healthy asynchronous cluster, after the leader key has gone.
    private func standby() throws -> World {
        let (cluster, _, others) = try calmCluster()
        var world = try #require(cluster[others[0]].machine?.world)
        world.changeView { $0.leader = nil }
        return world
    }

    private func outcome(_ grounds: Claim.Grounds, _ world: World) -> RuleCode {
        let verdict = Claim(grounds).authorize(Verdict("race.acquire", .action, ""), world)
        guard case .elect(.acquire(let authorization)) = verdict.intention else { return verdict.rule }
        #expect(authorization.change.conditions.contains(.leaderAbsent))
        return "lease.acquired"
    }

    @Test(arguments: [Claim.Grounds.elected, .named, .ordered, .primary, .standbyCluster])
    func `no grounds override a host that cannot hold the lease`(grounds: Claim.Grounds) throws {
        var world = try standby()
        #expect(outcome(grounds, world) == "lease.acquired")
        world.settings.requiresWatchdog = true
        world.guardian.noteWatchdog("no such device")
        #expect(outcome(grounds, world) == "race.obstacle")
    }

    @Test func `lag counts in an election, and not for a named candidate`() throws {
        var world = try standby()
        world.changeView { $0.status?.optime = LSN(1 << 40) }
        #expect(outcome(.elected, world) == "race.lag")
        #expect(outcome(.named, world) == "lease.acquired")
    }

    @Test func `only a leader takes its key again`() throws {
        #expect(outcome(.retaken, try standby()) == "lease.lost")
    }

    @Test(arguments: [true, false]) func `a primary that sync does not name is refused`(isPaused: Bool) throws {
        var world = try standby()
        world.changeView {
            $0.configuration = ["synchronous_mode": true, "pause": .bool(isPaused)]
            $0.sync = SyncState(leader: "another")
        }
        #expect(outcome(.primary, world) == (isPaused ? "pause.replaced" : "adopt.notInSync"))
    }
}
