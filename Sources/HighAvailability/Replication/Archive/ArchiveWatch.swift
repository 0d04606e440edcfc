public import ClusterModel

/// The WAL archive: whether it is complete.
public struct ArchiveWatch: Hashable, Sendable {
    public private(set) var report = ArchiveReport()
    /// What an operator should know, each in a sentence.
    public private(set) var warnings: [String] = []
    /// How many WAL files are missing that a recovery from the newest backup needs.
    public private(set) var missing = 0
    /// The files that the archive refuses, and of which this member keeps copies.
    public private(set) var unconfirmed: [String] = []
    /// Where the last segment ends that this leader knows to be archived.
    package private(set) var end: LSN?
    /// A timeline that the archive had before the cluster had reached it.
    private(set) var stray: Timeline?
    /// The problems that were recorded.
    private var told: Set<Problem> = []
    private var lostSince: Instant?
    /// The position of this standby when PostgreSQL invalidated its slot for the archive.
    private var slotLostAt: LSN?
    /// A new leader's first WAL may come before the last of the old one, so a gap counts once it was seen twice.
    private var suspected: Suspicion?
    /// The missing files that this leader was about to archive, and the last listing at that time.
    private var awaited: [String: Int] = [:]

    private struct Suspicion: Hashable, Sendable {
        var name: String
        var look: Int
    }

    private enum Problem: Hashable, Sendable {
        case off, slow, unreadable, gap, skip, unconfirmed, late, limit, stray
        case job(String)
    }

    /// PostgreSQL archives a file within seconds.
    private static let patience: Duration = .seconds(40)
    /// Other members tell within seconds that they have archived a file, or keep it.
    private static let wordPatience: Duration = .seconds(8)

    package init() {}

    mutating func noteLostSlot(at position: LSN) {
        slotLostAt = position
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
        end = world.archiveLedger.leadsSince == nil ? nil : world.archiveLedger.progress?.end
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
        if let text = world.skips.warning(world) { found.append((.skip, text)) }
        return found
    }

    private mutating func loss(_ world: World) -> [(Problem, String)] {
        let ledger = world.archiveLedger
        let lost = world.lostWAL
        lostSince = lost.isEmpty ? nil : lostSince ?? world.now
        // The next listing may have begun before such a file arrived.
        awaited = awaited.filter { ($0.value...($0.value + 1)).contains(report.look) }
        for name in report.missing where world.isOnItsWay(toArchive: name) { awaited[name] = report.look }
        var names = Set(gap.filter { awaited[$0] == nil })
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
        let failing = ledger.attempts.files.filter { name, tried in
            world.now - tried.since >= Self.wordPatience && !world.isKeptByLeader(name)
                && (ledger.survey?.kept.contains(name) == true || ledger.histories.contains(name)
                    || tried.isRefused && ledger.survey?.files[name] != nil)
        }.sorted { $0.key < $1.key }
        unconfirmed = failing.filter(\.value.isDoubtful).map(\.key)
        func more(_ names: [String]) -> String {
            let rest = names.count > 6 ? " and \(names.count - 6) more" : ""
            return names.count > 1 ? " The same holds for \(names[1...].prefix(5).joined(separator: ", "))\(rest)." : ""
        }
        if let (name, tried) = failing.first(where: \.value.isDoubtful) {
            let isNeeded = unconfirmed.contains { !$0.hasSuffix(".partial") }
            let effect = isNeeded ? ", so no recovery can pass it" : ". A recovery does not read that file"
            let what =
                tried.isDifferent
                ? "the WAL archive has a different \(name), perhaps torn by a lost host or a full disk\(effect)."
                : "\(name) is unconfirmed: archiving it fails, although later files succeed, so the archive may have a torn copy."
            let compare =
                ledger.survey?.canReadBack == true ? "" : ". With a restore_command, the agent compares the two"
            let remedy = " Move it out of the archive, and this member archives the copy that it keeps\(compare)"
            found.append((.unconfirmed, what + more(unconfirmed) + remedy))
        }
        // On a primary, the next segment shows whether a file that the archive has can be passed over.
        let late = failing.filter { _, tried in
            !tried.isRefused && tried.failure != nil && world.now - tried.since > Self.patience
                && (tried.finding != .same || !world.isRunningPrimary)
        }
        if let (name, tried) = late.first, let failure = tried.failure {
            let same =
                ". restore_command returns the same bytes: if archive_command only refuses files that exist, remove the "
                + "copy from unarchived in state_dir"
            let text =
                "\(name) is not archived yet: \(failure).\(more(late.map(\.key))) This member keeps it, and tries again"
            found.append((.late, text + (tried.finding == .same ? same : "")))
        }
        if let text = lostRetention(world) { found.append((.limit, text)) }
        return found
    }

    private mutating func lostRetention(_ world: World) -> String? {
        guard world.isRunningStandby, let retention = world.archiveRetention else { return nil }
        let remedy = "Repair the archiving before the leader is lost"
        if retention.isLimited {
            let slot = world.sample?.slots.first { $0.name == ArchiveProgress.slot }
            let position = max(retention.position, slot?.restartLSN ?? .zero)
            return
                "this standby no longer retains all WAL that is not archived, only that from \(position) on, because of "
                + "its free disk space or max_slot_wal_keep_size. \(remedy)"
        }
        guard let lostAt = slotLostAt, let data = world.archiveLedger.survey,
            let progress = world.archiveLedger.progress
        else { return nil }
        guard progress.position < data.segmentStart(lostAt) else {
            slotLostAt = nil
            return nil
        }
        return "this standby no longer retains all WAL that is not archived, because PostgreSQL has invalidated the "
            + "replication slot \(ArchiveProgress.slot), as its log explains. \(remedy)"
    }
}

extension HAMachine {
    mutating func archiveSeen(_ report: ArchiveReport) {
        world.archive.note(report)
        reviewArchive()
    }

    mutating func reviewArchive() {
        var watch = world.archive
        let news = watch.review(world)
        world.archive = watch
        for text in news { record("archive.incomplete", .warning, text) }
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
