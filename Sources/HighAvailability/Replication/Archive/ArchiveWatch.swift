public import ClusterModel

/// The WAL archive: whether it is complete, and who makes the next backup.
public struct ArchiveWatch: Hashable, Sendable {
    public private(set) var report = ArchiveReport()
    /// What an operator should know, each in a sentence.
    public private(set) var warnings: [String] = []
    /// How many WAL files are missing that a recovery from the newest backup needs.
    public private(set) var missing = 0
    /// The files that the archive refuses, and of which this member keeps copies.
    public private(set) var unconfirmed: [String] = []
    /// A timeline that the archive had before the cluster had reached it.
    private(set) var stray: Timeline?
    /// The problems that were recorded.
    private var told: Set<Problem> = []
    private var lostSince: Instant?
    /// When the members make backups; nil: never.
    private var schedule: BackupSchedule?
    /// Since when that is known to hold; nil: it was not looked at yet.
    private var scheduledSince: WallTime?
    /// A new leader's first WAL may come before the last of the old one, so a gap counts once it was seen twice.
    private var suspected: Suspicion?
    /// Since when a backup is due that no member has made.
    private var dueSince: Instant?
    private var isMaking = false
    private var retries = Backoff(first: .seconds(600), longest: .seconds(7200))
    private var nextAt: Instant = .distantPast

    private struct Suspicion: Hashable, Sendable {
        var name: String
        var look: Int
    }

    private enum Problem: Hashable, Sendable {
        case noPlace, off, slow, unreadable, gap, noBackup, unconfirmed, late, limit, stray
        case job(String)
    }

    /// PostgreSQL archives a file within seconds.
    private static let patience: Duration = .seconds(40)
    /// Other members tell within seconds that they have archived a file, or keep it.
    private static let wordPatience: Duration = .seconds(8)
    /// How much later each further member makes a backup that is due, if those before it do not.
    static let turn: Duration = .seconds(600)

    package init() {}

    /// Notes the schedule that is in force. One that is there when the agent starts is taken for an old one.
    mutating func note(schedule new: BackupSchedule?, at wall: WallTime) {
        if scheduledSince == nil {
            scheduledSince = WallTime(seconds: 0)
        } else if new != schedule {
            scheduledSince = wall
        }
        schedule = new
    }

    /// When the last missed backup was due: none was made before the next one was due. Times before the schedule was set do
    /// not count.
    private func missed(at wall: WallTime) -> WallTime? {
        guard report.isKnown, !report.isBackupRunning, let last = report.lastBackupAt, let schedule, let scheduledSince,
            let before = schedule.dueBeforeLast(at: wall), last < before,
            before >= scheduledSince
        else { return nil }
        return before
    }

    mutating func note(stray: Timeline?) {
        self.stray = stray
    }

    mutating func note(_ report: ArchiveReport) {
        self.report = report
        if suspected?.name != report.missing.first {
            suspected = report.missing.first.map { Suspicion(name: $0, look: report.look) }
        }
    }

    /// The files that a listing of the archive lacks.
    private var gap: [String] { suspected?.look == report.look ? [] : report.missing }

    /// Finds the problems, and returns the new ones in words. The leader tells those that all members see.
    mutating func review(_ world: World) -> [String] {
        missing = 0
        let found =
            (world.term == nil ? [] : problems(world) + loss(world)) + ownProblems(world)
            + BackupRules.warnings(world).map { (Problem.job($0.job), $0.text) }
        let news = found.filter { !told.contains($0.0) }.map(\.1)
        told = Set(found.map(\.0))
        warnings = found.map(\.1)
        return news
    }

    private func problems(_ world: World) -> [(Problem, String)] {
        var found: [(Problem, String)] = []
        if schedule != nil, !report.isKnown, report.look > 0 {
            found.append(
                (
                    .noPlace,
                    "no backups are made at backup.schedule, because backup.command is not set and the leader's "
                        + "configuration file has no section wal_archive"
                ))
        }
        if report.isKnown, let why = world.whyNothingIsArchived {
            found.append((.off, "no WAL is archived, because \(why)"))
        }
        if report.waitingFor > Self.patience {
            let files = report.waiting == 1 ? "1 WAL file waits" : "\(report.waiting) WAL files wait"
            let text =
                "\(files) for archive_command, the first for \(WALBudget.words(report.waitingFor)), because the archive fails or "
                + "is too slow. They stay on the disk until they are archived"
            found.append((.slow, text))
        }
        if let failure = report.failure { found.append((.unreadable, "the WAL archive cannot be read: \(failure)")) }
        if let stray = world.strayTimeline, world.isRunningPrimary {
            let text =
                "the WAL archive has timeline \(stray), which this cluster never had, so the members ignore it. Turn off archiving "
                + "on any promoted copy of the data, and move \(TimelineAncestry.fileName(stray)) and that timeline's WAL out of the archive"
            found.append((.stray, text))
        }
        if let missed = missed(at: world.wall) {
            let time = missed.iso8601(fractionDigits: 0, separator: " ", zone: " UTC")
            found.append((.noBackup, "the backup that was due at \(time) was not made"))
        }
        return found
    }

    private mutating func loss(_ world: World) -> [(Problem, String)] {
        let (ledger, lost) = (world.archiveLedger, world.lostWAL)
        lostSince = lost.isEmpty ? nil : lostSince ?? world.now
        var names = Set(gap.filter { !world.isOnItsWay(toArchive: $0) })
        if let lostSince, world.now - lostSince >= Self.wordPatience {
            names.formUnion(ledger.survey?.names(in: lost, limit: 1024) ?? [])
        }
        missing = names.count
        guard let first = names.min() else { return [] }
        let files = names.count == 1 ? "\(first) is" : "\(names.count) files, from \(first) on, are"
        let text =
            "\(files) missing from the WAL archive, so the cluster can be recovered only up to there: make a new backup. "
            + "A member that is down archives the files that it has when it returns"
        return [(.gap, text)]
    }

