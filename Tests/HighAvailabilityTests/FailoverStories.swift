import ClusterModel
import HighAvailability
import Simulation
import Testing

struct FailoverStories {
    @Test func `the leader's host dies: another leads right after the lease, and the old one rejoins by rewind`()
        throws
    {
        let (cluster, old, others) = try calmCluster(ttl: .seconds(3))
        cluster.write()
        cluster.run(for: .milliseconds(10))
        cluster.killHost(cluster[old])
        let expiry = try #require(cluster.run(until: { $0.leader == nil }, within: .seconds(4)))
        #expect(expiry <= .seconds(3))
        let gap = try #require(cluster.run(until: { $0.primary != nil }, within: .seconds(5)))
        // The model needs 4 ms to notice it and take the leader key, 80 ms to promote, and time to write records.
        #expect(gap <= .milliseconds(200), "\(cluster.story())")
        let new = try #require(cluster.primary)
        #expect(others.contains(new))
        let taken = try #require(cluster.decisions(new, "race.acquire").last)
        #expect(taken["last_holder"]?.string == old)
        #expect(taken["last_holder_fence"]?.string == "guarded")
        #expect(taken["silent"]?.array == [.string(old)])
        #expect(cluster.said(new, "leader.suspected"))
        #expect(cluster.decisions(new, "promote.prepare").last?["timeline"] == 1)

        cluster.startHost(cluster[old])
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(cluster.primary == new)
        #expect(cluster.decisions(old, "rejoin.rewind").first?["state"]?.string == "in production")
        #expect(cluster.store.history?.value.rows.map(\.newLeader) == [new])
        #expect(cluster.store.promotions?.value.records[Timeline(2)]?.leader == new)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `PostgreSQL ends while its promotion is prepared: it is prepared again, with the marker on disk`() throws
    {
        let (cluster, old, others) = try calmCluster(ttl: .seconds(3))
        cluster.killHost(cluster[old])
        // The disk is faster than the store: the marker is there first.
        cluster.storeDelay = .milliseconds(60)
        func prepared() -> SimulatedMember? {
            others.lazy.map { cluster[$0] }.first { node in
                guard case .preparing = node.machine?.world.promotion.phase else { return false }
                return node.machine?.world.lineage.marker != nil
            }
        }
        try #require(cluster.run(until: { _ in prepared() != nil }, within: .seconds(10)) != nil, "\(cluster.story())")
        let heir = try #require(prepared())
        cluster.crashPostgres(heir)
        try #require(cluster.run(until: { $0.primary != nil }, within: .seconds(20)) != nil, "\(cluster.story())")
        #expect(cluster.primary == heir.name)
        #expect(cluster.decisions(heir.name, "promote.prepare").count == 2, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `no promotion begins until the guard enforces the lease`() throws {
        let (cluster, old, others) = try calmCluster(ttl: .seconds(3))
        for name in others { cluster.freezeGuard(cluster[name]) }
        cluster.killHost(cluster[old])
        try #require(cluster.run(until: { $0.saidAnywhere("promote.prepare") }) != nil, "\(cluster.story())")
        cluster.run(for: .milliseconds(500))
        #expect(cluster.saidAnywhere("promote.arming") && !cluster.saidAnywhere("promote.begin"), "\(cluster.story())")
    }

    @Test func `if rewinding is not possible, the data is copied again`() throws {
        let (cluster, old, _) = try calmCluster(ttl: .seconds(3))
        cluster[old].postgres.rewindEnd = .needsClone("neither checksums nor wal_log_hints")
        cluster.killHost(cluster[old])
        try #require(cluster.run(until: { $0.primary != nil }, within: .seconds(10)) != nil)
        cluster.startHost(cluster[old])
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(30)) != nil, "\(cluster.story())")
        let clone = try #require(cluster.decisions(old, "rejoin.clone").first)
        #expect(clone["why"]?.string?.contains("wal_log_hints") == true)
        #expect(cluster.violations.isEmpty)
    }

    @Test func `a rewind that cannot connect does not count towards reinitializing`() throws {
        let (cluster, old, _) = try calmCluster(ttl: .seconds(3))
        cluster.killHost(cluster[old])
        try #require(cluster.run(until: { $0.primary != nil }, within: .seconds(10)) != nil)
        cluster[old].postgres.rewindEnd = .noSource("could not connect")
        cluster.startHost(cluster[old])
        cluster.run(for: .seconds(60))
        let attempts = cluster[old].counts["startJob", default: 0]
        cluster[old].postgres.rewindEnd = .failed("it failed")
        cluster.run(until: { $0[old].counts["startJob", default: 0] > attempts + 1 }, within: .seconds(30))
        cluster[old].postgres.rewindEnd = nil
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(!cluster.said(old, "rejoin.giveUpRewind"), "\(cluster.story())")
    }

    @Test(arguments: [JobEnd.failed("no space left"), .needsClone("crash recovery failed")])
    func `a rewind that fails on a full disk is repeated`(end: JobEnd) throws {
        let (cluster, old, _) = try calmCluster(ttl: .seconds(3))
        cluster.killHost(cluster[old])
        try #require(cluster.run(until: { $0.primary != nil }, within: .seconds(10)) != nil)
        cluster[old].postgres.rewindEnd = end
        cluster.startHost(cluster[old])
        cluster.deliver(cluster[old], .diskMeasured([FreeSpace(path: "/data", bytes: 0)]))
        cluster.run(for: .seconds(30))
        #expect(cluster.said(old, "job.failed") && !cluster.said(old, "rejoin.giveUpRewind"), "\(cluster.story())")
        cluster[old].postgres.rewindEnd = nil
        cluster.deliver(cluster[old], .diskMeasured([FreeSpace(path: "/data", bytes: 1 << 40)]))
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(!cluster.said(old, "rejoin.clone"), "\(cluster.story())")
    }

    @Test func `a method that works on the old data does not wait for space`() throws {
        let (cluster, old, _) = try calmCluster(ttl: .seconds(3)) { settings, _ in settings.copiesInPlace = true }
        cluster.killHost(cluster[old])
        try #require(cluster.run(until: { $0.primary != nil }, within: .seconds(10)) != nil)
        cluster[old].postgres.rewindEnd = .needsClone("crash recovery failed")
        cluster.startHost(cluster[old])
        cluster.deliver(cluster[old], .diskMeasured([FreeSpace(path: "/data", bytes: 0)]))
        #expect(cluster.run(until: { $0.said(old, "rejoin.clone") }, within: .seconds(30)) != nil, "\(cluster.story())")
    }

    @Test func `standbys whose control files lag keep running after a power cut, and elect`() throws {
        let (cluster, old, others) = try calmCluster()
        cluster.ask(old, .switchover(leader: old, candidate: others[0], scheduledAt: nil))
        cluster.run(for: .seconds(10))
        #expect(cluster.write() == others[0])
        for member in cluster.all { cluster.killHost(member) }
        let standbys = [old, others[1]]
        for name in standbys {
            #expect(cluster[name].postgres.control?.minimumRecoveryTimeline == Timeline(1))
            cluster.startHost(cluster[name])
        }
        cluster.run(for: .seconds(2))
        for name in standbys { #expect(cluster[name].machine?.world.lineage.marker?.timeline == Timeline(2)) }
        #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(!cluster.saidAnywhere("follow.diverged") && cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `a failed rewind is tried again before the data is copied`() throws {
        let (cluster, old, _) = try calmCluster(ttl: .seconds(3))
        cluster.killHost(cluster[old])
        try #require(cluster.run(until: { $0.primary != nil }, within: .seconds(10)) != nil)
        cluster[old].postgres.rewindEnd = .failed("it failed")
        cluster.startHost(cluster[old])
        cluster.run(until: { $0[old].counts["startJob", default: 0] > 2 }, within: .seconds(20))
        cluster[old].postgres.rewindEnd = nil
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(!cluster.said(old, "rejoin.clone"))
    }

    @Test func `the postmaster crashes: it is restarted in place, and the member stays the leader`() throws {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(3))
        cluster.crashPostgres(cluster[leader])
        let took = try #require(cluster.run(until: { $0.primary == leader }, within: .seconds(5)))
        #expect(took <= .milliseconds(200))
        #expect(cluster.decisions(leader, "primary.restartInPlace").last?["state"]?.string == "in production")
        #expect(cluster.said(leader, "postgres.exited"))
        #expect(cluster.store.terms.count == 1)
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(5)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty)
    }

    @Test func `a crash right after a promotion, before the first checkpoint, does no harm`() throws {
        let (cluster, old, _) = try calmCluster(ttl: .seconds(3))
        cluster.killHost(cluster[old])
        try #require(cluster.run(until: { $0.primary != nil }, within: .seconds(10)) != nil)
        let new = try #require(cluster.primary)
        try #require(cluster.run(until: { $0.store.history?.value.currentTimeline == Timeline(2) }) != nil)
        cluster[new].postgres.controlTimeline = Timeline(1)
        cluster.crashPostgres(cluster[new])
        #expect(cluster.run(until: { $0.primary == new }, within: .seconds(2)) != nil, "\(cluster.story())")
        #expect(!cluster.said(new, "primary.stale"))
    }

    @Test func `a server that repeatedly fails to start gives way to another member`() throws {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(3))
        cluster[leader].postgres.startFailures = 100
        cluster.crashPostgres(cluster[leader])
        let took = try #require(cluster.run(until: { $0.primary != nil && $0.primary != leader }, within: .seconds(30)))
        #expect(took < .seconds(10))
        #expect(cluster.said(leader, "primary.crashLoop"), "\(cluster.story())")
        #expect(cluster.violations.isEmpty)
    }

    @Test func `a server that repeatedly fails to restart gives way as well`() throws {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(3))
        cluster[leader].postgres.startFailures = 100
        let id = cluster.ask(leader, .restart(RestartRequest()))
        #expect(
            cluster.run(until: { $0.primary != nil && $0.primary != leader }, within: .seconds(30)) != nil,
            "\(cluster.story())")
        #expect(cluster.answer(id)?.isSuccess == false)
    }

    @Test func `a primary that crashes soon after each start gives way`() throws {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(3))
        for _ in 0..<5 where cluster.leader == leader {
            cluster.crashPostgres(cluster[leader])
            cluster.run(until: { $0.primary != nil }, within: .seconds(5))
            cluster.run(for: .seconds(1))
        }
        #expect(cluster.said(leader, "primary.crashLoop"), "\(cluster.story())")
        #expect(cluster.primary != leader)
    }

    @Test func `if a start exceeds primary_start_timeout, another member becomes the leader`() throws {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(3)) { settings, _ in
            settings.primaryStartTimeout = .seconds(5)
        }
        cluster[leader].postgres.startTakes = .seconds(600)
        cluster.crashPostgres(cluster[leader])
        cluster.run(for: .seconds(4))
        #expect(cluster.leader == leader)
        let took = try #require(cluster.run(until: { $0.primary != nil }, within: .seconds(30)), "\(cluster.story())")
        #expect(took < .seconds(2))
        let decision = try #require(cluster.decisions(leader, "primary.giveWay").first)
        #expect(decision["primary_start_timeout_ms"] == 5000)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `a crash recovery may take its time, but not hang`() throws {
        let (cluster, leader, _) = try calmCluster()
        cluster[leader].postgres.startTakes = .seconds(250)
        cluster.crashPostgres(cluster[leader])
        cluster.run(for: .seconds(5))
        for step in 0..<8 {
            let id = try #require(cluster[leader].machine?.world.job?.id)
            cluster.deliver(cluster[leader], .jobProgress(id, ["file": .integer(Int64(step))]))
            cluster.run(for: .seconds(20))
            #expect(cluster.leader == leader)
        }
        cluster.run(for: .seconds(20))
        #expect(cluster.primary != nil && cluster.primary != leader, "\(cluster.story())")
        #expect(cluster.said(leader, "primary.hangs"))
    }

    @Test func `with primary_start_timeout 0 the leader gives way at once`() throws {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(3)) { settings, _ in
            settings.primaryStartTimeout = .zero
        }
        cluster.crashPostgres(cluster[leader])
        let took = try #require(cluster.run(until: { $0.primary != nil }, within: .seconds(30)), "\(cluster.story())")
        #expect(took < .milliseconds(300))
        #expect(cluster.primary != leader)
    }

    @Test func `if no member can take over, the leader waits for a slow start`() throws {
        let (cluster, leader, _) = try calmCluster(1, ttl: .seconds(3)) { settings, _ in
            settings.primaryStartTimeout = .seconds(2)
        }
        cluster[leader].postgres.startTakes = .seconds(20)
        cluster.crashPostgres(cluster[leader])
        #expect(cluster.run(until: { $0.primary == leader }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(!cluster.said(leader, "primary.giveWay"))
    }

    @Test func `all hosts lose power: the cluster recovers by itself`() throws {
        let (cluster, _, _) = try calmCluster(ttl: .seconds(3))
        for name in cluster.names { cluster.killHost(cluster[name]) }
        cluster.run(for: .seconds(10))
        for name in cluster.names { cluster.startHost(cluster[name]) }
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty)
    }

    @Test func `a failed promotion leaves no record that later makes its timeline look like a duplicate`() throws {
        let (cluster, old, others) = try calmCluster(ttl: .seconds(3)) { settings, _ in
            settings.primaryStartTimeout = .seconds(5)
        }
        cluster[others[0]].postgres.promoteTakes = .seconds(3600)
        cluster.killHost(cluster[old])
        #expect(cluster.run(until: { $0.primary == others[1] }, within: .seconds(60)) != nil, "\(cluster.story())")
        cluster.startHost(cluster[old])
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(60)) != nil, "\(cluster.story())")
        cluster[others[0]].postgres.promoteTakes = .milliseconds(80)
        cluster.killHost(cluster[old])
        cluster.run(for: .seconds(5))
        cluster.killHost(cluster[others[1]])
        #expect(cluster.run(until: { $0.primary == others[0] }, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(!cluster.said(others[0], "race.twin"))
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `a deleted promotion record stays deleted after a restart of the agent`() throws {
        let (cluster, old, others) = try calmCluster(ttl: .seconds(3))
        cluster.killHost(cluster[old])
        try #require(cluster.run(until: { $0.primary != nil }, within: .seconds(10)) != nil)
        cluster.startHost(cluster[old])
        try #require(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(30)) != nil)
        cluster.run(for: .seconds(11))
        let standby = try #require(others.first { $0 != cluster.primary })
        cluster[standby].marker = PromotionMarker(timeline: Timeline(0), fence: Fence(era: 0, number: 900))
        cluster.killAgent(cluster[standby])
        cluster.start(cluster[standby])
        cluster.run(for: .seconds(30))
        #expect(!cluster.said(standby, "follow.twin"), "\(cluster.story())")
        #expect(cluster.isHealthy(3))
    }

    @Test func `no timeline number is used twice: the next leader skips a lost one, and its creator is rewound`()
        throws
    {
        let (cluster, old, others) = try calmCluster(ttl: .seconds(3))
        cluster.killHost(cluster[old])
        try #require(cluster.run(until: { $0.primary != nil }, within: .seconds(10)) != nil)
        let second = try #require(cluster.primary)
        let third = try #require(others.first { $0 != second })
        // The second's timeline 2 never reaches the third, which is promoted from the same position.
        cluster[third].postgres = { postgres in
            var postgres = postgres
            postgres.branch = cluster[old].postgres.branch
            postgres.past = []
            postgres.controlTimeline = Timeline(1)
            return postgres
        }(cluster[third].postgres)
        cluster[third].isolated = [second]
        cluster.run(for: .milliseconds(50))
        cluster.killHost(cluster[second])
        try #require(cluster.run(until: { $0.primary == third }, within: .seconds(20)) != nil, "\(cluster.story())")
        #expect(cluster[third].postgres.branch.timeline == Timeline(3))
        #expect(cluster.decisions(third, "promote.prepare").last?["new_timeline"] == 3)
        cluster[third].isolated = []
        cluster.startHost(cluster[second])
        #expect(
            cluster.run(until: { $0[second].postgres.isStreaming }, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(
            cluster.decisions(second, "rejoin.rewind").first?["why"]?.string?.contains("not in the leader's history")
                == true, "\(cluster.story())")
        #expect(cluster.store.history?.value.rows.map(\.timeline) == [Timeline(1)])
        #expect(cluster.store.promotions?.value.records[Timeline(3)]?.isMade == true)
        #expect(cluster.run(until: { $0.isHealthy(2) }, within: .seconds(30)) != nil)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }
}

extension FailoverStories {
    @Test(arguments: [false, true])
    func `a former primary whose timeline has left the store's history is copied only if it has diverged`(
        hasDiverged: Bool
    ) throws {
        let (cluster, old, others) = try calmCluster(4, ttl: .seconds(3)) { settings, _ in
            (settings.maxTimelinesHistory, settings.usesRewind) = (1, false)
        }
        if hasDiverged {
            for other in others { cluster[other].postgres.isReplicationHeld = true }
            cluster.write()
            cluster.killHost(cluster[old])
            for other in others { cluster[other].postgres.isReplicationHeld = false }
        } else {
            cluster.deliver(cluster[old], .stopAsked)
        }
        try #require(cluster.run(until: { ($0.primary ?? old) != old }, within: .seconds(10)) != nil)
        cluster.run(for: .seconds(5))
        cluster.killHost(cluster[try #require(cluster.primary)])
        cluster.run(for: .seconds(15))
        try #require(cluster.store.history?.value.rows.map(\.timeline) == [Timeline(2)])
        cluster.killHost(cluster[old])
        cluster.startHost(cluster[old])
        #expect(cluster.run(until: { $0[old].postgres.isStreaming }, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(cluster.said(old, "rejoin.clone") == hasDiverged, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    enum Leader: CaseIterable {
        case responding, unreachableFromHere, unreachable, expired
    }

    @Test(arguments: [true, false])
    func `a leader requests the first checkpoint of a promotion that it has not seen`(isMissing: Bool) throws {
        let (cluster, leader, _) = try calmCluster()
        var machine = try #require(cluster[leader].machine)
        var sample = try #require(machine.world.sample)
        sample.lacksFirstCheckpoint = isMissing
        sample.takenAt = machine.world.now + .milliseconds(1)
        _ = machine.handle(.sample(sample), at: Moment(now: sample.takenAt, wall: machine.world.wall, random: 7))
        #expect(machine.world.promotion.needsCheckpoint == isMissing)
    }

    @Test(arguments: Leader.allCases, [true, false])
    func `a query that blocks replay is cancelled only if an election waits for this standby's WAL`(
        leader: Leader, hasReadOwnWAL: Bool
    ) throws {
        let (cluster, old, others) = try calmCluster(ttl: .seconds(6)) { settings, _ in
            settings.takeoverAfter = leader == .expired ? nil : .seconds(1)
            settings.synchronous = SynchronousSettings(mode: .quorum, isStrict: false, count: 1)
            settings.bootstrapConfiguration?["synchronous_mode"] = "quorum"
        }
        let standby = cluster[others[0]]
        if leader == .unreachableFromHere { cluster.cut(standby, from: [cluster[old]], oneWay: false) }
        let isLost = leader == .unreachable || leader == .expired
        if isLost { cluster.killHost(cluster[old]) }
        func isNoticed(_: SimulatedCluster) -> Bool {
            let world = standby.machine?.world
            return switch leader {
            case .responding: true
            case .unreachableFromHere: world?.leaderHealth.unreachableTerm != nil
            case .unreachable: world?.leaderHealth.unreachableTerm != nil && world?.peers[others[1]]?.silentTerm != nil
            case .expired: world?.view?.leader == nil
            }
        }
        try #require(cluster.run(until: isNoticed, within: .seconds(10)) != nil)
        var machine = try #require(standby.machine)
        var sample = try #require(machine.world.sample)
        (sample.hasReadOwnWAL, sample.receiver) = (hasReadOwnWAL, nil)
        sample.replayWait = ReplayWait(.lock, backends: [Backend(pid: 2, isActive: true)])
        var rules: [String] = []
        for _ in 1...2 {
            sample.takenAt = machine.world.now + .milliseconds(30)
            let moment = Moment(now: sample.takenAt, wall: machine.world.wall, random: 7)
            rules += machine.handle(.sample(sample), at: moment).decisions.map { "\($0.rule)" }
        }
        #expect(rules.contains("replay.cancel") == (isLost && !hasReadOwnWAL), "\(rules)")
    }

    @Test(arguments: [
        (ExitCause.partOfTimeline, true, "rejoin.clone"), (.partOfTimeline, false, "rejoin.start"),
        (nil, true, "rejoin.start"),
    ])
    func `a standby is copied again only if it keeps exiting on a part of the leader's timeline`(
        cause: ExitCause?, isBehind: Bool, last: String
    ) throws {
        let (cluster, leader, others) = try calmCluster()
        var data = try #require(cluster[others[0]].postgres.control)
        data.state = .inArchiveRecovery
        if isBehind {
            cluster.killHost(cluster[leader])
            try #require(cluster.run(until: { $0.isHealthy(2) }, within: .seconds(90)) != nil, "\(cluster.story())")
            cluster.run(for: .seconds(15))
        }
        let standby = try #require(others.first { $0 != cluster.leader })
        var machine = try #require(cluster[standby].machine)
        var rules: [String] = []
        for round in 1...5 {
            let moment = Moment(
                now: cluster.now + .seconds(round * 2), wall: WallTime(seconds: 1_700_000_000), random: 7)
            let reaction = machine.handle(.server(.down(.initialized(data), exit: "exited with status 1")), at: moment)
            rules += reaction.decisions.map { "\($0.rule)" }.filter { $0.hasPrefix("rejoin.") }
            // The next start has begun by then.
            if let cause { _ = machine.handle(.exitExplained(cause), at: moment) }
            for case .startJob(let id, _) in reaction.effects {
                _ = machine.handle(.server(.running(pid: 7, isAdopted: false)), at: moment)
                _ = machine.handle(.jobEnded(id, .done), at: moment)
            }
        }
        #expect(rules == Array(repeating: "rejoin.start", count: 4) + [last])
    }

    @Test func `the timeline of the data is known while the server starts, and a restart does not lower it`() throws {
        let (cluster, _, others) = try calmCluster()
        var machine = try #require(cluster[others[0]].machine)
        var data = try #require(cluster[others[0]].postgres.control)
        data.state = .inArchiveRecovery
        data.minimumRecoveryTimeline = Timeline(3)
        func tell(_ event: Event) {
            _ = machine.handle(event, at: Moment(now: cluster.now, wall: WallTime(seconds: 1_700_000_000), random: 7))
        }
        tell(.server(.down(.initialized(data), exit: nil)))
        #expect(machine.peerStatus(askedAt: cluster.now).timeline == Timeline(3))
        tell(.server(.running(pid: 7, isAdopted: false)))
        #expect(machine.peerStatus(askedAt: cluster.now).timeline == Timeline(3))
        // As reported by a server without a WAL receiver: the timeline of its last restartpoint.
        tell(
            .sample(
                PostgresSample(takenAt: cluster.now, isInRecovery: true, serverVersion: 150_000, timeline: Timeline(1)))
        )
        #expect(machine.peerStatus(askedAt: cluster.now).timeline == Timeline(3))
        tell(.server(.down(.empty, exit: nil)))
        tell(.server(.running(pid: 8, isAdopted: false)))
        #expect(machine.peerStatus(askedAt: cluster.now).timeline == nil)
    }
}
