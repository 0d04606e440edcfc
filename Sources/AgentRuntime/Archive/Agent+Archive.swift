import AgentConfiguration
import ClusterModel
import HighAvailability
import PluginInterfaces
import PostgresControl
import SystemServices

/// When the agent looks into the archive, and what it saw last.
struct ArchiveInspection {
    private var last = ArchiveReport()
    private var began: Instant?
    private var looks = 0
    private var nextAt = Instant.distantPast
    /// How long it may take to answer: a large one took its time before.
    private var patience: Duration = .seconds(40)

    func isDue(at now: Instant) -> Bool { began == nil && now >= nextAt }

    mutating func begin(at now: Instant) {
        began = now
    }

    /// - Parameter report: nil if it could not be looked at yet.
    mutating func end(_ report: ArchiveReport?, at now: Instant) {
        defer { began = nil }
        guard let report else { return }
        looks += 1
        last = report
        last.look = looks
        guard let began else { return }
        // A large archive on a slow disk is not looked at all the time.
        nextAt = now + min(.seconds(600), (now - began) * 10)
        patience = max(.seconds(40), (now - began) * 3)
    }

    func report(at now: Instant) -> ArchiveReport {
        var report = last
        if let began, now - began > patience { report.failure = "it does not answer" }
        return report
    }
}

/// The cluster's WAL archive.
extension Agent {
    /// Tells the machine what is in the archive, and what waits for it.
    func watchArchive() async {
        while !Task.isCancelled {
            let now = SystemClock.now()
            if archiveLook.isDue(at: now) {
                archiveLook.begin(at: now)
                if let setup = archiveSetup {
                    // Not here: a disk that does not answer must not keep the rest from being seen.
                    Task {
                        let report = await self.look(into: setup)
                        self.archiveLook.end(report, at: SystemClock.now())
                    }
                } else {
                    archiveLook.end(ArchiveReport(), at: now)
                }
            }
            var report = archiveLook.report(at: now)
            await count(&report)
            yield(.archiveSeen(report))
            await machineThread.sleep(until: SystemClock.now() + .seconds(15))
            while report.waiting == 0, !report.isKnown, !usesArchive, await nextRound(isNeeded: false) {}
        }
    }

    private var usesArchive: Bool {
        machine.duties.hasWALToSurvey || inForce.machine.backups != nil || archiveSetup != nil
            || !shared.status.archive.warnings.isEmpty
    }

    /// Counts the WAL that waits for `archive_command`.
    private func count(_ report: inout ArchiveReport) async {
        let directory = inForce.layout.dataDirectory
        report.waiting = 0
        report.waitingFor = .zero
        guard machine.duties.countsArchiveQueue,
            let queue = await blocking({ (try? UnarchivedWAL.queue(dataDirectory: directory)) ?? nil })
        else { return }
        report.waiting = queue.count
        report.waitingFor = .seconds(max(0, SystemClock.wallTime().seconds - queue.since))
    }

    /// Nil if the archive cannot be looked at yet.
    private func look(into setup: ArchiveSetup) async -> ArchiveReport? {
        var report = ArchiveReport()
        // The archive is sorted by it, and PostgreSQL may not have told it since the agent started.
        guard let identifier = status.systemIdentifier else { return nil }
        report.isKnown = true
        do {
            let content = try await setup.archive().overview(of: identifier, before: machine.jobInputs.foreignTimeline)
            report.missing = content.missing
            report.lastBackupAt = content.backups.filter(\.isComplete).map(\.startedAt).max()
            report.backupStart = content.backups.newest?.start
            report.isBackupRunning = content.backups.contains(where: \.isRunning)
        } catch {
            report.failure = "\(error)"
        }
        return report
    }

    /// Nil if there is no section `wal_archive`.
    var archiveSetup: ArchiveSetup? {
        var setup = self.setup
        setup.settings = local
        return ArchiveSetup(setup)
    }
}
