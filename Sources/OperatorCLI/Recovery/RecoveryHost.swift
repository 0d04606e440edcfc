import AgentConfiguration
import ClusterModel
import ConfigurationTree
import Glibc
import PluginInterfaces
import PostgresControl
import SystemServices

/// The member on whose host a recovery runs: its programs, its live data, and its access to the archive.
struct RecoveryHost: Sendable {
    /// The agent's configuration file.
    let file: String
    let settings: Settings
    let layout: PostgresLayout
    /// Nil if there is no section `wal_archive`.
    let site: BackupSite?

    init(_ file: String) throws {
        self.file = file
        settings = try CommandEnvironment.current.readSettings(file)
        try BackupSite.requireOwner(settings)
        site = settings.tree["wal_archive"]?.isNull == false ? try BackupSite(file) : nil
        var layout = BackupSite.layout(settings)
        let local = settings.postgresql
        layout.rewind = local.authentication.rewind.map { HostLook.login($0, default: layout.superuser.user, local) }
        self.layout = layout
    }

    /// The control data of the live data directory; nil if this host has none.
    func liveControl() async throws -> ControlData? {
        try await ControlFile.load(dataDirectory: layout.dataDirectory)?.data
    }

    /// A setting in the configuration files of the live server; nil if it is empty or unknown, or if there is no live data.
    func liveSetting(_ name: String) async -> String? {
        let local = settings.postgresql
        let directory = local.configDirectory.isEmpty ? layout.dataDirectory : local.configDirectory
        let arguments = [
            "-C", name, "-D", layout.dataDirectory, "-c", "config_file=\(directory)/\(local.configBaseName).conf",
        ]
        let value = try? await runProgram(layout.program("postgres"), arguments, limit: .seconds(30)).first
        return value?.isEmpty == false ? value : nil
    }

    /// The command with which this member gets WAL from the archive.
    func restoreCommand() async -> String? {
        if let command = settings.postgresql.recoveryConf["restore_command"] { return command }
        if let command = settings.postgresql.parameters["restore_command"] { return command }
        return await liveSetting("restore_command").map(RestoreFilter.removed)
    }

    /// The text of a history file in the archive; nil if the archive does not have it.
    func archivedText(_ name: String) async throws -> String? {
        let scratch = try Files.temporaryDirectory("matriarch-history")
        let path = "\(scratch)/\(name)"
        defer {
            unlink(path)
            rmdir(scratch)
        }
        if let site, let identifier = try await liveControl()?.systemIdentifier {
            if try await site.archive.copy(name, of: identifier, to: path) { return try Files.readText(path) }
            return nil
        }
        // A host without data has no directory in which the command could run.
        guard let command = await restoreCommand(), Files.exists(layout.dataDirectory) else { return nil }
        // As in PostgreSQL, a status up to 125 means that the file is not there.
        let line = ArchiveCall.line(command, file: name, path: path, dataDirectory: layout.dataDirectory)
        let script = "(\(line)); [ $? -le 125 ]"
        try await runProgram("/bin/sh", ["-c", script], in: layout.dataDirectory, limit: .seconds(120))
        return try Files.readText(path)
    }

    func archivedHistory(_ timeline: Timeline) async throws -> String? {
        try await archivedText(TimelineAncestry.fileName(timeline))
    }

    /// The history of a timeline, from the archive or from the live data; nil if neither has it.
    func history(of timeline: Timeline) async throws -> TimelineAncestry? {
        if timeline.number > 1, let text = try await archivedHistory(timeline) {
            return TimelineAncestry(timeline: timeline, text: text)
        }
        return try TimelineAncestry.read(dataDirectory: layout.dataDirectory, timeline: timeline)?.ancestry
    }

    /// The highest timeline that the archive has, and at least the given one.
    func highestTimeline(from known: Timeline) async throws -> Timeline {
        var highest = max(known, try await site?.archive.content(of: liveControl()?.systemIdentifier).timeline ?? known)
        // Not every archive can be listed, so also search upwards as PostgreSQL does.
        while highest.next.isPossible(after: known), try await archivedHistory(highest.next) != nil {
            highest = highest.next
        }
        return highest
    }

    /// The beginning of a `restore_command` that calls this program.
    static func ownCommand(_ words: [String]) -> String {
        ([Files.linkTarget("/proc/self/exe") ?? "matriarch"] + words)
            .map { ArchiveCommandLine.quoted($0).replacing("%", with: "%%") }.joined(separator: " ")
    }
}
