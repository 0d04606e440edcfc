import ClusterModel
import Testing

@testable import HighAvailability

struct FailsafeRulesTests {
    private static let now = Instant(nanoseconds: 1_000_000_000_000)
    private static let asker = GrantRequest(name: "pg1", lasts: .seconds(10), fence: Fence(era: 0, number: 100))

    private func standby(_ change: (inout World) -> Void = { _ in }) -> World {
        var world = World(
            identity: MemberIdentity(name: "pg2", scope: "demo", connURL: "", apiURL: "http://pg2/"),
            settings: MachineSettings(ttl: .seconds(10)), at: Moment(now: Self.now, wall: WallTime(seconds: 0)))
        world.server.started(isAdopted: false, at: Self.now)
        world.take(
            PostgresSample(takenAt: Self.now, isInRecovery: true, serverVersion: 150_000, timeline: Timeline(1)))
        var view = ClusterView(revision: StoreRevision(number: 200), requestedAt: Self.now)
        view.configuration = ["failsafe_mode": true]
        view.initialize = .identifier("7", EntryVersion(created: 1, number: 1))
        view.failsafe = ["pg1": "http://pg1/", "pg2": "http://pg2/"]
        world.store.show(view)
        change(&world)
        return world
    }

    private func leader(_ name: String, _ number: UInt64) -> ClusterView.Leader {
        ClusterView.Leader(
            name: name, session: nil, version: EntryVersion(created: number, number: 0),
            fence: Fence(era: 0, number: number))
    }

    @Test func `a standby agrees to failsafe mode, a member that may write or become the leader does not`() {
        #expect(FailsafeRules.objection(standby(), Self.asker) == nil)
        let refusals: [(String, (inout World) -> Void)] = [
            (
                "a primary",
                {
                    $0.take(
                        PostgresSample(
                            takenAt: Self.now, isInRecovery: false, serverVersion: 150_000, timeline: Timeline(1)))
                }
            ), ("it may be one", { $0.server.allowWrites(true) }),
            ("nothing is known yet", { $0.server = LocalServer() }), ("acquiring", { $0.lease.acquire(EffectID(1)) }),
            ("unresolved", { $0.lease.resolve() }),
            ("proving", { $0.lease.prove(Fence(era: 0, number: 1), at: Self.now) }),
            ("releasing", { $0.lease.release(Fence(era: 0, number: 1)) }),
            ("a newer term", { [self] world in world.changeView { $0.leader = leader("pg3", 101) } }),
        ]
        for (why, change) in refusals {
            #expect(FailsafeRules.objection(standby(change), Self.asker) != nil, "\(why)")
        }
        #expect(FailsafeRules.objection(standby(), GrantRequest(name: "pg2")) != nil)
    }

    @Test func `only the last leader gets a grant, or a member that proves to be a later leader`() {
        let led = standby { [self] world in world.changeView { $0.leader = leader("pg1", 99) } }
        #expect(FailsafeRules.objection(led, Self.asker) == nil)
        let held = standby {
            guard let view = $0.view else { return }
            $0.memory.noteLeader(
                LastHolder(name: "pg1", fence: Fence(era: 0, number: 99), guardCoverage: nil, wasPaused: false),
                in: view)
        }
        #expect(FailsafeRules.objection(held, Self.asker) == nil)
        #expect(FailsafeRules.objection(held, GrantRequest(name: "nobody", lasts: .seconds(600))) != nil)
        // The view may be older than the current term.
        let outdated = standby { [self] world in world.changeView { $0.leader = leader("pg3", 99) } }
        #expect(FailsafeRules.objection(outdated, Self.asker) != nil)
        let shown = standby { [self] world in
            world.changeView { $0.leader = leader("pg3", 99) }
            var primary = PeerStatus(name: "pg1", askedAt: Self.now, state: .running)
            primary.isInRecovery = false
            world.peers.heard(primary)
        }
        #expect(FailsafeRules.objection(shown, Self.asker) == nil)
    }

    @Test func `a member with a valid grant competes in no race, and after the grant it does`() {
        let granted = standby {
            $0.grant(GrantRecord(holder: "pg1", until: Self.now + .seconds(1), lasts: .seconds(10)))
        }
        #expect(FailsafeRules.granted(granted)?.rule == "failsafe.granted")
        let ended = standby { $0.grant(GrantRecord(holder: "pg1", until: Self.now, lasts: .seconds(10))) }
        #expect(FailsafeRules.granted(ended) == nil)
        let lost = standby { $0.grants.lost(at: Self.now - .seconds(9)) }
        #expect(FailsafeRules.granted(lost)?.rule == "failsafe.sitOut")
        #expect(FailsafeRules.granted(standby { $0.grants.lost(at: Self.now - .seconds(10)) }) == nil)
        let off = standby {
            $0.grants.lost(at: Self.now - .seconds(9))
            $0.changeView { $0.configuration = ["failsafe_mode": false] }
        }
        #expect(FailsafeRules.granted(off) == nil)
    }

    @Test(arguments: [(29, true), (30, false)])
    func `a lost record of grants is waited out for the last leader's lease, although ttl is shorter now`(
        seconds: Int, waits: Bool
    ) {
        var status = ClusterStatus()
        status.lease = .seconds(30)
        let stored = ClusterStatus.read(Array(status.storedValue().serialized().utf8)).status
        let world = standby {
            $0.grants.lost(at: Self.now - .seconds(seconds))
            $0.changeView { $0.status = stored }
        }
        #expect((FailsafeRules.granted(world)?.rule == "failsafe.sitOut") == waits)
    }

    @Test func `a member that the key failsafe does not list never leads`() throws {
        let world = standby { $0.changeView { $0.failsafe = ["pg1": "http://pg1/"] } }
        let view = try #require(world.view)
        #expect(FailsafeRules.unlisted(world, view)?.rule == "failsafe.notListed")
        let listed = standby()
        #expect(FailsafeRules.unlisted(listed, try #require(listed.view)) == nil)
        // No list, no failsafe.
        let without = standby { $0.changeView { $0.failsafe = nil } }
        #expect(FailsafeRules.unlisted(without, try #require(without.view)) == nil)
        // Turned off: for a lease more.
        let off = standby {
            $0.changeView {
                $0.failsafe = ["pg1": "http://pg1/"]
                $0.configuration = [:]
            }
            $0.grants.note(isUnlisted: true, at: Self.now - .seconds(9))
        }
        #expect(FailsafeRules.unlisted(off, try #require(off.view)) != nil)
    }

    @Test func `the leader asks all members in the list, and those that a newer list may contain`() {
        var world = standby()
        #expect(world.failsafePeers?.map(\.name) == ["pg1"])
        world.failsafe.write(FailsafeList(["pg2": "http://pg2/", "pg3": "http://pg3/"]), over: nil)
        #expect(world.failsafePeers?.map(\.name) == ["pg1", "pg3"])
        world.changeView { $0.failsafe = nil }
        #expect(world.failsafePeers == nil)
    }
}
