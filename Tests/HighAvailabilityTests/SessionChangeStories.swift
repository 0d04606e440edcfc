import ClusterModel
import HighAvailability
import SimulatedCampaigns
import Simulation
import Testing

/// The leader changes to another session with its store, and PostgreSQL goes on.
struct SessionChangeStories {
    static let steps = ["opening", "proving", "aligning", "moving", "reading", "confirming"]
    static let models: [StoreModel] = [
        .plain, .etcd, .zooKeeper(tick: .milliseconds(500)), .consul(lockDelay: .seconds(1)),
    ]

    private func granted(_ cluster: SimulatedCluster, _ name: String) -> Duration? {
        cluster[name].machine?.world.store.facts?.granted
    }

    private func isChanged(_ leader: String, to ttl: Duration) -> (SimulatedCluster) -> Bool {
        { $0[leader].machine?.world.store.facts?.granted == ttl && $0[leader].machine?.world.store.change == nil }
    }

    private func calm(_ model: StoreModel = .plain, ttl: Duration) throws -> (SimulatedCluster, String, [String]) {
        let cluster = SimulatedCluster(3, ttl: ttl, seed: 3) { settings, _ in settings.loopWait = .seconds(1) }
        cluster.store.model = model
        cluster.startAll()
        try #require(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(60)) != nil, "\(cluster.story())")
        cluster.run(for: .seconds(20))
        let leader = try #require(cluster.leader)
        return (cluster, leader, cluster.names.filter { $0 != leader })
    }

