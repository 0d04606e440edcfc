import ClusterModel
import HighAvailability
import PluginInterfaces
import Testing

@testable import AgentRuntime

/// Which callback is next, and what survives a crash.
struct CallbackBacklogTests {
    private static let now = Instant(nanoseconds: 1_000_000_000)

    private func event(
        _ id: String, _ action: CallbackEvent.Action = .onRoleChange, _ role: MemberRole = .replica
    ) -> CallbackEvent {
        CallbackEvent(id: id, action: action, role: role, scope: "demo", member: "pg1", time: WallTime(seconds: 5))
    }

    private func backlog(_ events: CallbackEvent...) -> CallbackBacklog {
        var backlog = CallbackBacklog()
        for event in events { _ = backlog.add(event, isWanted: true, at: Self.now) }
        return backlog
    }

    /// What the next instance of the agent finds.
    private func restarted(_ backlog: CallbackBacklog) -> CallbackBacklog {
        CallbackBacklog(backlog.bytes) { Issue.record("\($0) damaged lines") }
    }

    /// Tells everything that can be told.
    private func drain(_ backlog: inout CallbackBacklog) -> [String] {
        var told: [String] = []
        for lane in CallbackBacklog.Lane.allCases {
            while let event = backlog.begin(lane, at: Self.now) {
                told.append(event.id)
                #expect(backlog.begin(lane, at: Self.now) == nil)
                backlog.end(lane, .succeeded, failure: nil, output: [], at: Self.now)
            }
        }
        return told
    }

    @Test func `events are told in order, one at a time, and only the newest of several reloads`() {
        var backlog = backlog(
            event("a"), event("r1", .onReload), event("b", .onStop), event("r2", .onReload), event("c", .onStart))
        #expect(backlog.begin(.reload, at: Self.now)?.id == "r2")
        _ = backlog.add(event("r3", .onReload), isWanted: true, at: Self.now)
        _ = backlog.add(event("r4", .onReload), isWanted: true, at: Self.now)
        #expect(backlog.report.waiting.map { $0["id"] } == ["a", "b", "c", "r4"])
        backlog.end(.reload, .succeeded, failure: nil, output: [], at: Self.now)
        #expect(drain(&backlog) == ["a", "b", "c", "r4"])
        #expect(backlog.report.counts.map(\.number) == [2, 1, 1, 1])
    }

    @Test func `too many events displace the oldest, but never the newest of an action`() {
        var backlog = backlog(event("running"), event("stop", .onStop))
        #expect(backlog.begin(.role, at: Self.now)?.id == "running")
        var omitted: [CallbackBacklog.Omission] = []
        for number in 1...250 { omitted += backlog.add(event("\(number)"), isWanted: true, at: Self.now) }
        #expect(backlog.waitingCount == CallbackBacklog.limit)
        #expect(omitted.map(\.event.id) == (1...151).map(String.init))
        #expect(omitted.allSatisfy { $0.outcome == .dropped })
        backlog.end(.role, .succeeded, failure: nil, output: [], at: Self.now)
        #expect(drain(&backlog) == ["stop"] + (152...250).map(String.init))
        #expect(backlog.report.last.count == CallbackBacklog.remembered)
    }

    @Test func `after a crash the same events come again, the running one first`() {
        var before = backlog(event("a", .onStop), event("b", .onRoleChange, .demoted), event("r", .onReload))
        #expect(before.begin(.role, at: Self.now)?.id == "a")
        var after = restarted(before)
        #expect(after.inheritedIDs == ["a", "b", "r"])
        #expect(after.newest == event("b", .onRoleChange, .demoted))
        #expect(drain(&after) == ["a", "b", "r"])
        // The newest role is known even when nothing is left to be told.
        let last = restarted(after)
        #expect(last.newest?.id == "b")
        #expect(last.inheritedIDs == [])
    }

    @Test func `an event survives with everything that it says`() {
        var full = event("a", .onRoleChange, .standbyLeader)
        full.oldRole = .replica
        full.timeline = Timeline(3)
        full.fence = Fence(era: 1, number: 77)
        full.position = LSN(0x300_0060)
        full.cause = "a\n\"b\""
        #expect(restarted(backlog(full)).newest == full)
    }

