import ClusterModel
import Testing

@testable import HighAvailability
@testable import Simulation

/// Servers with collations, extensions and unlogged tables, and requests that fail on them.
struct ProductionStories {
    private let mismatch = DatabaseFacts(mismatches: ["the collation en_US has version 2.41 instead of 2.36"])

    @Test(arguments: [0, 1], [true, false])
    func `among equals, a member whose host differs is not chosen`(index: Int, isFailover: Bool) throws {
        let (cluster, leader, others) = try calmCluster(ttl: .seconds(6))
        cluster.deliver(cluster[others[index]], .databasesExamined(mismatch))
        cluster.run(for: .seconds(2))
        if isFailover {
            cluster.killHost(cluster[leader])
        } else {
            cluster.ask(leader, .switchover(leader: leader, candidate: nil, scheduledAt: nil))
        }
        cluster.run(until: { $0.primary.map(others.contains) == true }, within: .seconds(30))
        #expect(cluster.primary == others[1 - index], "\(cluster.story())")
    }

    @Test(arguments: [true, false])
    func `a switchover to such a member warns, and proceeds`(isShutdown: Bool) throws {
        let (cluster, leader, others) = try calmCluster(2, ttl: .seconds(6))
        cluster.deliver(cluster[others[0]], .databasesExamined(mismatch))
        cluster.deliver(cluster[leader], .databasesExamined(DatabaseFacts(hasUnloggedTables: true)))
        cluster.run(for: .seconds(2))
        if isShutdown {
            cluster.deliver(cluster[leader], .stopAsked)
        } else {
            cluster.ask(leader, .switchover(leader: leader, candidate: others[0], scheduledAt: nil))
        }
        #expect(cluster.run(until: { $0.primary == others[0] }, within: .seconds(5)) != nil, "\(cluster.story())")
        #expect(cluster.said(leader, "switchover.mismatch") && cluster.said(leader, "switchover.unlogged"))
    }

    @Test(arguments: [(false, 9, false), (false, 10, true), (true, 59, false), (true, 60, true)])
    func `a worker that holds up a restart is named, and ended once it has only slept`(
        hasUnlogged: Bool, idle: Int, isEnded: Bool
    ) throws {
        let (cluster, leader, _) = try calmCluster()
        cluster.deliver(cluster[leader], .databasesExamined(DatabaseFacts(hasUnloggedTables: hasUnlogged)))
        cluster[leader].postgres.stopTakes = .seconds(100)
        cluster.ask(leader, .restart(RestartRequest()))
        cluster.run(for: .seconds(1))
        let job = try #require(cluster[leader].machine?.world.job)
        let worker = ShutdownWait.Holdout(pid: 7, title: "postgres: pg_cron launcher", idleFor: .seconds(idle))
        for _ in 0..<2 {
            let wait = ShutdownWait(.sessions([worker]), lasted: .seconds(idle), senders: [])
            cluster.deliver(cluster[leader], .shutdownWaits(job.id, wait))
        }
        cluster.run(for: .milliseconds(100))
        #expect(cluster.decisions(leader, "shutdown.waiting").map { $0.text.contains("pg_cron") } == [true])
        #expect(cluster.decisions(leader, "shutdown.immediate").count == (isEnded ? 1 : 0))
    }

    @Test(arguments: [OperatorRequest.cancelReinitialization, .restart(RestartRequest())])
    func `a reinitialization that keeps failing can be withdrawn`(request: OperatorRequest) throws {
        let (cluster, _, others) = try calmCluster()
        let standby = others[0]
        cluster[standby].postgres.cloneEnd = .noCopy(CopyFailure("checksum verification failed"))
        cluster.ask(standby, .reinitialize(force: false, fromLeader: false))
        cluster.run(for: .seconds(40))
        try #require(cluster.decisions(standby, "job.failed").count > 1, "\(cluster.story())")
        let id = cluster.ask(standby, request)
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(20)) != nil, "\(cluster.story())")
        #expect(cluster.answer(id)?.code == .done)
        #expect(cluster[standby].machine?.world.rejoin.isIncomplete == false)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `it cannot be withdrawn once the old data is gone`() throws {
        let (cluster, _, others) = try calmCluster()
        var failure = CopyFailure("the script has failed")
        failure.isDataGone = true
        cluster[others[0]].postgres.cloneEnd = .noCopy(failure)
        cluster.ask(others[0], .reinitialize(force: false, fromLeader: false))
        try #require(cluster.run(until: { $0.said(others[0], "job.failed") }, within: .seconds(20)) != nil)
        let id = cluster.ask(others[0], .cancelReinitialization)
        cluster.run(for: .seconds(1))
        #expect(cluster.answer(id)?.code == .conflict)
    }

    @Test func `a synchronous standby whose key is missing for a moment stays synchronous`() {
        func view(at seconds: Int64, _ names: [String]) -> ClusterView {
            var view = ClusterView(
                revision: StoreRevision(number: 1), requestedAt: Instant(nanoseconds: seconds * 1_000_000_000))
            view.members = names.map { Member(name: $0) }
            view.sync = SyncState(leader: "a", standbys: ["b"])
            return view
        }
        var standbys = ReturningStandbys()
        standbys.see(view(at: 1, ["a"]), before: view(at: 0, ["a", "b", "c"]))
        #expect(standbys.members.map(\.name) == ["b"])
        var returned = standbys
        returned.see(view(at: 2, ["a", "b"]), before: view(at: 1, ["a"]))
        #expect(returned.members.isEmpty)
        standbys.see(view(at: 6, ["a"]), before: view(at: 1, ["a"]))
        #expect(standbys.members.isEmpty)
    }

    @Test(arguments: ["synchronous_mode_strict", "synchronous_zone_strict"])
    func `both settings make synchronous mode strict`(name: String) {
        var configuration = JSONObject([(name, .bool(true))])
        #expect(!ClusterMode(configuration: configuration).isStrict)
        configuration["synchronous_mode"] = true
        #expect(ClusterMode(configuration: configuration).isStrict)
    }
}
