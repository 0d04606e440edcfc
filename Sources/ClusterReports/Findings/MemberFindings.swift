import ClusterModel
package import HighAvailability
import PeerClient

/// The findings about one member.
extension ClusterReport {
    func findings(of member: Member, maximumLag: Int64) -> [ClusterFinding] {
        let name = member.name
        let stall = stall(of: member)
        // A stall explains why PostgreSQL does not respond.
        let trouble = stall != nil && member.status?.state == .unknown ? nil : trouble(of: member)
        var found = [secondPrimary(member), disk(of: member), stall, trouble].compactMap(\.self)
        if found.isEmpty, let activity = member.activity, activity.isWorthTelling,
            activity.weight == .warning || leader == nil && !lacksStore
        {
            found.append(
                ClusterFinding(.agent, of: name, .warning, "\(name): \(activity.text)", remedy: activity.remedy))
        }
        if member.condition.works, !member.isLeader { found += replay(of: member, maximumLag: maximumLag) }
        if let check = member.health.ownCheck, !check.isPassing {
            let times = check.failures > 1 ? " \(check.failures) times in a row" : ""
            found.append(
                ClusterFinding(
                    .healthCheck, of: name, .warning,
                    "health_check has failed\(times) on \(name)" + (check.result.map { ": \($0)" } ?? ""),
                    remedy: "run the check on that host as the agent's user"))
        }
        let told = [
            stall.map { _ in Obstacle.stall("", isLasting: true) },
            member.status?.details?.shortDisk.map(Obstacle.disk),
        ]
        let untold = member.key.keptFromLeadingBy.filter { reason in !told.contains { $0?.reason == reason } }
        if case let reasons = untold.joined(separator: ", "), !reasons.isEmpty {
            found.append(
                ClusterFinding(
                    .unfit, of: name, .warning,
                    "\(name) should not be the leader: \(reasons) (see matriarch explain \(name.shellArgument))",
                    brief: "\(name): \(reasons)"))
        }
        guard let status = member.status else { return found }
        if let failure = status.details?.failedCallback {
            found.append(
                ClusterFinding(
                    .agent, of: name, .warning, "The last callback on \(name) has failed: \(failure)",
                    remedy: "see its output with `matriarch callbacks`, and make up for what it should have done"))
        }
        found += mismatches(of: member).map { mismatch in
            ClusterFinding(
                .mismatch, of: name, .warning, "On \(name), \(mismatch)",
                remedy: Self.remedy(for: mismatch, isLeader: member.isLeader), brief: "\(name): \(mismatch)")
        }
        found += status.storageWarnings.map { warning in
            let log = "see the errors of archive_command in PostgreSQL's log, and check that the archive is writable"
            return ClusterFinding(
                status.archiveWarnings.contains(warning) ? .archive : .storage, of: name, .warning,
                "\(name): \(warning)",
                remedy: warning.contains("for archive_command") ? log : nil)
        }
        return found
            + status.configurationWarnings.map { ClusterFinding(.configuration, of: name, .warning, "\(name): \($0)") }
    }

