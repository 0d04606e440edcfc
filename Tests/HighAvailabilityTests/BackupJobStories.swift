import ClusterModel
import HighAvailability
import Simulation
import Testing

/// A cluster in which the commands of backup jobs take simulated time.
private final class BackupStage {
    struct Command {
        var job: String
        var member: String
        var begunAt: Instant
        var endsAt: Instant
        var failure: String?
    }

    let cluster: SimulatedCluster
    let leader: String
    let others: [String]
    private(set) var begun: [Command] = []
    private(set) var running: [Command] = []
    private(set) var overlaps: [String] = []
    var takes: Duration = .seconds(30)
    var failure: (Command) -> String? = { _ in nil }
    /// What the members see of `wal_archive`, except those that have none.
    var archive = ArchiveReport()
    var withoutArchive: Set<String> = []

    init(seed: UInt64 = 1, _ jobs: BackupJob...) throws {
        (cluster, leader, others) = try calmCluster(seed: seed)
        cluster.fault = { [unowned self] member, effect in
            note(effect, on: member.name)
            return nil
        }
        configure(jobs)
    }

    func configure(_ jobs: [BackupJob], on names: [String]? = nil) {
        for member in (names ?? cluster.names).map({ cluster[$0] }) {
            member.settings.backups = BackupPlan(schedule: nil)
            member.settings.backups?.jobs = jobs
            cluster.deliver(member, .settings(member.settings))
        }
    }

    /// Schedules backups in `wal_archive`.
    func schedule(_ schedule: String, on names: [String]? = nil) {
        archive.isKnown = true
        for member in (names ?? cluster.names).map({ cluster[$0] }) {
            member.settings.backups = BackupPlan(schedule: BackupSchedule(schedule))
            cluster.deliver(member, .settings(member.settings))
        }
    }

    private func note(_ effect: Effect, on member: String) {
        switch effect {
        case .runBackupJob(let job):
            overlaps += running.map { "\(job.name) on \(member) beside \($0.job) on \($0.member)" }
            var command = Command(job: job.name, member: member, begunAt: cluster.now, endsAt: cluster.now + takes)
            command.failure = failure(command)
            begun.append(command)
            running.append(command)
        case .stopBackupJob:
            // It ignores SIGTERM.
            for place in running.indices where running[place].member == member {
                (running[place].endsAt, running[place].failure) = (cluster.now + .seconds(20), "was cancelled")
            }
        default: break
        }
    }

    func run(seconds: Int) {
        for second in 0..<seconds {
            running.removeAll { cluster[$0.member].machine == nil }
            for command in running where command.endsAt <= cluster.now {
                cluster.deliver(cluster[command.member], .backupJobEnded(failure: command.failure))
                if archive.isKnown, command.failure == nil { archive.lastBackupAt = cluster.wall + (.zero - takes) }
            }
            running.removeAll { $0.endsAt <= cluster.now }
            if second % 15 == 0 {
                archive.look += 1
                for member in cluster.all {
                    var report = archive
                    if withoutArchive.contains(member.name) { report.isKnown = false }
                    cluster.deliver(member, .archiveSeen(report))
                }
            }
            cluster.run(for: .seconds(1))
        }
    }

    var runs: [String] { begun.map { "\($0.job) on \($0.member)" } }

    func status(_ name: String? = nil) throws -> AgentStatus {
        try #require((name ?? cluster.leader).flatMap { cluster[$0].machine?.status })
    }
}

/// The simulated clock starts at 08:00 UTC.
struct BackupJobStories {
    private func job(
        _ name: String, _ schedule: String = "0 3 * * *", onStandby: Bool = false, isRehearsal: Bool = false
    ) throws -> BackupJob {
        var job = BackupJob(
            name, try #require(BackupSchedule(schedule)), "tool", prefersStandby: onStandby, timeout: .seconds(86_400))
        job.isRehearsal = isRehearsal
        return job
    }

    @Test func `new jobs run at once, one after the other, and then each at its time`() throws {
        let stage = try BackupStage(
            job("check", onStandby: true, isRehearsal: true), job("full", "20 * * * *"), job("incr", "10 * * * *"))
        stage.run(seconds: 300)
        let (leader, standby) = (stage.leader, stage.others[0])
        #expect(stage.runs == ["full on \(leader)", "incr on \(leader)", "check on \(standby)"])
        let status = try stage.status()
        #expect(
            status.lastBackupAt == status.backupRuns.first { $0.job == "incr" }?.begunAt, "a rehearsal is no backup")
        stage.run(seconds: 1100)
        #expect(stage.begun.dropFirst(3).map(\.job) == ["incr", "full"])
        #expect(stage.overlaps == [])
        #expect(try stage.status().archive.warnings == [])
    }

