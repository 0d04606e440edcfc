import ClusterModel
import PeerClient
import Testing

@testable import AgentRuntime

@Suite struct PrimaryWatchTests {
    private static let zero = Instant.distantPast + .seconds(1000)

    /// Each line is a second, a member, and what it says. The member a is the primary of timeline 1 at second 0.
    private func gaps(_ lines: [String]) -> [Duration] {
        var watch = PrimaryWatch()
        return (["0 a primary 1"] + lines).compactMap { line in
            let words = line.split(separator: " ").map(String.init)
            let now = Self.zero + .seconds(Int(words[0]) ?? 0)
            var status = PeerStatus(name: words[1], askedAt: now, state: words[2] == "primary" ? .running : .stopping)
            status.isInRecovery = false
            status.timeline = Timeline(text: words.last ?? "")
            let others: [String: PeerWord] = [
                "beat": .heartbeat, "late": .late(silence: .seconds(1)), "punctual": .punctual,
                "ended": .ended(reason: ""),
            ]
            return watch.hear(others[words[2]] ?? .status(status), from: words[1], at: now)?.gap
        }
    }

    @Test(arguments: [
        (["10 a beat", "11 a late", "13 a ended", "15 b primary 2", "16 b primary 2"], 5),
        (["10 a stops", "11 a beat", "12 b primary 2"], 2),
        (["10 a stops", "17 a primary 2"], 7),
        (["10 a beat", "11 a ended", "14 a stops", "15 b primary 2"], 5),
        (["1 a late", "9 a punctual", "10 a ended", "12 b primary 2", "13 a primary 1", "14 b primary 2"], 3),
        (["1 a stops", "5 a primary 1", "10 a stops", "11 b primary 2"], 1),
    ])
    func `the time runs from the last sign of one primary to the first of the next`(lines: [String], seconds: Int) {
        #expect(gaps(lines) == [.seconds(seconds)])
    }

    @Test(arguments: [
        ["10 a ended", "10 b ended", "900 b primary 2"], ["10 a beat", "11 b primary 2"],
        ["10 a ended", "20 a primary 1"],
    ])
    func `there is no figure if this member cannot know it`(lines: [String]) {
        #expect(gaps(lines) == [])
    }
}
