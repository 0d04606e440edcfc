import ClusterModel
import ClusterReports
import HighAvailability
import PluginInterfaces

extension DoctorRules {
    /// Reports up to which time point-in-time recovery is possible, or what prevents it.
    static func archive(_ host: HostFacts) -> [DoctorFinding] {
        var found: [DoctorFinding] = []
        if host.waitingFor > .seconds(60) {
            found.append(
                DoctorFinding(
                    .archive, .warning,
                    "\(host.waitingWAL) WAL files are waiting for archive_command, the oldest for \(host.waitingFor.components.seconds / 60) min",
                    remedy: "check PostgreSQL's log for errors from archive_command"))
        }
        switch host.archive {
        case nil: return found
        case .failure(let error)?:
            return found + [
                DoctorFinding(
                    .archive, .error, "the WAL archive cannot be read: \(error)",
                    remedy: "mount the archive, or correct wal_archive")
            ]
        case .success(let facts)?: return found + recovery(facts)
        }
    }

    /// The last success of each backup job. Failures are among the findings of `list`.
    static func backupJobs(_ report: ClusterReport) -> [DoctorFinding] {
        (report.leader?.status?.details?.backupRuns ?? []).map { run in
            let success = run.succeededAt.map { "last succeeded in the run of \(words($0))" } ?? "has not succeeded yet"
            let running = run.isRunning ? "; it has been running on \(run.member) since \(words(run.begunAt))" : ""
            return DoctorFinding(.archive, run.failure == nil ? .fine : .warning, "\(run.title) \(success)\(running)")
        }
    }

    private static func words(_ time: WallTime) -> String {
        time.iso8601(fractionDigits: 0, separator: " ", zone: " UTC")
    }

    private static func recovery(_ facts: ArchiveFacts) -> [DoctorFinding] {
        let content = facts.content
        if let point = facts.unmounted {
            return [
                DoctorFinding(
                    .archive, .error, "the file system of the WAL archive is not mounted: /etc/fstab has \(point)",
                    remedy:
                        "move any files that were archived to \(point) elsewhere, run `mount \(point.shellWord)`, and copy "
                        + "them into the archive")
            ]
        }
        if let directory = content.directories.first, content.listsWAL, content.newest == nil, content.backups.isEmpty {
            return [
                DoctorFinding(
                    .archive, .warning,
                    "the archive \(directory) has no files of this cluster: its file system is not mounted, or nothing "
                        + "has been archived yet",
                    remedy:
                        "mount the archive; if the cluster is new, run `matriarch backup create` once it has started"
                )
            ]
        }
        var found: [DoctorFinding] = []
        if let first = content.missing.first {
            found.append(
                DoctorFinding(
                    .archive, .error,
                    "\(first) is missing from the WAL archive: recovery from the newest backup would end there",
                    remedy: "make a new backup: matriarch backup create"))
        }
        if content.backups.newest == nil, content.backups.contains(where: \.isComplete) {
            return found + [
                DoctorFinding(
                    .archive, .warning,
                    "no base backup is on the cluster's current history, so its present data cannot be recovered",
                    remedy: "matriarch backup create")
            ]
        }
        guard let backup = content.backups.newest else {
            return found + [
                DoctorFinding(
                    .archive, .warning, "there is no base backup, so the archived WAL cannot be used for recovery",
                    remedy: "run `matriarch backup create`, or set backup.schedule in the dynamic configuration")
            ]
        }
        return found.isEmpty && content.listsWAL ? [DoctorFinding(.archive, .fine, reach(facts, from: backup))] : found
    }

    /// Only the WAL since the newest backup is known to be complete.
    private static func reach(_ facts: ArchiveFacts, from backup: BaseBackup) -> String {
        var text =
            "recovery is possible up to the end of the backup \(backup.name): no later commit has been archived yet"
        if let commit = facts.lastCommit, let finished = backup.finishedAt, commit > finished {
            text = "point-in-time recovery is possible up to \(words(commit)), the time of the last archived commit"
        } else if facts.lastCommit == nil, let newest = facts.content.newest {
            text = "recovery is possible up to the end of the WAL file \(newest)"
        }
        let ends = facts.content.backups.filter(\.isCurrent).compactMap(\.finishedAt)
        guard ends.count > 1, let oldest = ends.min() else {
            return text + ". The only backup is \(backup.name), whose files were not checked"
        }
        return text + ". The earliest target is \(words(oldest)), when the oldest of \(ends.count) backups ended. "
            + "Only the WAL since the newest one was checked for gaps, and the backups' files were not checked"
    }
}