    @Test func `the next leader neither repeats a backup nor interrupts one on a standby`() throws {
        let stage = try BackupStage(job("first"), job("second", onStandby: true))
        stage.takes = .seconds(200)
        stage.run(seconds: 260)
        #expect(stage.running.map(\.job) == ["second"])
        stage.cluster.killHost(stage.cluster[stage.leader])
        stage.run(seconds: 400)
        #expect(stage.cluster.leader != stage.leader)
        #expect(stage.runs == ["first on \(stage.leader)", "second on \(stage.others[0])"])
        #expect(try stage.status().backupRuns.map { $0.succeededAt != nil } == [true, true])
    }

    @Test func `a backup that was lost with its host is reported, and made by another member`() throws {
        let stage = try BackupStage(job("full"))
        stage.run(seconds: 25)
        stage.cluster.killHost(stage.cluster[stage.leader])
        stage.run(seconds: 160)
        let warning = try #require(try stage.status().archive.warnings.first)
        #expect(
            warning.hasPrefix(
                "the backup full failed on \(stage.leader): that member has stopped reporting it; it is tried again at")
        )
        stage.run(seconds: 140)
        #expect(stage.begun.map(\.member) == [stage.leader, stage.cluster.leader])
        #expect(try stage.status().archive.warnings == [])
        #expect(try stage.status().lastBackupAt != nil)
    }

    @Test func `a member without the store stops its command before another member starts one`() throws {
        let stage = try BackupStage(job("full"), job("incr"))
        stage.takes = .seconds(3600)
        stage.run(seconds: 30)
        stage.cluster.cutStore(stage.cluster[stage.leader])
        stage.run(seconds: 200)
        #expect(stage.runs == ["full on \(stage.leader)", "incr on \(stage.cluster.leader ?? "")"])
        #expect(stage.overlaps == [])
        #expect(
            stage.cluster.decisions(stage.leader, "backup.failed").map(\.text)
                == ["the backup full failed: it was stopped, because this member has lost contact with the store"])
    }

    @Test func `a short loss of the store does not end a backup`() throws {
        let stage = try BackupStage(job("full", onStandby: true))
        stage.takes = .seconds(200)
        stage.run(seconds: 30)
        let standby = stage.cluster[stage.others[0]]
        stage.cluster.cutStore(standby)
        stage.run(seconds: 40)
        stage.cluster.joinStore(standby)
        stage.run(seconds: 200)
        #expect(stage.runs == ["full on \(standby.name)"])
        #expect(try stage.status().lastBackupAt != nil)
    }

    @Test func `a job that fails is repeated on the standbys in turn, with growing pauses`()
        throws
    {
        let stage = try BackupStage(job("good"), job("bad", onStandby: true))
        stage.failure = { $0.job == "bad" ? "no room" : nil }
        stage.run(seconds: 480)
        let (one, two) = (stage.others[0], stage.others[1])
        #expect(stage.runs == ["good on \(stage.leader)", "bad on \(one)", "bad on \(two)", "bad on \(one)"])
        let warnings = try stage.status().archive.warnings
        #expect(
            warnings.count == 1 && warnings[0].hasPrefix("the backup bad failed 3 times, last on \(one): no room; "),
            "\(warnings)")
        #expect(try stage.status(two).archive.warnings == [])
    }

    @Test func `a job that always fails holds up no other`() throws {
        let stage = try BackupStage(job("bad"), job("good"))
        stage.failure = { $0.job == "bad" ? "no room" : nil }
        stage.run(seconds: 100)
        #expect(stage.begun.prefix(2).map(\.job) == ["bad", "good"])
    }

    @Test func `the leader runs a standby's job only after it has waited for one`() throws {
        let stage = try BackupStage()
        stage.configure([try job("full", onStandby: true)], on: [stage.leader])
        stage.run(seconds: 50)
        #expect(stage.runs == [])
        stage.run(seconds: 40)
        #expect(stage.runs == ["full on \(stage.leader)"])
    }

    @Test func `a corrected job is repeated at once`() throws {
        let stage = try BackupStage(job("full"))
        stage.failure = { _ in "no room" }
        stage.run(seconds: 400)
        #expect(stage.begun.count == 3 && stage.running.isEmpty)
        stage.configure([try job("full", "0 4 * * *")])
        stage.run(seconds: 15)
        #expect(stage.begun.count == 4)
    }

    @Test func `a restarted agent lets the command of the previous one end`() throws {
        let stage = try BackupStage(job("full"))
        stage.takes = .seconds(3600)
        stage.run(seconds: 30)
        let (cluster, restartedAt) = (stage.cluster, stage.cluster.now)
        cluster.killAgent(cluster[stage.leader])
        stage.run(seconds: 1)
        cluster.start(cluster[stage.leader], resume: true)
        stage.run(seconds: 30)
        try #require(stage.begun.count == 2)
        #expect(stage.begun[1].begunAt - restartedAt > .seconds(6))
    }

    @Test func `an agent that shuts down stops its command first`() throws {
        let stage = try BackupStage(job("full"))
        stage.takes = .seconds(3600)
        stage.run(seconds: 30)
        stage.cluster.deliver(stage.cluster[stage.leader], .stopAsked)
        stage.cluster.run(for: .seconds(1))
        #expect(stage.running.map(\.failure) == ["was cancelled"])
    }

    @Test func `a command that hangs is reported, and stopped when its job is removed`() throws {
        let stage = try BackupStage(job("full", "*/2 * * * *"))
        stage.takes = .seconds(3600)
        stage.run(seconds: 300)
        #expect(
            try stage.status().archive.warnings.first?.hasPrefix(
                "the backup full is overdue, because the backup full has been") == true)
        stage.configure([])
        stage.run(seconds: 40)
        #expect(stage.running.isEmpty)
        #expect(stage.cluster[stage.leader].machine?.world.view?.status?.backups == [])
    }

    @Test func `the standbys report a leader that does not know backup jobs`() throws {
        let stage = try BackupStage()
        stage.configure([try job("full")], on: stage.others)
        stage.run(seconds: 30)
        #expect(try stage.status(stage.others[0]).archive.warnings == [])
        stage.run(seconds: 100)
        #expect(try stage.status(stage.others[0]).archive.warnings.first?.hasPrefix("no backup command is run") == true)
    }

    @Test func `a standby that has wal_archive makes its backups, and another member after a failure`() throws {
        let stage = try BackupStage()
        stage.withoutArchive = [stage.others[0]]
        stage.failure = { [standby = stage.others[1]] in $0.member == standby ? "no room" : nil }
        stage.schedule("0 3 * * *")
        stage.run(seconds: 75)
        #expect(try stage.status().archive.warnings.first?.hasPrefix("the backup wal_archive failed on") == true)
        stage.run(seconds: 200)
        #expect(stage.runs == [stage.others[1], stage.leader].map { "wal_archive on \($0)" })
        #expect(try stage.status().archive.warnings == [])
    }

    @Test func `a backup in wal_archive counts although no job has made it, and one that hangs is reported`() throws {
        let stage = try BackupStage()
        stage.archive.lastBackupAt = stage.cluster.wall
        stage.schedule("*/5 * * * *")
        stage.run(seconds: 60)
        stage.archive.isBackupRunning = true
        stage.run(seconds: 600)
        #expect(stage.runs == [])
        #expect(try stage.status().archive.warnings.first?.hasPrefix("the backup wal_archive is overdue") == true)
    }

    @Test func `a standby schedules the backups in wal_archive under a leader that does not`() throws {
        let stage = try BackupStage()
        stage.failure = { [standby = stage.others[0]] in $0.member == standby ? "no room" : nil }
        stage.schedule("*/10 * * * *", on: stage.others)
        stage.run(seconds: 700)
        #expect(stage.begun.map(\.member) == [stage.others[0], stage.others[1], stage.others[1]])
        #expect(stage.overlaps == [])
        for name in stage.others { #expect(try stage.status(name).archive.warnings == []) }
    }

    @Test(arguments: UInt64(1)...2) func `commands never overlap, and backups continue after random faults`(
        seed: UInt64
    ) throws {
        let stage = try BackupStage(seed: seed, job("full", "*/3 * * * *"), job("incr", "* * * * *", onStandby: true))
        let cluster = stage.cluster
        var random = SplitMix(seed: seed)
        for _ in 0..<8 {
            stage.takes = .seconds(Int.random(in: 1...250, using: &random))
            stage.run(seconds: Int.random(in: 40...90, using: &random))
            let member = cluster[stage.running.first?.member ?? cluster.names[Int.random(in: 0..<3, using: &random)]]
            let lasts = Int.random(in: 5...150, using: &random)
            let (fault, repair): (() -> Void, () -> Void) =
                switch Int.random(in: 0..<3, using: &random) {
                case 0: ({ cluster.cutStore(member) }, { cluster.joinStore(member) })
                case 1: ({ cluster.killHost(member) }, { cluster.startHost(member) })
                default: ({ cluster.stopStore() }, { cluster.startStore(electsLeader: true) })
                }
            fault()
            stage.run(seconds: lasts)
            repair()
        }
        stage.takes = .seconds(5)
        let repairedAt = cluster.wall
        for _ in 0..<40 where try stage.status(cluster.names[0]).lastBackupAt.map({ $0 < repairedAt }) ?? true {
            stage.run(seconds: 60)
        }
        #expect(stage.overlaps == [])
        #expect(try #require(try stage.status(cluster.names[0]).lastBackupAt) >= repairedAt)
    }
}
