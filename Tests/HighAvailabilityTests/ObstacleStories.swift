import ClusterModel
import HighAvailability
import Simulation
import Testing

/// Hosts that are no good place for the primary: a required watchdog that cannot be used, a disk that is nearly full.
struct ObstacleStories {
    private func watchdog(fails: Bool, _ names: [String], _ cluster: SimulatedCluster) {
        for name in names {
            cluster[name].settings.requiresWatchdog = true
            cluster.deliver(cluster[name], .settings(cluster[name].settings))
            cluster.deliver(cluster[name], .watchdogChecked(fails ? "No such file or directory" : nil))
        }
        cluster.run(for: .seconds(2))
    }

    private func free(_ megabytes: UInt64, _ names: [String], _ cluster: SimulatedCluster) {
        for name in names {
            cluster[name].settings.minimumFreeSpace = 256 << 20
            cluster.deliver(cluster[name], .settings(cluster[name].settings))
            cluster.deliver(
                cluster[name], .diskMeasured([FreeSpace(path: "/data", bytes: megabytes << 20, holdsWAL: true)]))
        }
        cluster.run(for: .seconds(2))
    }

    // MARK: - The watchdog

    @Test func `without the required watchdog no cluster is bootstrapped`() throws {
        let cluster = SimulatedCluster(3) { settings, _ in settings.requiresWatchdog = true }
        for member in cluster.all { member.isWatchdogBroken = true }
        cluster.startAll()
        cluster.run(for: .seconds(60))
        #expect(cluster.storeCopy.initialize == nil)
        for name in cluster.names {
            let decision = try #require(cluster.decisions(name, "bootstrap.obstacle").first)
            #expect(decision.weight == .warning)
            #expect(decision.text.contains("no such device"), "\(decision.text)")
        }
        watchdog(fails: false, ["pg2"], cluster)
        cluster.run(for: .seconds(60))
        #expect(cluster.primary == "pg2", "\(cluster.story())")
    }

    @Test func `a leader without its watchdog stays only until another member can take over`() throws {
        let (cluster, old, others) = try calmCluster(ttl: .seconds(3))
        watchdog(fails: true, others, cluster)
        watchdog(fails: true, [old], cluster)
        #expect(cluster.primary == old)
        #expect(cluster.decisions(old, "leader.obstacle").count == 1)
        #expect(cluster.store.members[old]?.value.tags.isNoFailover == false)
        for name in others {
            // The tags that Patroni understands, and the reason for our members.
            #expect(cluster.store.members[name]?.value.tags.values["nofailover"] == true)
            #expect(cluster.store.members[name]?.value.keptFromLeadingBy == ["its watchdog cannot be used"])
        }
        let id = cluster.ask(old, .switchover(leader: old, candidate: others[0], scheduledAt: nil))
        cluster.run(until: { $0.answer(id) != nil }, within: .seconds(20))
        #expect(cluster.answer(id)?.code == .conditionsNotMet)
        #expect(cluster.answer(id)?.text.contains("\(others[0]): its watchdog cannot be used") == true)

        watchdog(fails: false, [others[1]], cluster)
        cluster.run(until: { $0.primary == others[1] }, within: .seconds(20))
        #expect(cluster.primary == others[1], "\(cluster.story())")
        #expect(cluster.said(old, "leader.move"))
        cluster.killHost(cluster[others[1]])
        cluster.run(for: .seconds(60))
        #expect(cluster.primary == nil, "\(cluster.story())")
        #expect(cluster.saidAnywhere("race.obstacle"))
        watchdog(fails: false, [others[0]], cluster)
        cluster.run(for: .seconds(20))
        #expect(cluster.primary == others[0], "\(cluster.story())")
        #expect(cluster.violations.isEmpty)
    }

    @Test func `a watchdog that fails while the leader key is being taken: the member is not promoted`() throws {
        let (cluster, old, _) = try calmCluster(ttl: .seconds(3))
        var hasFailed = false
        cluster.fault = { [unowned cluster] _, effect in
            guard !hasFailed, case .store(_, .commit(_, let change)) = effect, change.writes.contains(.acquireLeader)
            else { return nil }
            hasFailed = true
            for member in cluster.all {
                member.settings.requiresWatchdog = true
                cluster.deliver(member, .settings(member.settings))
                cluster.deliver(member, .watchdogChecked("gone"))
            }
            return nil
        }
        cluster.killHost(cluster[old])
        cluster.run(for: .seconds(60))
        #expect(hasFailed)
        #expect(cluster.primary == nil, "\(cluster.story())")
        #expect(cluster.leader == nil)
        #expect(cluster.saidAnywhere("promote.obstacle"))
        #expect(cluster.store.terms.count == 2)
    }

