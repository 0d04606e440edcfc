import ClusterModel
import HighAvailability
import Simulation
import Testing

struct CallbackStories {
    @Test func `each role change is announced once, also for a server that was found running`() throws {
        let (cluster, old, others) = try calmCluster()
        #expect(cluster[old].callbacks == ["on_start primary"])
        #expect(cluster[others[0]].callbacks == ["on_start replica"])
        cluster.ask(old, .switchover(leader: old, candidate: others[0], scheduledAt: nil))
        #expect(cluster.run(until: { $0.primary == others[0] && $0.isHealthy(3) }, within: .seconds(20)) != nil)
        cluster.run(for: .seconds(15))
        #expect(cluster[others[0]].callbacks == ["on_start replica", "on_role_change primary"])
        #expect(cluster[old].callbacks == ["on_start primary", "on_stop primary", "on_role_change replica"])
        #expect(cluster[others[1]].callbacks == ["on_start replica"])
        cluster.ask(others[1], .restart(RestartRequest()))
        cluster.run(for: .seconds(5))
        #expect(cluster[others[1]].callbacks == ["on_start replica", "on_restart replica"])
        cluster[others[1]].callbacks = []
        cluster.killAgent(cluster[others[1]])
        cluster.start(cluster[others[1]])
        cluster.run(for: .seconds(30))
        #expect(cluster[others[1]].callbacks == ["on_start replica"])
    }

    @Test func `the call for a primary that was found running has the fence`() throws {
        let (cluster, leader, _) = try calmCluster()
        cluster[leader].callbacks = []
        cluster.killAgent(cluster[leader])
        cluster.start(cluster[leader], resume: true)
        cluster.run(for: .seconds(15))
        #expect(cluster[leader].callbacks == ["on_start primary"])
        let fence = try #require(cluster[leader].machine?.world.term?.fence)
        #expect(cluster[leader].calls.last?.fence == fence)
    }

    @Test func `scripts are told the old role, the term, the timeline, the position and the cause`() throws {
        let (cluster, old, others) = try calmCluster()
        let start = try #require(cluster[others[0]].calls.last)
        #expect(start.oldRole == nil)
        #expect(start.fence == nil)
        cluster.ask(old, .switchover(leader: old, candidate: others[0], scheduledAt: nil))
        #expect(cluster.run(until: { $0.primary == others[0] && $0.isHealthy(3) }, within: .seconds(20)) != nil)
        cluster.run(for: .seconds(15))
        let promoted = try #require(cluster[others[0]].calls.last)
        #expect(promoted.role == .primary && promoted.oldRole == .replica)
        #expect(promoted.fence == cluster[others[0]].machine?.world.term?.fence)
        #expect(promoted.timeline == Timeline(2))
        #expect(promoted.position ?? .zero > .zero)
        #expect(promoted.cause?.hasPrefix("taking the leader key") == true, "\(promoted)")
        let former = cluster[old].calls.suffix(2)
        #expect(former.map(\.oldRole) == [.primary, .primary])
        #expect(former.first?.cause == "another member is about to be promoted", "\(former)")
        #expect(former.first?.position ?? .zero > .zero)
    }

    @Test func `an agent that starts without PostgreSQL corrects what an earlier instance said`() throws {
        let (cluster, _, others) = try calmCluster()
        let node = cluster[others[0]]
        node.callbacks = []
        cluster.killAgent(node)
        node.postgres.run = nil
        node.postgres.startFailures = 1000
        node.lastCall = CallbackCall(.onRoleChange, .primary)
        cluster.start(node)
        cluster.run(for: .seconds(10))
        #expect(node.callbacks == ["on_role_change demoted"], "\(cluster.story())")
        #expect(node.calls.last?.oldRole == .primary)
    }

    @Test func `a crashed primary that gives way runs its callbacks before another member leads`() throws {
        let (cluster, old, _) = try calmCluster { settings, _ in settings.primaryStartTimeout = .zero }
        cluster[old].postgres.startFailures = 1000
        cluster.crashPostgres(cluster[old])
        #expect(
            cluster.run(until: { $0[old].callbacks.last == "on_role_change demoted" }, within: .seconds(10)) != nil,
            "\(cluster.story())")
        #expect(cluster.primary == nil)
        #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(30)) != nil)
        cluster[old].postgres.startFailures = 0
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(60)) != nil, "\(cluster.story())")
        cluster.run(for: .seconds(15))
        #expect(
            cluster[old].callbacks == ["on_start primary", "on_role_change demoted", "on_role_change replica"])
    }

    @Test func `a crashed primary that restarts in place announces no other role`() throws {
        let (cluster, leader, _) = try calmCluster()
        cluster.crashPostgres(cluster[leader])
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(30)) != nil)
        #expect(cluster[leader].callbacks == ["on_start primary", "on_start primary"])
    }

    @Test func `an agent that exits because its data is unusable runs the callbacks first`() throws {
        let (cluster, old, _) = try calmCluster()
        cluster[old].postgres.run = nil
        cluster.deliver(cluster[old], .server(.down(.unusable("global/pg_control is missing"), exit: "signal 9")))
        cluster.run(for: .seconds(1))
        #expect(cluster[old].exit?.code == 1)
        #expect(cluster[old].callbacks == ["on_start primary", "on_role_change demoted"])
    }

    @Test func `an agent that fails while its PostgreSQL is primary runs the callbacks before it exits`() throws {
        let (cluster, old, _) = try calmCluster()
        cluster.deliver(cluster[old], .failed("the REST API cannot listen"))
        cluster.run(for: .seconds(1))
        #expect(cluster[old].callbacks == ["on_start primary", "on_role_change demoted"])
    }

    @Test func `a host that crashed as the primary runs its callbacks as soon as another member leads`() throws {
        let (cluster, old, _) = try calmCluster()
        cluster.killHost(cluster[old])
        #expect(cluster.run(until: { $0.primary != nil && $0.primary != old }, within: .seconds(60)) != nil)
        cluster[old].callbacks = []
        cluster[old].postgres.startFailures = 1000
        cluster.startHost(cluster[old])
        cluster.run(for: .seconds(10))
        #expect(cluster[old].callbacks == ["on_role_change demoted"], "\(cluster.story())")
    }
}
