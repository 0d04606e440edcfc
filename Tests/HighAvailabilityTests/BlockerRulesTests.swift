import ClusterModel
import Testing

@testable import HighAvailability

/// Which queries are ended on a member that is to lead, and when that member is ready.
struct BlockerRulesTests {
    @Test func `restore_command returns at once although its suspension has just failed`() {
        let now = Instant(nanoseconds: 1_000_000_000)
        var bypass = ArchiveBypass()
        bypass.begin(HandoverNotice(term: Fence(era: 0, number: 1), candidate: "b"), question: nil)
        bypass.jobBegins(.switchArchive(.standby(nil)))
        bypass.jobEnded(isDone: false, at: now)
        #expect(bypass.nextTryAt > now)
        bypass.end()
        #expect(bypass.nextTryAt <= now && bypass.isInFiles != bypass.isOn)

        // The same if that job fails only afterwards.
        bypass.begin(HandoverNotice(term: Fence(era: 0, number: 2), candidate: "b"), question: nil)
        bypass.jobBegins(.switchArchive(.standby(nil)))
        bypass.end()
        bypass.jobEnded(isDone: false, at: now)
        #expect(bypass.nextTryAt <= now)
    }

    private func at(_ milliseconds: Int) -> Instant { Instant(nanoseconds: Int64(milliseconds) * 1_000_000) }

    private func sample(at milliseconds: Int, _ wait: ReplayWait?, backlog: UInt64 = 100) -> PostgresSample {
        var sample = PostgresSample(
            takenAt: at(milliseconds), isInRecovery: true, serverVersion: 150_000, timeline: Timeline(1))
        (sample.replayLSN, sample.receiveLSN, sample.replayWait) = (LSN(1000), LSN(1000 + backlog), wait)
        return sample
    }

    /// What is signalled at each of these times, if no backend obeys.
    private func signals(_ wait: ReplayWait, at times: [Int]) -> [String] {
        var blockers = Blockers()
        return times.map { time in
            let sample = sample(at: time, wait)
            blockers.note(sample)
            guard let (cancel, terminate) = ReplayRules.victims(sample, blockers) else { return "" }
            blockers.signal(cancel: cancel, terminate: terminate, at: at(time))
            return (cancel.map { "cancel \($0.pid)" } + terminate.map { "end \($0.pid)" }).joined(separator: ", ")
        }
    }

    @Test func `a query is cancelled before its session is terminated, and an idle one is terminated`() {
        let wait = ReplayWait(.lock, backends: [Backend(pid: 2, isActive: true), Backend(pid: 3)])
        #expect(signals(wait, at: [0, 20, 40, 80]) == ["", "cancel 2, end 3", "", "end 2, end 3"])
    }

    @Test func `if the session in the way is unknown, the oldest goes first`() {
        let wait = ReplayWait(.conflict, backends: (2...6).map { Backend(pid: $0, isActive: true) })
        #expect(
            signals(wait, at: [0, 20, 80, 140])
                == ["", "cancel 2", "cancel 3, end 2", "cancel 4, cancel 5, end 2, end 3"])
    }

    @Test func `the slot worker is terminated at once, and a delay is left alone`() {
        #expect(signals(ReplayWait(.slotWorker, backends: [Backend(pid: 2, isActive: true)]), at: [0]) == ["end 2"])
        #expect(signals(ReplayWait(.delay), at: [0, 1000, 60_000]) == ["", "", ""])
    }

    @Test(
        arguments: [
            (0, nil, 1, nil), (0, nil, 2, "the replay of 2 MB of WAL"), (1500, nil, 16, nil),
            (1500, nil, 17, "the replay of 17 MB of WAL"), (0, .delay, 16, nil),
            (0, .delay, 17, "the replay of 17 MB of WAL, which recovery_min_apply_delay holds back"),
            (9000, .lock, 0, "the end of queries that block its replay"),
        ] as [(Int, ReplayWait.Cause?, UInt64, String?)])
    func `a candidate is ready when little is left to replay`(
        time: Int, cause: ReplayWait.Cause?, megabytes: UInt64, awaited: String?
    ) {
        let wait = cause.map { ReplayWait($0, backends: $0 == .delay ? [] : [Backend(pid: 2)]) }
        #expect(ReplayRules.awaited(sample(at: time, wait, backlog: megabytes << 20), since: at(0)) == awaited)
    }

    /// A letter for each sample, 10 s apart: the standby `s`treams, `w`aits for WAL, `r`eplays, or is `b`locked by a query.
    @Test(
        arguments: [
            ("sbb", 30, true), ("rbrrb", 30, true), ("bbbr", 30, true), ("rrrrb", 30, false), ("bb", 30, false),
            ("bbbsb", 30, false), ("bbbwb", 30, false), ("bbbb", 90, false), ("bbbbbb", nil, false),
        ] as [(String, Int?, Bool)])
    func `a standby that catches up grants queries its delay once`(states: String, limit: Int?, isUsedUp: Bool) {
        var catchUp = CatchUp()
        for (number, state) in states.enumerated() {
            var sample = sample(
                at: number * 10_000, state == "b" ? ReplayWait(.lock, backends: [Backend(pid: 2)]) : nil)
            sample.receiver = state == "s" ? .init(status: "streaming", receivedTimeline: Timeline(1)) : nil
            sample.isWaitingForWAL = state == "w"
            sample.conflictLimit = limit.map { .seconds($0) }
            catchUp.note(sample)
        }
        #expect(catchUp.isDelayUsedUp == isUsedUp)
    }

    @Test(arguments: [
        ([50], false), ([400], true), ([400, 200], true), ([400, 350], false), ([400, 90], false),
        ([1600, 800, 400, 200], false),
    ])
    func `checkpoints are repeated while they get shorter`(times: [Int], isRepeated: Bool) {
        #expect(HandoverRules.isAnotherCheckpointUseful(after: times.map { .milliseconds($0) }) == isRepeated)
    }

    @Test func `a member's report of its backends is bounded`() throws {
        let backend: JSONValue = ["pid": 7, "user": .string(String(repeating: "u", count: 500)), "application": "a\nb"]
        let wait = try #require(
            ReplayWait(json: [
                "cause": "lock", "backends": .array(Array(repeating: backend, count: 500) + [["pid": 1]]),
            ]))
        #expect(wait.backends.count == ReplayWait.mostBackends && wait.backends[0].user.count == 63)
        #expect(wait.backends.summary.hasSuffix("application a\\nb, process 7; and 59 more"))
        #expect(ReplayWait(json: ["cause": "other"]) == nil && Backend(json: ["pid": -1]) == nil)
    }
}
