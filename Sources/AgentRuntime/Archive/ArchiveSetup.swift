import AgentConfiguration
import ChildProcesses
import ClusterModel
import ConfigurationTree
import LeaseGuard
import PluginInterfaces
import PostgresControl

/// The section `wal_archive`, and the commands with which PostgreSQL uses the archive.
struct ArchiveSetup: Sendable {
    /// The name of its bootstrap and replica creation methods.
    static let method = "wal_archive"

    let section: ConfigurationNode
    let factory: any WALArchiveFactory
    let scope: String
    private let file: String

    /// Nil if there is no section, or no file that could tell the commands of it.
    init?(_ setup: AgentSetup) {
        guard let section = setup.settings.tree["wal_archive"], !section.isNull, let factory = setup.registry.archive,
            let file = setup.configurationPath
        else { return nil }
        self.section = section
        self.factory = factory
        self.file = file
        scope = setup.settings.scope
    }

    /// A command for PostgreSQL, which replaces `%f` and `%p`. The cluster's name may come from the environment, which
    /// PostgreSQL does not have.
    private func command(_ words: [String], scope: String?) -> String {
        (([GuardClient.ownExecutable] + words + ["-c", file]) + (scope.map { ["--scope", $0] } ?? []))
            .map { ArchiveCommandLine.quoted($0).replacing("%", with: "%%") }.joined(separator: " ")
    }

    /// The beginning of a `restore_command` that lets recovery fail if the archive cannot be read.
    var strictFetchCommand: String { command(["wal", "fetch"], scope: nil) }
    var pushCommand: String { command(["wal", "push"], scope: scope) + " %p" }
    var restoreCommand: String { command(["wal", "fetch", "--standby"], scope: scope) + " %f %p" }

    func archive() throws(ConfigurationComplaints) -> any WALArchive {
        try factory.makeArchive(section, scope: scope) { command, onLine in
            await ChildProcess.run(command, onLine: { _, line in onLine?(line) })
        }
    }

    /// Has PostgreSQL use the archive, unless the configuration says how it archives.
    func complete(_ layout: inout PostgresLayout, isStandbyCluster: Bool) {
        let byRole = [layout.asPrimary, layout.asReplica, layout.asStandbyLeader].compactMap(\.self).flatMap(
            \.parameters)
        func isGiven(_ names: String...) -> Bool {
            (layout.parameters + layout.controlledParameters + layout.recoveryConf + byRole).contains {
                names.contains($0.name.lowercased())
            }
        }
        // Otherwise the last commits of a cluster with few writes could stay unarchived for days. Like all defaults, it
        // is written before the site's own settings, which override it.
        layout.defaults = [ServerSetting("archive_timeout", "300s"), ServerSetting("archive_mode", "on")]
        if !isGiven("archive_command", "archive_library") {
            layout.defaults.append(ServerSetting("archive_command", pushCommand))
        }
        // A standby cluster's WAL is in the archive of the cluster that it follows.
        if !isStandbyCluster, !isGiven("restore_command") {
            layout.defaults.append(ServerSetting("restore_command", restoreCommand))
        }
    }
}
