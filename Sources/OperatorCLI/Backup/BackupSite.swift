import AgentConfiguration
import ArgumentParser
import ChildProcesses
import ClusterModel
import ClusterReports
import ConfigurationTree
import Glibc
import HighAvailability
import Logging
import PluginInterfaces
import PostgresControl
import Synchronization
import SystemServices

/// The archive and the cluster, as the commands below `matriarch backup` use them.
struct BackupSite: Sendable {
    let settings: Settings
    let layout: PostgresLayout
    let archive: any WALArchive
    /// The agent's configuration file, with which the cluster is asked for its timeline.
    let file: String

    /// - Parameters:
    ///   - file: of an agent.
    ///   - writes: whether the command writes to the archive or starts PostgreSQL.
    init(_ file: String, writes: Bool = false) throws {
        let environment = CommandEnvironment.current
        let settings = try environment.readSettings(file)
        if writes { try Self.requireOwner(settings) }
        guard let section = settings.tree["wal_archive"], !section.isNull else {
            throw CommandFailure(
                "\(file) has no section wal_archive, which specifies where backups are kept. If backup.command or "
                    + "backup.jobs runs another tool, `matriarch doctor` reports its last runs")
        }
        guard let factory = environment.archive else {
            throw CommandFailure("this program was built without an archive plugin")
        }
        try self.init(file, settings, section, factory)
    }

    /// - Parameter section: `wal_archive`.
    init(_ file: String, _ settings: Settings, _ section: ConfigurationNode, _ factory: any WALArchiveFactory) throws {
        self.file = file
        self.settings = settings
        layout = Self.layout(settings)
        archive = try factory.makeArchive(section, scope: settings.scope) { command, onLine in
            await ChildProcess.run(command, onLine: { _, line in onLine?(line) })
        }
    }

    /// Throws unless the command runs as the owner of the data. The members could not use what another account writes.
    static func requireOwner(_ settings: Settings) throws {
        let owner = Files.facts(settings.postgresql.dataDirectory)?.owner
        if let wanted = owner ?? (geteuid() == 0 ? UInt32.max : nil), wanted != geteuid() {
            throw CommandFailure("run this command as the user that owns PostgreSQL's data (sudo -u postgres)")
        }
    }

    /// The member's layout, with the places of PostgreSQL's programs.
    static func layout(_ settings: Settings) -> PostgresLayout {
        var layout = HostLook.layout(settings)
        layout.binDirectory = settings.postgresql.binDirectory
        layout.binaryNames = Dictionary(
            uniqueKeysWithValues: settings.postgresql.binaryNames.map { ($0.key.rawValue, $0.value) })
        return layout
    }

    /// - Parameter directory: where a restored backup goes.
    func context(_ directory: String = "", upstream: Upstream? = nil) -> JobContext {
        JobContext(settings, layout, directory: directory, upstream: upstream)
    }

    /// The backups of this cluster, or, if its data is not on this host, of all clusters with its name.
    func content() async throws -> ArchiveContent { try await ownContent().content }

    /// The same, and the timeline after the cluster's latest if the archive has that or a later one.
    func ownContent() async throws -> (content: ArchiveContent, foreign: Timeline?) {
        let control = try await ControlFile.load(dataDirectory: layout.dataDirectory)?.data
        let all = try await archive.content(of: control?.systemIdentifier)
        guard let own = await Self.clusterTimeline(file, control, below: all.timeline) else { return (all, nil) }
        return (try await archive.content(of: control?.systemIdentifier, on: own), own.next)
    }

    /// The cluster's timeline, if the archive's newest is a later one, which a copy of the data has left there.
    ///
    /// - Parameter control: of this member's data.
    static func clusterTimeline(_ file: String, _ control: ControlData?, below newest: Timeline?) async -> Timeline? {
        let local = control.map { max($0.timeline, $0.minimumRecoveryTimeline) } ?? Timeline(1)
        guard let newest, newest > local,
            let report = try? await ClusterAccess.with(
                ConnectionOptions.parse(["-c", file]), { try await $0.report() }),
            let own = report.leader?.key.timeline ?? report.members.compactMap(\.key.timeline).max(), own < newest
        else { return nil }
        CommandEnvironment.current.complain(
            "warning: ignoring timeline \(newest) in the archive, because the cluster is on timeline \(own)")
        return own
    }

    /// The complete backup with this name; nil: the newest.
    func backup(_ name: String?) async throws -> BaseBackup {
        let complete = try await content().backups.filter(\.isComplete)
        guard let found = name.map({ name in complete.last { $0.name == name } }) ?? complete.newest else {
            throw Self.noBackup(name)
        }
        return found
    }

    static func noBackup(_ name: String?) -> CommandFailure {
        CommandFailure(
            name.map { "there is no complete backup \($0): see matriarch backup list" }
                ?? "there is no complete backup yet: make one with matriarch backup create")
    }