    @Test func `during a pause a running primary without the leader key does not take it either`() throws {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(3))
        cluster.store.setConfiguration("pause", true)
        watchdog(fails: true, cluster.names, cluster)
        cluster.cutStore(cluster[leader])
        cluster.run(for: .seconds(10))
        cluster.joinStore(cluster[leader])
        cluster.run(for: .seconds(10))
        #expect(cluster.leader == nil)
        #expect(cluster.primary == leader)
        #expect(cluster.said(leader, "race.obstacle"))
        watchdog(fails: false, [leader], cluster)
        cluster.run(for: .seconds(5))
        #expect(cluster.leader == leader, "\(cluster.story())")
    }

    // MARK: - The disk

    @Test func `before its disk is full, a leader switches over to a member that has room`() throws {
        let (cluster, old, others) = try calmCluster()
        free(100, [others[0]], cluster)
        free(10_000, [others[1]], cluster)
        free(200, [old], cluster)
        cluster.run(until: { $0.primary == others[1] }, within: .seconds(20))
        #expect(cluster.primary == others[1], "\(cluster.story())")
        let decision = try #require(cluster.decisions(old, "leader.move").first)
        #expect(decision.text == "only 200 MB are free on the disk of /data: switching over to another member")
        #expect(cluster.violations.isEmpty)
    }

    @Test func `a planned switchover does not delay a switchover for space`() throws {
        let (cluster, old, others) = try calmCluster()
        cluster.ask(old, .switchover(leader: old, candidate: others[0], scheduledAt: nil))
        cluster.run(for: .seconds(10))
        try #require(cluster.primary == others[0])
        free(200, [others[0]], cluster)
        cluster.run(for: .seconds(20))
        #expect([old, others[1]].contains(cluster.primary ?? ""), "\(cluster.story())")
    }

    @Test(arguments: [true, false])
    func `after a switchover for space, the next one waits 30 minutes unless writes fail`(isFull: Bool) throws {
        let (cluster, old, others) = try calmCluster()
        free(200, [old], cluster)
        cluster.run(for: .seconds(20))
        let new = try #require(cluster.primary)
        try #require(others.contains(new))
        free(200, [new], cluster)
        cluster.run(for: .seconds(120))
        #expect(cluster.primary == new, "\(cluster.story())")
        let text = try #require(cluster.decisions(new, "leader.stay").last).text
        #expect(text.contains("the former leader's disk") && text.contains("matriarch switchover"))
        if isFull { free(0, [new], cluster) }
        cluster.run(for: .seconds(isFull ? 5 : 1700))
        #expect(cluster.primary == others.first { $0 != new }, "\(cluster.story())")
    }

    @Test func `if all disks are full, the leader stays and says why`() throws {
        let (cluster, old, others) = try calmCluster()
        free(0, others + [old], cluster)
        cluster.run(for: .seconds(90))
        #expect(cluster.primary == old && !cluster.saidAnywhere("leader.move"), "\(cluster.story())")
        #expect(cluster.decisions(old, "leader.stay").count == 1)
    }

    @Test func `a former primary whose disk was full is rewound as soon as space is freed`() throws {
        let (cluster, old, _) = try calmCluster(ttl: .seconds(3))
        cluster.killHost(cluster[old])
        try #require(cluster.run(until: { $0.primary != nil }, within: .seconds(20)) != nil)
        var failure = CopyFailure("the new copy does not fit")
        failure.lacksRoom = true
        cluster[old].postgres.rewindEnd = .failed("No space left on device")
        cluster[old].postgres.cloneEnd = .noCopy(failure)
        cluster[old].isHostDown = false
        cluster.start(cluster[old])
        let isWaiting = cluster.run(until: { $0.said(old, "clone.noRoom") }, within: .seconds(30))
        try #require(isWaiting != nil, "\(cluster.story())")
        free(0, [old], cluster)
        let rewinds = cluster.decisions(old, "rejoin.rewind").count
        // A few megabytes are no reason for another attempt.
        free(8, [old], cluster)
        cluster.run(for: .seconds(10))
        #expect(cluster.decisions(old, "rejoin.rewind").count == rewinds, "\(cluster.story())")
        // The copy still does not fit.
        cluster[old].postgres.rewindEnd = nil
        free(1000, [old], cluster)
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(10)) != nil, "\(cluster.story())")
        #expect(cluster.decisions(old, "rejoin.clone").count == 1 && cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `if all disks are nearly full, the leader stays, and a failover still works`() throws {
        let (cluster, old, others) = try calmCluster(ttl: .seconds(3))
        free(200, others, cluster)
        free(200, [old], cluster)
        cluster.run(for: .seconds(90))
        #expect(cluster.primary == old)
        #expect(cluster.decisions(old, "leader.move").isEmpty)
        cluster.killHost(cluster[old])
        cluster.run(for: .seconds(30))
        #expect(others.contains(cluster.primary ?? ""), "\(cluster.story())")
    }

    @Test func `with the same WAL, a member that has room goes first`() throws {
        let (cluster, old, others) = try calmCluster(ttl: .seconds(3))
        free(100, [others[0]], cluster)
        free(10_000, [others[1]], cluster)
        cluster.killHost(cluster[old])
        cluster.run(for: .seconds(30))
        #expect(cluster.primary == others[1], "\(cluster.story())")
    }

    @Test func `a member joins a standby cluster that is led by Patroni`() throws {
        let cluster = SimulatedCluster(1)
        let session = cluster.store.open(lifetime: .seconds(600), at: cluster.now)
        var leader = Member(name: "patroni", state: .running)
        leader.apiURL = "http://patroni:8008/patroni"
        leader.connURL = "postgres://patroni/postgres"
        leader.role = .standbyLeader
        cluster.store.setConfiguration("standby_cluster", ["host": "10.9.9.9"])
        cluster.store.putAlien(leader, session: session)
        cluster.store.leadAlien("patroni", session: session)
        cluster.startAll()
        #expect(
            cluster.run(until: { $0.said("pg1", "clone.begin") }, within: .seconds(30)) != nil, "\(cluster.story())")
    }

    // MARK: - `/sync`

    @Test func `a /sync key left by Patroni excludes no member once the mode is off, and is emptied`() throws {
        let (cluster, old, others) = try calmCluster(ttl: .seconds(3))
        cluster.killHost(cluster[old])
        cluster.store.setSync(SyncState(leader: "patroni1", standbys: ["patroni2"]))
        cluster.signalAll()
        #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(30)) != nil, "\(cluster.story())")
        let leader = try #require(cluster.primary)
        #expect(others.contains(leader))
        #expect(cluster.run(until: { $0.storeCopy.sync?.value == SyncState() }, within: .seconds(5)) != nil)
        #expect(cluster.decisions(leader, "sync.cleared").count == 1)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `a failover to a candidate that /sync does not name works in asynchronous mode`() throws {
        let (cluster, leader, others) = try calmCluster()
        cluster.store.setSync(SyncState(leader: leader, standbys: [others[1]]))
        cluster.signalAll()
        let id = cluster.ask(leader, .failover(candidate: others[0]))
        cluster.run(until: { $0.answer(id) != nil }, within: .seconds(30))
        #expect(cluster.answer(id)?.isSuccess == true, "\(cluster.answer(id)?.text ?? "")\n\(cluster.story())")
        #expect(cluster.primary == others[0])
    }

    @Test(arguments: [(150, 350, true), (0, 500, true), (100, 50, false)] as [(UInt64, UInt64, Bool)])
    func `a leader stays if only temporary files make its disk short`(megabytes: UInt64, temporary: UInt64, stays: Bool)
        throws
    {
        let (cluster, old, _) = try calmCluster()
        free(1000, cluster.names, cluster)
        var space = FreeSpace(path: "/data", bytes: megabytes << 20, holdsWAL: true)
        space.temporaryBytes = temporary << 20
        cluster.deliver(cluster[old], .diskMeasured([space]))
        cluster.run(for: .seconds(30))
        #expect((cluster.primary == old) == stays, "\(cluster.story())")
        #expect(cluster.decisions(old, "leader.stay").contains { $0.text.contains("temporary files") } == stays)
    }
}
