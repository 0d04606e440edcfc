import ArgumentParser
import Dispatch
import Glibc
import HighAvailability
import SimulatedCampaigns
import Simulation
import Synchronization

extension SimulationMode: ExpressibleByArgument {}

extension FaultKind: ExpressibleByArgument {}

extension LastingFault.Kind: ExpressibleByArgument {}

/// Runs seeds.
struct Seeds: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "seeds", abstract: "Run one seed, or many.",
        discussion: """
            Exit status: 0 every promise was kept; 1 a promise was broken (the seed is printed), or an excuse was used far
            more often than recorded; 2 wrong usage.

            Examples:
              matriarch-simulate --count 10000
              matriarch-simulate --seed 4711 --trace
              matriarch-simulate --count 1000000 --from 1 --mode safety
            """)

    @Option(help: "Run only this seed.") var seed: Int?
    @Option(help: "The first seed.") var from = 1
    @Option(help: "The number of seeds.") var count = 1000
    @Option(help: "Start no more seeds after this many seconds.") var seconds: Int?
    @Option(help: "safety: what must never happen. liveness: also that the cluster works again after the faults.")
    var mode = SimulationMode.liveness
    @Option(help: "The maximum number of faults in a run.") var steps = 10
    @Option(parsing: .upToNextOption, help: "Only these kinds of faults (see 'kinds').") var faults: [FaultKind] = []
    @Option(parsing: .upToNextOption, help: "Only seeds with a fault of one of these kinds.")
    var having: [FaultKind] = []
    @Option(parsing: .upToNextOption, help: "Only seeds without faults of these kinds.")
    var lacking: [FaultKind] = []
    @Flag(help: "Also try the residual risks, which are counted but not promised.") var residual = false
    @Option(help: "The number of members, 2 to 7 (default: random).") var members: Int?
    @Option(help: "Only this store: zookeeper, etcd, consul or embedded.") var store: String?
    @Flag(help: "Only seeds whose cluster has a synchronous mode.") var synchronous = false
    @Flag(help: "Only seeds whose cluster follows a remote one.") var standby = false
    @Flag(help: "Runs of another kind: the standbys end the terms of silent leaders, and much happens meanwhile.")
    var takeovers = false
    @Flag(help: "Runs of another kind: the leader loses the store and goes on by majority, while members come and go.")
    var majorities = false
    @Flag(help: "Runs of another kind: in the default mode, the store is emptied while hosts and agents restart.")
    var emptied = false
    @Flag(help: "Runs of another kind: something breaks in the middle of a switchover.") var handovers = false
    @Flag(help: "Runs of another kind: something breaks during an in-place restore or its undo.") var restores = false
    @Flag(help: "Runs of another kind: scheduled backup commands run during long faults.") var backups = false
    @Flag(help: "Runs of another kind: two partner sites are swapped during faults, or one replaces the other.")
    var sites = false
    @Flag(help: "Runs of another kind: one fault of one member lasts for ever, and writes must return in time.")
    var lasting = false
    @Option(parsing: .upToNextOption, help: "With --lasting: only seeds with one of these lasting faults.")
    var lastingFaults = LastingFault.Kind.allCases
    @Flag(help: "Add a logical replication client to every run that can have one, and skip the others.") var logical =
        false
    @Flag(help: "Print everything that happens.") var trace = false
    @Flag(help: "Print which phases may follow each other in the machine, as diagrams, and run nothing.") var diagram =
        false
    @Option(help: "How many runs at the same time.") var jobs = max(1, Int(sysconf(Int32(_SC_NPROCESSORS_ONLN))))
    @Option(help: "Stop after this many failing seeds.") var failures = 5
    @Flag(help: "Do not print progress on standard error.") var quiet = false
    @Flag(
        help: """
            Print a digest of what each seed shows from outside: rules, commits, promotions, stops and their times. Compare \
            the output of two versions with diff to see which seeds behave differently.
            """)
    var digest = false
    @Flag(help: "List the decisions and effects that were due before the time at which their member asked to be woken.")
    var late = false
    @Flag(inversion: .prefixedNo, help: "Look for the few faults that are enough to make a failing seed fail.")
    var minimize = true
    @Flag(help: "Print how often each excuse is used, as the record for later campaigns of this kind.")
    var record = false

    /// Nil if the options select runs, which changes how often the excuses are needed.
    private var kind: ExcuseReport.Kind? {
        guard seed == nil, mode == .liveness, steps == Scenario.Limits().steps, members == nil, store == nil,
            faults.isEmpty, having.isEmpty, lacking.isEmpty, lastingFaults == LastingFault.Kind.allCases,
            !residual, !synchronous, !standby, !logical
        else { return nil }
        let kinds: [(isChosen: Bool, kind: ExcuseReport.Kind)] = [
            (lasting, .lasting), (handovers, .handovers), (restores, .restores), (majorities, .majorities),
            (takeovers, .takeovers), (backups, .backups), (sites, .sites), (emptied, .emptied),
        ]
        return kinds.first(where: \.isChosen)?.kind ?? .ordinary
    }

    func validate() throws {
        if let members, !(2...7).contains(members) { throw ValidationError("--members: 2 to 7, not \(members)") }
        if let store, !["zookeeper", "etcd", "consul", "embedded"].contains(store) {
            throw ValidationError("--store: zookeeper, etcd, consul or embedded, not '\(store)'")
        }
        if count < 1 || from < 0 || (seed ?? 0) < 0 || steps < 1 || jobs < 1 || failures < 1 {
            throw ValidationError("all numbers must be positive")
        }
        if record, kind == nil { throw ValidationError("--record: not with options that select runs") }
    }

    func run() throws {
        if diagram { return print(PhaseDiagram.text) }
        if let seed, trace {
            let outcome = SimulationRun(scenario(seed), mode: mode).run { print($0) }
            for excuse in Excuse.allCases {
                if let times = outcome.excuses[excuse] { print("excused \(times) times: \(excuse.rawValue)") }
            }
            for violation in outcome.violations { print("broken: \(violation)") }
            if !outcome.violations.isEmpty { throw ExitCode(1) }
            return
        }
        let campaign = Campaign(
            first: seed ?? from, count: seed == nil ? count : 1, mode: mode, failuresWanted: failures, isQuiet: quiet,
            minimizes: minimize, printsDigests: digest, findsLateWork: late, seconds: seconds,
            excuses: ExcuseReport(kind, records: record), isWanted: isWanted, make: scenario)
        if !campaign.run(jobs: seed == nil ? jobs : 1) { throw ExitCode(1) }
    }

    private func scenario(_ number: Int) -> Scenario {
        var scenario = draw(seed: UInt64(number))
        if logical { scenario.addLogicalClient() }
        return scenario
    }

    private func draw(seed: UInt64) -> Scenario {
        if lasting { return .lasting(seed: seed, store: store) }
        if handovers { return .handovers(seed: seed, store: store) }
        if restores { return .restores(seed: seed, store: store) }
        if backups { return .backups(seed: seed, store: store) }
        if sites { return .sites(seed: seed, store: store) }
        if emptied { return .emptied(seed: seed, store: store) }
        if majorities { return .majorities(seed: seed, store: store) }
        if takeovers { return .takeovers(seed: seed, store: store) }
        var limits = Scenario.Limits()
        limits.kinds = faults.isEmpty ? (residual ? FaultKind.usualAndResidual : FaultKind.usual) : faults
        limits.members = members
        limits.store = store
        limits.steps = steps
        return .make(seed: seed, limits: limits)
    }

    private func isWanted(_ scenario: Scenario) -> Bool {
        if let fault = scenario.lasting, !lastingFaults.contains(fault.kind) { return false }
        let kinds = Set(scenario.faults.map(\.kind))
        return (having.isEmpty || !kinds.isDisjoint(with: having)) && kinds.isDisjoint(with: lacking)
            && (scenario.isSynchronous || !synchronous) && (scenario.isStandbyCluster || !standby)
            && (scenario.hasLogicalClient || !logical)
    }
}

