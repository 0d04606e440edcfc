import ClusterModel

/// Each member's part in backup jobs.
///
/// The chosen member publishes the run in its key, and runs the command only while recent views show the run both there and
/// in the leader's record. The leader gives up a run only when that key has lacked it for longer. So no two commands overlap.
/// A backup in `wal_archive` needs no such confirmation, because the archive itself refuses a second one.
package struct BackupDuty: Hashable, Sendable {
    /// The run that this member publishes.
    private(set) var own: BackupRun?
    /// When each schedule was last due.
    private(set) var dueTimes: [BackupSchedule: WallTime] = [:]
    /// When the run in the leader's record was new, or was last seen in its member's key.
    private(set) var heardAt = Instant.distantPast
    /// Since when there are jobs, and a leader that does not run them.
    private(set) var unattendedSince: Instant?
    private var withoutStandbySince: Instant?
    /// When this member last saw the jobs change. A job that has failed before that is repeated at once.
    private(set) var changedAt = WallTime(seconds: 0)
    /// A command of the previous agent may still be ending until then.
    private var firstStart: Instant?
    private var watched: BackupRun?
    private var confirmedAt = Instant.distantPast
    private var phase = Phase.idle
    /// What `dueTimes` was computed for.
    private var minute: Int64 = 0
    private var jobs: [BackupJob] = []

    private enum Phase: Hashable, Sendable {
        case idle, running
        case stopping(why: String)
    }

    enum Order {
        case start(BackupJob, BackupRun)
        case stop
    }

    /// How often the store is read while a job is due. It does not notify of the keys that are involved.
    static let readInterval: Duration = .seconds(5)
    /// The difference leaves a command time to end.
    static let stopsAfter: Duration = .seconds(60), lostAfter: Duration = .seconds(90)

    package init() {}

    var isRunning: Bool { phase != .idle }

    /// Whether a job should wait for a standby. One may be about to stream after a failover, or to learn of a new job.
    func awaitsStandby(at now: Instant) -> Bool { withoutStandbySince.map { now - $0 < .seconds(60) } ?? false }

    mutating func observe(_ world: World) {
        firstStart = firstStart ?? world.now + .seconds(10)
        if jobs != world.backupJobs { changedAt = world.wall }
        if minute != world.wall.seconds / 60 || jobs != world.backupJobs {
            minute = world.wall.seconds / 60
            jobs = world.backupJobs
            dueTimes = jobs.reduce(into: [:]) { $0[$1.schedule] = $1.schedule.lastDue(at: world.wall) }
        }
        let run = world.view?.runningBackup
        if let run, !run.isSame(as: watched) || world.view?.report(of: run) != nil { heardAt = world.now }
        watched = run
        let lacksStandby = world.term != nil && !jobs.isEmpty && world.view?.backupStandbys.isEmpty == true
        withoutStandbySince = lacksStandby ? withoutStandbySince ?? world.now : nil
        let isUnattended = jobs.contains { !$0.isBuiltIn } && world.view?.leaderMember?.runsBackupJobs == false
        unattendedSince = isUnattended ? unattendedSince ?? world.now : nil
    }

    mutating func order(_ world: World) -> Order? {
        let given = watched?.member == world.me ? watched : nil
        if phase == .idle { accept(given, world) }
        guard let own, own.isRunning else { return nil }
        let job = jobs.first { $0.name == own.job }
        let isGiven = own.isSame(as: given)
        if isGiven, let view = world.view, view.report(of: own)?.isRunning == true { confirmedAt = view.requestedAt }
        let isConfirmed = job?.isBuiltIn == true || confirmedAt + Self.stopsAfter > world.now
        let isWithdrawn = job == nil || !isGiven && job?.isBuiltIn == false
        if phase == .running, isWithdrawn || !isConfirmed || world.stopping.isAsked {
            let why = job == nil || isConfirmed ? "the job was removed" : "this member has lost contact with the store"
            phase = .stopping(why: world.stopping.isAsked ? "the agent is shutting down" : why)
            return .stop
        }
        guard phase == .idle else { return nil }
        guard let job else {
            end(failure: "the job was removed", at: world.wall)
            return nil
        }
        guard isConfirmed, !world.stopping.isAsked, world.now >= firstStart ?? .distantFuture else { return nil }
        phase = .running
        return .start(job, own)
    }

    /// Takes up the run that the leader has given, or one that this member schedules in its place.
    private mutating func accept(_ given: BackupRun?, _ world: World) {
        if given?.isSame(as: own) == true { return }
        confirmedAt = .distantPast
        // The configuration with a new job may arrive later than its run.
        if let given, jobs.contains(where: { $0.name == given.job }) { return own = given }
        guard world.term == nil, world.view?.leaderMember?.makesArchiveBackups == nil,
            let job = jobs.first(where: \.isBuiltIn)
        else { return own = nil }
        // Its failures decide which member stands in.
        let last = own?.job == job.name ? own : nil
        own = last
        if last?.isRunning != true, world.schedules(job), world.dueBackupJobs.contains(job),
            BackupRules.isReady(job, after: last, world)
        {
            own = BackupRun(job, on: world.me, at: world.wall, after: last)
        }
    }

    /// The time at which a running command is stopped, unless a newer view confirms it.
    var deadline: Instant? {
        guard phase == .running, jobs.contains(where: { $0.name == own?.job && !$0.isBuiltIn }) else { return nil }
        return confirmedAt + Self.stopsAfter
    }

    mutating func end(failure: String?, at wall: WallTime) {
        var failure = failure
        if case .stopping(let why) = phase, failure != nil { failure = "it was stopped, because \(why)" }
        own = own?.ended(failure: failure, at: wall)
        phase = .idle
    }
}

extension HAMachine {
    mutating func keepBackupJobs() -> Instant? {
        var duty = world.backupDuty
        guard !world.backupJobs.isEmpty || world.view?.runningBackup != nil || duty != BackupDuty() else { return nil }
        duty.observe(world)
        world.backupDuty = duty
        let order = duty.order(world)
        world.backupDuty = duty
        switch order {
        case .start(let job, let run)?:
            record("backup.begun", .action, "starting \(run.title)")
            emit(.runBackupJob(job))
        case .stop?: emit(.stopBackupJob)
        case nil: break
        }
        return duty.deadline
    }

    mutating func backupJobEnded(_ failure: String?) {
        world.backupDuty.end(failure: failure, at: world.wall)
        guard let run = world.backupDuty.own else { return }
        if let failure = run.failure {
            record("backup.failed", .warning, "\(run.title) failed: \(failure)")
        } else {
            record("backup.made", .action, "\(run.title) has succeeded")
        }
    }
}
