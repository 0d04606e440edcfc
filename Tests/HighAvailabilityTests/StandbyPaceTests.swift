import ClusterModel
import Testing

@testable import HighAvailability

/// Which standbys logical replication clients wait for.
struct StandbyPaceTests {
    /// One sample each second, in which the primary is at 100, 200, 300 and so on. nil: the standby does not stream.
    private static func pace(_ confirmed: [String: [UInt64?]], seconds: [Int]? = nil) -> StandbyPace {
        var pace = StandbyPace()
        for index in 0..<(confirmed.values.map(\.count).min() ?? 0) {
            pace.note(
                confirmed.mapValues { $0[index].map { LSN($0) } }, primary: LSN(UInt64(index + 1) * 100),
                at: Instant(nanoseconds: 0) + .seconds(seconds?[index] ?? index))
        }
        return pace
    }

    private static let histories: [([UInt64?], StandbyPace.State)] = [
        ([50], .unknown), ([100], .prompt), ([50, 150], .prompt),
        // It is disconnected, or stands still.
        ([100, nil], .prompt), ([100, nil, nil], .late), ([nil, nil, nil], .late), ([100, 100, 100, 100], .late),
        // It is slow, but no other standby is faster.
        ([100, 110, 120, 130, 140, 150], .prompt),
        // Reaching an old position is not enough for a late standby.
        ([100, nil, nil, 400], .late), ([100, nil, nil, 400, 500], .prompt),
    ]

    @Test(arguments: histories) func `a single standby`(confirmed: [UInt64?], expected: StandbyPace.State) {
        #expect(Self.pace(["b": confirmed])["b"] == expected)
    }

    @Test func `a slow standby is late if another one keeps up`() {
        let pace = Self.pace(["b": [100, 110, 120, 130, 140], "c": [100, 200, 300, 400, 500]])
        #expect(pace["b"] == .late)
        #expect(pace.prompt == ["c"])
    }

    @Test func `the time in which the primary does not respond is not counted`() {
        #expect(Self.pace(["b": [100, nil, nil]], seconds: [0, 10, 11])["b"] == .prompt)
        #expect(Self.pace(["b": [100, nil, nil, nil]], seconds: [0, 10, 11, 12])["b"] == .late)
    }

    private static func list(_ leader: String, _ standbys: String...) -> AwaitedStandbys {
        AwaitedStandbys(leader: leader, standbys: Set(standbys))
    }

    private static let lists: [(AwaitedStandbys?, Set<String>, AwaitedStandbys?)] = [
        (nil, [], nil),
        (nil, ["prompt"], list("a", "prompt")),
        (list("a"), [], list("a")),
        (list("a"), ["prompt", "late"], list("a", "prompt")),
        (list("a", "prompt", "late", "reconnecting", "removed"), [], list("a", "prompt", "reconnecting")),
        // A new leader keeps the former list until its standbys follow it or are late.
        (list("former", "a", "prompt", "reconnecting"), [], list("former", "a", "prompt", "reconnecting")),
        (list("former", "a", "prompt", "late"), [], list("a", "prompt")),
        // After an ordered failover it keeps nothing.
        (list("former", "prompt", "reconnecting"), [], list("a")),
    ]

    @Test(arguments: lists)
    func `the leader's next list`(stored: AwaitedStandbys?, proven: Set<String>, expected: AwaitedStandbys?) {
        let pace = Self.pace(["prompt": [100, 200, 300], "late": [100, nil, nil], "reconnecting": [100, 200, nil]])
        #expect(pace.awaited(after: stored, leader: "a", proven: proven) == expected)
    }

    @Test func `the list stays as it is until the first sample`() {
        #expect(StandbyPace().awaited(after: Self.list("a", "b"), leader: "a", proven: []) == Self.list("a", "b"))
    }

    private static let choices: [(SynchronousSettings, Set<String>, Set<String>)] = [
        (SynchronousSettings(mode: .quorum, isStrict: false, count: 1), [], ["b", "c"]),
        (SynchronousSettings(mode: .quorum, isStrict: false, count: 1), ["b"], ["c"]),
        (SynchronousSettings(mode: .on, isStrict: false, count: 1), ["b"], ["c"]),
        // Commits never wait for fewer standbys for the sake of logical clients.
        (SynchronousSettings(mode: .quorum, isStrict: false, count: 1), ["b", "c"], ["b", "c"]),
        (SynchronousSettings(mode: .quorum, isStrict: false, count: 2), ["b"], ["b", "c"]),
    ]

    @Test(arguments: choices)
    func `a synchronous standby that delays clients is replaced`(
        settings: SynchronousSettings, delaying: Set<String>, expected: Set<String>
    ) {
        var plan = SynchronousPlan(
            me: "a", settings: settings, standbys: [.init("b"), .init("c")], written: .noStandby,
            acknowledgement: .alone, isProven: true, caughtUp: [], sync: SyncState(leader: "a"))
        plan.delayingClients = delaying
        #expect(Set(plan.wanted.names) == expected)
    }

    @Test func `the only standby in another zone stays although it delays clients`() {
        var plan = SynchronousPlan(
            me: "a", settings: SynchronousSettings(mode: .quorum, isStrict: false, count: 1),
            standbys: [.init("b", otherZone: "far"), .init("c")], written: .noStandby, acknowledgement: .alone,
            isProven: true, caughtUp: [], sync: SyncState(leader: "a"))
        plan.hasZone = true
        plan.delayingClients = ["b"]
        #expect(plan.wanted.names == ["b"])
    }
}
