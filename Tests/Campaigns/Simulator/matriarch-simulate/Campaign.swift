import Dispatch
import Glibc
import SimulatedCampaigns
import Simulation
import Synchronization

/// Runs many scenarios on all processors and prints a table of the results.
struct Campaign: Sendable {
    private struct State {
        var next: Int
        var excuses: ExcuseReport
        var done = 0
        var failed: [(number: Int, scenario: Scenario, violations: [String])] = []
        var steps = 0
        var handled = 0
        var promotions = 0
        var acknowledged = 0
        var residual = 0
        var byHand = 0
        var virtualSeconds = 0.0
        var tally: [String: Int] = [:]
        var costs: [Cost: Int] = [:]
        var digests: [(number: Int, digest: UInt64)] = []
        var lateWork: [String: [Int]] = [:]
        var toldAt = 0
    }

    let first: Int
    let count: Int
    let mode: SimulationMode
    let failuresWanted: Int
    let isQuiet: Bool
    let minimizes: Bool
    var printsDigests = false
    var findsLateWork = false
    /// After how many seconds no more runs are started. Nil: when all are done.
    var seconds: Int?
    var excuses = ExcuseReport()
    var isWanted: @Sendable (Scenario) -> Bool = { _ in true }
    let make: @Sendable (Int) -> Scenario

    /// Runs all scenarios. Returns true if no promise was broken, and no excuse has exceeded its ceiling.
    func run(jobs: Int) -> Bool {
        let state = Mutex(State(next: first, excuses: excuses))
        let began = Self.now()
        let end = self.seconds.map { began.tv_sec + $0 }
        DispatchQueue.concurrentPerform(iterations: max(1, jobs)) { _ in work(state, until: end) }
        let ended = Self.now()
        let seconds = Double(ended.tv_sec - began.tv_sec) + Double(ended.tv_nsec - began.tv_nsec) / 1e9
        return report(state.withLock { $0 }, seconds)
    }

    private static func now() -> timespec {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return time
    }

    private func work(_ state: borrowing Mutex<State>, until end: Int?) {
        while let number = take(state, until: end) {
            let scenario = make(number)
            guard isWanted(scenario) else { continue }
            let outcome = SimulationRun(scenario, mode: mode, makesDigest: printsDigests, findsLateWork: findsLateWork)
                .run()
            let told = state.withLock { state -> Int? in
                state.done += 1
                state.steps += outcome.steps
                state.handled += outcome.handled
                state.promotions += outcome.promotions
                state.acknowledged += outcome.acknowledged
                state.residual += outcome.residualDoubles
                state.byHand += outcome.doublesByHand
                state.virtualSeconds += outcome.virtualTime.asSeconds
                if let digest = outcome.digest { state.digests.append((number, digest)) }
                for (name, times) in outcome.tally { state.tally[name, default: 0] += times }
                for text in outcome.lateWork { state.lateWork[text, default: []].append(number) }
                state.costs.merge(outcome.costs, uniquingKeysWith: +)
                state.excuses.add(run: outcome.excuses)
                if !outcome.violations.isEmpty { state.failed.append((number, scenario, outcome.violations)) }
                let share = state.done * 20 / max(1, count)
                guard share > state.toldAt else { return nil }
                state.toldAt = share
                return state.done
            }
            if let told, !isQuiet, count >= 2000 { log("... \(told) of \(count)") }
        }
    }

    private func take(_ state: borrowing Mutex<State>, until end: Int?) -> Int? {
        let isOver = end.map { Self.now().tv_sec >= $0 } ?? false
        return state.withLock { state in
            guard state.next < first + count, state.failed.count < failuresWanted, !isOver else { return nil }
            defer { state.next += 1 }
            return state.next
        }
    }

    private func report(_ state: State, _ seconds: Double) -> Bool {
        for (number, digest) in state.digests.sorted(by: { $0.number < $1.number }) {
            print("seed \(number) digest \(String(digest, radix: 16))")
        }
        for (text, seeds) in state.lateWork.sorted(by: { $0.key < $1.key }) {
            print("late: \(text) (\(seeds.count) runs, such as seed \(seeds[0]))")
        }
        let rate = seconds > 0 ? Int(Double(state.done) / seconds) : 0
        print(
            "\(state.done) runs in \(rounded(seconds)) s (\(rate) a second): \(state.handled) events handled in "
                + "\(state.steps) steps, \(Int(state.virtualSeconds / 3600)) hours of virtual time, \(state.promotions) "
                + "promotions, \(state.acknowledged) acknowledged writes")
        if let takeovers = state.tally["takeovers"] {
            print("terms of silent leaders that standbys ended: \(takeovers)")
        }
        if state.residual > 0 {
            print("residual risks: two members could acknowledge in \(state.residual) steps (measured, not promised)")
        }
        if state.byHand > 0 {
            print(
                "acts by hand: a server that an operator had started or promoted could acknowledge beside the primary in "
                    + "\(state.byHand) steps, until it was stopped")
        }
        printCosts(state.costs)
        let isStrict = state.excuses.judge()
        print("failed: \(state.failed.count)")
        for failure in state.failed.sorted(by: { $0.number < $1.number }).prefix(5) { tell(failure) }
        if state.failed.count > 5 {
            let further = state.failed.map(\.number).sorted().dropFirst(5)
            print("further: \(further.map(String.init).joined(separator: " "))")
        }
        return isStrict && state.failed.isEmpty
    }

    private func tell(_ failure: (number: Int, scenario: Scenario, violations: [String])) {
        print("\nseed \(failure.number): \(failure.violations.joined(separator: "; "))")
        if !minimizes { return }
        var minimizer = Minimizer()
        guard let (scenario, outcome) = minimizer.minimize(failure.scenario, mode: mode) else {
            print("  it does not fail again: the same seed gave another run, which is a bug in the simulator")
            return
        }
        print("  minimised: \(outcome.violations.joined(separator: "; "))")
        print("  \(scenario.members) members, \(scenario.store.name), ttl \(scenario.ttl), seed \(scenario.seed)")
        for fault in scenario.faults { print("  \(fault)") }
        if let fault = scenario.lasting { print("  \(fault)") }
        print("  the latest decisions:")
        for line in outcome.story.suffix(25) { print("    \(line)") }
    }
}

/// Writes a line to standard error, because it is not part of the result.
func log(_ text: String) {
    let line = Array((text + "\n").utf8)
    _ = line.withUnsafeBytes { write(STDERR_FILENO, $0.baseAddress, $0.count) }
}

func rounded(_ value: Double) -> Double { (value * 10).rounded() / 10 }

extension Duration {
    var asSeconds: Double { Double(components.seconds) + Double(components.attoseconds) / 1e18 }
}

/// What the agents' remedies have cost in a campaign, by cause.
func printCosts(_ costs: [Cost: Int]) {
    for kind in Cost.Kind.allCases {
        let own = costs.filter { $0.key.kind == kind }.sorted { ($1.value, $0.key.cause) < ($0.value, $1.key.cause) }
        print("\(kind.rawValue): \(own.map(\.value).reduce(0, +))")
        for (cost, count) in own { print("  \(count): \(cost.cause)") }
    }
}