    private mutating func ownProblems(_ world: World) -> [(Problem, String)] {
        var found: [(Problem, String)] = []
        let ledger = world.archiveLedger
        let leaders = world.term == nil ? ledger.survey.flatMap { world.view?.leaderMember?.archive?.on($0) } : nil
        let failing = ledger.attempts.filter { name, tried in
            let isLeaders = ledger.survey?.range(of: name).map { leaders?.kept.contains($0.lowerBound) == true }
            return world.now - tried.since >= Self.wordPatience && isLeaders != true
                && (ledger.survey?.kept.contains(name) == true || ledger.histories.contains(name)
                    || tried.isRefused && ledger.survey?.files[name] != nil)
        }.sorted { $0.key < $1.key }
        unconfirmed = failing.filter(\.value.isRefused).map(\.key)
        func more(_ names: [String]) -> String {
            let rest = names.count > 6 ? " and \(names.count - 6) more" : ""
            return names.count > 1 ? " The same holds for \(names[1...].prefix(5).joined(separator: ", "))\(rest)." : ""
        }
        if let (name, tried) = failing.first(where: \.value.isRefused) {
            let what =
                tried.isDifferent
                ? "the WAL archive has a different \(name), perhaps torn by a lost host or a full disk, so no recovery can pass it."
                : "\(name) is unconfirmed: archiving it fails, although later files succeed, so the archive may have a torn copy."
            let compare =
                ledger.survey?.canReadBack == true ? "" : ". With a restore_command, the agent compares the two"
            let remedy = " Move it out of the archive, and this member archives the copy that it keeps\(compare)"
            found.append((.unconfirmed, what + more(unconfirmed) + remedy))
        }
        let late = failing.filter { !$0.value.isRefused && world.now - $0.value.since > Self.patience }
        if let (name, tried) = late.first, let failure = tried.failure {
            let text =
                "\(name) is not archived yet: \(failure).\(more(late.map(\.key))) This member keeps it, and tries again"
            found.append((.late, text))
        }
        if let (least, isLimited) = world.archiveRetention, isLimited, world.isRunningStandby {
            let position = max(
                least, world.sample?.slots.first { $0.name == ArchiveProgress.slot }?.restartLSN ?? least)
            let text =
                "this standby no longer retains all WAL that is not archived, only that from \(position) on, because of its free "
                + "disk space or max_slot_wal_keep_size. Repair the archiving before the leader is lost"
            found.append((.limit, text))
        }
        return found
    }

    /// When this member makes a backup; nil if none is due.
    ///
    /// - Parameter place: how many members come before this one.
    mutating func turn(_ plan: BackupPlan, place: Int, _ moment: Moment) -> Instant? {
        if report.failure != nil { return nil }
        guard report.isKnown, !report.isBackupRunning, !isMaking,
            let due = plan.schedule?.lastDue(at: moment.wall), report.lastBackupAt.map({ $0 < due }) ?? true
        else {
            dueSince = nil
            return nil
        }
        let since = dueSince ?? moment.now
        dueSince = since
        return max(nextAt, since + Self.turn * place)
    }

    mutating func begin() {
        isMaking = true
    }

    mutating func end(succeeded: Bool, at now: Instant, random: UInt64) {
        isMaking = false
        if succeeded { retries.reset() }
        // The report may be older than the backup.
        nextAt = now + (succeeded ? .seconds(120) : retries.pause(random))
    }
}

extension HAMachine {
    mutating func archiveSeen(_ report: ArchiveReport) {
        let isNewLook = report.look != world.archive.report.look
        world.archive.note(schedule: world.settings.backups?.schedule, at: world.wall)
        world.archive.note(report)
        reviewArchive()
        if isNewLook { makeDueBackup() }
    }

    mutating func reviewArchive() {
        var watch = world.archive
        let news = watch.review(world)
        world.archive = watch
        for text in news { record("archive.incomplete", .warning, text) }
    }

    /// Asked after each look into the archive.
    private mutating func makeDueBackup() {
        guard let plan = world.settings.backups, !world.stopping.isLeaving, world.isServerUp, world.sample != nil,
            let place = world.view?.backupSources.firstIndex(where: { $0.name == world.me }),
            let at = world.archive.turn(plan, place: place, world.moment),
            world.now >= at
        else { return }
        world.archive.begin()
        record("backup.begun", .action, "making the backup that is due")
        emit(.makeBackup(plan))
    }

    mutating func backupEnded(_ failure: String?) {
        world.archive.end(succeeded: failure == nil, at: world.now, random: world.random)
        if let failure {
            record("backup.failed", .warning, "the backup failed: \(failure)")
        } else {
            record("backup.made", .action, "the backup is complete")
        }
    }
}

extension World {
    /// Whether the ledger still expects a member to archive a file, or tells of its loss itself.
    fileprivate func isOnItsWay(toArchive name: String) -> Bool {
        archiveLedger.progress != nil && archiveLedger.survey?.range(of: name) != nil && !archiveLedger.isArchived(name)
    }

    fileprivate var whyNothingIsArchived: String? {
        // A standby leader does not write any.
        guard isRunningPrimary else { return nil }
        if sample?.pendingRestart?["archive_mode"] != nil {
            return "archive_mode needs a restart: matriarch restart --pending"
        }
        return settings.archives ? nil : "archive_mode is off"
    }
}
