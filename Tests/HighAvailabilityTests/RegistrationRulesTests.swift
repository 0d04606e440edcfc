import ClusterModel
import Testing

@testable import HighAvailability

/// What a standby advises while the store does not know its cluster.
struct RegistrationRulesTests {
    @Test(arguments: [
        (isStreaming: true, hasKnownTerm: true, rule: "adopt.streaming", suggestsFailover: false),
        (isStreaming: true, hasKnownTerm: false, rule: "adopt.streaming", suggestsFailover: false),
        (isStreaming: false, hasKnownTerm: false, rule: "adopt.waitForPrimary", suggestsFailover: false),
        (isStreaming: false, hasKnownTerm: true, rule: "adopt.waitForPrimary", suggestsFailover: true),
    ])
    func `no failover is suggested while the primary may be using other keys`(
        row: (isStreaming: Bool, hasKnownTerm: Bool, rule: String, suggestsFailover: Bool)
    ) throws {
        let now = Instant(nanoseconds: 1_000_000_000_000)
        var world = World(
            identity: MemberIdentity(name: "pg2", scope: "demo", connURL: "postgres://pg2", apiURL: "http://pg2"),
            settings: MachineSettings(ttl: .seconds(30)), at: Moment(now: now, wall: WallTime(seconds: 1)))
        world.server.started(isAdopted: true, found: FoundServer(pid: 7, isStandby: true, isStarting: false), at: now)
        var sample = PostgresSample(takenAt: now, isInRecovery: true, serverVersion: 150_004, timeline: Timeline(1))
        sample.systemIdentifier = "7"
        if row.isStreaming { sample.receiver = .init(status: "streaming", receivedTimeline: Timeline(1)) }
        world.take(sample)
        if row.hasKnownTerm { world.memory.heard(of: Fence(era: 0, number: 5)) }
        let view = ClusterView(revision: StoreRevision(number: 1), requestedAt: now)
        world.store.show(view)
        let verdict = try #require(RegistrationRules.unregistered(world, view))
        #expect(verdict.rule == RuleCode(row.rule))
        #expect(verdict.text.contains("failover") == row.suggestsFailover)
    }
}
