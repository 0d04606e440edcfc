package import ClusterModel
package import PluginInterfaces
import Synchronization

/// The progress that pg_rewind reports.
package final class RewindOutput: Sendable {
    private let isCopying = Mutex(false)

    package init() {}

    /// Whether pg_rewind may have changed the data. Before that it only reads.
    package var hasBegunToCopy: Bool { isCopying.withLock { $0 } }

    /// Whether a line says that there is no connection to the source, or no longer.
    package static func showsLostSource(_ line: String) -> Bool {
        [
            "connection to server", "could not connect to server", "server closed the connection",
            "terminating connection",
            "no connection to the server", "could not receive data from server", "could not send data to server",
            "SSL SYSCALL error", "SSL connection has been closed", "SSL error: unexpected eof",
        ].contains { line.contains($0) }
    }

    /// Takes a line. Returns how many bytes are copied, if that is all it says: `  512/1024 kB (50%) copied`.
    package func take(_ line: String) -> (done: Int64, total: Int64)? {
        if line.contains("need to copy") { isCopying.withLock { $0 = true } }
        guard line.hasSuffix("%) copied"), let end = line.firstRange(of: " kB (") else { return nil }
        let sizes = line[..<end.lowerBound].split(separator: "/").map { $0.filter { $0 != " " } }
        guard sizes.count == 2, let done = Int64(sizes[0]), let total = Int64(sizes[1]), done >= 0, total >= 0,
            max(done, total) < .max / 1024
        else { return nil }
        return (done * 1024, total * 1024)
    }
}

/// Creates the `pg_rewind` command, after checking its requirements.
package enum RewindCommand {
    /// Why pg_rewind cannot work here; nil if it can.
    package static func obstacle(_ layout: PostgresLayout, control: ControlData) -> String? {
        if !layout.usePgRewind { return "postgresql.use_pg_rewind is off" }
        if !control.hasChecksums, !control.walLogHints {
            return "neither data checksums nor wal_log_hints are enabled"
        }
        if control.state == .unrecognized { return "the state in the control file is unknown" }
        if layout.programPath("pg_rewind") == nil { return "\(layout.program("pg_rewind")) does not exist" }
        return nil
    }

    /// Why pg_rewind should not be run on this data; nil if it can be. Blocks.
    ///
    /// - Parameter source: the history of the server to which the data is to be rewound.
    package static func obstacle(
        in directory: DataDirectory, control: ControlData, source: TimelineAncestry
    ) throws(PostgresError) -> String? {
        if let kept = try RestorePlace(dataDirectory: directory.path).setsInsideLiveData().first {
            return "pg_rewind would remove \(kept), which belongs to a restore"
        }
        let own = try TimelineAncestry.read(dataDirectory: directory.path, of: control)
        if let fork = own.fork(from: source), let claimed = own.claimedFork(from: source), fork < claimed {
            return "the timelines fork at \(fork), but pg_rewind would only undo the changes after \(claimed)"
        }
        // The state machine knows only the restore that is in force, and not one that was revoked or made in another cluster.
        guard Set(own.restores.map(\.timeline)) != Set(source.restores.map(\.timeline)), own.fork(from: source) != nil
        else { return nil }
        return "an in-place restore lies between this data and the leader's"
    }

    /// Whether the agent must first recover a crashed data directory itself (`ServerCommand.crashRecovery`).
    package static func needsOwnRecovery(control: ControlData) -> Bool {
        control.state != .shutDown && control.state != .shutDownInRecovery
    }

    /// Whether pg_rewind can fetch missing WAL with `restore_command`, which must be in the configuration that it
    /// finds. Before version 15 this is only the one in the data directory.
    package static func canRestoreWAL(_ layout: PostgresLayout, majorVersion: Int, restoreCommand: String?) -> Bool {
        guard let restoreCommand, !restoreCommand.isEmpty else { return false }
        if majorVersion >= 15 { return true }
        return layout.configDirectory == layout.dataDirectory && layout.configBaseName == "postgresql"
    }

    /// The command. Passwords come from the layout's password file. There is no deadline, because an interrupted
    /// rewind leaves unusable data; the caller may set one.
    ///
    /// - Parameter requiresWritableSource: pg_rewind fails if the source has meanwhile become a standby.
    package static func build(
        _ layout: PostgresLayout, source: ServerEndpoint, requiresWritableSource: Bool = false, majorVersion: Int,
        restoreCommand: String?, extraOptions: [String] = []
    ) -> PluginCommand {
        var target = ConnectionTarget(
            endpoint: source, database: layout.database, login: layout.rewindLogin,
            applicationName: "Matriarch \(layout.memberName) rewind")
        if requiresWritableSource { target.login.options.append(.writableServer) }
        var arguments = [
            "-D", layout.dataDirectory, "--source-server",
            target.connectionString(passfile: layout.rewindLogin.password == nil ? nil : layout.passfile),
            "--progress",
        ]
        if canRestoreWAL(layout, majorVersion: majorVersion, restoreCommand: restoreCommand) {
            arguments.append("--restore-target-wal")
        }
        if majorVersion >= 15 { arguments.append("--config-file=\(layout.mainConfigFile)") }
        return PluginCommand(
            layout.program("pg_rewind"), arguments + extraOptions,
            environment: [
                "PGPASSFILE": layout.passfile, "LC_ALL": "C",
                "PGOPTIONS": SessionDefaults.programOptions(majorVersion: majorVersion),
            ].merging(ArchiveCall.environment) { own, _ in own })
    }
}

extension RewindCommand {
    /// Prepares for another run after an interruption. pg_rewind creates each file empty before it fetches the contents, and
    /// `PG_VERSION` is the one file that it never replaces. Blocks.
    package static func removeEmptyVersionFiles(dataDirectory: String) throws(PostgresError) {
        func entries(of directories: [String]) throws(PostgresError) -> [String] {
            var paths: [String] = []
            for directory in directories where Files.facts(directory)?.isDirectory == true {
                paths += try Files.list(directory)?.map { "\(directory)/\($0)" } ?? []
            }
            return paths
        }
        let tablespaces = try entries(of: entries(of: [dataDirectory + "/pg_tblspc"]))
        for database in try entries(of: [dataDirectory + "/base"] + tablespaces) {
            let file = database + "/PG_VERSION"
            if Files.facts(file)?.size == 0 { _ = try Files.remove(file) }
        }
    }
}
