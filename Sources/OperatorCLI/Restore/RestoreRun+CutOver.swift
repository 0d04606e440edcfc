import AgentConfiguration
import ClusterModel
import ClusterReports
import ConfigurationTree
import HighAvailability
import PostgresControl
import SystemServices

/// The steps that a restore and its undo share: sealing the staged data, the cut-over, and the wait for the standbys.
extension RestoreRun {
    func cutOver(_ journal: RestoreJournal) async throws {
        let (report, member) = try await keepingData { try await seal(journal) }
        do {
            try await site.access.cutOverRestore(id: journal.id, on: member)
        } catch {
            // The request may have arrived although its answer has not.
            guard let record = try? await site.status(report).record, record.id == journal.id else {
                throw unfinished("it is not known whether the cut-over has begun: \(error)")
            }
            guard record.state == .requested || record.isCommitted else {
                throw CommandFailure("the cut-over was refused: \(error)\n\(dataIsKept)")
            }
        }
        try await follow(journal, report)
    }

    /// Puts the staged data on a reserved timeline, and checks the cluster for the last time.
    private func seal(_ journal: RestoreJournal) async throws -> (ClusterReport, ClusterReport.Member) {
        announce(step: 2, "putting the data on a new timeline, and writing it to disk")
        // A failover in the meantime takes a higher timeline, and the data must then be sealed again.
        for _ in 1...3 {
            let report = try await check()
            guard let member = report.member(name) else { break }
            let current = report.leader?.status?.timeline ?? Timeline(1)
            let record: RestoreRecord
            let status = try await site.status(report)
            if let reserved = status.record, reserved.id == journal.id, reserved.isOpen, !status.isStale {
                record = reserved
            } else {
                let archived = try await RecoveryHost(site.file).highestTimeline(from: current)
                let above = max(archived, try await site.files { try $0.highestTimeline() })
                record = try await site.access.reserveRestore(
                    id: journal.id, on: member, above: above, target: journal.goal.words)
            }
            try await site.trial().seal(id: journal.id, as: record.timeline)
            try await checkPreparedTransactions()
            let latest = try await check()
            if try await !site.status(latest).isStale { return (latest, member) }
        }
        throw CommandFailure("the leader keeps changing: see `matriarch history`")
    }

    /// Throws if PostgreSQL would not start on the sealed data. After the commit point, that would leave no primary.
    private func checkPreparedTransactions() async throws {
        let count = try await site.files { place in
            try place.staged().flatMap { try Files.list($0.path + "/pg_twophase") }?.count ?? 0
        }
        // A standby's control file has the primary's value.
        guard let limit = try await RecoveryHost(site.file).liveControl()?.settings["max_prepared_transactions"],
            limit < count
        else { return }
        throw CommandFailure(
            "PostgreSQL would not start, because the data has more prepared transactions (\(count)) than "
                + "max_prepared_transactions allows (\(limit)): raise that setting, and restart the members")
    }

    /// Shows the progress of a requested cut-over until all standbys follow, and then what the operator must know.
    func follow(_ journal: RestoreJournal, _ report: ClusterReport) async throws {
        let deadline = SystemClock.now() + .seconds(options.timeout)
        announce(step: 3, "the cut-over, which the agents complete even if this command is interrupted")
        let record = try await waitForCutOver(journal.id, report, until: deadline)
        terminal.writeLine("\(name) runs as the primary on timeline \(record.timeline), and clients can connect again.")
        announce(step: 4, "waiting for the standbys")
        let others = Set(report.members.map(\.name) + report.missingMembers.map(\.name)).subtracting([name])
        let late = try await waitForStandbys(others, on: record.timeline, until: deadline)
        let former = try await site.files { try $0.formerData() }.last { $0.restoreID == journal.id }
        if late.isEmpty {
            terminal.writeLine("\nThe \(journal.goal.isUndo ? "undo" : "restore") is complete.")
        }
        try await showPreparedTransactions()
        showNextSteps(former)
        guard late.isEmpty else {
            throw unfinished("the data is replaced, but \(late.joined(last: "and")) did not follow within the timeout")
        }
        try site.trial().forget()
        try await site.files(RestoreJournal.remove)
    }

