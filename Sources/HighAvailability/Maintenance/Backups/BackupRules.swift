import ClusterModel

/// The leader's part in backup jobs: which job runs next, on which member, and how a run has ended.
///
/// The record is in the key `status`, so the next leader continues it. It has at most one run that has not ended.
enum BackupRules {
    /// The record as it should be now.
    struct Step {
        var runs: [BackupRun]
        var conditions: [ClusterCondition] = []
        var why: Verdict?
    }

    static func next(_ world: World, _ view: ClusterView) -> Step {
        var step = Step(runs: view.status?.backups ?? [])
        if let place = step.runs.firstIndex(where: \.isRunning) {
            let run = step.runs[place]
            if let report = view.report(of: run), !report.isRunning {
                step.runs[place] = run.ended(failure: report.failure.map { "on \(run.member): \($0)" }, at: world.wall)
            } else if view.requestedAt - world.backupDuty.heardAt > BackupDuty.lostAfter {
                let failure = "on \(run.member): that member has stopped reporting it"
                step.runs[place] = run.ended(failure: failure, at: world.wall)
                step.why = Verdict("backup.failed", .warning, "\(run.title) failed \(failure)")
            } else {
                return step
            }
            // The member may be accepting the run at this moment.
            step.conditions = [.memberVersion(run.member, view.memberVersions[run.member])]
            return step
        }
        step.runs = world.backupJobs.compactMap(view.lastRun)
        // The job that has waited longest comes first, so that one which always fails cannot hold up the others.
        func order(_ job: BackupJob) -> (Int64, Int) {
            (view.lastRun(job)?.begunAt.seconds ?? 0, job.isRehearsal ? 1 : 0)
        }
        let ready = world.dueBackupJobs.filter { job in
            if job.prefersStandby, world.backupDuty.awaitsStandby(at: world.now) { return false }
            let changedAt = world.backupDuty.changedAt
            if let end = view.lastRun(job)?.endedAt, end < changedAt, changedAt <= world.wall { return true }
            return view.lastRun(job).flatMap(retryTime).map { world.wall >= $0 || $0 - world.wall > longestPause }
                ?? true
        }
        guard let job = ready.min(by: { order($0) < order($1) }) else { return step }
        let last = view.lastRun(job)
        step.runs.removeAll { $0.job == job.name }
        // The standbys take turns after failures.
        let able = job.prefersStandby ? view.backupStandbys : []
        let member = able.isEmpty ? world.me : able[(last?.failures ?? 0) % able.count].name
        step.runs.append(BackupRun(job, on: member, at: world.wall, after: last))
        return step
    }

    private static let longestPause: Duration = .seconds(1800)

    /// When a run that has failed is repeated.
    private static func retryTime(_ run: BackupRun) -> WallTime? {
        guard run.failures > 0, let end = run.endedAt else { return nil }
        return end + min(longestPause, .seconds(30 << min(run.failures, 6)))
    }

    /// What an operator should know, by the name of the job. The leader reports it, unless it does not know backup jobs.
    static func warnings(_ world: World) -> [(job: String, text: String)] {
        guard let view = world.view else { return [] }
        if let since = world.backupDuty.unattendedSince, world.now - since > BackupDuty.lostAfter {
            return [("", "no backup command is run, because the leader runs Patroni or an older release of Matriarch")]
        }
        guard world.term != nil else { return [] }
        func words(_ time: WallTime) -> String { time.iso8601(fractionDigits: 0, separator: " ", zone: " UTC") }
        let running = view.runningBackup.map {
            "\($0.title) has been running on \($0.member) since \(words($0.begunAt))"
        }
        return world.dueBackupJobs.compactMap { job in
            guard let run = view.lastRun(job) else { return nil }
            if let failure = run.failure {
                let count = run.failures > 1 ? " \(run.failures) times, last" : ""
                let next = running ?? retryTime(run).map { "it is tried again at \(words($0))" } ?? ""
                return (job.name, "\(run.title) failed\(count) \(failure); \(next)")
            }
            guard let missed = job.schedule.dueBeforeLast(at: world.wall), run.begunAt < missed, let running else {
                return nil
            }
            return (job.name, "\(run.title) is overdue, because \(running)")
        }
    }
}

extension World {
    var backupJobs: [BackupJob] { settings.backups?.jobs ?? [] }

    /// The jobs that have not succeeded since they were last due. A success in the future is an error of some clock.
    var dueBackupJobs: [BackupJob] {
        backupJobs.filter { job in
            guard let due = backupDuty.dueTimes[job.schedule] else { return false }
            guard let run = view?.lastRun(job), run.failures == 0, let success = run.succeededAt else { return true }
            return success < due || success - wall > .seconds(3600)
        }
    }
}

extension ClusterView {
    var runningBackup: BackupRun? { self.status?.backups.first(where: \.isRunning) }

    func lastRun(_ job: BackupJob) -> BackupRun? {
        self.status?.backups.first { $0.job == job.name && $0.isRehearsal == job.isRehearsal }
    }

    /// What the chosen member says about a run.
    func report(of run: BackupRun) -> BackupRun? {
        member(run.member)?.backup.flatMap { run.isSame(as: $0) ? $0 : nil }
    }

    /// The standbys that can run a job. One with `nofailover` does not count, because it may be delayed.
    var backupStandbys: [Member] {
        backupSources.filter { $0.runsBackupJobs && $0.role == .replica && !$0.tags.isNoFailover }
    }

    /// The members from which a backup can be made, the best first.
    var backupSources: [Member] {
        self.members.compactMap { member -> (rank: Int, member: Member)? in
            let state = member.replicationState?.rawValue ?? member.stateText
            return BackupSource.rank(role: ClusterDocument.role(of: member, view: self), state: state).map {
                ($0, member)
            }
        }.sorted { ($0.rank, $0.member.name) < ($1.rank, $1.member.name) }.map(\.member)
    }
}
