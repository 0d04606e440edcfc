import ClusterModel
import HighAvailability
import Testing

@testable import FailoverTrials

struct TrialMemoryTests {
    private static let start = Instant(nanoseconds: 0)
    private static let failure = FailedTrial("it fails", remedy: "repair it")
    private static let refusal = TrialOutcome.refused([failure], isOfCredentials: true)

    /// Runs a round each minute, and returns the minutes in which the trial was made.
    private static func minutes(
        of outcome: TrialOutcome, taking duration: Duration = .zero, rounds: Int = 130,
        circumstances: (Int) -> Int? = { _ in 0 }
    ) -> [Int] {
        var memory = TrialMemory(confirmsDoubts: true)
        return (0..<rounds).filter { minute in
            let now = start + .seconds(minute * 60)
            memory.beginRound()
            guard let given = circumstances(minute), memory.recall("trial", given, at: now) == nil else { return false }
            memory.record(outcome, of: "trial", given, from: now, to: now + duration)
            return true
        }
    }

    @Test func aTrialThatPassesIsRare() {
        #expect(Self.minutes(of: .found([])) == [0, 60, 120])
        #expect(Self.minutes(of: .found([])) { $0 < 7 ? 0 : 1 } == [0, 7, 67, 127])
    }

    @Test func aRefusedLoginWaitsForAChange() {
        #expect(Self.minutes(of: Self.refusal, rounds: 3000) == [0])
        #expect(Self.minutes(of: Self.refusal) { $0 < 100 ? 0 : 1 } == [0, 100])
        // The other member was not asked for a while.
        #expect(Self.minutes(of: Self.refusal) { (10..<20).contains($0) ? nil : 0 } == [0])
    }

    @Test func otherFailuresAreRepeatedAsTheirCostAllows() {
        #expect(Self.minutes(of: .found([Self.failure]), rounds: 3) == [0, 1, 2])
        #expect(Self.minutes(of: .found([Self.failure]), taking: .seconds(6), rounds: 25) == [0, 10, 20])
        #expect(Self.minutes(of: .unknown, taking: .seconds(120)) == [0, 60, 120])
    }

    @Test(arguments: [true, false]) func aDoubtfulFailureMustLast(confirms: Bool) {
        var memory = TrialMemory(confirmsDoubts: confirms)
        func round(_ outcome: TrialOutcome?, at seconds: Int) -> [FailedTrial] {
            let now = Self.start + .seconds(seconds)
            memory.beginRound()
            if let outcome, memory.recall("trial", seconds, at: now) == nil {
                memory.record(outcome, of: "trial", seconds, from: now, to: now)
            }
            return memory.failures
        }
        let doubt = TrialOutcome.doubtful([Self.failure])
        let first = confirms ? [] : [Self.failure]
        #expect(round(doubt, at: 0) == first && memory.hasDoubts == confirms)
        #expect(round(doubt, at: 10) == [Self.failure] && !memory.hasDoubts)
        #expect(round(.found([]), at: 70).isEmpty)
        #expect(round(doubt, at: 130) == first)
        #expect(round(nil, at: 190).isEmpty)
        #expect(round(doubt, at: 250) == first)
    }
}
