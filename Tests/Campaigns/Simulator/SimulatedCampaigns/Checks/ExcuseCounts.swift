import Glibc
package import Simulation

/// In how many runs of a campaign each excuse was used.
package struct ExcuseCounts: Sendable {
    /// By this factor the share of the runs with an excuse may grow.
    private static let tolerance = 1.5
    /// How likely it is at most that chance alone makes an excuse exceed its ceiling.
    private static let chance = 1e-6

    package private(set) var runs: Int
    package private(set) var uses: [Excuse: Int]

    package init(runs: Int = 0, _ uses: [Excuse: Int] = [:]) {
        self.runs = runs
        self.uses = uses
    }

    package mutating func add(run excuses: [Excuse: Int]) {
        runs += 1
        for excuse in excuses.keys { uses[excuse, default: 0] += 1 }
    }

    /// The excuses that these runs have used far more often than the recorded ones.
    ///
    /// Both counts are samples. If the share has grown by just the tolerance, each use in either falls into this one with
    /// the probability `expected`. Chernoff's bound limits the chance that so many do, whatever the numbers of runs are.
    package func exceeding(_ recorded: ExcuseCounts) -> [Excuse] {
        let weight = Self.tolerance * Double(runs)
        let expected = weight / (weight + Double(recorded.runs))
        return Excuse.allCases.filter { excuse in
            let now = Double(uses[excuse] ?? 0)
            let before = Double(recorded.uses[excuse] ?? 0)
            guard now > expected * (now + before) else { return false }
            func surprise(_ count: Double, _ probability: Double) -> Double {
                count == 0 ? 0 : count * log(count / (now + before) / probability)
            }
            return surprise(now, expected) + surprise(before, 1 - expected) > -log(Self.chance)
        }
    }
}
