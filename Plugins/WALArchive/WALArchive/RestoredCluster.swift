import ClusterModel
import ConfigurationTree
import PluginInterfaces

/// The bootstrap method `wal_archive`: a new cluster from a backup and the WAL after it.
///
/// ```yaml
/// bootstrap:
///   method: wal_archive
///   wal_archive:
///     scope: shop                                       # the cluster that wrote the archive; default: this one's name
///     recovery_target_time: '2026-01-31 10:00:00+00'    # or another of PostgreSQL's targets; default: all WAL there is
///     backup: 20260131T030000Z                          # default: the newest from before the target
///     tablespace_mapping: {/disk2/shop: /disk5/shop}
/// ```
struct RestoredCluster: SearchableBootstrap {
    enum Target: Hashable, Sendable {
        case latest, immediate
        case time(WallTime)
        case position(LSN)
        /// A transaction or a restore point, whose position only its WAL shows.
        case unknown
    }

    private static let targets = [
        "recovery_target", "recovery_target_time", "recovery_target_lsn", "recovery_target_xid", "recovery_target_name",
    ]

    let archive: Archive
    let scope: String
    let systemIdentifier: String?
    let backup: String?
    let target: Target
    let tablespaces: [String: String]
    let recovery: RestoredRecovery
    /// Nil: the newest.
    let timeline: Timeline?

    /// - Parameter archive: returns the archive of the cluster with a name.
    init(
        scope: String, _ section: ConfigurationNode?, fetchCommand: String,
        archive: (String) throws(ConfigurationComplaints) -> Archive
    ) throws(ConfigurationComplaints) {
        let path = "bootstrap.wal_archive"
        let node = section ?? ConfigurationNode(.map([]), at: SourceMark(source: path))
        let reader = ConfigurationReader(node, path: path)
        let scope = reader.string("scope") ?? scope
        self.scope = scope
        systemIdentifier = reader.string("system_identifier")
        backup = reader.string("backup")
        var tablespaces: [String: String] = [:]
        for pair in reader.map("tablespace_mapping") ?? [] { tablespaces[pair.key] = pair.value.text }
        self.tablespaces = tablespaces
        var settings = ["restore_command": "\(fetchCommand) --scope \(ArchiveCommandLine.quoted(scope)) %f %p"]
        for name in Self.targets + ["recovery_target_inclusive", "recovery_target_timeline", "recovery_target_action"] {
            if let text = reader.string(name) { settings[name] = text }
        }
        let given = Self.targets.filter { settings[$0] != nil }
        if given.count > 1 {
            reader.complain(given[1], "there can be only one target, and \(given[0]) is already set")
        }
        var target = Target.latest
        if let text = settings["recovery_target"] {
            target = .immediate
            if text != "immediate" { reader.complain("recovery_target", "expected 'immediate'") }
        } else if let text = settings["recovery_target_time"] {
            if let (time, hasZone) = WallTime.parse(text), hasZone {
                target = .time(time)
            } else {
                reader.complain("recovery_target_time", "expected a time with its zone, such as 2026-01-31 10:00:00+00")
            }
        } else if let text = settings["recovery_target_lsn"] {
            if let position = LSN(text: text) {
                target = .position(position)
            } else {
                reader.complain("recovery_target_lsn", "expected a position, such as 0/3000000")
            }
        } else if let name = given.first {
            target = .unknown
            if backup == nil {
                reader.complain(
                    name, "needs `backup` too, because only the WAL shows which backup precedes this target")
            }
        }
        self.target = target
        let timeline = settings["recovery_target_timeline"] ?? "latest"
        self.timeline = Timeline(text: timeline)
        if self.timeline == nil, timeline != "latest" {
            reader.complain("recovery_target_timeline", "expected 'latest' or a number")
        }
        self.archive = try archive(scope)
        recovery = .settings(settings)
        // A misspelt target would restore another state than the one that was asked for.
        let complaints = reader.finish()
        if !complaints.isEmpty { throw ConfigurationComplaints(complaints) }
    }

