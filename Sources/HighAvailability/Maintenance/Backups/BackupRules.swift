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
            isReady(job, after: view.lastRun(job), world) && member(for: job, world, view) != nil
        }
        guard let job = ready.min(by: { order($0) < order($1) }), let member = member(for: job, world, view) else {
            return step
        }
        step.runs.removeAll { $0.job == job.name }
        step.runs.append(BackupRun(job, on: member, at: world.wall, after: view.lastRun(job)))
        return step
    }

    /// Whether a job that is due can begin now.
    static func isReady(_ job: BackupJob, after last: BackupRun?, _ world: World) -> Bool {
        let report = world.archive.report
        if job.isBuiltIn, report.isBackupRunning || report.look == 0 && report.failure == nil { return false }
        if job.prefersStandby, awaitsStandby(for: job, world) { return false }
        let changedAt = world.backupDuty.changedAt
        if let end = last?.endedAt, end < changedAt, changedAt <= world.wall { return true }
        return last.flatMap(retryTime).map { world.wall >= $0 || $0 - world.wall > longestPause } ?? true
    }

    private static func awaitsStandby(for job: BackupJob, _ world: World) -> Bool {
        guard job.isBuiltIn else { return world.backupDuty.awaitsStandby(at: world.now) }
        guard let view = world.view, view.members.count > 1, view.archiveBackupMembers.first?.name == view.leader?.name
        else { return false }
        // A standby first has to look into the archive.
        let age = world.wall - world.backupDuty.changedAt
        return world.backupDuty.awaitsStandby(at: world.now) || (.zero ..< .seconds(45)).contains(age)
    }

    /// Who runs a job; nil if no member can. The members take turns after failures.
    private static func member(for job: BackupJob, _ world: World, _ view: ClusterView) -> String? {
        var able = job.prefersStandby ? view.backupStandbys.map(\.name) : []
        if job.isBuiltIn {
            let all = view.archiveBackupMembers.map(\.name)
            able = job.prefersStandby || !all.contains(world.me) ? all : [world.me]
        } else if able.isEmpty {
            able = [world.me]
        }
        return able.isEmpty ? nil : able[(view.lastRun(job)?.failures ?? 0) % able.count]
    }

    private static let longestPause: Duration = .seconds(1800)

    /// When a run that has failed is repeated.
    private static func retryTime(_ run: BackupRun) -> WallTime? {
        guard run.failures > 0, let end = run.endedAt else { return nil }
        return end + min(longestPause, .seconds(30 << min(run.failures, 6)))
    }

    /// What an operator should know, by the name of the job. The member that schedules a job reports it.
    static func warnings(_ world: World) -> [(job: String, text: String)] {
        guard let view = world.view else { return [] }
        var found = world.dueBackupJobs.filter(world.schedules).compactMap { job in
            warning(job, world, view).map { (job: job.name, text: $0) }
        }
        if let since = world.backupDuty.unattendedSince, world.now - since > BackupDuty.lostAfter {
            found.append(
                ("", "no backup command is run, because the leader runs Patroni"))
        }
        return found
    }

    private static func warning(_ job: BackupJob, _ world: World, _ view: ClusterView) -> String? {
        func words(_ time: WallTime) -> String { time.iso8601(fractionDigits: 0, separator: " ", zone: " UTC") }
        let report = world.archive.report
        if job.isBuiltIn, !report.isKnown, report.look > 0, view.archiveBackupMembers.isEmpty {
            return "no backups are made at backup.schedule, because backup.command is not set and the leader's "
                + "configuration file has no section wal_archive"
        }
        let last = world.lastRun(job)
        var running = (last?.isRunning == true ? last : view.runningBackup).map {
            "\($0.title) has been running on \($0.member) since \(words($0.begunAt))"
        }
        if job.isBuiltIn, running == nil, report.isBackupRunning {
            running = "another backup is still being made: see matriarch backup list"
        }
        if let last, let failure = last.failure {
            let count = last.failures > 1 ? " \(last.failures) times, last" : ""
            let next = running ?? retryTime(last).map { "it is tried again at \(words($0))" } ?? ""
            return "\(last.title) failed\(count) \(failure); \(next)"
        }
        let lacksMember = job.isBuiltIn && view.archiveBackupMembers.isEmpty
        guard let begunAt = last?.begunAt ?? (job.isBuiltIn ? report.lastBackupAt : nil),
            let missed = job.schedule.dueBeforeLast(at: world.wall), begunAt < missed,
            let cause = running ?? (lacksMember ? "no running member can read the WAL archive" : nil)
        else { return nil }
        return "the \(job.isRehearsal ? "rehearsal" : "backup") \(job.name) is overdue, because \(cause)"
    }
}

extension World {
    var backupJobs: [BackupJob] { settings.backups?.allJobs ?? [] }

    /// What this member's key says.
    var makesArchiveBackups: Bool? {
        settings.backups?.schedule == nil ? nil : archive.report.isKnown && archive.report.failure == nil
    }

    /// Whether this member decides when a job runs. That is the leader's task. One that runs Patroni does not
    /// know the job of `wal_archive`, so the member with the fewest failures stands in.
    func schedules(_ job: BackupJob) -> Bool {
        if term != nil { return true }
        guard job.isBuiltIn, let view, let leader = view.leaderMember, leader.makesArchiveBackups == nil else {
            return false
        }
        return view.archiveBackupMembers.min { $0.backup?.failures ?? 0 < $1.backup?.failures ?? 0 }?.name == me
    }

    /// A member that stands in for the leader has the record in its own key.
    func lastRun(_ job: BackupJob) -> BackupRun? {
        if term == nil, schedules(job), let own = backupDuty.own, own.job == job.name { return own }
        return view?.lastRun(job)
    }

    /// The jobs that have not succeeded since they were last due. A success in the future is an error of some clock.
    var dueBackupJobs: [BackupJob] {
        backupJobs.filter { job in
            guard let due = backupDuty.dueTimes[job.schedule] else { return false }
            let run = lastRun(job)
            let successes = [
                run?.failures == 0 ? run?.succeededAt : nil, job.isBuiltIn ? archive.report.lastBackupAt : nil,
            ]
            return !successes.compactMap(\.self).contains { $0 >= due && $0 - wall <= .seconds(3600) }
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

    /// The members that can make a backup in `wal_archive`, the best first.
    var archiveBackupMembers: [Member] { backupSources.filter { $0.makesArchiveBackups == true } }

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