/// Runs every placing of up to two faults.
struct Explore: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "explore",
        abstract: "Run every placing of up to two faults in a few time slots, with the members in every order.")

    @Option(help: "The number of members, 2 or 3.") var members = 2
    @Option(help: "The number of faults, 0 to 2.") var faults = 2
    @Option(help: "The number of time slots in which a fault may begin.") var slots = 4
    @Option(help: "How many runs at the same time.") var jobs = max(1, Int(sysconf(Int32(_SC_NPROCESSORS_ONLN))))
    @Option(help: "Run only this placing, and print everything that happens.") var placing: Int?
    @Flag(help: "Do not print progress on standard error.") var quiet = false

    func validate() throws {
        if !(2...3).contains(members) { throw ValidationError("--members: 2 or 3, not \(members)") }
        if !(0...2).contains(faults) { throw ValidationError("--faults: 0, 1 or 2, not \(faults)") }
        if !(1...20).contains(slots) { throw ValidationError("--slots: 1 to 20, not \(slots)") }
    }

    func run() throws {
        let exploration = Exploration(members: members, faults: faults, slots: slots)
        if let placing {
            guard (0..<exploration.count).contains(placing) else {
                throw ValidationError("--placing: below \(exploration.count)")
            }
            let scenario = exploration.scenario(placing)
            for fault in scenario.faults { print(fault) }
            let outcome = SimulationRun(scenario, mode: .liveness).run { print($0) }
            for violation in outcome.violations { print("broken: \(violation)") }
            if !outcome.violations.isEmpty { throw ExitCode(1) }
            return
        }
        log("\(exploration.count) placings")
        let campaign = Campaign(
            first: 0, count: exploration.count, mode: .liveness, failuresWanted: 5, isQuiet: quiet,
            minimizes: true, make: { exploration.scenario($0) })
        if !campaign.run(jobs: jobs) { throw ExitCode(1) }
    }
}

