import ClusterModel
import Simulation
import Testing

@testable import HighAvailability

/// A cluster whose configuration names no `synchronous_mode`.
struct DefaultModeStories {
    /// A cluster as an earlier release has left it, with these settings.
    private func existingCluster(_ more: JSONObject = [:]) throws -> (
        SimulatedCluster, leader: String, others: [String]
    ) {
        let (cluster, leader, others) = try calmCluster()
        var configuration = try #require(cluster.store.configuration?.value).merging(more)
        configuration[DefaultMode.key] = nil
        cluster.store.configuration?.value = configuration
        cluster.store.status?.value.hasNamedMode = false
        cluster.store.setConfiguration("loop_wait", 10)
        cluster.signalAll()
        cluster.run(for: .seconds(1))
        return (cluster, leader, others)
    }

    private func mode(_ cluster: SimulatedCluster) -> JSONValue? { cluster.store.configuration?.value[DefaultMode.key] }

    @Test(arguments: [false, true])
    func `a new cluster gets quorum, unless it has its own list of standbys`(hasOwnList: Bool) throws {
        let (cluster, _, _) = try calmCluster { settings, _ in
            settings.bootstrapConfiguration?[DefaultMode.key] = nil
            settings.hasOwnStandbyNames = hasOwnList
        }
        #expect(mode(cluster) == (hasOwnList ? nil : "quorum"))
    }

    @Test func `an existing cluster gets it after ten minutes, and no dormant setting wakes`() throws {
        let (cluster, leader, others) = try existingCluster(
            ["synchronous_mode_strict": true, "synchronous_zone_strict": true, "takeover_after": "2s"])
        for name in cluster.names {
            let text = try #require(cluster.decisions(name, "sync.modeAhead").first?.text)
            #expect(text.contains(others.joined(separator: ", ")) && text.contains("takeover_after"))
        }
        cluster.run(for: .seconds(590))
        #expect(mode(cluster) == nil)
        cluster.run(for: .seconds(15))
        #expect(mode(cluster) == "quorum", "\(cluster.story())")
        #expect(cluster.store.configuration?.value.keys.sorted() == ["loop_wait", DefaultMode.key, "ttl"])
        #expect(cluster.decisions(leader, "sync.modeSet").count == 1)
    }

    @Test func `the time begins again after a member was missing`() throws {
        let (cluster, _, others) = try existingCluster()
        cluster.run(for: .seconds(300))
        cluster.killHost(cluster[others[0]])
        cluster.run(for: .seconds(900))
        cluster.startHost(cluster[others[0]])
        cluster.run(for: .seconds(590))
        #expect(mode(cluster) == nil)
        #expect(cluster.run(until: { mode($0) == "quorum" }, within: .seconds(60)) != nil, "\(cluster.story())")
    }

    @Test func `the leader sees the end of an obstacle of which the store does not notify it`() throws {
        let (cluster, leader, others) = try existingCluster()
        let standby = cluster[others[0]]
        for hasOwnList in [true, false] {
            standby.settings.hasOwnStandbyNames = hasOwnList
            cluster.deliver(standby, .settings(standby.settings))
            cluster.run(for: .seconds(40))
            #expect((cluster[leader].machine?.world.defaultModeWait.dueAt == nil) == hasOwnList, "\(cluster.story())")
        }
    }

    struct Hindrance: Sendable, CustomTestStringConvertible {
        let testDescription: String
        let change: @Sendable (inout ClusterView) -> Void

        init(_ text: String, _ change: @escaping @Sendable (inout ClusterView) -> Void) {
            testDescription = text
            self.change = change
        }
    }

    @Test(arguments: [
        Hindrance("the cluster is paused") { $0.configuration?["pause"] = true },
        Hindrance("this is a standby cluster") { $0.configuration?["standby_cluster"] = ["host": "remote"] },
        Hindrance("a switchover is in progress") { $0.failover = FailoverRequest(candidate: "pg2") },
        Hindrance("pg3 is missing") { $0.members.removeAll { $0.name == "pg3" } },
        Hindrance("the cluster has no leader") { $0.leader = nil },
        Hindrance("runs an older release") { $0.members[1].knowsDefaultMode = false },
        Hindrance("is delayed") { $0.members[1].defaultModeObstacle = "is delayed" },
        Hindrance("is not healthy") { $0.members[2].state = .stopped },
    ])
    func `the announcement says what holds the change up`(hindrance: Hindrance) throws {
        let (cluster, leader, _) = try existingCluster()
        var view = try #require(cluster[leader].machine?.world.view)
        #expect(try #require(DefaultMode(view, operations: view.operations)).obstacle == nil)
        hindrance.change(&view)
        let mode = try #require(DefaultMode(view, operations: view.operations))
        #expect(mode.obstacle?.contains(hindrance.testDescription) == true)
        #expect(mode.announcement.contains(hindrance.testDescription))
    }

