import ClusterModel
import Testing

@testable import HighAvailability

/// Losing the race for `initialize`, event by event.
@Suite struct BootstrapRaceTests {
    @Test func `without a leader, only a method that needs none creates a member's data`() {
        let now = Instant(nanoseconds: 1_000_000_000)
        var world = World(
            identity: MemberIdentity(name: "pg1", scope: "demo", connURL: "", apiURL: ""), settings: MachineSettings(),
            at: Moment(now: now, wall: WallTime(seconds: 1)))
        world.server.replaceData(.empty)
        world.store.show(ClusterView(revision: StoreRevision(number: 7), requestedAt: now))
        world.changeView { $0.initialize = .identifier("7000000000000000000", EntryVersion(created: 1, number: 0)) }
        #expect(BootstrapRules.noData(world)?.rule == "clone.noData")
        world.settings.copiesWithoutLeader = true
        #expect(BootstrapRules.noData(world)?.intention == .startJob(.clone(nil, removesOld: false)))
        // A store that does not know the cluster is not a reason to restore it from a backup.
        world.changeView { $0.initialize = .absent }
        #expect(BootstrapRules.noData(world)?.rule == "bootstrap.notAllowed")
        world.settings.bootstrapConfiguration = [:]
        world.settings.placeholder = "restapi.authentication.password"
        #expect(BootstrapRules.noData(world)?.rule == "bootstrap.placeholder")
    }

    @Test func `a useless backup is not restored again, but the leader is copied`() {
        let now = Instant(nanoseconds: 1_000_000_000)
        var settings = MachineSettings()
        settings.copiesWithoutLeader = true
        settings.bootstrapConfiguration = [:]
        var world = World(
            identity: MemberIdentity(name: "pg1", scope: "demo", connURL: "", apiURL: ""), settings: settings,
            at: Moment(now: now, wall: WallTime(seconds: 1)))
        world.server.replaceData(.empty)
        world.store.show(ClusterView(revision: StoreRevision(number: 7), requestedAt: now))
        world.jobs.noteUselessBackup("it is another cluster's")
        world.rejoin.noteUselessBackup()
        #expect(BootstrapRules.noData(world)?.rule == "restore.useless")
        world.changeView { $0.initialize = .identifier("7000000000000000000", EntryVersion(created: 1, number: 0)) }
        #expect(BootstrapRules.noData(world)?.rule == "restore.useless")
        world.jobs.forgetUselessBackup()
        #expect(BootstrapRules.noData(world)?.rule == "clone.withoutLeader")

        world.jobs.noteUselessBackup("it is another cluster's")
        var leader = Member(name: "pg2")
        leader.connURL = "postgres://127.0.0.1:5432/postgres"
        (leader.role, leader.state) = (.primary, .running)
        world.changeView {
            $0.leader = ClusterView.Leader(
                name: "pg2", session: SessionID("s2"), version: EntryVersion(created: 2, number: 0), fence: .none)
            $0.members = [leader]
        }
        guard case .startJob(.clone(let source?, _))? = BootstrapRules.noData(world)?.intention else {
            Issue.record("it does not copy the leader")
            return
        }
        #expect(source.isCopiedDirectly)
    }

    /// The refusal makes the view outdated that the attempt was based on. A second attempt before the next view would
    /// do the same again, and so on while refusals arrive faster than views. That caused 240 commits a second without
    /// end.
    @Test func aLostRaceIsFollowedByALookNotByAnotherTry() throws {
        var settings = MachineSettings()
        settings.bootstrapConfiguration = [:]
        let identity = MemberIdentity(
            name: "pg1", scope: "demo", connURL: "postgres://127.0.0.1:5432/postgres",
            apiURL: "http://127.0.0.1:8008/patroni")
        var now = Instant(nanoseconds: 1_000_000_000)
        func moment() -> Moment { Moment(now: now, wall: WallTime(seconds: 0)) }
        var machine = HAMachine(identity: identity, settings: settings, at: moment())
        func handle(_ event: Event) -> [Effect] {
            now = now + .milliseconds(1)
            return machine.handle(event, at: moment()).effects
        }
        func answer(_ event: StoreEvent) -> [Effect] { handle(.store(0, event)) }
        let first = try #require(opening(handle(.started(InstanceStart(server: .down(.empty, exit: nil))))))
        _ = handle(.guardReady(isAdopting: false))
        let facts = SessionFacts(
            id: SessionID("s1"), granted: .seconds(30), renewalInterval: .seconds(7), isResumed: false)
        var effects = answer(.sessionOpened(first, facts))
        var reading = try #require(read(effects))
        effects = answer(.view(reading, ClusterView(revision: StoreRevision(number: 1), requestedAt: now)))
        let trying = try #require(initializing(effects))
        effects = answer(.committed(trying, .refused("initialize exists")))
        #expect(initializing(effects) == nil)
        reading = try #require(read(effects))
        // There must be no second attempt before the view arrives, whatever else happens.
        for _ in 0..<5 { #expect(initializing(handle(.wake)) == nil) }
        var view = ClusterView(revision: StoreRevision(number: 2), requestedAt: now)
        view.initialize = .inProgress(EntryVersion(created: 2, number: 0))
        effects = answer(.view(reading, view))
        #expect(initializing(effects) == nil)
        #expect(machine.status.decisions.last?.rule == "bootstrap.wait")
    }

    private func read(_ effects: [Effect]) -> EffectID? {
        for case .store(_, .read(let id, _)) in effects { return id }
        return nil
    }

    private func initializing(_ effects: [Effect]) -> EffectID? {
        for case .store(_, .commit(let id, let change)) in effects where change.writes.contains(.beginInitialize) {
            return id
        }
        return nil
    }

    private func opening(_ effects: [Effect]) -> EffectID? {
        for case .store(_, .openSession(let id, _, _)) in effects { return id }
        return nil
    }
}
