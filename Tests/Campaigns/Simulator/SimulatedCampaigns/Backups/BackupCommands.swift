import ClusterModel
import HighAvailability
import Simulation

/// The commands of backup jobs, and the promises about them.
final class BackupCommands {
    private struct Command {
        var job: String
        var member: SimulatedMember
        /// The instance of the agent that has started it.
        var instance: Int
        var endsAt: Instant
        var failure: String?
    }

    /// One job is nearly always due.
    private static let jobs = [("full", "*/5 * * * *", true), ("incr", "* * * * *", false)].compactMap {
        name, text, prefersStandby in
        BackupSchedule(text).map {
            BackupJob(name, $0, "backup", prefersStandby: prefersStandby, timeout: .seconds(3600))
        }
    }
    /// How long a command may ignore SIGTERM, and how long it may outlive its agent.
    private static let longestStop: Duration = .seconds(20)
    private static let outlivesAgent: Duration = .seconds(5)

    private unowned let cluster: SimulatedCluster
    private var random: SplitMix
    private var running: [Command] = []
    /// When a command of each job last ended with success.
    private var successes: [String: WallTime] = [:]

    /// Configures the jobs. No agent runs yet.
    init(_ cluster: SimulatedCluster, seed: UInt64) {
        self.cluster = cluster
        random = SplitMix(seed: seed ^ 0xBAC0)
        for member in cluster.all {
            member.settings.backups = BackupPlan(schedule: nil)
            member.settings.backups?.jobs = Self.jobs
        }
        cluster.onBackupEffect = { [self] member, effect in
            if case .runBackupJob(let job) = effect { start(job, on: member) } else { stop(on: member) }
        }
        advance()
    }

    private func start(_ job: BackupJob, on member: SimulatedMember) {
        if let other = running.first {
            cluster.complain(
                "two backup commands run at once: \(job.name) on \(member.name), \(other.job) on \(other.member.name)")
        }
        let takes = random.duration(upTo: .seconds(cluster.isHealed || random.percent(30) ? 20 : 300))
        let failure = !cluster.isHealed && random.percent(20) ? "exited with status 1" : nil
        running.append(
            Command(
                job: job.name, member: member, instance: member.instance, endsAt: cluster.now + takes, failure: failure)
        )
    }

    private func stop(on member: SimulatedMember) {
        cancel(within: random.duration(upTo: Self.longestStop)) { $0.member === member }
    }

    private func cancel(within time: Duration, where isMeant: (Command) -> Bool) {
        for place in running.indices where isMeant(running[place]) {
            running[place].endsAt = min(running[place].endsAt, cluster.now + time)
            running[place].failure = "was cancelled"
        }
    }

    private func advance() {
        func isOrphan(_ command: Command) -> Bool {
            !command.member.hasMachine || command.member.instance != command.instance
        }
        cancel(within: .zero, where: \.member.isHostDown)
        cancel(within: Self.outlivesAgent, where: isOrphan)
        // A frozen agent cannot stop its command, so the manual promises nothing about that one.
        cancel(within: .zero, where: \.member.isFrozen)
        for command in running where command.endsAt <= cluster.now && !isOrphan(command) {
            if command.failure == nil {
                successes[command.job] = cluster.wall
                cluster.tally["backups", default: 0] += 1
            }
            cluster.deliver(command.member, .backupJobEnded(failure: command.failure))
        }
        running.removeAll { $0.endsAt <= cluster.now }
        judgeRecord()
        cluster.after(.milliseconds(500), advance)
    }

    private var record: [BackupRun] { cluster.store.status?.value.backups ?? [] }

    private func judgeRecord() {
        for run in record {
            guard let begunAt = run.succeededAt, successes[run.job] ?? WallTime(seconds: 0) < begunAt else { continue }
            cluster.complain("the store records a backup that no command has made: \(run.job)")
        }
    }

    /// After the faults, every job succeeds again. One that has often failed waits for half an hour first.
    func judgeRecovery() {
        let healedAt = cluster.wall
        func haveSucceeded() -> Bool { record.count { $0.succeededAt ?? healedAt > healedAt } == Self.jobs.count }
        if cluster.run(until: { haveSucceeded() || !$0.violations.isEmpty }, within: .seconds(2400)) == nil {
            cluster.complain("the backup jobs do not succeed again after the faults")
        }
    }
}

extension Scenario {
    private static let backupDisturbances: [FaultKind] = [
        .killAgent, .restartAgent, .stopAgent, .killHost, .killHost, .killEverything, .crashServer, .cutStore,
        .cutStore,
        .cutHost, .storeOutage, .storeElection, .switchover, .pause,
    ]

    /// Backups take minutes, so the faults do too.
    package static func backups(seed: UInt64, store name: String? = nil) -> Scenario {
        var random = SplitMix(seed: seed &* 0x9E37_79B9_7F4A_7C15 ^ 0xBAC)
        var scenario = Scenario(seed: seed)
        scenario.hasBackupJobs = true
        scenario.members = 2 + random.below(3)
        scenario.ttl = .seconds(30)
        scenario.loopWait = .seconds(10)
        scenario.writeEvery = .seconds(2)
        scenario.store = store(named: name, &random)
        scenario.hasFailsafe = random.percent(40)
        scenario.clocksDrift = random.percent(50)
        if random.percent(50) { scenario.staysBroken = random.below(scenario.members) }
        var at = Duration.zero
        if random.percent(40) {
            // For long enough that the leader gives up a run on that member.
            at = .seconds(200)
            let begin = random.duration(upTo: .seconds(100))
            scenario.faults = [Fault(.cutStore, at: begin, lasts: at, target: random.below(scenario.members))]
        }
        for _ in 0...(1 + random.below(4)) {
            at += random.duration(upTo: .seconds(120))
            let lasts = random.duration(upTo: .seconds(random.percent(30) ? 3 : 200))
            guard let kind = random.pick(backupDisturbances) else { continue }
            scenario.faults.append(
                Fault(kind, at: at, lasts: lasts, target: random.below(scenario.members), choice: random.next()))
        }
        return scenario
    }
}
