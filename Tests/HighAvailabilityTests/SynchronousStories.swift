import ClusterModel
import HighAvailability
import Simulation
import Testing

/// Synchronous replication, in a cluster of three.
struct SynchronousStories {
    private func cluster(
        _ mode: SynchronousSettings.Mode, isStrict: Bool = false, count: Int = 1
    ) throws -> (SimulatedCluster, leader: String, others: [String]) {
        try calmCluster(ttl: .seconds(3)) { settings, _ in
            settings.loopWait = .seconds(1)
            settings.synchronous = SynchronousSettings(mode: mode, isStrict: isStrict, count: count)
            settings.bootstrapConfiguration?["synchronous_mode"] = mode == .quorum ? "quorum" : true
        }
    }

    @Test func `one standby is synchronous, and leads after the primary`() throws {
        let (cluster, old, others) = try cluster(.on)
        let sync = try #require(cluster.storeCopy.sync?.value)
        #expect(sync.leader == old && sync.quorum == 0 && sync.standbys.count == 1, "\(cluster.story())")
        let heir = try #require(sync.standbys.first)
        #expect(cluster[old].postgres.standbyNames == SynchronousNames(1, of: [heir]))
        #expect(cluster[old].postgres.isWaiting)
        cluster.killHost(cluster[old])
        #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(10)) != nil, "\(cluster.story())")
        #expect(cluster.primary == heir)
        let other = try #require(others.first { $0 != heir })
        #expect(cluster.said(other, "race.notInSync"))
        // The last standby takes its place.
        let next = SyncState(leader: heir, standbys: [other])
        #expect(
            cluster.run(until: { $0.storeCopy.sync?.value == next }, within: .seconds(10)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty)
    }

    @Test func `with a quorum, a candidate needs the vote of the other standby`() throws {
        let (cluster, old, others) = try cluster(.quorum)
        #expect(cluster.storeCopy.sync?.value == SyncState(leader: old, quorum: 1, standbys: others.sorted()))
        // The other one cannot vote.
        cluster.killHost(cluster[others[0]])
        cluster.killHost(cluster[old])
        cluster.run(for: .seconds(20))
        #expect(cluster.primary == nil, "\(cluster.story())")
        #expect(cluster.said(others[1], "race.votes"))
        cluster.startHost(cluster[others[0]])
        #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(20)) != nil, "\(cluster.story())")
        #expect(cluster.said(others[1], "race.letGo"))
        #expect(cluster.violations.isEmpty)
    }

