import ClusterModel
import Glibc
import HighAvailability
import TestServers
import Testing

@testable import AgentRuntime

@Suite struct DecisionJournalTests {
    @Test func `the next agent reads the newest decisions, past a line that was cut off`() async throws {
        let state = StateDirectory(path: try makeTemporaryDirectory("journal"))
        defer { removeTree(state.path) }
        let journal = DecisionJournal(state)
        func add(_ number: UInt64, _ weight: Decision.Weight = .action) {
            journal.add(
                Decision(
                    sequence: number, rule: "a.b", weight: weight, text: String(repeating: "x", count: 900), facts: []))
        }
        for number: UInt64 in 1...3000 {
            add(number)
            if number % 100 == 0 { await journal.flush() }
        }
        try state.write("decisions", (state.read("decisions") ?? []) + Array("\n{\"seq".utf8))
        add(3001)
        add(3002, .routine)
        await journal.flush()
        let numbers = await DecisionJournal(state).read().dropFirst().compactMap { $0["sequence"]?.integer }
        #expect((250...800).contains(numbers.count))
        #expect(numbers == Array((3002 - Int64(numbers.count))...3001))
    }

    private func decision(_ second: Int, _ rule: RuleCode, status: Int = 200) -> Decision {
        Decision(
            at: WallTime(seconds: Int64(second)), rule: rule, weight: .action, text: String(repeating: "x", count: 900),
            facts: [Fact("status", .integer(Int64(status)))])
    }

    private func second(_ value: JSONValue?) -> Int? {
        value?.string.flatMap(WallTime.parse).map { Int($0.time.seconds) }
    }

    @Test(
        arguments: [("leader.none", 200), ("operator.request", 401), ("operator.request", 200)] as [(RuleCode, Int)])
    func `only changes displace changes, and the record says from when it is complete`(flood: RuleCode, status: Int)
        async throws
    {
        let state = StateDirectory(path: try makeTemporaryDirectory("journal"))
        defer { removeTree(state.path) }
        let journal = DecisionJournal(state)
        journal.add(decision(1, "operator.request"))
        for second in 2...1700 {
            journal.add(decision(second, flood, status: status))
            if second % 50 == 0 { await journal.flush() }
        }
        let kept = await journal.read()
        let mark = try #require(kept.first)
        let start = try #require(second(mark["at"]))
        let changesStart = try #require(second(mark["facts"]?["changes_since"]))
        let times = kept.dropFirst().compactMap { second($0["at"]) }
        #expect(mark["rule"] == "record.thinned" && start > 1 && !times.contains(2))
        #expect(times.filter { $0 > start } == Array((start + 1)...1700))
        if flood == "operator.request", status == 200 {
            #expect(times == Array((changesStart + 1)...1700))
        } else {
            #expect(times.first == 1 && changesStart == 1)
        }
        #expect(state.read("decisions.old")?.count ?? .max <= DecisionJournal.limit)
    }

    @Test func `decisions that cannot be written leave a gap that the record names`() async throws {
        let state = StateDirectory(path: try makeTemporaryDirectory("journal") + "/later")
        defer { removeTree(String(state.path.dropLast(6))) }
        let journal = DecisionJournal(state)
        for second in [5, 9] {
            journal.add(decision(second, "operator.request"))
            await journal.flush()
        }
        #expect(await journal.read().map { $0["rule"] } == ["record.gap"])
        try #require(mkdir(state.path, 0o700) == 0)
        await journal.flush()
        let gaps = await DecisionJournal(state).read()
        #expect(gaps.map { [second($0["at"]), second($0["facts"]?["until"])] } == [[5, 9]])
    }
}