    @Test(arguments: models, [(from: 30, to: 5), (30, 60), (4, 60)])
    func `a new ttl counts for the present leader at once`(model: StoreModel, ttl: (from: Int, to: Int)) throws {
        let seconds = ttl.to
        let (cluster, leader, others) = try calm(model, ttl: .seconds(ttl.from))
        let started = cluster[leader].postgres.run?.started
        let before = try #require(cluster[leader].machine?.world.term?.fence)
        cluster.change(ttl: .seconds(seconds))
        let took = try #require(
            cluster.run(until: isChanged(leader, to: .seconds(seconds)), within: .seconds(20)), "\(cluster.story())")
        #expect(took < .seconds(2))
        cluster.run(for: .seconds(70))
        #expect(cluster.leader == leader && cluster.primary == leader)
        #expect(cluster[leader].postgres.run?.started == started)
        #expect(cluster.store.terms.count == 1)
        // The number of the term grows, and the guard goes by it.
        let term = try #require(cluster[leader].machine?.world.term?.fence)
        #expect(term > before)
        #expect(cluster[leader].guardian.term == term)
        for name in others { #expect(granted(cluster, name) == .seconds(seconds)) }
        // A lost host is replaced after the new time.
        let lost = cluster.now
        cluster.killHost(cluster[leader])
        #expect(cluster.run(until: { $0.primary.map(others.contains) ?? false }, within: .seconds(150)) != nil)
        if seconds == 5 { #expect(cluster.now - lost < .seconds(15), "\(cluster.story())") }
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test(arguments: steps, [true, false])
    func `the leader's agent or its host dies at a step: there is still only one writer`(
        step: String, isHost: Bool
    ) throws {
        for model in Self.models {
            let (cluster, leader, _) = try calm(model, ttl: .seconds(10))
            cluster.change(ttl: .seconds(5))
            let isThere: (SimulatedCluster) -> Bool = { $0[leader].machine?.world.store.change?.step == step }
            try #require(cluster.run(until: isThere, within: .seconds(10)) != nil, "\(step): \(cluster.story())")
            let started = cluster[leader].postgres.run?.started
            if isHost { cluster.killHost(cluster[leader]) } else { cluster.killAgent(cluster[leader]) }
            cluster.run(for: .milliseconds(300))
            if isHost { cluster.startHost(cluster[leader]) } else { cluster.start(cluster[leader], resume: true) }
            #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(60)) != nil, "\(cluster.story())")
            cluster.run(for: .seconds(20))
            if !isHost { #expect(cluster[leader].postgres.run?.started == started, "\(model.name) \(cluster.story())") }
            #expect(granted(cluster, try #require(cluster.leader)) == .seconds(5))
            #expect(cluster.violations.isEmpty, "\(step) \(model.name): \(cluster.story())")
        }
    }

    enum Loss: String, CaseIterable { case answerLost, lost, notSent }

    @Test(arguments: Loss.allCases)
    func `a transaction with an unknown outcome is resolved, and never sent again`(loss: Loss) throws {
        let (cluster, leader, _) = try calm(ttl: .seconds(10))
        let started = cluster[leader].postgres.run?.started
        var count = 0
        cluster.fault = { _, effect in
            guard case .store(_, .commit(_, let change)) = effect, change.writes.contains(.moveLeader) else {
                return nil
            }
            count += 1
            guard count == 1 else { return nil }
            switch loss {
            case .answerLost: return .answerLost
            case .lost: return .lost
            case .notSent: return .notSent
            }
        }
        cluster.change(ttl: .seconds(5))
        #expect(
            cluster.run(until: isChanged(leader, to: .seconds(5)), within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(count == (loss == .answerLost ? 1 : 2))
        #expect(cluster[leader].postgres.run?.started == started)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `a store that leaves the keys where they are: the leader keeps its session, and does not ask again`()
        throws
    {
        let (cluster, leader, _) = try calm(ttl: .seconds(10))
        let started = cluster[leader].postgres.run?.started
        cluster.store.keepsOwners = true
        cluster.change(ttl: .seconds(5))
        cluster.run(for: .seconds(60))
        #expect(cluster.decisions(leader, "session.change").count == 1)
        #expect(cluster.decisions(leader, "session.kept").first?.text.contains("cannot move keys") == true)
        #expect(granted(cluster, leader) == .seconds(10))
        #expect(cluster[leader].postgres.run?.started == started)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test(arguments: [0, 1, 3, 7])
    func `a lease that the store shortens reaches the guard at once, even if the agent stops then`(wait: Int) throws {
        let (cluster, leader, _) = try calm(.zooKeeper(tick: .milliseconds(500)), ttl: .seconds(30))
        let node = cluster[leader]
        let started = node.postgres.run?.started
        cluster.run(for: .seconds(wait))
        cluster.store.longest = .seconds(10)
        cluster.reconnect(node)
        let end = try #require(node.guardian.deadlines?.end)
        #expect(end <= cluster.now + .seconds(10))
        #expect(node.postgres.run?.started == started)
        cluster.freeze(node)
        #expect(cluster.run(until: { $0.primary.map { $0 != leader } ?? false }, within: .seconds(40)) != nil)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `a session that a new instance resumes with a shorter lifetime reaches the guard at once`() throws {
        let (cluster, leader, _) = try calm(.zooKeeper(tick: .milliseconds(500)), ttl: .seconds(30))
        let node = cluster[leader]
        cluster.killAgent(node)
        cluster.store.longest = .seconds(10)
        cluster.start(node, resume: true)
        try #require(cluster.run(until: { _ in node.machine?.world.store.facts != nil }) != nil)
        try #require(node.machine?.world.term == nil)
        cluster.freeze(node)
        #expect(cluster.run(until: { $0.primary.map { $0 != leader } ?? false }, within: .seconds(40)) != nil)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `a lease that the store shortens and later allows to be longer is followed without a stop`() throws {
        let (cluster, leader, _) = try calm(.zooKeeper(tick: .milliseconds(500)), ttl: .seconds(30))
        let started = cluster[leader].postgres.run?.started
        cluster.limitSessions(to: .seconds(10))
        cluster.run(for: .seconds(60))
        #expect(granted(cluster, leader) == .seconds(10))
        cluster.limitSessions(to: .seconds(3600))
        cluster.run(for: .seconds(60))
        for name in cluster.names { #expect(granted(cluster, name) == .seconds(30)) }
        #expect(cluster.leader == leader && cluster.store.terms.count == 1)
        #expect(cluster[leader].postgres.run?.started == started)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `ttl raised, the agent restarted, and later the store's leader and the host lost: one writer`() throws {
        let (cluster, leader, _) = try calm(.zooKeeper(tick: .milliseconds(500)), ttl: .seconds(10))
        cluster.change(ttl: .seconds(40))
        cluster.killAgent(cluster[leader])
        cluster.start(cluster[leader], resume: true)
        cluster.run(for: .seconds(30))
        cluster.freeze(cluster[leader])
        cluster.stopStore()
        cluster.run(for: .seconds(1))
        cluster.startStore(electsLeader: true)
        #expect(cluster.run(until: { $0.primary.map { $0 != leader } ?? false }, within: .seconds(80)) != nil)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }
}

/// A member gets another name, and finds the keys of the former one.
struct RenamedMemberStories {
    private func facts(_ id: String) -> SessionFacts {
        var facts = SessionFacts(
            id: SessionID(id), granted: .seconds(30), renewalInterval: .seconds(7), isResumed: true)
        facts.origin = SessionOrigin(name: "old", lifetime: .seconds(30))
        return facts
    }

    @Test func `a leader removes the key of its former name, which a restored store has brought back`() throws {
        let (cluster, leader, _) = try failsafeCluster()
        let run = cluster[leader].postgres.run
        var former = try #require(cluster.store.members[leader]?.value)
        former.name = "former"
        cluster.store.putAlien(former, session: try #require(former.session))
        cluster.signalAll()
        #expect(
            cluster.run(until: { $0.store.members["former"] == nil }, within: .seconds(700)) != nil,
            "\(cluster.story())")
        #expect(cluster.primary == leader && cluster[leader].postgres.run?.started == run?.started)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `the leader key of the former name gets the present one, and PostgreSQL goes on`() throws {
        var now = Instant(nanoseconds: 1_000_000_000)
        let settings = SimulatedCluster(1)["pg1"].settings
        var machine = HAMachine(
            identity: MemberIdentity(
                name: "new", scope: "demo", connURL: "postgres://pg1/postgres", apiURL: "http://pg1", nonce: 1),
            settings: settings, at: Moment(now: now, wall: WallTime(seconds: 0)))
        var all: [Effect] = []
        func tell(_ event: Event) -> [Effect] {
            now = now + .milliseconds(1)
            let effects = machine.handle(event, at: Moment(now: now, wall: WallTime(seconds: 0))).effects
            all += effects
            return effects
        }
        let fence = Fence(era: 0, number: 7)
        let version = EntryVersion(created: 7, number: 7)
        func view(_ leader: String, _ members: [String]) -> ClusterView {
            var view = ClusterView(revision: StoreRevision(number: 20), requestedAt: now)
            view.leader = ClusterView.Leader(name: leader, session: SessionID("s1"), version: version, fence: fence)
            view.initialize = .identifier("7000000000000000001", version)
            view.configuration = ["ttl": 30]
            for name in members {
                var member = Member(name: name)
                member.session = SessionID("s1")
                member.state = .running
                view.members.append(member)
                view.memberVersions[name] = version
            }
            return view
        }
        func commits(_ effects: [Effect]) -> [(EffectID, ClusterChange)] {
            effects.compactMap { if case .store(_, .commit(let id, let change)) = $0 { (id, change) } else { nil } }
        }
        func read(_ effects: [Effect]) -> EffectID? {
            for case .store(_, .read(let id, _)) in effects { return id }
            return nil
        }
        _ = tell(.guardReady(isAdopting: false, armed: fence))
        var start = InstanceStart(server: .running(pid: 1, isAdopted: false), hasSavedSession: true)
        start.grants = nil
        let opening = tell(.started(start))
        var session: EffectID?
        for case .store(_, .openSession(let id, _, resume: true)) in opening { session = id }
        var sample = PostgresSample(
            takenAt: now, isInRecovery: false, serverVersion: 150_000, timeline: Timeline(1))
        sample.systemIdentifier = "7000000000000000001"
        _ = tell(.sample(sample))
        var effects = tell(.store(0, .sessionOpened(try #require(session), facts("s1"))))
        effects = tell(.store(0, .view(try #require(read(effects)), view("old", ["old"]))))
        let created = try #require(
            commits(effects).first { if case .putMember = $0.1.writes.first { true } else { false } })
        effects = tell(.store(0, .committed(created.0, .committed(StoreRevision(number: 21)))))
        effects = tell(.store(0, .view(try #require(read(effects)), view("old", ["new", "old"]))))
        let renamed = try #require(commits(effects).first { $0.1.writes.contains(.moveLeader) }, "\(effects)")
        #expect(renamed.1.writes == [.putEra(1), .moveLeader, .removeMember("old")])
        #expect(renamed.1.conditions.contains(.leaderOwner(SessionID("s1"))))
        effects = tell(.store(0, .committed(renamed.0, .committed(StoreRevision(number: 22)))))
        _ = tell(.store(0, .view(try #require(read(effects)), view("new", ["new"]))))
        #expect(machine.status.decisions.contains { $0.rule == "lease.resumed" })
        #expect(!all.contains { if case .stopServer = $0 { true } else { false } })
        #expect(!all.contains(.endTerm))
    }
}