    /// What the member's condition means, with what its agent does about it.
    private func trouble(of member: Member) -> ClusterFinding? {
        let name = member.name
        let activity = member.activity
        let explain = "see `matriarch explain \(name.shellArgument)` and PostgreSQL's log on its host"
        let wayBack =
            activity?.mayCancelCopy == true
            ? "remove the cause, or return to the old data with `matriarch reinit --cancel \(name.shellArgument)`" : nil
        func finding(_ code: ClusterFinding.Code, _ text: String, brief: String?) -> ClusterFinding {
            ClusterFinding(
                code, of: name, member.isLeader && code != .notFollowing ? .critical : .warning,
                text + (activity?.explanation ?? ""), remedy: wayBack ?? activity?.remedy ?? explain, brief: brief)
        }
        switch member.condition {
        case .unreachable: return isOutOfReach ? nil : unreachable(member)
        case .notRunning(let state):
            let text =
                state == MemberState.unknown.rawValue
                ? "PostgreSQL on \(name) does not respond to its agent" : "PostgreSQL on \(name) is not up (\(state))"
            return finding(
                .notRunning, text, brief: member.isLeader ? "the leader's state is \(state)" : "\(name): \(state)")
        case .notPromoted:
            return finding(.notPromoted, "\(name) has not been promoted yet", brief: "the leader has not been promoted")
        case .notStreaming:
            // Without a leader, there is nothing to stream from.
            guard leader?.condition.works == true || member.status == nil else { return nil }
            let why = activity?.upstreamTrouble.map { ": \($0)" } ?? ""
            return finding(.notStreaming, "\(name) does not stream WAL\(why)", brief: "\(name) is not streaming")
        case .delayed:
            let text = "\(name) does not stream WAL until its delayed replay has used the WAL that it has"
            return ClusterFinding(.delayed, of: name, .ok, text)
        case .unpublished:
            return ClusterFinding(.unpublished, of: name, .ok, "\(name) has not published its new state yet")
        case .healthy:
            guard member.role == .standbyLeader, member.reportsStreaming, member.key.replicationState == nil,
                member.status?.isStreaming != true
            else { return nil }
            let text = "\(name) receives no WAL from the cluster that this one follows"
            return finding(.notFollowing, text, brief: text)
        }
    }

    private func unreachable(_ member: Member) -> ClusterFinding {
        let name = member.name
        // Nothing says that it is down.
        if let failure = member.failure, PeerError.isAboutTLS(failure) {
            return ClusterFinding(.unreachable, of: name, .warning, "\(name) cannot be asked: \(failure)")
        }
        let silence = silence(of: member)
        var text = silence.map { "\(name) has not responded for \($0.ageText)" } ?? "\(name) does not respond"
        text += member.failure.map { " (\($0))" } ?? ""
        var remedy =
            member.failure?.contains("refused") == true
            ? "its host is up, so start its agent"
                + (member.key.unit.map { ": systemctl start \($0.printable.shellWord)" } ?? "")
            : "check its host, its agent and the network"
        if silence == nil { remedy += "; if only this command cannot reach it, check the firewall" }
        guard member.isLeader, !lacksStore else {
            return ClusterFinding(.unreachable, of: name, .warning, text, remedy: remedy)
        }
        let ttl = configuration?["ttl"]?.lenientInteger.map { Duration.seconds(min(max($0, 0), 86_400)) }
        let lease = member.key.lease ?? ttl ?? SettingsTable.duration("ttl")
        var severity = silence == nil ? ClusterFinding.Severity.warning : .critical
        if isPaused {
            text += ". The cluster is paused, so there is no failover"
        } else if let silence, silence > lease * 2 {
            text += ". It still renews its lease, so it stays the leader"
            severity = .warning
            remedy = "check the network between the members"
        } else {
            let left = max(lease - (silence ?? .zero), .seconds(1))
            text += ". If it is down, its lease expires within \(left.ageText), and an eligible standby then takes over"
        }
        return ClusterFinding(.unreachable, of: name, severity, text, remedy: remedy)
    }

    private func secondPrimary(_ member: Member) -> ClusterFinding? {
        let (role, state) = member.status.map { ($0.role, $0.state) } ?? (member.key.role, member.key.state)
        guard !member.isLeader, role == .primary, state == .running, leader != nil || view?.leader != nil,
            // The roles may have changed between the two requests.
            member.status == nil || leader?.status?.role == .primary
        else { return nil }
        let text = "\(member.name) runs as a primary but is not the leader"
        return ClusterFinding(
            .secondPrimary, of: member.name, .critical, text,
            remedy: "stop its PostgreSQL, unless its agent is about to (it does not during a pause)", brief: text)
    }

