import AgentConfiguration
package import ArgumentParser
import ClusterModel
import ClusterReports
import ConfigurationTree
import Glibc
import HighAvailability
import PluginInterfaces
import PostgresControl

/// `matriarch backup`: base backups in the WAL archive.
package struct BackupCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "backup",
        abstract: "Make, list, check and remove base backups in the WAL archive.",
        discussion: """
            The section `wal_archive` of the configuration file specifies the archive. Each backup is a compressed tar file \
            or an ordinary data directory in the archive. A backup and the WAL after it allow point-in-time recovery (PITR) \
            into a new cluster (bootstrap.method: wal_archive).

            To have backups made by the members themselves, every night at three o'clock (UTC):

              matriarch edit-config -c FILE -s backup.schedule='0 3 * * *' -s backup.keep=7
            """,
        subcommands: [
            BackupCreateCommand.self, BackupListCommand.self, BackupVerifyCommand.self, BackupExpireCommand.self,
            BackupRehearseCommand.self,
        ])

    package init() {}
}

/// `--keep` and `--keep-for`.
struct RetentionOptions: ParsableArguments {
    @Option(help: ArgumentHelp("Keep this many of the newest backups.", valueName: "number")) var keep: Int?

    @Option(
        name: .customLong("keep-for"),
        help: ArgumentHelp(
            "Keep what point-in-time recovery needs to reach this far back, for example 14d.", valueName: "time"))
    var keepFor: String?

    func validate() throws {
        if let keep, keep < 1 { throw ValidationError("--keep: 1 or more") }
        if let keepFor, (ValueText.duration(keepFor) ?? .zero) <= .zero {
            throw ValidationError("--keep-for: a time such as 14d or 36h")
        }
    }

    /// Nil if there is no option.
    var retention: BackupRetention? {
        keep == nil && keepFor == nil
            ? nil : BackupRetention(count: keep, age: keepFor.flatMap { ValueText.duration($0) })
    }
}

/// `matriarch backup create`.
struct BackupCreateCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "create", _superCommandName: "matriarch backup",
        abstract: "Make a base backup, from a standby if there is one.",
        discussion: """
            Copies a member with pg_basebackup into the archive and checks the copy against its manifest. Run it as \
            PostgreSQL's own user, on a host that can access the archive.

            Example: sudo -u postgres matriarch backup create -c /etc/matriarch/pg1.yml --keep 7
            """)

    @OptionGroup var file: AgentFileOptions

    @Option(help: ArgumentHelp("The member to copy. Default: a standby, else the leader.", valueName: "name"))
    var member: String?

    @Flag(help: "Copy only what has changed since the newest backup (PostgreSQL 17 and later, summarize_wal = on).")
    var incremental = false

    @Flag(name: .customLong("no-verify"), help: "Do not check the copy.") var isUnchecked = false

    @Flag(name: .customLong("no-compress"), help: "Make a data directory, unless the archive is encrypted.")
    var isUncompressed = false

    @OptionGroup(title: "Then remove old backups") var retention: RetentionOptions

    func run() async throws {
        try await interruptible { try await make() }
    }

    private func make() async throws {
        let terminal = CommandEnvironment.current
        let site = try BackupSite(try file.path(), writes: true)
        let report = try await site.report()
        let member = try source(report)
        guard let host = member.host else { throw CommandFailure("\(member.name) has not published its address") }
        // Beside the agent's own one, with the same content.
        let passfile = site.settings.stateDirectory + "/backup.pgpass"
        if !Files.exists(site.settings.stateDirectory) {
            try Files.makeDirectory(site.settings.stateDirectory, mode: 0o700)
        }
        try Passfile.write(passfile, Passfile.entries(site.layout))
        let endpoint = ServerEndpoint(host: host, port: member.port ?? 5432)
        // A standby that is copied must not count as a synchronous one.
        let target = ConnectionTarget(
            endpoint: endpoint, login: site.layout.replication, applicationName: "matriarch backup")
        let server = RemoteServer(endpoint: endpoint, layout: site.layout)
        let facts = try await server.inspect(within: .seconds(15))
        var order = BackupOrder(systemIdentifier: facts.systemIdentifier)
        order.isIncremental = incremental
        order.isChecked = !isUnchecked
        order.version = facts.majorVersion
        if !isUncompressed, !incremental { order.mayCompress = try await Self.mayCompress(server, facts, report) }
        order.dataDirectory = site.layout.dataDirectory
        if incremental, let version = facts.serverVersion, Self.combinesStaleData(version) {
            terminal.complain(
                "warning: PostgreSQL \(version / 10_000).\(version % 10_000) can restore stale data from incremental "
                    + "backups: update to the latest minor release, and then make a full backup")
        }
        var size = await server.size(within: .seconds(60))
        // Any replication role can get the size this way.
        if size == nil { size = try await server.beginBackup(isFast: true, within: .seconds(3600)) }
        order.tablespaces = (size?.tablespaces.keys).map { $0.sorted() } ?? []
        order.bytes = size?.total
        if incremental, !member.isLeader, let leader = report.leader, let host = leader.host {
            try await RemoteServer(
                endpoint: ServerEndpoint(host: host, port: leader.port ?? 5432), layout: site.layout
            )
            .checkpoint(replayedBy: server, within: .seconds(3600))
        }
        let began = SystemClock.now()
        var context = site.context(
            upstream: target.backupSource(
                name: member.name, passfile: passfile, isLeader: member.isLeader, majorVersion: facts.majorVersion))
        if incremental { context.foreignTimeline = try await site.ownContent().foreign }
        context.watchUpstreamRoom = { [file = site.file] hasOtherWay in
            await SourceRoom(hasOtherWay: hasOtherWay).watch(member, file: file)
        }
        let backup = try await site.archive.makeBackup(order, context)
        let time = max(1, (SystemClock.now() - began).components.seconds)
        terminal.writeLine(
            "the backup \(backup.name) of \(member.name) is complete: \(FreeSpace.size(backup.bytes)) in \(time) s"
                + (backup.storedBytes.map { ", compressed to \(FreeSpace.size($0))" } ?? "")
                + (isUnchecked ? "" : ", checked"))
        if let retention = retention.retention { try await site.expire(retention, reason: nil) }
    }

    /// Not if the server prepares for incremental backups, which need a directory as their base.
    private static func mayCompress(_ server: RemoteServer, _ facts: RemoteServer.Facts, _ report: ClusterReport)
        async throws -> Bool
    {
        guard report.readsCompressedBackups else { return false }
        if let version = facts.majorVersion, version < 17 { return true }
        return try await server.setting("summarize_wal", within: .seconds(15)) == "off"
    }

    /// The minor releases before 17.12 and 18.6.
    private static func combinesStaleData(_ version: Int) -> Bool {
        (170_000..<170_012).contains(version) || (180_000..<180_006).contains(version)
    }

    /// The member to copy.
    private func source(_ report: ClusterReport) throws -> ClusterReport.Member {
        if let member {
            guard let found = report.member(member) else { throw report.unknown(member) }
            return found
        }
        let able = report.members.compactMap { member in
            BackupSource.rank(role: member.role.rawValue, state: member.state).map { (rank: $0, member: member) }
        }
        guard let best = able.min(by: { ($0.rank, $0.member.name) < ($1.rank, $1.member.name) }) else {
            throw CommandFailure("no member is running that could be copied: see matriarch list")
        }
        return best.member
    }
}

