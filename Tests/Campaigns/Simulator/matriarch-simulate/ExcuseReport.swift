import SimulatedCampaigns
import Simulation

/// The excuses that a campaign has used, and their comparison with the recorded counts.
struct ExcuseReport: Sendable {
    /// A campaign whose options select no runs, so that its counts can be compared with those of another.
    enum Kind: String, Sendable {
        case ordinary, lasting, takeovers, majorities, handovers, restores, backups, sites, emptied, schedules
    }

    private let kind: Kind?
    private let records: Bool
    private var counts = ExcuseCounts()
    private var times: [Excuse: Int] = [:]

    /// - Parameter records: whether to print the counts as an entry of `recorded`, instead of comparing them.
    init(_ kind: Kind? = nil, records: Bool = false) {
        self.kind = kind
        self.records = records
    }

    mutating func add(run excuses: [Excuse: Int]) {
        counts.add(run: excuses)
        times.merge(excuses, uniquingKeysWith: +)
    }

    /// Prints the counts and the verdict. Returns false if an excuse is used far more often than recorded.
    func judge() -> Bool {
        let used = Excuse.allCases.compactMap { excuse in counts.uses[excuse].map { (excuse: excuse, runs: $0) } }
        func column(_ text: String) -> String { String(repeating: " ", count: max(1, 10 - text.count)) + text }
        if !used.isEmpty { print(column("runs") + column("times") + "  a check let something pass, because") }
        for (excuse, runs) in used {
            print(column("\(runs)") + column("\(times[excuse] ?? 0)") + "  \(excuse.rawValue)")
        }
        let summary = "excuses: \(used.count) of \(Excuse.allCases.count) used"
        guard let kind else {
            print("\(summary); not compared, because the options select runs")
            return true
        }
        if records {
            let uses = used.isEmpty ? ":" : used.map { ".\($0.excuse): \($0.runs)" }.joined(separator: ", ")
            print("\(summary); replace this entry in \(Self.file):")
            print("case .\(kind): ExcuseCounts(runs: \(counts.runs), [\(uses)])")
            return true
        }
        let recorded = kind.recorded
        if recorded.runs == 0 {
            print("\(summary); not compared, because nothing is recorded: run this command with --record")
            return true
        }
        let exceeding = counts.exceeding(recorded)
        for excuse in exceeding {
            print(
                "too lenient: the excuse \(excuse) is used far more often than recorded: in \(counts.uses[excuse] ?? 0) of "
                    + "\(counts.runs) runs, against \(recorded.uses[excuse] ?? 0) of \(recorded.runs)")
        }
        if !exceeding.isEmpty {
            print(
                "Find out which change of the rules, the checks or the scenarios has caused this. If it is intended, run "
                    + "this command with --record and at least \(recorded.runs) runs, and copy the result into \(Self.file)."
            )
        }
        print("\(summary); above their ceilings: \(exceeding.count)")
        return exceeding.isEmpty
    }

    private static let file = "Tests/Campaigns/Simulator/matriarch-simulate/ExcuseReport.swift"
}

extension ExcuseReport.Kind {
    /// In how many runs each excuse was used, as `--record` prints it. One that is missing was not used in these runs.
    var recorded: ExcuseCounts {
        switch self {
        case .ordinary:
            ExcuseCounts(
                runs: 800,
                [
                    .paused: 99, .serverByHand: 44, .promotedInPause: 4, .replacedLeader: 5,
                    .lagOfSynchronousStandby: 1, .clientWaitsWithCommits: 2, .outdatedLeaderKey: 1, .stopDelayed: 6,
                    .leaderChangedLate: 41, .neededMember: 121, .noHeir: 20, .onlyHolderOfCommitsIsGone: 1,
                    .behindPublishedPosition: 1,
                ])
        case .lasting:
            ExcuseCounts(
                runs: 400,
                [
                    .paused: 50, .replacedLeader: 2, .lagOfSynchronousStandby: 1,
                    .stopDelayed: 8, .strictWithoutStandby: 18, .stallWithPossibleLoss: 1,
                ])
        case .takeovers:
            ExcuseCounts(
                runs: 100,
                [
                    .residualRisk: 5, .serverByHand: 1, .replacedLeader: 36, .synchronyTurnedOff: 13,
                    .clientWaitsWithCommits: 2,
                ])
        case .majorities: ExcuseCounts(runs: 100, [.possibleTwin: 1])
        case .handovers:
            ExcuseCounts(
                runs: 100,
                [
                    .paused: 5, .serverByHand: 5, .synchronyTurnedOff: 1, .clientWaitsWithCommits: 1, .stopDelayed: 16,
                    .leaderChangedLate: 1,
                ])
        case .restores: ExcuseCounts(runs: 100, [:])
        case .backups: ExcuseCounts(runs: 400, [.paused: 64, .neededMember: 91, .noHeir: 15])
        case .sites: ExcuseCounts(runs: 400, [.stopDelayed: 2])
        case .emptied: ExcuseCounts(runs: 4500, [.replacedLeader: 144, .forgottenCluster: 10, .stopDelayed: 11])
        case .schedules:
            ExcuseCounts(
                runs: 978,
                [
                    .residualRisk: 10, .paused: 27, .serverByHand: 7, .promotedInPause: 2, .replacedLeader: 180,
                    .orderedFailover: 30, .lagOfSynchronousStandby: 4, .synchronyTurnedOff: 30,
                    .onlyAwaitedMembersAreDown: 1, .unknownTerm: 44, .unlistedName: 1, .behindPublishedPosition: 24,
                    .notInFailsafeList: 1,
                ])
        }
    }
}
