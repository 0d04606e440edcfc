import AgentConfiguration
import ClusterModel
import ClusterReports
import Glibc
import HighAvailability
import PluginInterfaces
import PostgresControl
import SystemServices

/// One run of `matriarch restore` or `restore undo`.
///
/// It keeps no state in memory. The journal, the staged data and the record in the store show how far a restore is, so the
/// process may be killed at any time.
struct RestoreRun: Sendable {
    let site: RestoreSite
    let options: RestoreOptions
    let isUndo: Bool

    /// The exit status when the cut-over has been requested, but is not known to be complete.
    static let unfinished: Int32 = 3

    var name: String { site.settings.name }
    var terminal: CommandEnvironment { .current }

    /// Runs the body as the only restore command on this host.
    static func with(
        _ file: String, _ options: RestoreOptions, isUndo: Bool,
        _ body: @escaping @Sendable (RestoreRun) async throws -> Void
    ) async throws {
        try await interruptible {
            try await RestoreSite.with(file, reason: options.reason) { site in
                let run = RestoreRun(site: site, options: options, isUndo: isUndo)
                let lock = options.isDryRun ? nil : try await site.files { try $0.lock() }
                defer { lock?.release() }
                do {
                    try await body(run)
                } catch  where Task.isCancelled {
                    run.terminal.complain(run.afterInterruption)
                    throw CancellationError()
                }
            }
        }
    }

    // MARK: - Where to begin

    /// What is left to do of a restore that an earlier command has begun.
    enum Remainder {
        /// The data has not been prepared yet. The journal is that of the earlier command, if there was one.
        case everything(RestoreJournal?)
        /// The data has been accepted, and a timeline is reserved for it.
        case cutOver(RestoreJournal)
        /// The cut-over had been requested, and this command has now followed it to its end.
        case nothing
    }

    /// Finds out how far an earlier command has come, and refuses to interfere with another restore.
    ///
    /// - Parameter isRepeated: whether this command requests the same as the earlier one.
    func resume(isRepeated: (RestoreJournal.Goal) -> Bool) async throws -> Remainder {
        let report = try await site.report()
        let record: RestoreRecord?
        do {
            record = try await site.status(report).record
        } catch {
            try RestoreChecks.require(none: RestoreChecks.obstacles(report, member: name, isUndo: isUndo))
            throw error
        }
        let journal = try await site.files(RestoreJournal.read)
        if let journal, let record, record.id == journal.id, isRepeated(journal.goal) {
            if record.state == .reserved || record.state == .abandoned { return .cutOver(journal) }
            if record.state == .requested || record.isCommitted {
                terminal.writeLine("An earlier command has requested the cut-over to \(journal.goal.words).")
                if !options.isDryRun { try await follow(journal, report) }
                return .nothing
            }
        }
        if let record, let remark = record.remark {
            let remedy =
                record.isOpen
                ? "Repeat its command on \(record.member), or run: \(site.command("restore", "cancel"))"
                : "Wait until it is complete: \(site.command("restore", "status"))"
            throw CommandFailure("another restore has not ended.\n  \(remark).\n  \(remedy)")
        }
        let staged = try await site.files { try $0.staged() }
        if let staged, staged.isFormer != isUndo {
            throw CommandFailure(
                "\(staged.path) is prepared for \(staged.isFormer ? "an undo" : "a restore"). Repeat that command, or run: "
                    + site.command("restore", "cancel"))
        }
        if let staged, let seal = staged.seal, record.map({ $0.timeline < seal.timeline }) ?? true {
            // The answer may be outdated, and an agent may be about to install this data.
            throw CommandFailure(
                "\(staged.path) is ready for a cut-over that the cluster does not report. Try again, or run: "
                    + site.command("restore", "cancel"))
        }
        // An ID that the store has seen is not used again.
        guard let journal, staged != nil, staged?.seal == nil, record?.id != journal.id else {
            if !options.isDryRun { try await site.trial().discard() }
            return .everything(nil)
        }
        return .everything(journal)
    }

    /// The cluster as it is now. Throws if it cannot be restored.
    func check() async throws -> ClusterReport {
        let report = try await site.report()
        var obstacles = RestoreChecks.obstacles(report, member: name, isUndo: isUndo)
        if let leader = report.leader,
            let answer = try? await site.access.first("GET", of: [leader], path: "/store/migration"),
            answer.json?["running"]?.string != nil
        {
            obstacles.append("the cluster is migrating to another store: wait until that is complete")
        }
        try RestoreChecks.require(none: obstacles)
        try await site.files { try $0.requireSupportedLayout() }
        return report
    }

    // MARK: - The operator

    func announce(step: Int, _ text: String) { terminal.writeLine("\nStep \(step) of 4: \(text)") }

    /// Returns the answer without surrounding spaces.
    func ask(_ question: String) async throws -> String {
        let terminal = terminal
        let hint = afterInterruption
        let answer = await withTaskCancellationHandler {
            await blocking { terminal.ask(question) }
        } onCancel: {
            // A read from the terminal cannot be cancelled, and there is nothing to clean up.
            terminal.complain(hint)
            _exit(130)
        }
        guard let answer else {
            throw CommandFailure(
                "cannot ask for confirmation because standard input is closed: add --force to go on without questions"
                    + " (a restore with --prepare-only stops before the cut-over)", status: 2)
        }
        return answer.trimmed
    }

    /// Asks the last question where the data cannot be examined. Any answer but `yes` ends the command.
    func confirmCutOver() async throws {
        if options.force { return }
        guard try await ask("\nType yes to replace the cluster's data now: ").lowercased() == "yes" else {
            throw CommandFailure("the cluster's data is unchanged")
        }
    }

    private var afterInterruption: String {
        "\nInterrupted. Run the same command to resume. If the cut-over has been requested, the agents complete it.\n"
            + "  To see the state: \(site.command("restore", "status"))\n"
            + "  To give up:       \(site.command("restore", "cancel"))"
    }

    /// How the cut-over goes, for the plan.
    func cutOverPlan(_ report: ClusterReport, _ standbys: StandbyOutlook) -> [String] {
        let switchover = report.leader?.name == name ? "" : "\(name) becomes the leader by a switchover. Then "
        return [
            "Cut-over: \(switchover)PostgreSQL on \(name) stops, and starts on that data. "
                + "All sessions are disconnected, and writes pause for about as long as a restart takes."
        ] + standbys.lines + [
            "The present data is kept in \(site.place.root), so that `matriarch restore undo` can return to it."
        ]
    }

    /// - Parameter data: the directory that replaces the cluster's data; nil if it is not recovered yet.
    func standbyOutlook(_ report: ClusterReport, of data: String?, _ plan: RecoveryPlan?) async throws -> StandbyOutlook
    {
        let configuration = try await site.access.first("GET", of: report.leaderFirst, path: "/config").json?.object
        let (present, new) = try await site.files { place in
            func size(_ data: DataDirectory) -> UInt64 {
                let wal = Files.resolved(data.path + "/pg_wal")
                return data.usage().filter { Files.resolved($0.path) != wal }.reduce(0) { $0 + $1.bytes }
            }
            return (size(place.live), data.map { size(DataDirectory($0)) })
        }
        return StandbyOutlook(
            report, member: name, presentBytes: present, newBytes: new ?? max(present, plan?.dataBytes ?? 0),
            stop: plan?.stop,
            configuration: configuration)
    }
}
