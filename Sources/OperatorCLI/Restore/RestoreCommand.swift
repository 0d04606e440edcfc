import ArgumentParser

/// `matriarch restore`: point-in-time recovery in place.
struct RestoreCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract: "Restore the running cluster to an earlier time (PITR in place), or undo a restore.",
        discussion: """
            Run these commands on a member's host, as PostgreSQL's user. For the options of a restore, see \
            `matriarch restore start --help`.

            Examples:
              sudo -u postgres matriarch restore -c /etc/matriarch/pg1.yml --to '2026-01-31 10:00:00+01'
              sudo -u postgres matriarch restore undo -c /etc/matriarch/pg1.yml
            """,
        subcommands: [
            RestoreStartCommand.self, RestoreUndoCommand.self, RestoreStatusCommand.self, RestoreCancelCommand.self,
        ], defaultSubcommand: RestoreStartCommand.self)

    fileprivate static let exitStatuses = """
        Exit status: 0 success; 1 refused, declined or failed, and the cluster's data is unchanged; 2 wrong \
        arguments; 3 the cut-over was requested, but is not known to be complete; 130 interrupted.
        """
}

/// The options that a restore and its undo share.
struct RestoreOptions: ParsableArguments {
    @Flag(name: [.customShort("n"), .customLong("dry-run")], help: "Only run the checks and show the plan.")
    var isDryRun = false

    @Flag(help: "Do not ask for confirmation.") var force = false

    @Option(help: ArgumentHelp("How long to wait for the cut-over and the standbys, in seconds.", valueName: "s"))
    var timeout = 3600

    @Option(help: ConnectionOptions.reasonHelp) var reason: String?

    func validate() throws {
        if timeout < 1 || timeout > 604_800 { throw ValidationError("--timeout: 1 to 604800 seconds") }
    }
}

/// `matriarch restore start`, which is also `matriarch restore`.
struct RestoreStartCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "start", abstract: "Restore the cluster to a recovery target, or resume a restore (default).",
        discussion: """
            Recovers a base backup on this host while the cluster keeps running, and lets you examine the result. \
            After a last question, the recovered data replaces the cluster's data. The cluster then loses every \
            commit after the target, including those made during the recovery. The former data is kept for \
            `matriarch restore undo`. If the command is interrupted, run it again.

            \(RestoreCommand.exitStatuses)
            """)

    @OptionGroup var file: AgentFileOptions

    @OptionGroup(title: "Recovery target") var target: RecoveryTargetOptions

    @Option(help: ArgumentHelp("The base backup. Default: the newest before the target.", valueName: "name"))
    var backup: String?

    @Option(
        help: ArgumentHelp(
            "Run this query on the recovered data. If it fails, the restore stops.", valueName: "statement"))
    var sql: [String] = []

    @Option(help: ArgumentHelp("The database for --sql.", valueName: "name")) var database = "postgres"

    @Option(
        name: .customLong("accept-invalid"),
        help: ArgumentHelp(
            "Go on although this database or tablespace is invalid in the recovered data.", valueName: "name"))
    var acceptedLosses: [String] = []

    @Flag(name: .customLong("prepare-only"), help: "Recover the data and run --sql, but stop before the cut-over.")
    var preparesOnly = false

    @OptionGroup var options: RestoreOptions

    func validate() throws {
        if preparesOnly, options.isDryRun { throw ValidationError("specify either --prepare-only or --dry-run") }
    }

    func run() async throws {
        guard let target = try target.target() else {
            throw CommandFailure(
                "specify the recovery target, such as --to '2026-01-31 10:00:00+01': see matriarch restore start --help",
                status: 2)
        }
        try await RestoreRun.with(try file.path(), options, isUndo: false) { run in
            try await run.restore(to: target, self)
        }
    }
}

/// `matriarch restore undo`.
struct RestoreUndoCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "undo", abstract: "Return to the data that the cluster had before a restore.",
        discussion: """
            Run it on the host where the restore was run. The cluster returns to its data as of that cut-over. The \
            present data, with everything that was written since, is kept in its place, so a second undo returns to it.

            \(RestoreCommand.exitStatuses)
            """)

    @OptionGroup var file: AgentFileOptions

    @Argument(
        help: ArgumentHelp("The former data, from `matriarch restore status`. Default: the newest.", valueName: "name"))
    var name: String?

    @OptionGroup var options: RestoreOptions

    func run() async throws {
        try await RestoreRun.with(try file.path(), options, isUndo: true) { run in try await run.undo(name) }
    }
}