    @Test func `what an earlier instance left does not say that this member leads, unless it still does`() {
        var left = backlog(event("a", .onRoleChange, .primary))
        _ = left.begin(.role, at: Self.now)
        _ = left.add(event("b", .onStop, .primary), isWanted: true, at: Self.now)
        var still = restarted(left)
        #expect(!still.canBegin(.role))
        #expect(still.add(event("c", .onStart, .primary), isWanted: true, at: Self.now) == [])
        #expect(drain(&still) == ["a", "b", "c"])

        var former = restarted(left)
        let omitted = former.add(event("c", .onStart, .replica), isWanted: true, at: Self.now)
        #expect(omitted.map(\.event.id) == ["a"])
        #expect(omitted.map(\.outcome) == [.outdated])
        #expect(drain(&former) == ["b", "c"])

        var silent = restarted(left)
        #expect(silent.omitClaims(at: Self.now).count == 1)
        #expect(drain(&silent) == ["b"])
        _ = silent.add(event("c", .onStart, .primary), isWanted: true, at: Self.now)
        #expect(drain(&silent) == ["cp", "c"])
    }

    @Test(arguments: [true, false])
    func `only waiting claims are dropped when the member stops leading`(hasOnStop: Bool) {
        var backlog = backlog(event("a"), event("b", .onRoleChange, .primary), event("r", .onReload, .primary))
        let omitted = backlog.add(event("c", .onStop, .primary), isWanted: hasOnStop, at: Self.now)
        #expect(omitted.map(\.event.id) == ["b", "r"])
        #expect(backlog.report.last.map(\.outcome) == [.outdated, .outdated])
        _ = backlog.add(event("d"), isWanted: true, at: Self.now)
        #expect(drain(&backlog) == (hasOnStop ? ["a", "c", "d"] : ["a", "d"]))
    }

    @Test(arguments: [false, true])
    func `a script that has only on_role_change hears of a promotion that a stop has interrupted`(restarts: Bool) {
        var backlog = backlog(event("a", .onRoleChange, .primary))
        _ = backlog.add(event("b", .onStop, .primary), isWanted: false, at: Self.now)
        #expect(drain(&backlog) == [])
        if restarts { backlog = restarted(backlog) }
        _ = backlog.add(event("c", .onStart, .primary), isWanted: false, at: Self.now)
        #expect(backlog.begin(.role, at: Self.now) == event("cp", .onRoleChange, .primary))
    }

    @Test func `a running claim that is outdated does not keep the next event waiting`() {
        var backlog = backlog(event("a", .onRoleChange, .primary))
        _ = backlog.begin(.role, at: Self.now)
        #expect(!backlog.isOutdated(.role))
        _ = backlog.add(event("b"), isWanted: true, at: Self.now)
        #expect(backlog.isOutdated(.role))
        #expect(backlog.deadline(in: .role, patience: .seconds(10)) == Self.now + .seconds(1))
    }

    @Test func `a promotion is still told if the next instance needs long to know its role`() {
        var backlog = restarted(backlog(event("a"), event("b", .onRoleChange, .primary)))
        #expect(backlog.omitClaims(at: Self.now) == [])
        #expect(drain(&backlog) == ["a"])
        _ = backlog.add(event("c", .onStart, .primary), isWanted: false, at: Self.now)
        #expect(drain(&backlog) == ["b"])
    }

    @Test func `no event waits longer because others wait too, but each has a second`() {
        var backlog = CallbackBacklog()
        func deadline() -> Duration? {
            backlog.deadline(in: .role, patience: .seconds(10)).map { $0 - Self.now }
        }
        for (id, second) in [("a", 0), ("b", 3), ("c", 5), ("d", 5)] {
            _ = backlog.add(event(id), isWanted: true, at: Self.now + .seconds(second))
        }
        var found: [Duration?] = []
        for second in [0, 13, 15, 16] {
            _ = backlog.begin(.role, at: Self.now + .seconds(second))
            found.append(deadline())
            backlog.end(.role, .ended, failure: nil, output: [], at: Self.now)
        }
        #expect(found == [.seconds(13), .seconds(15), .seconds(16), nil])
    }

    @Test func `an event without a callback still tells the role`() {
        var backlog = restarted(backlog(event("a", .onRoleChange, .primary)))
        _ = backlog.add(event("b", .onStart, .primary), isWanted: false, at: Self.now)
        #expect(drain(&backlog) == ["a"])
    }

    @Test func `a damaged file costs only the damaged lines`() {
        let bytes = backlog(event("a"), event("b"), event("c")).bytes
        func read(_ bytes: [UInt8]) -> (ids: [String], damaged: Int) {
            var damaged = 0
            var backlog = CallbackBacklog(bytes) { damaged = $0 }
            return (drain(&backlog), damaged)
        }
        // The last line is torn.
        #expect(read(bytes.dropLast(20)) == (["a", "b"], 1))
        #expect(read(Array("garbage\n{}\n\n".utf8) + bytes) == (["a", "b", "c"], 2))
        #expect(read(Array(repeating: 0, count: 4096)) == ([], 1))
        for place in stride(from: 0, to: bytes.count, by: 7) {
            var changed = bytes
            changed[place] ^= 0x55
            #expect(read(changed).ids.count >= 1)
        }
    }
}