    func createDataDirectory(_ context: JobContext) async throws(PluginFailure) {
        let content = try await archive.content(of: systemIdentifier, on: timeline)
        let backup = try choose(content.backups, cluster: systemIdentifier)
        try await archive.requireWAL(after: backup, upTo: target, on: timeline, context.logger)
        var context = context
        context.outside.tablespaces = tablespaces
        try await archive.restoreForRecovery(backup, context)
    }

    func timedRecovery() async throws(PluginFailure) -> TimedRecovery? {
        guard case .time(var time) = target, case .settings(let settings) = recovery else { return nil }
        if let text = settings["recovery_target_inclusive"] {
            // PostgreSQL accepts each unique prefix, and reports anything else.
            let meant = ["on", "true", "yes", "1", "off", "false", "no", "0"].filter { $0.hasPrefix(text.lowercased()) }
            guard meant.count == 1 else { return nil }
            if ValueText.boolean(meant[0]) == false { time.microseconds -= 1 }
        }
        let backups = try await archive.content(of: systemIdentifier, on: timeline).backups
        let backup = try choose(backups, cluster: systemIdentifier)
        let segments = try await archive.content(of: backup.systemIdentifier, on: timeline).segments
        // A missing segment may have commits from before the target, so a later one proves nothing.
        let unbroken = backup.continuation(in: segments)
        let during = segments.filter { $0.end > backup.start && $0.end <= backup.end }
        return TimedRecovery(to: time, archive: archive, backup: backup, segments: during + unbroken)
    }

    /// The newest backup from which recovery can reach the target.
    func choose(_ all: [BaseBackup], cluster: String?) throws(PluginFailure) -> BaseBackup {
        let complete = all.filter(\.isComplete).sorted { $0.end < $1.end }
        let clusters = Set(complete.map(\.systemIdentifier))
        guard clusters.count < 2 else {
            throw PluginFailure(
                "several clusters were called \(scope): set bootstrap.wal_archive.system_identifier to one of "
                    + clusters.sorted().joined(separator: ", "))
        }
        if let name = backup {
            guard let found = complete.first(where: { $0.name == name }) else {
                throw PluginFailure("the archive has no complete backup \(name) of \(scope): see matriarch backup list")
            }
            guard !found.isLeftBehind || found.base != nil else {
                throw PluginFailure(
                    "the backup \(name) is not on the history that recovery follows: set "
                        + "bootstrap.wal_archive.recovery_target_timeline to \(found.timeline), or choose another backup"
                )
            }
            return found
        }
        let found = complete.last { backup in
            if backup.isLeftBehind { return false }
            switch target {
            case .time(let time): return backup.finishedAt.map { $0 < time } ?? false
            case .position(let position): return backup.end <= position
            case .latest, .immediate, .unknown: return true
            }
        }
        if let found { return found }
        throw PluginFailure(
            complete.isEmpty
                ? "the archive has no complete backup of \(scope): make one with matriarch backup create"
                : "no backup of \(scope) is from before the target and on its timeline: see matriarch backup list"
        )
    }
}

/// The replica creation method `wal_archive`: the newest backup. PostgreSQL gets the WAL after it from the archive, then
/// from the leader.
struct RestoredReplica: ReplicaCreationMethod {
    let archive: Archive
    let worksWithoutUpstream = true
    let keepsData = false

    func outsideDirectories(for tablespaces: [String]) -> OutsideDirectories? {
        // Without a leader, only the backup knows them.
        tablespaces.isEmpty
            ? nil : OutsideDirectories(tablespaces: Dictionary(tablespaces.map { ($0, $0) }) { first, _ in first })
    }

    func createReplica(_ context: JobContext) async throws(PluginFailure) {
        guard let identifier = context.systemIdentifier else {
            throw PluginFailure("this cluster has no system identifier yet")
        }
        let content = try await archive.content(of: identifier, before: context.foreignTimeline)
        guard let backup = content.backups.newest else {
            throw PluginFailure("the archive has no complete backup: make one with matriarch backup create")
        }
        if let first = content.missing.first {
            throw PluginFailure("the WAL after the backup \(backup.name) is not complete: \(first) is missing")
        }
        try await archive.restoreForRecovery(backup, context)
    }
}