extension ClusterReport {
    /// Whether every member is known to run a release after 0.5.0. The default mode came with the same release.
    var readsCompressedBackups: Bool {
        !members.isEmpty && missingMembers.isEmpty && members.allSatisfy(\.key.knowsDefaultMode)
    }
}

/// `matriarch backup list`.
struct BackupListCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", _superCommandName: "matriarch backup",
        abstract: "Show the backups, and what WAL is missing.")

    @OptionGroup var file: AgentFileOptions

    @Option(name: .shortAndLong, help: "Output format: table, json, yaml or tsv.") var format = OutputFormat.table

    func run() async throws {
        let terminal = CommandEnvironment.current
        let site = try BackupSite(try file.path())
        let content = try await site.content()
        let isTable = format.isTable
        let showsCluster = Set(content.backups.map(\.systemIdentifier)).count > 1
        func size(_ bytes: UInt64?) -> JSONValue {
            bytes.map { isTable ? .string(FreeSpace.size($0)) : .integer(Int64(clamping: $0)) } ?? .null
        }
        var columns: [(Listing.Column, (BaseBackup) -> JSONValue)] = [
            (.init(name: "backup", title: "Backup"), { .string($0.name) }),
            (.init(name: "member", title: "Member"), { .string($0.member) }),
            (
                .init(name: "state", title: "State"),
                { .string(state($0)) }
            ),
            (
                .init(name: "finished", title: "Recovers from (UTC)"),
                { backup in
                    guard let time = backup.finishedAt else { return .null }
                    return .string(
                        isTable
                            ? time.iso8601(fractionDigits: 0, separator: " ", zone: "")
                            : time.iso8601(fractionDigits: 0, zone: "Z"))
                }
            ),
            (
                .init(name: "bytes", title: "Size", alignment: .right),
                { size($0.isComplete ? $0.bytes : nil) }
            ),
            (
                .init(name: "timeline", title: "TL", alignment: .right),
                { $0.isComplete ? .integer(Int64($0.timeline.number)) : .null }
            ),
            (
                .init(name: "end_lsn", title: "LSN", alignment: .right),
                { $0.isComplete ? .string($0.end.description) : .null }
            ),
            (.init(name: "base", title: "Adds to"), { $0.base.map(JSONValue.string) ?? .null }),
        ]
        if showsCluster {
            columns.insert((.init(name: "system_identifier", title: "System"), { .string($0.systemIdentifier) }), at: 0)
        }
        if !content.backups.contains(where: { $0.base != nil }), isTable { columns.removeLast() }
        if !isTable || content.backups.contains(where: { $0.storedBytes != nil }) {
            let column = Listing.Column(name: "compressed_bytes", title: "Compressed", alignment: .right)
            // Scripts count on the places of the other columns.
            let place = isTable ? columns.firstIndex { $0.0.name == "timeline" } : nil
            columns.insert((column, { size($0.storedBytes) }), at: place ?? columns.endIndex)
        }
        let listing = Listing(
            heading: "Backups of \(site.settings.scope)", columns: columns.map(\.0),
            rows: content.backups.map { backup in columns.map { $0.1(backup) } })
        terminal.write(listing.text(format, width: terminal.width()))
        guard isTable else { return }
        if let newest = content.newest { terminal.writeLine(" Newest WAL: \(newest)") }
        for (timeline, fork) in content.formerTimelines.sorted(by: { $0.key < $1.key }) {
            terminal.writeLine(
                " Former history: timeline \(timeline) has WAL after \(fork) that the cluster has left (--timeline \(timeline))"
            )
        }
        if let first = content.missing.first {
            terminal.writeLine(
                " Missing WAL: \(content.missing.count) files from \(first) on. Recovery from the newest backup ends there: make a new backup"
            )
        }
        if !content.listsWAL {
            terminal.writeLine(
                " Missing WAL cannot be detected, because push_command and fetch_command manage the archive")
        }
    }
}

