import AgentConfiguration
import ClusterModel
import ClusterReports
import HighAvailability
import PluginInterfaces
import PostgresControl

/// `matriarch restore` up to the last question: the plan, the recovery, and the examination of its result.
extension RestoreRun {
    func restore(to target: RecoveryTarget, _ command: RestoreStartCommand) async throws {
        var target = target
        if let typed = command.target.time, let earlier = try await site.files(RestoreJournal.read),
            let meant = try earlier.target(typed: typed, insteadOf: target, now: terminal.now())
        {
            terminal.writeLine("As in the earlier command, '\(typed)' means \(meant.words).")
            target = meant
        }
        let goal = RestoreJournal.Goal.target(target, timeline: command.target.timeline)
        switch try await resume(isRepeated: { $0 == goal }) {
        case .nothing: return
        case .cutOver(let journal):
            terminal.writeLine("An earlier command has recovered the data to \(target.words), and has accepted it.")
            if !command.sql.isEmpty { terminal.writeLine("That data cannot be queried any more, so --sql is skipped.") }
            showLosses(target, try await check())
            if options.isDryRun || command.preparesOnly { return }
            try await confirmCutOver()
            try await cutOver(journal)
        case .everything(let earlier):
            var journal = earlier ?? RestoreJournal(goal: goal)
            journal.typedTime = command.target.time
            try await recoverAndCutOver(journal, target, command)
        }
    }

    private func recoverAndCutOver(_ journal: RestoreJournal, _ target: RecoveryTarget, _ command: RestoreStartCommand)
        async throws
    {
        let source = try RecoverySource(site.file, method: command.target.method)
        let trial = try site.trial()
        let report = try await check()
        var plan = try await makePlan(target, command, source, report)
        let isResumed = trial.holdsData(for: plan)
        terminal.show(
            "Plan: restore the cluster \(site.settings.scope) to \(target.words)",
            (isResumed
                ? ["The recovery continues with the data of an earlier command."] : plan.lines + Self.estimate(plan))
                + plan.warnings + [
                    "The recovery runs on \(name). Clients go on working, and you can examine the result."
                ]
                + cutOverPlan(report, try await standbyOutlook(report, of: nil, plan)))
        showLosses(target, report)
        if options.isDryRun { return terminal.writeLine("\nDry run: the restore is possible, and was not started.") }
        if !options.force, !command.preparesOnly, !isResumed {
            let answer = try await source.protecting(plan) {
                try await ask("\nStart the recovery? You are asked again before the cut-over. [y/N]: ")
            }
            guard ["y", "yes"].contains(answer.lowercased()) else { throw CommandFailure("nothing was changed") }
        }
        var journal = journal
        var target = target
        while true {
            journal.goal = .target(target, timeline: command.target.timeline)
            try await site.files(journal.write)
            announce(step: 1, "recovering to \(target.words), while the cluster keeps running")
            let other = try await source.protecting(plan) {
                try await keepingData { try await recover(plan, command, source) }
                return command.preparesOnly || options.force ? nil : try await examine(target, plan, command, source)
            }
            if command.preparesOnly {
                return terminal.writeLine("\n" + dataIsKept(change: " (without --prepare-only)"))
            }
            guard let other else { break }
            (target, plan) = other
            journal.typedTime = nil
        }
        try await cutOver(journal)
    }

    /// Throws if the target is not in the archive, or if the recovery does not fit on this host's disks.
    private func makePlan(
        _ target: RecoveryTarget, _ command: RestoreStartCommand, _ source: RecoverySource, _ report: ClusterReport
    ) async throws -> RecoveryPlan {
        guard let leader = report.leader, let timeline = leader.status?.timeline else {
            throw CommandFailure("the leader does not report its timeline: see `matriarch list`")
        }
        try await CurrentWAL.archive(on: leader, layout: source.layout)
        let plan = try await source.plan(target, timeline: command.target.timeline ?? timeline, backup: command.backup)
        if try !site.trial().holdsData(for: plan) {
            let bytes = plan.neededBytes
            try RestoreChecks.require(none: try await site.files { try RestoreChecks.lackOfSpace(in: $0, for: bytes) })
        }
        return plan
    }

    /// How long the recovery may take, with the assumptions; nothing if another tool chooses the backup.
    private static func estimate(_ plan: RecoveryPlan) -> [String] {
        guard let backup = plan.backup, let finished = backup.finishedAt, let wal = plan.walBytes else { return [] }
        let megabytesPerSecond: UInt64 = 16
        let time = finished - backup.startedAt + .seconds((wal >> 20) / megabytesPerSecond)
        return [
            "Estimate: about \(RecoveryPlan.words(time)) for the recovery, if restoring the backup takes as long as "
                + "taking it did, and WAL is replayed at \(megabytesPerSecond) MB/s."
        ]
    }