/// Runs the schedules about takeovers, majorities and hosts.
struct Schedules: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "schedules",
        abstract:
            "Run fixed sequences of faults around takeovers, failsafe by majority and failing hosts, with varied timing."
    )

    @Option(help: "Only the schedules with this text in their name.") var only: String?
    @Option(help: "Only this placing of its steps, with everything that happens.") var placing: Int?
    @Option(help: "How many runs at the same time.") var jobs = max(1, Int(sysconf(Int32(_SC_NPROCESSORS_ONLN))))
    @Flag(help: "Print how often each excuse is used, as the record for later runs of all schedules.")
    var record = false

    func validate() throws {
        if record, only != nil || placing != nil { throw ValidationError("--record: not with --only or --placing") }
        if let only, !FaultSchedule.all.contains(where: { $0.name.contains(only) }) {
            throw ValidationError("--only: no schedule has '\(only)' in its name")
        }
        if jobs < 1 || (placing ?? 0) < 0 { throw ValidationError("all numbers must be positive") }
    }

    func run() throws {
        let chosen = FaultSchedule.all.filter { only.map($0.name.contains) ?? true }
        if let placing {
            for schedule in chosen where placing < schedule.placings {
                for violation in schedule.run(placing, onLine: { print($0) }).violations {
                    print("broken: \(violation)")
                }
            }
            return
        }
        let runs = chosen.flatMap { schedule in (0..<schedule.placings).map { (schedule, $0) } }
        let next = Atomic(0)
        let broken = Atomic(0)
        let costs = Mutex([Cost: Int]())
        let excuses = Mutex(ExcuseReport(only == nil ? .schedules : nil, records: record))
        DispatchQueue.concurrentPerform(iterations: jobs) { _ in
            while true {
                let number = next.add(1, ordering: .relaxed).oldValue
                guard runs.indices.contains(number) else { return }
                let (schedule, placing) = runs[number]
                let outcome = schedule.run(placing)
                excuses.withLock { $0.add(run: outcome.excuses) }
                costs.withLock { $0.merge(outcome.costs, uniquingKeysWith: +) }
                guard let first = outcome.violations.first else { continue }
                broken.add(1, ordering: .relaxed)
                print("\(schedule.name), --placing \(placing): \(first)")
            }
        }
        printCosts(costs.withLock { $0 })
        let isStrict = excuses.withLock { $0.judge() }
        print("\(runs.count) runs of \(chosen.count) schedules; failed: \(broken.load(ordering: .relaxed))")
        if !isStrict || broken.load(ordering: .relaxed) > 0 { throw ExitCode(1) }
    }
}

/// Lists the kinds of faults.
struct Kinds: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "kinds", abstract: "List the kinds of faults.")

    func run() {
        for kind in FaultKind.allCases { print(kind.rawValue + (kind.isResidual ? "  (residual risk)" : "")) }
    }
}
