import AgentConfiguration
import ClusterModel
import ConfigurationTree
import PluginInterfaces
import PostgresControl
import SystemServices

/// Where the data for a recovery comes from: the archive of `wal_archive`, or another tool through its bootstrap method.
struct RecoverySource: Sendable {
    private enum Kind {
        case archive(BackupSite)
        case tool(name: String, any StagingMethod)
    }

    let host: RecoveryHost
    private let kind: Kind

    var settings: Settings { host.settings }
    var layout: PostgresLayout { host.layout }

    /// - Parameter method: the name of a section below `bootstrap`, or `wal_archive`; nil chooses one.
    init(_ file: String, method: String? = nil) throws {
        host = try RecoveryHost(file)
        let sections = host.settings.bootstrap?.methods ?? [:]
        let able = sections.filter { $0.value["staging_command"] != nil }.keys.sorted()
        if method == nil, host.site == nil, able.count > 1 {
            throw CommandFailure("specify with --method which tool to use: \(able.joined(separator: ", "))", status: 2)
        }
        let configured = able.first ?? host.settings.bootstrap.flatMap { $0.method == "initdb" ? nil : $0.method }
        guard let name = method ?? (host.site == nil ? configured : nil), name != "wal_archive" else {
            guard let site = host.site else {
                throw CommandFailure(
                    "\(file) has no section wal_archive, which specifies where backups are kept. To use another tool, "
                        + "set bootstrap.NAME.staging_command")
            }
            kind = .archive(site)
            return
        }
        guard let tool = try CommandEnvironment.current.bootstrapMethod(name, sections[name]) as? any StagingMethod
        else {
            throw CommandFailure(
                "the bootstrap method \(name) could overwrite the data of the running cluster, so it is not used: set "
                    + "bootstrap.\(name).staging_command to a command that restores a backup to {datadir}, such as "
                    + "`pgbackrest --stanza=NAME --pg1-path={datadir} --type={type} --target={target} restore`")
        }
        kind = .tool(name: name, tool)
    }

    // MARK: - Planning

    /// Finds out how a target can be reached, and throws if it cannot. Changes nothing.
    ///
    /// - Parameters:
    ///   - target: nil: the end of the archived WAL.
    ///   - timeline: the one whose history is followed; nil: the newest in the archive.
    ///   - backup: nil: the newest that ends before the target.
    func plan(_ target: RecoveryTarget?, timeline: Timeline?, backup: String? = nil) async throws -> RecoveryPlan {
        let now = CommandEnvironment.current.now()
        if case .time(let time)? = target, time > now {
            throw CommandFailure(
                "\(TypedTime.local.words(time)) is in the future: it is now "
                    + "\(TypedTime.local.words(WallTime(seconds: now.seconds))). Check the date and the time zone")
        }
        var plan = RecoveryPlan(target, timeline: timeline, backup: backup)
        var followed = timeline
        var formerTimelines = [Timeline]()
        switch kind {
        case .archive(let site):
            var identifier = try await host.liveControl()?.systemIdentifier
            if identifier == nil { identifier = try await site.backup(backup).systemIdentifier }
            let cluster = identifier ?? ""
            let content = try await site.archive.content(of: identifier, on: timeline)
            try await WALSearch.with(content.segments, layout, run: runReading, fetch: Self.fetching(site, cluster)) {
                try await ArchivePlanner(content: content, search: $0).complete(&plan)
            }
            formerTimelines = Array(content.formerTimelines.keys)
            followed = followed ?? content.timeline
        case .tool(let name, let tool):
            let order = try order(plan)
            try tool.check(order)
            let live = [layout.dataDirectory + "/base"] + order.liveTablespaces
            let size = await blocking { live.reduce(0) { $0 + Files.diskUsage($1) } }
            plan.lines = ["\(name) chooses the backup, so only the replay will show whether the WAL reaches the target"]
            if size > 0 {
                plan.dataBytes = size
                plan.lines.append("the live data has \(FreeSpace.size(size))")
            }
        }
        if case .time(let time)? = target, let followed, let history = try await host.history(of: followed) {
            plan.warnings += abandonment(of: time, plan, history, formerTimelines).map { [$0] } ?? []
        }
        return plan
    }

    /// Gets segments for a search, and shows the progress of a long one.
    private static func fetching(_ site: BackupSite, _ cluster: String) -> WALSearch.Fetch {
        let progress = ProgressLines()
        let began = SystemClock.now()
        return { segment, path in
            if SystemClock.now() - began >= .seconds(10) {
                progress.tell(JobProgress(step: "searching the archived WAL for the target"))
            }
            return try await site.archive.copy(segment.name, of: cluster, to: path)
        }
    }

    /// What the operator must know if a time lies in a period that a restore has abandoned.
    private func abandonment(
        of time: WallTime, _ plan: RecoveryPlan, _ history: TimelineAncestry, _ formerTimelines: [Timeline]
    ) -> String? {
        let restore = history.restores.last { restore in
            if case .position(let stop)? = plan.stop, let limit = plan.limit {
                return (stop...max(stop, limit)).contains(restore.fork)
            }
            // Without a search, only the time of the restore is known.
            let own = try? TimelineAncestry.read(dataDirectory: layout.dataDirectory, timeline: restore.timeline)
            return own?.written.map { time.seconds <= $0 } ?? false
        }
        guard let restore else { return nil }
        let former =
            formerTimelines.filter { $0 < restore.timeline }.max() ?? history.owner(ofSegmentEndingAt: restore.fork)
        return
            "The target \(plan.limit == nil ? "may lie" : "lies") in a period that the restore to timeline \(restore.timeline) has abandoned. "
            + "The current history has no commits from that period, so the result is the data as of that restore's target. To "
            + "get those commits, add --timeline \(former), or run `matriarch restore undo`."
    }

