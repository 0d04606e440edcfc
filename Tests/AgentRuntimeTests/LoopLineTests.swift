import ClusterModel
import HighAvailability
import Testing

@testable import AgentRuntime

/// The line that the log gets in each loop.
struct LoopLineTests {
    private static let quiet = HAMachine.Standing(
        text: "no action. I am (pg1), the leader with the lock", isWarning: false, isQuiet: true)
    private static let waiting = HAMachine.Standing(text: "waiting for a leader", isWarning: true, isQuiet: false)

    /// What an agent logs within a minute if it decides every second.
    private func said(_ standing: (Int) -> HAMachine.Standing, deduplicates: Bool) -> [Int: String] {
        var line = LoopLine()
        var said: [Int: String] = [:]
        for second in 0..<60 {
            let now = Instant(nanoseconds: Int64(second) * 1_000_000_000)
            said[second] = line.due(standing(second), at: now, every: .seconds(10), deduplicates: deduplicates)?.text
        }
        return said
    }

    @Test func `a quiet member logs a line in each loop`() {
        let lines = said({ _ in Self.quiet }, deduplicates: false)
        #expect(lines.keys.sorted() == [0, 10, 20, 30, 40, 50])
        #expect(Set(lines.values) == [Self.quiet.text])
    }

    @Test func `with deduplication it logs the line once, and again after another line`() {
        #expect(said({ _ in Self.quiet }, deduplicates: true).keys.sorted() == [0])
        let lines = said({ 12..<25 ~= $0 ? Self.waiting : Self.quiet }, deduplicates: true)
        #expect(lines == [0: Self.quiet.text, 22: Self.waiting.text, 25: Self.quiet.text])
    }

    @Test func `a reason to wait is repeated after its decision was logged`() {
        #expect(said({ _ in Self.waiting }, deduplicates: false).keys.sorted() == [10, 20, 30, 40, 50])
    }

    @Test func `a member that repeats the same steps logs a line in each loop`() {
        let asking = HAMachine.Standing(text: "asking", isWarning: false, isQuiet: false)
        let lines = said({ $0 % 2 == 0 ? asking : Self.waiting }, deduplicates: false)
        #expect(lines.keys.sorted() == [11, 21, 31, 41, 51])
    }

    @Test func `the agent wakes up for the next line`() {
        var line = LoopLine()
        let now = Instant(nanoseconds: 5)
        #expect(line.next(every: .seconds(10), at: now) == now + .seconds(10))
        _ = line.due(Self.quiet, at: now, every: .seconds(10), deduplicates: false)
        #expect(line.next(every: .seconds(10), at: now + .seconds(3)) == now + .seconds(10))
    }
}