private func state(_ backup: BaseBackup) -> String {
    if backup.isUnreadable { return "unreadable" }
    if backup.isComplete { return backup.isLeftBehind ? "on an earlier timeline" : "complete" }
    return backup.isRunning ? "running" : "failed"
}

/// `matriarch backup verify`.
struct BackupVerifyCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify", _superCommandName: "matriarch backup",
        abstract: "Check all files of a backup against its manifest.")

    @OptionGroup var file: AgentFileOptions

    @Argument(help: ArgumentHelp("The backup. Default: the newest.", valueName: "backup")) var name: String?

    func run() async throws {
        let path = try file.path()
        let name = name
        try await interruptible {
            let site = try BackupSite(path)
            let backup = try await site.backup(name)
            try await site.archive.verify(backup, site.context())
            CommandEnvironment.current.writeLine("the backup \(backup.name) has no errors")
        }
    }
}

/// `matriarch backup expire`.
struct BackupExpireCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "expire", _superCommandName: "matriarch backup",
        abstract: "Remove old backups, and the WAL that no backup needs.",
        discussion: """
            Without options, the command uses `backup.keep` and `backup.keep_for` from the dynamic configuration. It \
            always keeps the newest backup, and every backup that a kept backup depends on. If a removal was \
            interrupted, the command completes it.
            """)

    @OptionGroup var file: AgentFileOptions

    @OptionGroup var retention: RetentionOptions

    @Flag(name: .customLong("dry-run"), help: "Only show what would be removed.") var isDry = false

    @Flag(help: "Do not ask for confirmation.") var force = false

    @Option(help: ConnectionOptions.reasonHelp) var reason: String?

    func run() async throws {
        let terminal = CommandEnvironment.current
        let path = try file.path()
        let site = try BackupSite(path, writes: !isDry)
        var rules = retention.retention
        if rules == nil {
            let document = try await ClusterAccess.with(try ConnectionOptions.parse(["-c", path])) { access in
                try await access.dynamicConfiguration(try await access.report())
            }
            let plan = DynamicSettings.decode(.object(document), source: "the dynamic configuration").settings?.backups
            if plan?.keep != nil || plan?.keepFor != nil {
                rules = BackupRetention(count: plan?.keep, age: plan?.keepFor)
            }
        }
        guard let rules else {
            throw CommandFailure(
                "specify what to keep: --keep, --keep-for, or backup.keep in the dynamic configuration", status: 2)
        }
        let all = try await site.content().backups
        let old = Dictionary(grouping: all, by: \.systemIdentifier).values.flatMap {
            rules.expired($0, at: SystemClock.wallTime())
        }
        for backup in all where backup.isInUse {
            terminal.writeLine("a recovery is reading \(backup.name), so it stays")
        }
        if old.isEmpty {
            terminal.writeLine("all \(all.count) backups stay")
        } else {
            terminal.writeLine(
                "these backups are not needed any more: \(old.map(\.name).sorted().joined(separator: ", "))")
        }
        var count = 0
        for backups in Dictionary(grouping: all, by: \.systemIdentifier).values
        where !backups.contains(where: old.contains) {
            count += try await site.removeUnneededWAL(of: backups, isDry: true)
        }
        if count > 0 { terminal.writeLine("no backup needs \(count) of the WAL files") }
        if old.isEmpty, count == 0 { return }
        let question = old.isEmpty ? "Remove those WAL files?" : "Remove them, and the WAL that no other backup needs?"
        if isDry { return }
        if !force { try Prompt.confirm(question) }
        try await site.expire(rules, only: Set(old.map(\.name)), reason: reason)
    }
}