    @Test func `a member reports the settings of its server that hold the change up`() throws {
        let (cluster, _, others) = try existingCluster()
        let world = try #require(cluster[others[0]].machine?.world)
        func obstacle(tags: JSONObject = [:], _ change: (inout PostgresSample) -> Void) throws -> String {
            var world = world
            var sample = try #require(world.sample)
            change(&sample)
            world.take(sample)
            world.settings.tags = Tags(tags)
            return world.describedMember.defaultModeObstacle ?? ""
        }
        #expect(try obstacle { _ in } == "")
        #expect(try obstacle { $0.synchronousNames = "barman" }.contains("synchronous_standby_names"))
        #expect(try obstacle { $0.hasApplyDelay = true }.contains("nosync"))
        #expect(try obstacle(tags: ["nosync": true]) { $0.hasApplyDelay = true } == "")
        #expect(try obstacle { $0.synchronousCommit = "remote_apply" }.contains("remote_apply"))
        #expect(try obstacle { $0.otherSynchronousCommits = [.remoteApply] }.contains("remote_apply"))
    }

    @Test func `a mode that is removed becomes false, also if no agent has seen that`() throws {
        let (cluster, _, _) = try calmCluster()
        cluster.all.forEach(cluster.killHost)
        cluster.store.configuration?.value[DefaultMode.key] = nil
        for member in cluster.all { member.cachedConfiguration = nil }
        cluster.all.forEach(cluster.startHost)
        try #require(cluster.run(until: { mode($0) != nil }, within: .seconds(120)) != nil, "\(cluster.story())")
        cluster.run(for: .seconds(700))
        #expect(mode(cluster) == false)
        #expect(cluster.names.count { cluster.said($0, "sync.modeRemoved") } == 1)
    }

    @Test func `a new configuration without the key keeps the mode`() throws {
        let (cluster, leader, _) = try calmCluster()
        cluster.ask(leader, .replaceConfiguration(["ttl": 30, "loop_wait": 5]))
        cluster.run(for: .seconds(5))
        #expect(cluster.store.configuration?.value == ["ttl": 30, "loop_wait": 5, DefaultMode.key: false])
        #expect(!cluster.said(leader, "sync.modeRemoved"))
    }

    private func quorumCluster(_ count: Int) throws -> (SimulatedCluster, leader: String, others: [String]) {
        try calmCluster(count) { settings, _ in
            settings.synchronous = SynchronousSettings(mode: .quorum)
            settings.bootstrapConfiguration?[DefaultMode.key] = "quorum"
        }
    }

    @Test func `a commit waits less than 5 s for the only standby, which leaves sync first`() throws {
        let (cluster, leader, others) = try quorumCluster(2)
        cluster.cut(cluster[others[0]], from: [cluster[leader]], oneWay: false)
        cluster.clientsWrite()
        let took = cluster.run(until: { $0.isAcknowledged(by: $0[leader]) }, within: .seconds(30))
        #expect(try #require(took) < .seconds(5), "\(cluster.story())")
        #expect(cluster.store.sync?.value.standbys == [])
    }

    @Test(arguments: [false, true])
    func `maximum_lag_on_failover applies if some commits do not wait`(hasLocalCommits: Bool) throws {
        let (cluster, _, others) = try quorumCluster(3)
        var world = try #require(cluster[others[0]].machine?.world)
        try #require(world.acknowledged != nil)
        let far = LSN(try #require(world.position).bytes + (2 << 20))
        world.changeView {
            $0.status?.optime = far
            $0.status?.hasLocalCommits = hasLocalCommits
        }
        #expect(world.ownObjections == (hasLocalCommits ? [.lag(2 << 20)] : []))
    }
}
