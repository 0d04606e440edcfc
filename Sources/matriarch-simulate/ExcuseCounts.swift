import Simulation

/// How often the checks of many runs let something pass, by reason.
struct ExcuseCounts {
    private var counts: [Excuse: (runs: Int, times: Int)] = [:]

    mutating func add(run excuses: [Excuse: Int]) {
        for (excuse, times) in excuses {
            let before = counts[excuse] ?? (0, 0)
            counts[excuse] = (before.runs + 1, before.times + times)
        }
    }

    var table: String {
        if counts.isEmpty { return "no check let anything pass" }
        func column(_ text: String) -> String { String(repeating: " ", count: max(1, 10 - text.count)) + text }
        let rows = Excuse.allCases.compactMap { excuse in
            counts[excuse].map { column("\($0.runs)") + column("\($0.times)") + "  \(excuse.rawValue)" }
        }
        return ([column("runs") + column("times") + "  a check let something pass, because"] + rows)
            .joined(separator: "\n")
    }
}