    /// Throws if the recovered data must not become the cluster's.
    private func checkResult(_ plan: RecoveryPlan, _ command: RestoreStartCommand) async throws {
        let trial = try site.trial()
        let standbys = try await standbyOutlook(try await site.report(), of: try trial.server().place.data, plan)
        if !standbys.lines.isEmpty { terminal.show("The standbys, by the size of the recovered data:", standbys.lines) }
        let losses = try await trial.examined().losses().filter { !command.acceptedLosses.contains($0.name) }
        let problems =
            losses.map { "\($0.text). To go on without it, add --accept-invalid \(PrivateServer.shellWord($0.name))" }
            + standbys.obstacles
        guard problems.isEmpty else { throw CommandFailure(problems.joined(separator: "\n")) }
    }

    /// Recovers, checks the result, and runs the statements of `--sql`.
    private func recover(_ plan: RecoveryPlan, _ command: RestoreStartCommand, _ source: RecoverySource) async throws {
        let trial = try site.trial()
        let point = try await trial.recover(plan, from: source)
        terminal.writeLine("The recovery has reached the target: \(point.words)")
        plan.warnings.forEach(terminal.writeLine)
        do {
            try await checkResult(plan, command)
        } catch  where !options.force && !command.preparesOnly && !Task.isCancelled {
            // The last question offers another target.
            terminal.complain("error: \(error)")
        }
        for statement in command.sql {
            terminal.writeLine("\n" + statement)
            do {
                try await trial.query(statement, database: command.database)
            } catch  where !options.force && !command.preparesOnly && !Task.isCancelled {
                // The operator may want another target because of just this error.
                terminal.complain("error: \(error)")
            }
        }
        if !options.force, let line = try? trial.examined().commandLine("psql", database: command.database) {
            terminal.writeLine("\nTo examine the recovered data in another terminal: \(line)")
        }
    }

    /// Asks the last question until the operator has decided. Returns another target with its plan; nil to go on.
    private func examine(
        _ target: RecoveryTarget, _ plan: RecoveryPlan, _ command: RestoreStartCommand, _ source: RecoverySource
    ) async throws -> (RecoveryTarget, RecoveryPlan)? {
        // The recovery may have taken hours, and clients may have come and gone.
        showLosses(target, try await keepingData { try await site.report() })
        terminal.writeLine(Self.choices)
        while true {
            let answer = try await keepingData { try await ask("\nReplace the cluster's data? ") }
            let word = answer.prefix { !$0.isWhitespace }
            let rest = answer.dropFirst(word.count).trimmed
            switch (word.lowercased(), rest.isEmpty) {
            case ("no", true): throw CommandFailure("stopped before the cut-over\n" + dataIsKept)
            case ("cancel", true):
                try await site.discard()
                throw CommandFailure("the restore was cancelled, and the cluster's data is unchanged")
            default: break
            }
            // After an error here, the operator can correct the answer or the cluster, and answer again.
            do {
                switch (word.lowercased(), rest.isEmpty) {
                case ("yes", true):
                    try await checkResult(plan, command)
                    _ = try await check()
                    return nil
                case ("sql", false): try await site.trial().query(rest, database: command.database)
                case ("to", false):
                    let other = try RecoveryTarget.parse(rest)
                    return (other, try await makePlan(other, command, source, try await check()))
                default: terminal.writeLine(Self.choices)
                }
            } catch  where !Task.isCancelled {
                terminal.complain("error: \(error)")
            }
        }
    }

    private static let choices = """

        Answer with one of these:
          yes            replace the cluster's data with the recovered data now
          sql STATEMENT  run a query on the recovered data
          to TARGET      try another target: a time, a WAL position, xid NUMBER or name RESTORE_POINT
          no             stop here, and keep the recovered data for later
          cancel         stop here, and remove the recovered data
        """

    private func showLosses(_ target: RecoveryTarget, _ report: ClusterReport) {
        terminal.show(
            "What is lost at the cut-over:",
            [
                "EVERY COMMIT AFTER THE TARGET, \(target.words), in all databases. That includes the commits that "
                    + "clients make during the recovery."
            ] + RestoreEffects.losses(report, isUndo: false))
    }

    /// Adds to an error what the operator can do next.
    func keepingData<Value>(_ work: () async throws -> Value) async throws -> Value {
        do {
            return try await work()
        } catch {
            throw CommandFailure("\(error)\n\(dataIsKept)", status: (error as? CommandFailure)?.status ?? 1)
        }
    }

    var dataIsKept: String { dataIsKept(change: "") }

    /// - Parameter change: how the command must differ to go on.
    private func dataIsKept(change: String) -> String {
        "The cluster's data is unchanged. What has been prepared is kept in \(site.place.root).\n"
            + "  To go on:   run the command again\(change)\n"
            + "  To give up: \(site.command("restore", "cancel"))"
    }
}