    private func waitForCutOver(_ id: String, _ report: ClusterReport, until deadline: Instant) async throws
        -> RestoreRecord
    {
        var follower = Follower(for: deadline - SystemClock.now(), every: .milliseconds(100))
        var shown: (state: RestoreRecord.State?, step: String?, at: Instant) = (nil, nil, SystemClock.now())
        repeat {
            let status = try? await site.status(report)
            var step = "no member reports the state of the restore"
            if let record = status?.record, record.id == id {
                switch record.state {
                case .done: return record
                case .abandoned:
                    throw CommandFailure(
                        "the cut-over was abandoned: \(record.reason ?? "see `matriarch explain`")\n\(dataIsKept)")
                case .cancelled: throw CommandFailure("the restore was cancelled, and the cluster's data is unchanged")
                case .revoked: throw CommandFailure("a manual failover has returned the cluster to its former data")
                case .reserved, .requested, .committed:
                    step = status?.step.map { "\(name): \($0)" } ?? "waiting for the agent of \(name)"
                }
                if record.state != shown.state {
                    shown = (record.state, nil, SystemClock.now())
                    terminal.writeLine(
                        record.isCommitted
                            ? "  committed: \(name) starts PostgreSQL on the new data"
                            : "  requested: \(name) checks the data, and stops PostgreSQL as the leader")
                }
            }
            // The agent's brief intermediate states would only alarm the operator.
            if step != shown.step, SystemClock.now() - shown.at >= .seconds(5) {
                shown.step = step
                shown.at = SystemClock.now()
                terminal.writeLine("  " + step)
            }
        } while try await follower.pause()
        throw unfinished("the cut-over has not ended within \(options.timeout) s")
    }

    /// Returns the members that do not follow the restored history at the deadline.
    private func waitForStandbys(_ names: Set<String>, on timeline: Timeline, until deadline: Instant) async throws
        -> [String]
    {
        var late = names.sorted()
        var follower = Follower(for: deadline - SystemClock.now(), every: .milliseconds(500))
        repeat {
            let report = try? await site.report()
            late.removeAll { name in
                let member = report?.member(name)
                // A failover may already have promoted it.
                let follows =
                    member?.status?.timeline.map { $0 >= timeline } == true
                    && (member?.condition.works == true || member?.isLeader == true)
                let isBehind = member?.key.replaysToRestore == timeline
                var text = follows ? "is on the restored history" : Self.activity(of: member)
                if isBehind {
                    text = "has not replayed up to the target: it keeps its data, and will follow the restored history"
                }
                follower.show("  \(name) \(text)", about: name)
                return follows || isBehind
            }
            if late.isEmpty { break }
        } while try await follower.pause()
        return late
    }

    private static func activity(of member: ClusterReport.Member?) -> String {
        guard let status = member?.status else { return "does not respond" }
        let doing = status.job ?? status.state.rawValue
        return "does not follow yet (" + ([doing] + status.storageWarnings).joined(separator: "; ") + ")"
    }

    /// A transaction manager that has completed such a transaction in the abandoned history does not do so again.
    private func showPreparedTransactions() async throws {
        // The shutdown of the sealed data has written a file for each.
        let files = try await site.files { (try? Files.list($0.live.path + "/pg_twophase")) ?? [] }
        if files.isEmpty { return }
        terminal.writeLine(
            "\nThe data has prepared transactions (\(files.count)), which hold locks and hold back VACUUM. The abandoned "
                + "history may have completed them. See pg_prepared_xacts, and use COMMIT PREPARED or ROLLBACK PREPARED."
        )
    }

    private func showNextSteps(_ former: RestorePlace.Former?) {
        terminal.writeLine("\nTake a new full backup now, because the newest one may belong to the abandoned history.")
        if site.settings.tree["wal_archive"]?.isNull == false {
            terminal.writeLine("  " + site.command("backup", "create"))
        }
        guard let former else { return }
        terminal.writeLine(
            """
            The former data is in \(former.data.path), and stays there until you remove it.
              To return to it: \(site.command("restore", "undo"))
              To remove it:    \(former.data.removal)
            """)
    }

    private func unfinished(_ text: String) -> CommandFailure {
        CommandFailure(
            "\(text)\nThe agents go on by themselves, and `matriarch explain` shows what they wait for. "
                + "Run the same command to follow them again.", status: Self.unfinished)
    }
}
