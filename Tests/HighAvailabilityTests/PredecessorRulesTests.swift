import ClusterModel
import Testing

@testable import HighAvailability

/// When an agent takes over the leader key that another session holds under its name.
struct PredecessorRulesTests {
    private static let now = Instant(nanoseconds: 1_000_000_000_000)
    private static let former = SessionID("former")
    private static let address = "postgres://10.0.0.1:5432/postgres"

    /// Patroni has exited in a pause, and its primary is still running.
    private static func world() -> World {
        var settings = MachineSettings(ttl: .seconds(30))
        settings.requiresGuard = false
        var world = World(
            identity: MemberIdentity(name: "pg1", scope: "demo", connURL: address, apiURL: "http://10.0.0.1:8008"),
            settings: settings, at: Moment(now: now, wall: WallTime(seconds: 1)))
        world.store.opened(
            SessionFacts(id: SessionID("own"), granted: .seconds(30), renewalInterval: .seconds(7), isResumed: false),
            at: now)
        world.server.started(isAdopted: true, found: FoundServer(pid: 7, isStandby: false, isStarting: false), at: now)
        world.server.allowWrites(true)
        var sample = PostgresSample(takenAt: now, isInRecovery: false, serverVersion: 150_004, timeline: Timeline(1))
        sample.writeLSN = LSN(2000)
        world.take(sample)
        var member = Member(name: "pg1")
        member.session = former
        member.connURL = address
        member.xlogLocation = LSN(2000)
        var view = ClusterView(revision: StoreRevision(number: 7), requestedAt: now)
        view.configuration = ["pause": true]
        view.configurationVersion = EntryVersion(created: 2, number: 6)
        view.members = [member]
        view.leader = .init(
            name: "pg1", session: former, version: EntryVersion(created: 5, number: 0), fence: Fence(era: 0, number: 5))
        world.store.show(view)
        world.publication.nameCheck.end(isTaken: false)
        return world
    }

    private static func verdict(_ world: World) -> Verdict? {
        world.view?.leader.flatMap { PredecessorRules.inherit($0, world) }
    }

    struct Row: Sendable, CustomTestStringConvertible {
        let testDescription: String
        let rule: RuleCode?
        let change: @Sendable (inout World) -> Void

        init(_ name: String, _ rule: RuleCode?, _ change: @escaping @Sendable (inout World) -> Void) {
            testDescription = name
            self.rule = rule
            self.change = change
        }

        init(_ name: String, _ rule: RuleCode?, view change: @escaping @Sendable (inout ClusterView) -> Void) {
            self.init(name, rule) { (world: inout World) in world.changeView(change) }
        }
    }

    /// Adds the member pg2, and a WAL sender with this application name.
    private static func streaming(as name: String) -> @Sendable (inout World) -> Void {
        { world in
            world.changeView { $0.members.append(Member(name: "pg2")) }
            guard var sample = world.sample else { return }
            sample.senders = [.init(applicationName: name)]
            world.take(sample)
        }
    }

    private static let waits: RuleCode = "pause.formerSession"
    static let rows: [Row] = [
        Row("as Patroni has left it", "pause.inherit", view: { _ in }),
        Row("the server has gone on", "pause.inherit", view: { $0.members[0].xlogLocation = LSN(1000) }),
        Row("no pause", nil, view: { $0.configuration = [:] }),
        Row("another member leads", nil, view: { $0.leader?.name = "pg2" }),
        Row("the key is ours already", nil, view: { $0.leader?.session = SessionID("own") }),
        Row("another server's address", waits, view: { $0.members[0].connURL = "postgres://10.0.0.2:5432/postgres" }),
        Row("an older copy of the host", waits, view: { $0.members[0].xlogLocation = LSN(2001) }),
        Row("the keys have different sessions", waits, view: { $0.members[0].session = SessionID("third") }),
        Row("a copy, from which no member streams", waits, view: { $0.members.append(Member(name: "pg2")) }),
        Row(
            "a copy, while the synchronous standby has no agent", waits,
            view: {
                $0.configuration?["synchronous_mode"] = true
                $0.sync = SyncState(leader: "pg1", standbys: ["pg2"])
            }),
        Row("a member streams from it", "pause.inherit", streaming(as: "pg2")),
        Row("its login is marked", "pause.inherit", streaming(as: "pg2/member")),
        Row("its name has another case", "pause.inherit", streaming(as: "PG2")),
        Row("only a stranger streams from it", waits, streaming(as: "backup")),
        Row("no member key", waits, view: { $0.members = [] }),
        Row(
            "sync names another primary", waits,
            view: {
                $0.configuration?["synchronous_mode"] = true
                $0.sync = SyncState(leader: "pg2")
            }),
        Row("the other agent has not been asked", waits, { $0.publication.nameCheck = NameCheck() }),
        Row("the other agent responds", waits, { $0.publication.nameCheck.end(isTaken: true) }),
        Row("this instance has had the member key", waits, { $0.publication.nameCheck.skip() }),
        Row(
            "the server is a standby", nil,
            {
                $0.server.allowWrites(false)
                $0.take(PostgresSample(takenAt: now, isInRecovery: true, serverVersion: 150_004, timeline: Timeline(1)))
            }),
    ]

    @Test(arguments: rows)
    func `only the next agent of the same server takes the key over`(row: Row) {
        var world = Self.world()
        row.change(&world)
        let verdict = Self.verdict(world)
        #expect(verdict?.rule == row.rule)
        #expect((verdict?.intention ?? .nothing != .nothing) == (row.rule == "pause.inherit"))
    }

    @Test func `one transaction moves both keys, records the unfenced leader, and requires the pause`() throws {
        let world = Self.world()
        #expect(world.mayInheritKeys)
        guard case .elect(.acquire(let authorization))? = Self.verdict(world)?.intention else {
            Issue.record("the key is not taken")
            return
        }
        let change = authorization.change
        #expect(change.conditions.contains(.leaderOwner(Self.former)))
        #expect(change.conditions.contains(.leaderVersion(EntryVersion(created: 5, number: 0))))
        #expect(change.conditions.contains(.configurationVersion(EntryVersion(created: 2, number: 6))))
        var status = ClusterStatus()
        status.unfenced = world.ownUnfencedRecord
        #expect(
            change.writes == [
                .putStatus(status), .putEra(Fence.era(after: 0)), .moveLeader,
                .moveMember(world.describedMember, from: Self.former),
            ])
    }
}