    private func stall(of member: Member) -> ClusterFinding? {
        let name = member.name
        guard let stall = member.health.stall else {
            guard member.status == nil, let stall = member.key.stall else { return nil }
            let text = "\(name) is stalled"
            let severity: ClusterFinding.Severity = member.isLeader && stall == .disabling ? .critical : .warning
            return ClusterFinding(.stalled, of: name, severity, text, brief: text)
        }
        var text = "\(name) has been stalled" + (stall.since.map { " since \($0)" } ?? "") + ": \(stall.reason)"
        var remedy =
            stall.isOwnCheck ? "fix the problem that health_check reports" : "check its disks and the kernel's log"
        if member.isLeader {
            text +=
                stall.stays.map { "; \(name) stays the leader: \($0)" }
                ?? ". If this lasts for primary_stall_timeout, it gives way to a standby that can take over"
            remedy += "; `matriarch plan failover --candidate NAME` shows whether a failover would lose commits"
        }
        let stopsWrites = member.isLeader && stall.isExceeded && !stall.isOwnCheck
        return ClusterFinding(.stalled, of: name, stopsWrites ? .critical : .warning, text, remedy: remedy)
    }

    private func disk(of member: Member) -> ClusterFinding? {
        guard let space = member.status?.details?.shortDisk else { return nil }
        let isFull = space.bytes < DiskWatch.least
        let stays = member.activity.flatMap { $0.rule == "leader.stay" ? ". The agent reports: \($0.text)" : nil }
        return ClusterFinding(
            isFull ? .diskFull : .storage, of: member.name, isFull && member.isLeader ? .critical : .warning,
            "\(member.name): the disk of \(space.path) is \(isFull ? "full" : "nearly full") (\(space.size) free)"
                + (stays ?? ""),
            remedy: "free some space there or enlarge the file system, but never remove files from pg_wal")
    }

    private func replay(of member: Member, maximumLag: Int64) -> [ClusterFinding] {
        let name = member.name
        var found: [ClusterFinding] = []
        if let timeline = member.key.timeline, let theirs = leader?.key.timeline, timeline != theirs, !isOutdated,
            !member.isDelayed
        {
            let text = "\(name) is on timeline \(timeline)"
            found.append(
                ClusterFinding(.timeline, of: name, .warning, "\(text), and the leader on \(theirs)", brief: text))
        }
        if member.status?.isReplayPaused == true {
            found.append(
                ClusterFinding(
                    .replayPaused, of: name, .warning, "WAL replay is paused on \(name)",
                    remedy: "unless that is intended, run `SELECT pg_wal_replay_resume()` there"))
        }
        // A standby that delays its replay on purpose has the tag `nofailover`.
        let lags = [member.replayed, member.received, member.position].compactMap(\.lag)
        if let lag = member.key.tags.isNoFailover ? lags.min() : lags.first, lag > maximumLag, knowsLag(of: member) {
            let text = "\(name) lags by \(FreeSpace.size(UInt64(lag)))"
            found.append(
                ClusterFinding(
                    .lag, of: name, .warning, text,
                    remedy: "check its disks and its network, and look for queries that block WAL replay", brief: text))
        }
        return found
    }
}

extension MemberActivity {
    /// Routine texts with these words say no more than the table, and would mislead the scripts that count them.
    fileprivate var isWorthTelling: Bool {
        !text.isEmpty && (weight == .warning || !["running", "streaming", "no action"].contains(where: text.contains))
    }

    fileprivate var remedy: String? { isWorthTelling ? RuleTable.remedy(for: rule) : nil }

    /// Further lines of a finding.
    fileprivate var explanation: String {
        var lines = isWorthTelling ? ["Its agent reports: \(text)" + (retryIn.map { " (in \($0.ageText))" } ?? "")] : []
        lines += step.map { ["The current step: \($0)"] } ?? []
        if let failure, !text.contains(failure) { lines.append("The last attempt has failed: \(failure)") }
        return lines.map { "\n  " + $0 }.joined()
    }
}

extension ReportedHealth.ShortStalls {
    package func text(of name: String) -> String {
        let what =
            count == 1
            ? "1 stall that ended before the timeout (\(longest.secondsText))"
            : "\(count) stalls that ended before the timeout (the longest \(longest.secondsText))"
        return "\(name) had \(what) in the last 7 days" + (lastAt.map { ", last at \($0)" } ?? "")
    }
}