    /// Removes the backups that the rules do not keep and the WAL that no backup needs, and has a member record that.
    ///
    /// - Parameter confirmed: the backups that the operator was shown. Others may have expired since, and stay.
    func expire(_ retention: BackupRetention, only confirmed: Set<String>? = nil, reason: String?) async throws {
        for (_, backups) in Dictionary(grouping: try await content().backups, by: \.systemIdentifier) {
            var backups = backups
            // This way, their bases stay too.
            for index in backups.indices where confirmed?.contains(backups[index].name) == false {
                backups[index].isInUse = true
            }
            let old = retention.expired(backups, at: SystemClock.wallTime())
            var expired = ExpiredBackups(names: old.map(\.name).sorted(), walFiles: nil)
            do {
                expired.walFiles =
                    try await old.isEmpty
                    ? removeUnneededWAL(of: backups, isDry: false) : archive.remove(old, context())
            } catch {
                await Self.record(expired, file: file, reason: reason)
                throw error
            }
            for backup in old { CommandEnvironment.current.writeLine("removed the backup \(backup.name)") }
            if let files = expired.walFiles, files > 0 {
                CommandEnvironment.current.writeLine("removed \(files) WAL files that no backup needs")
            }
            await Self.record(expired, file: file, reason: reason)
        }
    }

    /// Removes or counts the WAL from before the oldest of a cluster's backups, none of which expires.
    ///
    /// After the first backup, that is all WAL up to a moment ago, which a standby may still have to restore. It stays then, but
    /// only until a backup expires, so that no standby can make the archive grow without a bound.
    func removeUnneededWAL(of backups: [BaseBackup], isDry: Bool) async throws -> Int {
        guard let oldest = backups.filter(\.isComplete).min(by: { $0.start < $1.start }) else { return 0 }
        let report = try? await report()
        if let reason = report.map({ $0.reasonToKeepWAL(before: oldest) }) ?? "the members' positions are not known" {
            CommandEnvironment.current.writeLine("no WAL is removed, because \(reason)")
            return 0
        }
        return try await archive.removeUnneededWAL(of: oldest.systemIdentifier, isDry: isDry, context())
    }

    func report() async throws -> ClusterReport {
        try await ClusterAccess.with(ConnectionOptions.parse(["-c", file])) { try await $0.report() }
    }

    /// Tells the first member that accepts it. A failure is only a warning: old backups must go even if the cluster is down.
    static func record(_ expired: ExpiredBackups, file: String, reason: String?) async {
        if expired.isEmpty { return }
        let environment = CommandEnvironment.current
        let reason = reason ?? environment.nonEmptyVariable("MATRIARCH_SCHEDULED").map { _ in "scheduled job" }
        do {
            let options = try ConnectionOptions.parse(["-c", file] + (reason.map { ["--reason=\($0)"] } ?? []))
            try await ClusterAccess.with(options) { access in
                var failures: [String] = []
                for member in try await access.report(mayBeOutdated: true).leaderFirst {
                    guard let base = member.base else { continue }
                    switch await access.api.call(
                        "POST", base: base, path: "/" + ExpiredBackups.segment, body: expired.body,
                        within: ClusterAccess.patience)
                    {
                    case .answer(let answer) where answer.status == 200: return
                    case .answer(let answer) where answer.status == 501:
                        failures.append("\(member.name) runs Patroni or an older release")
                    case .answer(let answer): failures.append("\(member.name): \(answer.refusal)")
                    case .unreachable(let why): failures.append("\(member.name): \(why)")
                    }
                }
                throw CommandFailure(failures.isEmpty ? "none is running" : failures.joined(separator: "; "))
            }
        } catch {
            environment.complain("warning: no member has recorded the removal for `matriarch explain`: \(error)")
        }
    }
}

extension ClusterReport {
    /// Nil if every standby is known to have replayed up to the start of the backup.
    func reasonToKeepWAL(before backup: BaseBackup) -> String? {
        guard systemIdentifier ?? backup.systemIdentifier == backup.systemIdentifier else { return nil }
        guard !members.isEmpty, missingMembers.isEmpty else { return "not all members are running" }
        return members.first { member in
            let position = (member.replayed.text ?? member.position.text).flatMap { LSN(text: $0) }
            return !member.isLeader && position ?? .zero < backup.start
        }.map { "\($0.name) has not replayed up to the backup \(backup.name) yet" }
    }
}

extension JobContext {
    /// The context for a plugin that an operator's command runs. It reports on the terminal.
    init(_ settings: Settings, _ layout: PostgresLayout, directory: String, upstream: Upstream? = nil) {
        let progress = ProgressLines()
        self.init(
            scope: settings.scope, memberName: settings.name, dataDirectory: directory,
            binary: { layout.program($0) }, upstream: upstream, superuser: layout.superuser.user,
            superuserPasswordFile: nil,
            run: { command, onLine in await ChildProcess.run(command, onLine: { _, line in onLine?(line) }) },
            progress: { progress.tell($0) }, logger: Logger(label: "matriarch.backup") { _ in TerminalLog() })
    }
}

/// Prints how far a job is: each step, and now and then a percentage.
final class ProgressLines: Sendable {
    private let last = Mutex<(step: String, at: Instant)>(("", .distantPast))

    func tell(_ progress: JobProgress) {
        let now = SystemClock.now()
        let isDue = last.withLock { last in
            guard progress.step != last.step || now - last.at >= .seconds(10) else { return false }
            last = (progress.step, now)
            return true
        }
        guard isDue else { return }
        var text = progress.step
        if let done = progress.doneBytes {
            text += ": \(FreeSpace.size(done))"
            if let total = progress.totalBytes, total > 0 {
                text += " of \(FreeSpace.size(total)), \(Int(min(100, Double(done) / Double(total) * 100))) %"
            }
        }
        CommandEnvironment.current.writeLine(text)
    }
}

/// Shows warnings and errors to the operator.
private struct TerminalLog: LogHandler {
    var logLevel = Logger.Level.warning
    var metadata: Logger.Metadata = [:]

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) { CommandEnvironment.current.complain("\(event.level): \(event.message)") }
}
