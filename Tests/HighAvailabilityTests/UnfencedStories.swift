import ClusterModel
import Testing

@testable import HighAvailability
@testable import Simulation

/// The record of a leader whose guard is suspended.
struct UnfencedStories {
    private func pause(_ cluster: SimulatedCluster, _ isOn: Bool) {
        cluster.store.setConfiguration("pause", .bool(isOn))
        cluster.signalAll()
        cluster.run(for: .seconds(2))
    }

    @Test func `the guard is suspended only while the store has the record`() throws {
        let (cluster, leader, _) = try calmCluster()
        cluster.fault = { node, effect in
            if node.name == leader, case .store(_, .commit) = effect { .notSent } else { nil }
        }
        pause(cluster, true)
        #expect(cluster[leader].guardian.posture == .primary)
        cluster.fault = nil
        cluster.run(for: .seconds(2))
        #expect(cluster[leader].guardian.posture == .paused)
        #expect(cluster.storeCopy.status?.value.unfenced?.name == leader)
        pause(cluster, false)
        #expect(cluster[leader].guardian.posture == .primary)
        #expect(cluster.storeCopy.status?.value.unfenced == nil)
    }

    @Test(arguments: [true, false])
    func `the log says whether the primary outlives its lease in a pause`(isRecorded: Bool) throws {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(10))
        if isRecorded { pause(cluster, true) }
        cluster.fault = { node, effect in
            guard node.name == leader else { return nil }
            if case .store(_, .commit) = effect { return .notSent }
            if case .store(_, .renew) = effect { return .lost }
            return nil
        }
        pause(cluster, true)
        cluster.run(for: .seconds(12))
        let said = try #require(cluster.decisions(leader, "lease.expiredInPause").first, "\(cluster.story())")
        #expect(said.line.contains("PostgreSQL keeps running") == isRecorded)
        #expect(cluster[leader].postgres.isWritable == isRecorded, "\(cluster.story())")
    }

    enum Delay: CaseIterable { case nothing, recovery, promotion, stalledGuard }

    /// `patronictl pause --wait` returns when the members' keys report the pause.
    @Test(arguments: Delay.allCases)
    func `a primary outlives its agent once its member key reports the pause`(delay: Delay) throws {
        let (cluster, old, others) = try calmCluster(2, ttl: .seconds(10))
        let node = cluster[delay == .promotion ? others[0] : old]
        node.postgres.replayTakes = .seconds(5)
        switch delay {
        case .nothing: break
        case .recovery: cluster.crashPostgres(node)
        case .promotion: cluster.killHost(cluster[old])
        case .stalledGuard:
            cluster.freezeGuard(node)
            cluster.after(.milliseconds(800)) { [unowned cluster] in cluster.thawGuard(node) }
        }
        if delay == .recovery || delay == .promotion {
            try #require(
                cluster.run(until: { _ in node.machine?.world.isBecomingPrimary == true }, within: .seconds(30)) != nil)
        }
        cluster.store.setConfiguration("pause", true)
        cluster.signalAll()
        try #require(
            cluster.run(until: { $0.store.members[node.name]?.value.isPaused == true }, within: .seconds(20)) != nil,
            "\(cluster.story())")
        #expect(node.guardian.posture == .paused)
        cluster.killAgent(node)
        cluster.run(for: .seconds(30))
        #expect(node.postgres.isWritable, "\(cluster.story())")
    }

    @Test(arguments: [true, false])
    func `agents that have all restarted wait for the old primary, and lead once it is gone`(isRecorded: Bool) throws {
        let (cluster, leader, others) = try calmCluster(ttl: .seconds(5))
        pause(cluster, true)
        cluster.killAgent(cluster[leader])
        // The store has no record. The members that remember the leader do.
        if !isRecorded { cluster.store.status?.value.unfenced = nil }
        cluster.run(for: .seconds(10))
        for name in others { cluster.restartAgent(cluster[name]) }
        cluster.run(for: .seconds(2))
        pause(cluster, false)
        cluster.run(for: .seconds(30))
        #expect(cluster.leader == nil, "\(cluster.story())")
        cluster.crashPostgres(cluster[leader])
        #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(20)) != nil, "\(cluster.story())")
        cluster.run(for: .seconds(2))
        #expect(cluster.storeCopy.status?.value.unfenced == nil)
    }

    /// - Parameter isKnown: otherwise the standby has a new name too, so that it looks like the old primary after a rename.
    @Test(arguments: [true, false])
    func `a standby at the REST address of the old primary does not speak for it`(isKnown: Bool) throws {
        let (cluster, leader, others) = try calmCluster(ttl: .seconds(5))
        pause(cluster, true)
        cluster.killAgent(cluster[leader])
        let standby = cluster[others[0]]
        cluster.killAgent(standby)
        cluster.run(for: .seconds(10))
        swap(&standby.apiURL, &cluster[leader].apiURL)
        if !isKnown {
            standby.name = "new"
            cluster.members[standby.name] = standby
        }
        cluster.start(standby, resume: false)
        cluster.run(for: .seconds(2))
        pause(cluster, false)
        cluster.run(for: .seconds(30))
        #expect(cluster.leader == nil, "\(cluster.story())")
        cluster.crashPostgres(cluster[leader])
        if !isKnown {
            // The standby's former name stays a member that does not respond.
            #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(20)) == nil, "\(cluster.story())")
            cluster.ask(standby.name, .failover(candidate: standby.name))
        }
        #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(20)) != nil, "\(cluster.story())")
    }

    enum Server: CaseIterable { case unasked, silent, refusing, primary, standby }

    /// What a running standby has in common with the old primary.
    enum Shared { case everything, name, bothAddresses, restAddress, serverAddress }

    /// A standby's machine without a leader, and the status of the other standby.
    private func standbys() throws -> (HAMachine, PeerStatus) {
        let (cluster, _, others) = try calmCluster()
        var machine = try #require(cluster[others[0]].machine)
        machine.world.changeView { $0.leader = nil }
        return (machine, try #require(cluster[others[1]].status(askedAt: machine.world.now)))
    }

    @Test(
        arguments: [
            (Shared.everything, Server.allCases), (.name, [.silent, .refusing, .standby]),
            (.bothAddresses, [.standby]), (.serverAddress, [.standby]), (.restAddress, [.standby]),
        ], Server.allCases)
    func `after a change of name or address, the wait ends only if the server agrees`(
        rule: (shared: Shared, believed: [Server]), server: Server
    ) throws {
        let (standby, status) = try standbys()
        var machine = standby
        let other = try #require(machine.world.view?.member(status.name))
        var old = UnfencedLeader(name: "old", connURL: "postgres://old/postgres", apiURL: "http://old:8008/patroni")
        if [.everything, .name].contains(rule.shared) { old.name = other.name }
        if [.everything, .bothAddresses, .serverAddress].contains(rule.shared) { old.connURL = other.connURL }
        if [.everything, .bothAddresses, .restAddress].contains(rule.shared) { old.apiURL = other.apiURL }
        machine.world.memory.noteUnfenced(UnfencedHolder(old))
        for peer in machine.world.peerAddresses {
            if peer.apiURL == other.apiURL {
                machine.handle(status.answering(for: peer.name))
            } else if peer.name == old.name {
                machine.notePeerSilent(peer.name, "connection refused")
            } else {
                var answer = status
                answer.name = peer.name
                machine.handle(answer)
            }
        }
        let sample = try #require(machine.world.sample)
        let facts = UpstreamFacts(
            systemIdentifier: try #require(sample.systemIdentifier), timeline: sample.timeline,
            position: sample.position, isInRecovery: server == .standby)
        machine.world.server.receiving.check.begin(try #require(machine.world.unfencedServer))
        machine.world.server.receiving.check.ask(EffectID(0), at: sample)
        switch server {
        case .unasked: break
        case .silent: machine.upstreamExamined(EffectID(0), .silent("connection refused"))
        case .refusing: machine.upstreamExamined(EffectID(0), .refuses("no pg_hba.conf entry"))
        case .primary, .standby: machine.upstreamExamined(EffectID(0), .facts(facts))
        }
        #expect(machine.world.awaitedUnfencedHolder == (rule.believed.contains(server) ? nil : old.name))
    }

    @Test(arguments: [false, true])
    func `an answer under another name does not show that the old primary has stopped`(isForeign: Bool) throws {
        var (machine, status) = try standbys()
        let old = UnfencedLeader(name: "old", connURL: "postgres://old/postgres", apiURL: "http://old:8008/patroni")
        machine.world.memory.noteUnfenced(UnfencedHolder(old))
        if isForeign { status.systemIdentifier = "42" }
        machine.handle(status.answering(for: old.name))
        #expect(machine.world.peers.isUnreachable(old.name))
        #expect(machine.world.isUnfencedAddressTaken == !isForeign)
        #expect(machine.world.awaitedUnfencedHolder == old.name)
    }

    @Test(arguments: [false, true], [false, true])
    func `a renamed leader of a pause leads again, and warns of no other primary`(keepsRunning: Bool, isAlone: Bool)
        throws
    {
        let cluster = SimulatedCluster(isAlone ? 1 : 3, ttl: .seconds(10))
        cluster.startAll()
        try #require(cluster.run(until: { $0.isHealthy($0.all.count) }) != nil)
        let node = cluster[try #require(cluster.leader)]
        cluster.run(for: .seconds(3))
        pause(cluster, true)
        cluster.killAgent(node)
        cluster.write()
        if !keepsRunning { cluster.crashPostgres(node) }
        let run = node.postgres.run?.started
        cluster.run(for: .seconds(20))
        node.name = "new"
        cluster.members[node.name] = node
        pause(cluster, false)
        cluster.start(node)
        #expect(
            cluster.run(until: { $0.leader != nil && $0.primary != nil }, within: .seconds(7)) != nil,
            "\(cluster.story())")
        if keepsRunning { #expect(cluster.leader == "new" && node.postgres.run?.started == run, "\(cluster.story())") }
        cluster.run(for: .seconds(2))
        #expect(cluster.all.allSatisfy { $0.machine?.world.unfencedWarning == nil }, "\(cluster.story())")
    }

    @Test(arguments: [(true, false, true), (true, true, false), (false, false, false)])
    func `an agent that knows no leader waits while its upstream answers as a primary`(
        answers: Bool, isInRecovery: Bool, waits: Bool
    ) throws {
        let (cluster, _, others) = try calmCluster()
        var machine = try #require(cluster[others[0]].machine)
        machine.world.memory = ClusterMemory()
        machine.world.changeView { $0.leader = nil }
        var sample = try #require(machine.world.sample)
        sample.upstream = .init(host: "::1", port: 5433)
        machine.noteUnknownUpstream(sample)
        #expect(machine.world.awaitedUnfencedHolder == "[::1]:5433")
        let facts = UpstreamFacts(
            systemIdentifier: try #require(sample.systemIdentifier), timeline: sample.timeline,
            position: sample.position, isInRecovery: isInRecovery)
        let server = try #require(machine.world.unfencedServer)
        machine.world.server.receiving.check.begin(server)
        machine.world.server.receiving.check.ask(EffectID(0), at: sample)
        machine.upstreamExamined(EffectID(0), answers ? .facts(facts) : .silent("connection refused"))
        #expect((machine.world.awaitedUnfencedHolder != nil) == waits)
    }
}
