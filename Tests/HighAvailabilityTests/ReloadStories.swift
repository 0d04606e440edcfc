import ClusterModel
import HighAvailability
import Simulation
import Testing

/// New settings for the running PostgreSQL: they are a small matter, and must stay one.
struct ReloadStories {
    @Test func `reloads that fail are repeated, and say nothing about whether PostgreSQL can start`() throws {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(3))
        cluster.fault = { node, effect in
            if node.name == leader, case .startJob(_, .reload) = effect { return .notSent }
            return nil
        }
        for _ in 0..<4 {
            cluster.deliver(cluster[leader], .reloadWanted)
            cluster.run(for: .seconds(1))
        }
        cluster.run(for: .seconds(30))
        #expect(cluster.decisions(leader, "job.failed").count >= 4, "\(cluster.story())")
        cluster.fault = nil
        cluster.run(for: .seconds(15))
        #expect(cluster[leader].callbacks.contains("on_reload primary"), "\(cluster.story())")
        cluster.crashPostgres(cluster[leader])
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(10)) != nil, "\(cluster.story())")
        #expect(cluster.primary == leader, "\(cluster.story())")
        #expect(!cluster.said(leader, "primary.crashLoop"))
    }

    @Test func `a standby whose agent was replaced keeps streaming through a reload`() throws {
        let (cluster, leader, others) = try calmCluster(ttl: .seconds(3))
        let standby = cluster[others[0]]
        cluster.killAgent(standby)
        cluster.run(for: .seconds(1))
        cluster.start(standby, resume: true)
        cluster.deliver(standby, .reloadWanted, after: .milliseconds(3))
        cluster.run(for: .seconds(10))
        #expect(standby.callbacks.contains("on_reload replica"), "\(cluster.story())")
        #expect(standby.postgres.isStreaming && standby.postgres.run?.upstream == leader, "\(cluster.story())")
    }

    @Test func `a restart that is asked for during a reload is done after it`() throws {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(3))
        let started = cluster[leader].postgres.run?.started
        cluster.deliver(cluster[leader], .reloadWanted)
        let id = cluster.ask(leader, .restart(RestartRequest()))
        #expect(cluster.run(until: { $0.answer(id) != nil }, within: .seconds(20)) != nil, "\(cluster.story())")
        #expect(cluster.answer(id)?.code == .done, "\(cluster.answer(id)?.text ?? "")")
        #expect(cluster[leader].postgres.run?.started != started)
        #expect(cluster.primary == leader)
    }

    @Test func `rules that lock the agent out cost no leader, and corrected ones are written without a login`() throws {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(3)) { settings, _ in
            settings.primaryStartTimeout = .seconds(10)
        }
        // The server that comes up next refuses the agent.
        cluster.fault = { node, effect in
            guard node.name == leader, case .sample = effect else { return nil }
            return .late(.seconds(3600))
        }
        let id = cluster.ask(leader, .restart(RestartRequest()))
        #expect(cluster.run(until: { $0.answer(id) != nil }, within: .seconds(20)) != nil, "\(cluster.story())")
        let control = try #require(cluster[leader].postgres.control)
        func refuse(times: Int) {
            for _ in 0..<times {
                cluster.deliver(cluster[leader], .unanswered(control, isReady: true))
                cluster.deliver(cluster[leader], .sampleRefused("no pg_hba.conf entry for the agent"))
                cluster.run(for: .seconds(1))
            }
        }
        refuse(times: 40)
        #expect(cluster.primary == leader && !cluster.said(leader, "primary.giveWay"), "\(cluster.story())")
        #expect(cluster.said(leader, "primary.unseen"))

        cluster[leader].callbacks = []
        cluster.deliver(cluster[leader], .reloadWanted)
        refuse(times: 3)
        #expect(cluster[leader].callbacks == ["on_reload primary"], "\(cluster.story())")
        cluster.fault = nil
        refuse(times: 1)
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(10)) != nil, "\(cluster.story())")
        #expect(cluster.primary == leader && cluster.violations.isEmpty, "\(cluster.story())")
    }
}