    private func order(_ plan: RecoveryPlan) throws -> StagingOrder {
        let live = DataDirectory(layout.dataDirectory)
        var order = StagingOrder(liveDataDirectory: live.path)
        order.target = plan.target
        order.timeline = plan.timeline
        order.backup = plan.backupName
        order.liveTablespaces = try live.outsideLinks().filter { $0.relative != "pg_wal" }.map(\.target)
        return order
    }

    // MARK: - Copying

    /// Does work during which retention spares the plan's backup, and the WAL after it.
    func protecting<Value>(_ plan: RecoveryPlan, _ work: () async throws -> Value) async throws -> Value {
        guard case .archive(let site) = kind, let backup = plan.backup else { return try await work() }
        return try await site.archive.protecting(backup, work)
    }

    /// Copies the backup to a place, and makes it ready for recovery. Returns its `restore_command`.
    func restore(_ plan: RecoveryPlan, to place: TrialPlace) async throws -> String {
        var context = JobContext(settings, layout, directory: place.data)
        let command: String?
        switch kind {
        case .archive(let site):
            guard let backup = plan.backup else { throw BackupSite.noBackup(nil) }
            for location in backup.tablespaces {
                context.outside.tablespaces[location] = try place.tablespace(
                    id: backup.tablespaceIdentifiers[location], location: location)
            }
            try await site.archive.restore(backup, context)
            let fetch = ["wal", "fetch", "-c", Files.resolved(host.file), "--scope", settings.scope]
            command = RecoveryHost.ownCommand(fetch) + " %f %p"
        case .tool(_, let tool):
            var order = try order(plan)
            order.tablespaceDirectory = place.directory + "/restored-tablespaces"
            for directory in [place.data, order.tablespaceDirectory] { try Files.makeDirectory(directory, mode: 0o700) }
            try await tool.stage(order, context)
            try await accept(place, order)
            command = await restoreCommand(of: tool, in: place)
        }
        try await BackupCheck(host: host, plan: plan).require(place.data)
        guard let command else {
            throw CommandFailure(
                "there is no command that gets WAL from the archive: set postgresql.recovery_conf.restore_command")
        }
        // The settings of the member that was backed up, or those that the tool has written for its own kind of recovery.
        for name in ["postgresql.auto.conf", "standby.signal", "postmaster.pid"] {
            try Files.remove("\(place.data)/\(name)")
        }
        try await blocking { try place.screenOwnWAL() }
        return command
    }

    private func restoreCommand(of tool: any StagingMethod, in place: TrialPlace) async -> String? {
        switch tool.recovery {
        case .settings(let settings):
            if let command = settings["restore_command"] { return command }
        case .asWritten:
            // With an empty main file, PostgreSQL reads only postgresql.auto.conf, to which the tools write.
            let arguments = ["-C", "restore_command", "-D", place.data, "-c", "config_file=/dev/null"]
            let written = try? await runProgram(layout.program("postgres"), arguments, limit: .seconds(30)).first
            if let written, !written.isEmpty { return written }
        case .none: break
        }
        return await host.restoreCommand()
    }

    /// Checks what a tool has restored, and moves its tablespaces to their places.
    private func accept(_ place: TrialPlace, _ order: StagingOrder) async throws {
        guard let control = try await ControlFile.load(dataDirectory: place.data)?.data else {
            throw CommandFailure("staging_command has not restored a data directory to \(place.data)")
        }
        if let live = try await host.liveControl(), live.systemIdentifier != control.systemIdentifier {
            throw CommandFailure(
                "staging_command has restored a backup of another cluster: its system identifier is "
                    + "\(control.systemIdentifier), not \(live.systemIdentifier)")
        }
        // PostgreSQL would link the tablespaces in this file to their original locations.
        let map = place.data + "/tablespace_map"
        let mapped = (try Files.readText(map) ?? "").split(separator: "\n").compactMap {
            UInt32($0.prefix { $0 != " " })
        }
        if let id = mapped.first(where: { !Files.exists("\(place.data)/pg_tblspc/\($0)") }) {
            throw CommandFailure("staging_command has not restored the tablespace \(id) below {tablespaces}")
        }
        try Files.remove(map)
        for name in ["pg_wal"] + (try Files.list(place.data + "/pg_tblspc") ?? []).map({ "pg_tblspc/" + $0 }) {
            let link = "\(place.data)/\(name)"
            guard Files.linkTarget(link) != nil else { continue }
            let restored = Files.resolved(link)
            guard name != "pg_wal", restored.hasPrefix(Files.resolved(order.tablespaceDirectory) + "/") else {
                throw CommandFailure(
                    "staging_command has linked \(name) to \(restored), which the running cluster may use: restore pg_wal "
                        + "as a directory, and tablespaces below {tablespaces}")
            }
            // The location of a tablespace that has been dropped since is not known.
            let id = String(name.dropFirst("pg_tblspc/".count))
            let final = try place.tablespace(id: id, location: "\(order.liveDataDirectory).tablespace-\(id)")
            try await runProgram("mv", ["-T", "--", restored, final])
            try Files.link(link, to: final)
        }
        try Files.makeDirectory(place.data + "/pg_wal", mode: 0o700)
        try Files.makeDirectory(place.data + "/pg_wal/archive_status", mode: 0o700)
    }
}
