import ClusterModel
import Testing

@testable import HighAvailability

/// Where a migration and the failsafe would meet.
struct MigrationRulesTests {
    private static let now = Instant(nanoseconds: 1_000_000_000_000)
    private static let moment = Moment(now: now, wall: WallTime(seconds: 0))
    private static let fence = Fence(era: 0, number: 100)

    private static var term: Term {
        Term(
            fence: fence,
            deadlines: LeaseDeadlines(notExpiredBefore: now + .seconds(10), granted: .seconds(10)),
            since: now - .seconds(60))
    }

    /// The leader's world, with nothing in the way.
    private static func leading(_ world: inout World) {
        world.server.started(isAdopted: false, at: now - .seconds(60))
        world.take(PostgresSample(takenAt: now, isInRecovery: false, serverVersion: 150_000, timeline: Timeline(1)))
        world.server.allowWrites(true)
        world.lease.hold(term)
        world.guardian.arm(fence)
        world.store.opened(
            SessionFacts(
                id: SessionID("s1"), granted: .seconds(10), renewalInterval: .milliseconds(2500), isResumed: false),
            at: now - .seconds(60))
        var view = ClusterView(revision: StoreRevision(number: 200), requestedAt: now)
        view.configuration = [:]
        view.initialize = .identifier("7", EntryVersion(created: 1, number: 1))
        view.failsafe = ["pg1": "http://pg1/", "pg2": "http://pg2/"]
        view.leader = ClusterView.Leader(
            name: "pg1", session: SessionID("s1"), version: EntryVersion(created: 100, number: 100), fence: fence)
        world.store.show(view)
        world.store.reads.viewed(at: now)
    }

    private static func machine(_ change: (inout World) -> Void) -> HAMachine {
        var machine = HAMachine(
            identity: MemberIdentity(name: "pg1", scope: "demo", connURL: "", apiURL: "http://pg1/"),
            settings: MachineSettings(ttl: .seconds(10)), at: moment)
        leading(&machine.world)
        change(&machine.world)
        return machine
    }

    private static func moving(_ world: inout World) {
        world.migrations.running = StoreMigration(
            id: "m", since: now, deadline: now + .seconds(60), request: nil, announcing: EffectID(1))
    }

    private static func failsafe(_ world: inout World) {
        world.changeView { $0.configuration = ["failsafe_mode": true] }
    }

    private static let degraded: [(why: String, part: String, change: @Sendable (inout World) -> Void)] = [
        (
            "a grant", "grant is in force",
            { $0.grant(GrantRecord(holder: "pg2", until: now + .seconds(1), lasts: .seconds(10))) }
        ),
        (
            "a round", "grant is in force",
            {
                $0.failsafe.begin(
                    FailsafeRound(
                        id: EffectID(7), sent: now, waiting: [], asked: .seconds(10), lasts: .seconds(10), until: now),
                    next: now)
            }
        ),
        (
            "a store that came back", "lost data",
            { world in
                guard let view = world.view else { return }
                world.rollback.note(Rollback(seenAt: now, before: view, found: view), unlisted: nil)
            }
        ),
    ]

    @Test(arguments: degraded.indices)
    func `no migration starts during failsafe mode, a grant, or right after the store lost data`(row: Int) throws {
        let row = Self.degraded[row]
        let calm = Self.machine { _ in }.world
        #expect(MigrationRules.degraded(calm) == nil)
        let world = Self.machine(row.change).world
        let why = MigrationRules.degraded(world)
        #expect(why?.contains(row.part) == true, "\(row.why): \(why ?? "nothing")")
        // It is what a request is answered with.
        var asked = Self.machine(row.change)
        asked.world.migrations.prepare("m", store: nil)
        if asked.world.view?.configuration != nil {
            #expect(MigrationRules.objection(asked.world, to: "m") == why)
        }
        var free = Self.machine { _ in }
        free.world.migrations.prepare("m", store: nil)
        #expect(MigrationRules.objection(free.world, to: "m") == nil)
    }

    @Test func `a grant that has ended does not prevent a migration`() throws {
        let world = Self.machine {
            $0.grant(GrantRecord(holder: "pg2", until: Self.now, lasts: .seconds(10)))
        }.world
        #expect(MigrationRules.degraded(world) == nil)
    }

    @Test(arguments: [false, true])
    func `an outage of the old store cancels a migration in favor of failsafe mode, except during the switch`(
        isCutting: Bool
    ) {
        var machine = Self.machine {
            Self.failsafe(&$0)
            _ = $0.store.failed("no server answers")
            Self.moving(&$0)
            if isCutting { _ = $0.migrations.running?.enter(.unresolved, at: Self.now) }
        }
        _ = machine.keepFailsafe()
        #expect((machine.world.failsafe.round == nil) == isCutting)
        #expect((machine.world.migration != nil) == isCutting)
    }

    @Test(arguments: [false, true])
    func `failsafe mode does not extend a term after the lease is lost while the cluster moves`(isMoving: Bool) {
        var machine = Self.machine {
            Self.failsafe(&$0)
            _ = $0.failsafe.extend(to: Self.term.deadlines, at: Self.now)
            if isMoving { Self.moving(&$0) }
        }
        #expect(machine.survives(lossOf: Self.term, "gone") != isMoving)
    }

    @Test(arguments: [false, true])
    func `a lost leader key is not taken again while the cluster moves`(isMoving: Bool) {
        let world = Self.machine {
            Self.failsafe(&$0)
            _ = $0.failsafe.extend(to: Self.term.deadlines, at: Self.now)
            _ = $0.failsafe.lose("gone", at: Self.now - .seconds(1))
            $0.changeView { $0.leader = nil }
            if isMoving { Self.moving(&$0) }
        }.world
        #expect((FailsafeRules.retake(world) == nil) == isMoving)
    }

    @Test func `taking the leader key again is a new leadership only in another store`() {
        func kind(hasMoved: Bool = true, _ change: (inout World) -> Void) -> String {
            let machine = Self.machine {
                if hasMoved { $0.migrations.moved(by: "m") }
                change(&$0)
            }
            var later = Self.term
            later.fence = Fence(era: 1, number: 3)
            return switch machine.armed(later) {
            case .succeed: "succeed"
            case .arm: "arm"
            default: "other"
            }
        }
        #expect(kind { $0.guardian.tell(.primary) } == "succeed")
        #expect(kind { $0.guardian.tell(.failsafe) } == "arm")
        #expect(kind(hasMoved: false) { _ in } == "arm")
    }
}