    @Test(arguments: [SynchronousSettings.Mode.on, .quorum])
    func `each new leader changes the version of sync, so that old votes do not count`(mode: SynchronousSettings.Mode)
        throws
    {
        let (cluster, old, _) = try cluster(mode)
        let before = try #require(cluster.storeCopy.sync?.version)
        var terms = 0
        cluster.fault = { _, effect in
            guard case .store(_, .commit(_, let change)) = effect, change.writes.contains(.acquireLeader) else {
                return nil
            }
            terms += 1
            #expect(
                change.conditions.contains(.syncVersion(before))
                    && change.writes.contains { if case .putSync = $0 { true } else { false } })
            return nil
        }
        cluster.killHost(cluster[old])
        #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(10)) != nil, "\(cluster.story())")
        #expect(terms > 0)
    }

    @Test func `a standby that was restored does not lead before it has what its leader had`() throws {
        let (cluster, old, others) = try cluster(.on, isStrict: true)
        let sync = try #require(cluster.storeCopy.sync?.value)
        let heir = try #require(sync.standbys.first)
        for other in others where other != heir { cluster.killHost(cluster[other]) }
        // Its disk is lost. It is restored from an archive, and is cut off from the leader before it has the rest.
        cluster.killHost(cluster[heir])
        cluster[heir].postgres.removeData()
        cluster[heir].postgres.copiesLack = 1000
        cluster[heir].postgres.isReplicationHeld = true
        cluster.startHost(cluster[heir])
        cluster.run(for: .seconds(10))
        #expect(cluster.storeCopy.sync?.value == sync)
        cluster.killHost(cluster[old])
        cluster.run(for: .seconds(30))
        #expect(cluster.primary == nil, "\(cluster.story())")
        #expect(cluster.said(heir, "race.incomplete"), "\(cluster.story())")
        let order = cluster.ask(heir, .failover(candidate: heir))
        #expect(cluster.run(until: { $0.primary == heir }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(cluster.run(until: { $0.answer(order) != nil }, within: .seconds(30)) != nil)
    }

    @Test func `a standby that was copied votes as soon as the leader has named it`() throws {
        let (cluster, old, others) = try calmCluster(ttl: .seconds(30)) { settings, _ in
            settings.synchronous = SynchronousSettings(mode: .quorum, isStrict: false, count: 1)
            settings.bootstrapConfiguration?["synchronous_mode"] = "quorum"
        }
        let copied = cluster[others[0]]
        cluster.killHost(copied)
        #expect(cluster.run(until: { $0.storeCopy.sync?.value.standbys == [others[1]] }, within: .seconds(60)) != nil)
        copied.postgres.removeData()
        cluster.startHost(copied)
        #expect(
            cluster.run(until: { $0.storeCopy.sync?.value.standbys.count == 2 }, within: .seconds(60)) != nil,
            "\(cluster.story())")
        cluster.killHost(cluster[old])
        #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty)
    }

    @Test func `load balancers leave a leader that reaches neither the store nor a synchronous standby`() throws {
        let (cluster, leader, others) = try calmCluster(ttl: .seconds(30)) { settings, _ in
            settings.synchronous = SynchronousSettings(mode: .quorum, isStrict: false, count: 1)
            settings.bootstrapConfiguration?["synchronous_mode"] = "quorum"
        }
        let node = cluster[leader]
        func isLeft() -> Bool { node.machine?.status.isCutOff == true }
        cluster.cut(node, from: others.map { cluster[$0] }, oneWay: false)
        cluster.run(for: .seconds(10))
        #expect(!isLeft(), "it reaches the store, and commits go on without the standbys")
        cluster.cutStore(node)
        #expect(cluster.run(until: { _ in isLeft() }, within: .seconds(4)) == nil, "no commit waits any more")
        let (second, old, rest) = try calmCluster(ttl: .seconds(30)) { settings, _ in
            settings.synchronous = SynchronousSettings(mode: .quorum, isStrict: false, count: 1)
            settings.bootstrapConfiguration?["synchronous_mode"] = "quorum"
        }
        second.cutStore(second[old])
        second.cut(second[old], from: rest.map { second[$0] }, oneWay: false)
        let end = second.run(until: { $0[old].machine?.status.isCutOff == true }, within: .seconds(5))
        #expect(end != nil, "\(second.story())")
    }

    @Test func `a Patroni that was started again can take over`() throws {
        let (cluster, old, others) = try cluster(.quorum)
        cluster.deliver(cluster[old], .peerSilent(others[0], "connection refused"))
        cluster.run(for: .seconds(1))
        let refused = cluster.ask(old, .switchover(leader: old, candidate: others[0], scheduledAt: nil))
        #expect(cluster.run(until: { $0.answer(refused) != nil }, within: .seconds(20)) != nil)
        #expect(cluster.answer(refused)?.isSuccess == false)
        // It reports nothing by itself.
        cluster.deliver(cluster[old], .peerAnswers(others[0]))
        cluster.run(for: .seconds(1))
        let accepted = cluster.ask(old, .switchover(leader: old, candidate: others[0], scheduledAt: nil))
        #expect(cluster.run(until: { $0.answer(accepted) != nil }, within: .seconds(20)) != nil)
        #expect(cluster.answer(accepted)?.isSuccess == true, "\(cluster.answer(accepted)?.text ?? "")")
    }

    @Test func `a switchover needs no votes, because the old leader says who has everything`() throws {
        let (cluster, old, others) = try cluster(.quorum)
        let id = cluster.ask(old, .switchover(leader: old, candidate: others[0], scheduledAt: nil))
        #expect(cluster.run(until: { $0.answer(id) != nil }, within: .seconds(20)) != nil, "\(cluster.story())")
        #expect(cluster.answer(id)?.isSuccess == true, "\(cluster.answer(id)?.text ?? "")")
        #expect(cluster.primary == others[0])
        #expect(!cluster.saidAnywhere("race.votes"), "\(cluster.story())")
        let all = SyncState(leader: others[0], quorum: 1, standbys: [old, others[1]].sorted())
        #expect(
            cluster.run(until: { $0.storeCopy.sync?.value == all }, within: .seconds(20)) != nil, "\(cluster.story())")
    }

    @Test(arguments: [true, false]) func `without standbys commits wait in strict mode, and only there`(isStrict: Bool)
        throws
    {
        let (cluster, leader, others) = try cluster(.on, isStrict: isStrict)
        for name in others { cluster.killHost(cluster[name]) }
        cluster.run(for: .seconds(10))
        #expect(cluster.primary == leader)
        #expect(cluster[leader].postgres.isWaiting == isStrict, "\(cluster.story())")
        #expect((cluster.storeCopy.sync?.value.standbys.isEmpty == false) == isStrict, "\(cluster.story())")
        for name in others { cluster.startHost(cluster[name]) }
        #expect(
            cluster.run(
                until: { $0[leader].postgres.isWaiting && $0.storeCopy.sync?.value.standbys.count == 1 },
                within: .seconds(20)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty)
    }

    @Test func `a value that was changed by hand is written again`() throws {
        let (cluster, leader, _) = try cluster(.on)
        let names = cluster[leader].postgres.standbyNames
        cluster[leader].postgres.standbyNames = SynchronousNames(1, of: ["audit"])
        #expect(cluster.run(until: { $0.said(leader, "sync.overridden") }, within: .seconds(10)) != nil)
        #expect(
            cluster.run(
                until: { $0[leader].postgres.standbyNames == names && $0.storeCopy.sync?.value.standbys.count == 1 },
                within: .seconds(10)) != nil, "\(cluster.story())")
    }

    @Test func `a strict leader without a standby notices that it no longer waits for one`() throws {
        let (cluster, old, others) = try cluster(.on, isStrict: true)
        let heir = try #require(cluster.storeCopy.sync?.value.standbys.first)
        for other in others where other != heir { cluster.killHost(cluster[other]) }
        cluster.killHost(cluster[old])
        #expect(cluster.run(until: { $0.primary == heir }, within: .seconds(20)) != nil, "\(cluster.story())")
        cluster.run(for: .seconds(3))
        #expect(cluster.storeCopy.sync?.value.leader == old, "the old leader may lead again as long as no commit ends")
        cluster[heir].postgres.standbyNames = .noStandby
        #expect(
            cluster.run(
                until: { $0.said(heir, "sync.overridden") && $0.storeCopy.sync?.value == SyncState(leader: heir) },
                within: .seconds(10)) != nil, "\(cluster.story())")
        #expect(
            cluster.run(until: { $0[heir].postgres.standbyNames == .blocking }, within: .seconds(10)) != nil,
            "\(cluster.story())")
    }

    /// PostgreSQL counts a name as often as it is connected, and believes any position.
    @Test(arguments: [true, false]) func `a standby that would count wrongly is replaced`(isTwice: Bool) throws {
        let (cluster, leader, others) = try cluster(.on)
        let standby = try #require(cluster.storeCopy.sync?.value.standbys.first)
        let other = try #require(others.first { $0 != standby })
        for _ in 0..<40 {
            guard let world = cluster[leader].machine?.world, var sample = world.sample else { break }
            if isTwice {
                sample.senders += sample.senders.filter { StandbyLogin.memberName($0.applicationName) == standby }
                    .prefix(1)
                sample.takenAt = cluster[leader].machine?.world.now ?? sample.takenAt
                cluster.deliver(cluster[leader], .sample(sample))
            } else if var status = world.peers[standby] {
                status.timeline = Timeline(7)
                status.askedAt = world.now
                cluster.deliver(cluster[leader], .peer(status))
            }
            cluster.run(for: .milliseconds(50))
            if cluster[leader].postgres.standbyNames.names.map(StandbyLogin.memberName) == [other] { break }
        }
        #expect(
            cluster[leader].postgres.standbyNames.names.map(StandbyLogin.memberName) == [other], "\(cluster.story())")
    }

    /// The other site's leader has the name of a member here, logs in under that alone, and has every write at once.
    @Test(arguments: [SynchronousSettings.Mode.on, .quorum])
    func `a server of another site with a member's name answers for nobody`(mode: SynchronousSettings.Mode) throws {
        let (cluster, leader, _) = try cluster(mode)
        let standby = try #require(cluster.storeCopy.sync?.value.standbys.first)
        #expect(cluster[leader].postgres.standbyNames.names.contains(standby))
        cluster.strangers = [standby]
        cluster.run(for: .seconds(30))
        let before = try #require(cluster.storeCopy.sync?.value)
        #expect(!before.standbys.isEmpty && cluster.decisions(leader, "sync.namesake").count == 1, "\(cluster.story())")
        #expect(!cluster[leader].postgres.standbyNames.names.contains(standby))
        #expect(!cluster.saidAnywhere("sync.sharedName"))
        // What is acknowledged now has another reason than the stranger.
        for name in before.standbys { cluster[name].postgres.isReplicationHeld = true }
        cluster.clientsWrite()
        cluster.run(for: .milliseconds(300))
        cluster.clientsWrite()
        cluster.killHost(cluster[leader])
        for name in before.standbys { cluster[name].postgres.isReplicationHeld = false }
        #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(20)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.violations)\n\(cluster.story())")
    }

    /// `maximum_lag_on_failover` limits what may be lost. Here nothing is.
    @Test func `a synchronous standby leads, however much unacknowledged WAL it lacks`() throws {
        let (cluster, leader, others) = try cluster(.on)
        let standby = try #require(cluster.storeCopy.sync?.value.standbys.first)
        // A standby that is ahead would take its place.
        for name in others { cluster[name].postgres.isReplicationHeld = true }
        cluster.clientsWrite(100 << 20)
        cluster.run(for: .seconds(5))
        cluster.killHost(cluster[leader])
        cluster[standby].postgres.isReplicationHeld = false
        #expect(cluster.run(until: { $0.primary == standby }, within: .seconds(20)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.violations)")
    }

    /// A Patroni keeps the member's own name.
    @Test func `a member that shares its name for good is replaced, and people are told once`() throws {
        let (cluster, leader, others) = try cluster(.on)
        let standby = try #require(cluster.storeCopy.sync?.value.standbys.first)
        let other = try #require(others.first { $0 != standby })
        cluster.strangers = [standby]
        // Like a Patroni's, its key in the store does not say that it knows the names.
        for _ in 0..<200 {
            cluster.store.members[standby]?.value.knownAsOld()
            cluster[standby].postgres.run?.login = nil
            cluster.signalAll()
            cluster.run(for: .milliseconds(100))
        }
        #expect(cluster.storeCopy.sync?.value.standbys == [other], "\(cluster.story())")
        #expect(cluster.decisions(leader, "sync.sharedName").count == 1, "\(cluster.story())")
    }

    @Test func `a synchronous standby is let go before it restarts`() throws {
        let (cluster, leader, _) = try cluster(.on)
        let standby = try #require(cluster.storeCopy.sync?.value.standbys.first)
        let id = cluster.ask(standby, .restart(RestartRequest()))
        var wasWaitedFor = false
        cluster.run(
            until: { cluster in
                if cluster[standby].postgres.run == nil, cluster[leader].postgres.standbyNames.names == [standby] {
                    wasWaitedFor = true
                }
                return cluster.answer(id) != nil
            }, within: .seconds(20))
        #expect(cluster.answer(id)?.code == .done, "\(cluster.answer(id)?.text ?? "")\n\(cluster.story())")
        #expect(!wasWaitedFor, "\(cluster.story())")
        #expect(cluster.said(standby, "sync.leaving"))
    }

    @Test func `when the mode is turned off, /sync is emptied first`() throws {
        let (cluster, leader, others) = try cluster(.quorum)
        cluster.store.setConfiguration("synchronous_mode", false)
        for member in cluster.all {
            member.settings.synchronous = SynchronousSettings()
            cluster.deliver(member, .settings(member.settings))
        }
        cluster.signalAll()
        #expect(
            cluster.run(
                until: { $0.storeCopy.sync?.value == SyncState() && !$0[leader].postgres.isWaiting },
                within: .seconds(10))
                != nil, "\(cluster.story())")
        // The operator's value can be in any of PostgreSQL's files.
        #expect(
            cluster.decisions(leader, "sync.names").last?.text
                == "synchronous_mode is off: commits wait for standbys only if you have set synchronous_standby_names")
        cluster.killHost(cluster[others[0]])
        cluster.killHost(cluster[leader])
        #expect(cluster.run(until: { $0.primary == others[1] }, within: .seconds(10)) != nil, "\(cluster.story())")
    }

    @Test func `a strict primary that reaches the store but no standby gives way to one that can commit`() throws {
        let (cluster, old, others) = try cluster(.on, isStrict: true)
        cluster.cut(cluster[old], from: others.map { cluster[$0] }, oneWay: false)
        #expect(
            cluster.run(until: { cluster in others.contains { cluster.primary == $0 } }, within: .seconds(40)) != nil,
            "\(cluster.story())")
        let new = try #require(cluster.primary)
        #expect(
            cluster.run(until: { $0.storeCopy.sync?.value.standbys.isEmpty == false }, within: .seconds(20)) != nil,
            "\(cluster.story())")
        #expect(cluster.primary == new && cluster.said(old, "sync.giveWay"))
        #expect(cluster.violations.isEmpty)
    }

    @Test func `an ordered failover whose old leader does not stop in order loses no commit`() throws {
        let (cluster, old, others) = try cluster(.on)
        let sync = try #require(cluster.storeCopy.sync?.value.standbys.first)
        let other = try #require(others.first { $0 != sync })
        cluster.ask(other, .failover(candidate: other))
        let node = cluster[old]
        let isChecked = cluster.run(
            until: { _ in node.machine?.world.handover?.candidates == [other] }, within: .seconds(5))
        try #require(isChecked != nil, "\(cluster.story())")
        cluster[other].postgres.isReplicationHeld = true
        cluster.write(10_000)
        let isStopping = cluster.run(
            until: { _ in node.machine?.world.handover?.isStoppingWrites == true }, within: .seconds(5))
        try #require(isStopping != nil, "\(cluster.story())")
        cluster.crashPostgres(node)
        #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(20)) != nil, "\(cluster.story())")
        #expect(cluster.primary == sync, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.violations)")
    }

    @Test func `an operator may name a leader that is not synchronous`() throws {
        let (cluster, old, others) = try cluster(.on)
        let sync = try #require(cluster.storeCopy.sync?.value.standbys.first)
        let other = try #require(others.first { $0 != sync })
        cluster.killHost(cluster[old])
        cluster.killHost(cluster[sync])
        cluster.run(for: .seconds(10))
        #expect(cluster.primary == nil)
        cluster.ask(other, .failover(candidate: other))
        #expect(cluster.run(until: { $0.primary == other }, within: .seconds(10)) != nil, "\(cluster.story())")
    }
}

extension Member {
    fileprivate mutating func knownAsOld() { knowsLogins = false }
}
