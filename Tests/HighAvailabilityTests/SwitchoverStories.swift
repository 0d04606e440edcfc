import ClusterModel
import HighAvailability
import Simulation
import Testing

struct SwitchoverStories {
    @Test func `a switchover to a candidate loses nothing and is fast`() throws {
        let (cluster, old, others) = try calmCluster()
        cluster.write()
        let id = cluster.ask(others[1], .switchover(leader: old, candidate: others[1], scheduledAt: nil))
        try #require(cluster.run(until: { _ in !cluster[old].postgres.isWritable }, within: .seconds(5)) != nil)
        let stopped = cluster.now
        try #require(cluster.run(until: { $0.leader != old }, within: .seconds(5)) != nil, "\(cluster.story())")
        // The release publishes the position of the shutdown checkpoint.
        #expect(cluster.store.status?.value.optime == cluster[old].postgres.checkpoint)
        try #require(cluster.run(until: { $0.primary != nil }, within: .seconds(5)) != nil, "\(cluster.story())")
        #expect(cluster.now - stopped < .milliseconds(250))
        #expect(cluster.primary == others[1])
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(10)) != nil, "\(cluster.story())")
        #expect(cluster.answer(id) == OperatorAnswer(.done, "Successfully switched over to \"\(others[1])\""))
        let release = try #require(cluster.decisions(old, "switchover.release").first)
        #expect(release["confirmed"]?.string == others[1])
        #expect(cluster.said(old, "rejoin.clean"))
        #expect(!cluster.said(old, "rejoin.rewind"))
        #expect(cluster.storeCopy.failover?.value == nil)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `a switchover without a candidate takes any suitable member`() throws {
        let (cluster, old, others) = try calmCluster()
        let id = cluster.ask(old, .switchover(leader: old, candidate: nil, scheduledAt: nil))
        #expect(
            cluster.run(until: { $0.primary.map(others.contains) ?? false }, within: .seconds(10)) != nil,
            "\(cluster.story())")
        #expect(cluster.run(until: { $0.answer(id) != nil }, within: .seconds(10)) != nil)
        #expect(cluster.answer(id)?.isSuccess == true)
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(10)) != nil)
        #expect(cluster.violations.isEmpty)
    }

    @Test func `the member that was asked says why the leader refuses`() throws {
        let (cluster, old, others) = try calmCluster()
        cluster[others[1]].postgres.isReplicationHeld = true
        cluster.write(5_000_000)
        let id = cluster.ask(others[0], .switchover(leader: old, candidate: others[1], scheduledAt: nil))
        #expect(cluster.run(until: { $0.answer(id) != nil }, within: .seconds(15)) != nil, "\(cluster.story())")
        let answer = try #require(cluster.answer(id))
        #expect(answer.code == .conditionsNotMet && answer.text.contains("bytes behind"), "\(answer)")
        #expect(cluster.primary == old)
    }

    @Test func `impossible requests are refused at once, with Patroni's texts`() throws {
        let (cluster, leader, others) = try calmCluster { settings, name in
            if name == "pg3" { settings.tags = Tags(["nofailover": true]) }
        }
        func refused(_ request: OperatorRequest) -> OperatorAnswer? {
            let id = cluster.ask(others[0], request)
            cluster.run(until: { $0.answer(id) != nil }, within: .seconds(5))
            return cluster.answer(id)
        }
        let unknown = "pg9"
        let noFailover = cluster.names.first { cluster[$0].settings.tags.isNoFailover } ?? ""
        let normal = others.first { $0 != noFailover } ?? ""
        #expect(refused(.switchover(leader: nil, candidate: normal, scheduledAt: nil))?.code == .badRequest)
        #expect(
            refused(.switchover(leader: normal, candidate: nil, scheduledAt: nil))?.text == "leader name does not match"
        )
        #expect(
            refused(.switchover(leader: leader, candidate: unknown, scheduledAt: nil))?.text
                == "candidate does not exists")
        #expect(refused(.switchover(leader: leader, candidate: leader, scheduledAt: nil))?.code == .badRequest)
        #expect(
            refused(.switchover(leader: leader, candidate: noFailover, scheduledAt: nil))?.text
                == "switchover is not possible: no good candidates have been found")
        #expect(refused(.failover(candidate: nil))?.code == .badRequest)
        #expect(refused(.cancelSwitchover)?.code == .notFound)
        #expect(cluster.primary == leader)
    }

    @Test func `a refusal at once says why the candidate does not respond`() throws {
        let (cluster, leader, others) = try calmCluster()
        cluster.killAgent(cluster[others[0]])
        cluster.run(for: .milliseconds(100))
        let id = cluster.ask(leader, .switchover(leader: leader, candidate: others[0], scheduledAt: nil))
        cluster.run(until: { $0.answer(id) != nil }, within: .seconds(5))
        let text = try #require(cluster.answer(id)).text
        #expect(text.contains("no good candidates have been found: \(others[0]): does not respond (connection re"))
    }

    @Test func `the leader waits a moment for a candidate that catches up`() throws {
        let (cluster, leader, others) = try calmCluster { settings, _ in settings.maximumLagOnFailover = 1000 }
        cluster[others[0]].postgres.isReplicationHeld = true
        cluster.write(1_000_000)
        cluster.run(for: .seconds(11))
        let id = cluster.ask(leader, .switchover(leader: leader, candidate: others[0], scheduledAt: nil))
        cluster.run(for: .seconds(2))
        #expect(cluster.answer(id) == nil)
        cluster[others[0]].postgres.isReplicationHeld = false
        #expect(cluster.run(until: { $0.answer(id) != nil }, within: .seconds(10)) != nil, "\(cluster.story())")
        #expect(cluster.answer(id)?.isSuccess == true, "\(cluster.story())")
        #expect(cluster.primary == others[0])
    }

    @Test func `the leader refuses a candidate that lags, with the reason`() throws {
        let (cluster, leader, others) = try calmCluster { settings, _ in settings.maximumLagOnFailover = 1000 }
        cluster[others[0]].postgres.isReplicationHeld = true
        cluster.write(1_000_000)
        cluster.run(for: .seconds(11))
        let id = cluster.ask(leader, .switchover(leader: leader, candidate: others[0], scheduledAt: nil))
        #expect(cluster.run(until: { $0.answer(id) != nil }, within: .seconds(10)) != nil, "\(cluster.story())")
        #expect(cluster.answer(id)?.code == .conditionsNotMet)
        #expect(cluster.answer(id)?.text.contains("bytes behind") == true)
        let decision = try #require(cluster.decisions(leader, "switchover.noCandidate").first)
        #expect(decision["refused"]?.object?[others[0]]?.string?.contains("1000000 bytes behind") == true)
        cluster.run(for: .seconds(1))
        #expect(cluster.primary == leader)
        #expect(cluster.storeCopy.failover?.value == nil)
    }

    @Test func `the candidate dies after the release: the others do not wait for it for ever`() throws {
        let (cluster, old, others) = try calmCluster(ttl: .seconds(3))
        cluster.ask(old, .switchover(leader: old, candidate: others[0], scheduledAt: nil))
        try #require(cluster.run(until: { $0.said(old, "switchover.release") }, within: .seconds(5)) != nil)
        cluster.killHost(cluster[others[0]])
        #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(20)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty)
    }

    @Test func `PostgreSQL does not stop: the guard ends it, and the candidate takes over`() throws {
        let (cluster, old, others) = try calmCluster(ttl: .seconds(3))
        cluster[old].postgres.hangsInStop = true
        cluster.ask(old, .switchover(leader: old, candidate: others[0], scheduledAt: nil))
        #expect(
            cluster.run(until: { $0.primary.map(others.contains) ?? false }, within: .seconds(20)) != nil,
            "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `a scheduled switchover happens on time, and is dropped if its time has passed`() throws {
        let (cluster, old, others) = try calmCluster()
        let at = cluster.wall + .seconds(40)
        let id = cluster.ask(old, .switchover(leader: old, candidate: others[0], scheduledAt: at))
        cluster.run(for: .seconds(35))
        #expect(cluster.answer(id)?.code == .accepted)
        #expect(cluster.primary == old)
        let took = try #require(
            cluster.run(until: { $0.primary == others[0] }, within: .seconds(20)), "\(cluster.story())")
        #expect(took > .seconds(4) && took < .seconds(6))
        cluster.run(for: .seconds(5))
        cluster.store.setFailover(
            FailoverRequest(leader: others[0], candidate: old, scheduledAt: cluster.wall + .seconds(-60)))
        cluster.signalAll()
        cluster.run(for: .seconds(5))
        #expect(cluster.said(others[0], "switchover.stale"))
        #expect(cluster.storeCopy.failover?.value == nil)
        #expect(cluster.primary == others[0])
    }

    @Test func `a scheduled switchover can be cancelled`() throws {
        let (cluster, old, others) = try calmCluster()
        cluster.ask(old, .switchover(leader: old, candidate: others[0], scheduledAt: cluster.wall + .seconds(40)))
        cluster.run(for: .seconds(5))
        let id = cluster.ask(old, .cancelSwitchover)
        cluster.run(for: .seconds(60))
        #expect(cluster.answer(id)?.code == .done)
        #expect(cluster.primary == old)
    }

    @Test func `pre_switchover runs before the leader stops, and may refuse the switchover`() throws {
        let (cluster, old, others) = try calmCluster { settings, _ in settings.hookTimeout = .seconds(30) }
        cluster[old].refusals = ["pre_switchover exited with status 3: a backup is running"]
        let refused = cluster.ask(old, .switchover(leader: old, candidate: others[0], scheduledAt: nil))
        #expect(cluster.run(until: { $0.answer(refused) != nil }, within: .seconds(5)) != nil, "\(cluster.story())")
        #expect(
            cluster.answer(refused)
                == OperatorAnswer(
                    .conditionsNotMet,
                    "Switchover failed: pre_switchover exited with status 3: a backup is running"))
        cluster.run(for: .seconds(10))
        #expect(cluster.primary == old)
        #expect(cluster.storeCopy.failover?.value == nil)
        #expect(cluster[old].askedHooks == [others[0]])

        let allowed = cluster.ask(old, .switchover(leader: old, candidate: nil, scheduledAt: nil))
        #expect(cluster.run(until: { $0.answer(allowed) != nil }, within: .seconds(5)) != nil, "\(cluster.story())")
        #expect(cluster.answer(allowed)?.isSuccess == true)
        #expect(cluster[old].askedHooks == [others[0], "any"])
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `an agent that exits runs pre_switchover, but does not stay because of it`() throws {
        let (cluster, old, others) = try calmCluster { settings, _ in settings.hookTimeout = .seconds(30) }
        cluster[old].refusals = ["pre_switchover exited with status 1"]
        cluster.deliver(cluster[old], .stopAsked)
        #expect(cluster.run(until: { $0[old].exit != nil }, within: .seconds(10)) != nil, "\(cluster.story())")
        #expect(cluster[old].askedHooks == ["any"])
        #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(5)) != nil, "\(cluster.story())")
        #expect(others.contains(cluster.primary ?? ""))
    }

    @Test func `a lease that is lost while pre_switchover runs ends it`() throws {
        let (cluster, old, others) = try calmCluster(ttl: .seconds(3)) { settings, _ in
            settings.hookTimeout = .seconds(30)
        }
        let id = cluster.ask(old, .switchover(leader: old, candidate: others[0], scheduledAt: nil))
        try #require(cluster.run(until: { !$0[old].askedHooks.isEmpty }, within: .seconds(5)) != nil)
        cluster.store.deleteLeader()
        cluster.signalAll()
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(cluster.run(until: { $0.answer(id) != nil }, within: .seconds(30)) != nil)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `SIGTERM of the leader's agent hands the leadership over, then the agent exits`() throws {
        let (cluster, old, others) = try calmCluster()
        cluster.deliver(cluster[old], .stopAsked)
        try #require(cluster.run(until: { _ in !cluster[old].postgres.isWritable }, within: .seconds(5)) != nil)
        let gap = try #require(cluster.run(until: { $0.primary != nil }, within: .seconds(5)), "\(cluster.story())")
        #expect(gap < .milliseconds(250))
        #expect(cluster.run(until: { $0[old].exit != nil }, within: .seconds(5)) != nil, "\(cluster.story())")
        #expect(cluster[old].exit?.code == 0)
        #expect(cluster.store.members[old] == nil)
        #expect(others.contains(cluster.primary ?? ""))
        #expect(cluster.said(old, "stop.handover"))
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `SIGTERM of the last member: it stops and exits, and leads again when it is back`() throws {
        let (cluster, old, _) = try calmCluster(1)
        cluster.deliver(cluster[old], .stopAsked)
        #expect(cluster.run(until: { $0[old].exit != nil }, within: .seconds(10)) != nil, "\(cluster.story())")
        #expect(cluster.said(old, "stop.noSuccessor"))
        #expect(cluster[old].postgres.state == .shutDown)
        #expect(cluster.leader == nil)
        cluster.start(cluster[old])
        #expect(cluster.run(until: { $0.primary == old }, within: .seconds(10)) != nil, "\(cluster.story())")
    }

    @Test(arguments: [true, false])
    func `a stopping leader waits for a successor only while another member is left`(isOneLeft: Bool) throws {
        let (cluster, old, others) = try calmCluster()
        cluster.deliver(cluster[old], .stopAsked)
        try #require(cluster.run(until: { $0.said(old, "switchover.handOver") }, within: .seconds(5)) != nil)
        cluster.deliver(cluster[others[0]], .stopAsked)
        // A member that does not respond keeps its key, and may still come back.
        if isOneLeft { cluster.freeze(cluster[others[1]]) } else { cluster.deliver(cluster[others[1]], .stopAsked) }
        try #require(cluster.run(until: { $0.leader == nil }, within: .seconds(20)) != nil, "\(cluster.story())")
        let waited = try #require(cluster.run(until: { $0[old].exit != nil }, within: .seconds(20)))
        #expect(isOneLeft ? waited > .seconds(9) : waited < .seconds(3), "\(waited) \(cluster.story())")
        #expect(cluster[old].exit?.code == 0 && cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `SIGTERM of a standby's agent stops it without affecting other members`() throws {
        let (cluster, leader, others) = try calmCluster()
        cluster.deliver(cluster[others[0]], .stopAsked)
        #expect(cluster.run(until: { $0[others[0]].exit != nil }, within: .seconds(5)) != nil)
        #expect(cluster[others[0]].postgres.state == .shutDownInRecovery)
        #expect(cluster.primary == leader)
    }

    @Test func `SIGTERM while the store is away ends the agent as well`() throws {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(3))
        cluster.cutStore(cluster[leader])
        cluster.run(for: .seconds(10))
        cluster.deliver(cluster[leader], .stopAsked)
        #expect(cluster.run(until: { $0[leader].exit != nil }, within: .seconds(20)) != nil, "\(cluster.story())")
        #expect(cluster[leader].postgres.run == nil)
        #expect(cluster.violations.isEmpty)
    }

    @Test func `SIGTERM while an acquisition is unresolved does not wait for the store for ever`() throws {
        let cluster = SimulatedCluster(1)
        cluster.fault = { _, effect in
            guard case .store(_, .commit(_, let change)) = effect, change.writes.contains(.acquireLeader) else {
                return nil
            }
            return .answerLost
        }
        cluster.startAll()
        try #require(cluster.run(until: { $0.said("pg1", "bootstrap.finish") }, within: .seconds(5)) != nil)
        cluster.cutStore(cluster["pg1"])
        cluster.deliver(cluster["pg1"], .stopAsked)
        #expect(cluster.run(until: { $0["pg1"].exit != nil }, within: .seconds(10)) != nil, "\(cluster.story())")
        #expect(cluster.said("pg1", "stop.unsettled"))
        #expect(cluster["pg1"].exit?.code == 0)
    }

    @Test func `SIGTERM during a bootstrap leaves nothing behind in the store`() throws {
        let cluster = SimulatedCluster(1)
        cluster.startAll()
        try #require(cluster.run(until: { $0.said("pg1", "bootstrap.begin") }, within: .seconds(5)) != nil)
        cluster.deliver(cluster["pg1"], .stopAsked)
        #expect(cluster.run(until: { $0["pg1"].exit != nil }, within: .seconds(10)) != nil, "\(cluster.story())")
        #expect(cluster.storeCopy.initialize == nil)
    }

    @Test func `a failover without a leader promotes the candidate although it lags`() throws {
        let (cluster, old, others) = try calmCluster(ttl: .seconds(3)) { settings, _ in
            settings.maximumLagOnFailover = 1000
        }
        for name in others { cluster[name].postgres.isReplicationHeld = true }
        cluster.write(1_000_000)
        cluster.run(for: .seconds(15))
        cluster.killHost(cluster[old])
        cluster.run(for: .seconds(10))
        #expect(cluster.primary == nil)
        #expect(cluster.decisions(others[0], "race.lag").first?["maximum_lag_on_failover"] == 1000)
        let id = cluster.ask(others[1], .failover(candidate: others[0]))
        #expect(cluster.run(until: { $0.primary == others[0] }, within: .seconds(10)) != nil, "\(cluster.story())")
        #expect(cluster.said(others[0], "race.candidate"))
        #expect(cluster.run(until: { $0.answer(id) != nil }, within: .seconds(30)) != nil)
        #expect(cluster.answer(id)?.isSuccess == true)
    }

    @Test func `the lease is lost during a switchover: the request fails, and a normal race follows`() throws {
        let (cluster, old, others) = try calmCluster(ttl: .seconds(3))
        cluster[old].postgres.stopTakes = .milliseconds(300)
        let id = cluster.ask(old, .switchover(leader: old, candidate: others[0], scheduledAt: nil))
        try #require(
            cluster.run(until: { $0[old].machine?.world.handover?.phase.isStopping == true }, within: .seconds(5))
                != nil)
        cluster.store.deleteLeader()
        cluster.signalAll()
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(cluster.run(until: { $0.answer(id) != nil }, within: .seconds(30)) != nil)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }
}

extension Handover.Phase {
    var isStopping: Bool { if case .stopping = self { true } else { false } }
}
