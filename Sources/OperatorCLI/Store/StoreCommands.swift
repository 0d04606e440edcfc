import AgentConfiguration
package import ArgumentParser
import ClusterModel
import ClusterStore
import PluginInterfaces

/// `matriarch store`: the cluster's keys, as one document.
package struct StoreCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "store",
        abstract: "Back up, restore or migrate the cluster's keys in the coordination store.",
        subcommands: [
            StoreBackupCommand.self, StoreRestoreCommand.self, StoreMigrateCommand.self, StoreClearCommand.self,
        ])

    package init() {}
}

/// The options that select the store: the one in the configuration of any agent of the cluster.
struct StoreOptions: ParsableArguments {
    @OptionGroup var file: AgentFileOptions

    @Option(help: ArgumentHelp("The cluster's name (default: the one in the file).", valueName: "name"))
    var scope: String?

    @Option(help: ArgumentHelp("Timeout for the store, in seconds.", valueName: "s")) var timeout = 10

    func validate() throws {
        if timeout < 1 || timeout > 3600 { throw ValidationError("--timeout: 1 to 3600 seconds") }
    }

    /// Runs the body with the store open, and closes it.
    func withStore<Result>(_ body: (OpenedStore) async throws -> Result) async throws -> Result {
        try await Self.with(StorePlace(file: try file.place(), scope: scope), body)
    }

    /// Runs the body with the store open that a file names, and closes it.
    static func with<Result>(_ path: String, _ body: (OpenedStore) async throws -> Result) async throws -> Result {
        try CommandEnvironment.current.requireFile(path)
        return try await with(StorePlace(file: path), body)
    }

    /// Runs the body with a cluster's store open, and closes it.
    static func with<Result>(_ place: StorePlace, _ body: (OpenedStore) async throws -> Result) async throws -> Result {
        let opened = try CommandEnvironment.current.openStore(place)
        do {
            let result = try await body(opened)
            await opened.store.close()
            return result
        } catch {
            await opened.store.close()
            throw (error as? StoreError).map { CommandFailure("\(opened.section): \($0)") } ?? error
        }
    }

    /// Reads all keys at one revision. The first connection may take a while.
    func read(_ opened: OpenedStore) async throws -> StoreSnapshot { try await Self.read(opened, within: timeout) }

    static func read(_ opened: OpenedStore, within timeout: Int) async throws -> StoreSnapshot {
        let deadline = SystemClock.now() + .seconds(timeout)
        var last = StoreError(.timedOut, "the keys could not be read within \(timeout) s")
        while SystemClock.now() < deadline {
            do throws(StoreError) {
                let snapshot = try await opened.store.read(.all, .linearizable, within: deadline - SystemClock.now())
                if snapshot.isCut { return snapshot }
                last = StoreError(.timedOut, "the keys kept changing while they were read")
            } catch {
                if error.code == .notAuthorized || error.code == .misconfigured { throw error }
                last = error
            }
            try await Task.sleep(for: .milliseconds(50))
        }
        throw last
    }
}

/// `matriarch store backup`.
struct StoreBackupCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup",
        abstract: "Save the cluster's keys in a JSON file.",
        discussion: """
            Leaves out the keys of sessions (leader, members) and pending requests. Only the owner can read the file \
            (mode 0600); an existing file is replaced. PostgreSQL's data is not included.

            Example: matriarch store backup -c /etc/matriarch/pg1.yml -o demo.json
            """)

    @OptionGroup var options: StoreOptions

    @Option(name: .shortAndLong, help: ArgumentHelp("The output file (default: standard output).", valueName: "file"))
    var output: String?

    func run() async throws {
        let environment = CommandEnvironment.current
        let backup = try await options.withStore { opened in
            StoreBackup(
                of: try await options.read(opened), scope: opened.scope, root: opened.root, store: opened.section,
                takenAt: environment.now().iso8601())
        }
        if backup.entries.isEmpty {
            throw CommandFailure("\(backup.store) holds no keys of the cluster '\(backup.scope)' at \(backup.root)")
        }
        guard let output, output != "-" else {
            environment.write(backup.text)
            return
        }
        try environment.writeFile(output, backup.text)
        environment.writeLine(
            "\(output): \(backup.entries.count) keys of the cluster '\(backup.scope)' from \(backup.store) "
                + "(\(backup.entries.keys.sorted().joined(separator: ", ")))")
    }
}

/// `matriarch store restore`.
struct StoreRestoreCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract: "Restore missing keys in the store from a backup.",
        discussion: """
            Existing keys stay unchanged, unless --replace is given and there is no leader. One transaction writes all \
            keys or none. The key `sync` is never restored, and another cluster's keys are never overwritten. Fencing \
            numbers keep growing, even if the store's own revisions start again from 1.

            Example: matriarch store restore -c /etc/matriarch/pg1.yml demo.json
            """)

    @OptionGroup var options: StoreOptions

    @Argument(help: ArgumentHelp("The backup file (- for standard input).", valueName: "file")) var file: String

    @Flag(help: "Overwrite keys that differ in the store.") var replace = false

    @Flag(name: [.customShort("n"), .customLong("dry-run")], help: "Show what would be restored, but write nothing.")
    var isDryRun = false

    @Flag(help: "Do not ask for confirmation.") var force = false

    func run() async throws {
        let environment = CommandEnvironment.current
        let text = try environment.readFile(file)
        let backup: StoreBackup
        do {
            backup = try StoreBackup(text: text)
        } catch {
            throw CommandFailure("\(file): \(error)")
        }
        try await options.withStore { opened in
            guard backup.scope == opened.scope else {
                throw CommandFailure(
                    "\(file) is a backup of cluster '\(backup.scope)', but the configuration is for '\(opened.scope)'")
            }
            let plan: StoreBackup.Plan
            do {
                plan = try backup.plan(
                    for: try await options.read(opened), replacing: replace, id: ClusterStore.nextTransaction())
            } catch let problem as StoreBackup.Problem {
                throw CommandFailure("nothing was restored: \(problem)")
            }
            for key in plan.created { environment.writeLine("restore  \(key)") }
            for key in plan.replaced { environment.writeLine("replace  \(key)") }
            for (key, why) in plan.kept { environment.writeLine("leave    \(key): \(why)") }
            if let era = plan.era { environment.writeLine("era      \(era)") }
            if plan.created.contains(ClusterKey.configuration) || plan.replaced.contains(ClusterKey.configuration) {
                try Self.check(backup, file)
            }
            if plan.isEmpty {
                environment.writeLine("no key is missing; nothing was changed")
                return
            }
            if isDryRun {
                environment.writeLine("dry run: nothing was changed")
                return
            }
            if !force {
                try Prompt.confirm("Write \(plan.created.count + plan.replaced.count) keys into \(opened.section)?")
            }
            switch await opened.store.commit(plan.transaction, within: .seconds(options.timeout)) {
            case .committed: environment.writeLine("restored")
            case .refused:
                throw CommandFailure("nothing was restored: the store changed in the meantime; run the command again")
            case .notSent(let error): throw CommandFailure("nothing was restored: \(error)")
            case .unknown(let error):
                throw CommandFailure(
                    "the keys may or may not have been restored: \(error); run the command again: it keeps existing keys"
                )
            }
        }
    }

    /// Refuses a backup with invalid settings. Inconsistent timing settings cause only a warning, because the members
    /// adjust them and a restore is urgent.
    private static func check(_ backup: StoreBackup, _ file: String) throws {
        guard let bytes = backup.entries[ClusterKey.configuration], let document = (try? JSONValue.parse(bytes))?.object
        else { throw CommandFailure("nothing was restored: \(file): config: this is not a JSON object") }
        let change = ConfigurationChange(from: [:], to: document)
        for text in change.unfit + change.warnings { CommandEnvironment.current.complain("warning: config: \(text)") }
        guard change.wrong.isEmpty else {
            throw CommandFailure(
                "nothing was restored; correct the entry 'config' in \(file):\n"
                    + change.wrong.map(\.description).joined(separator: "\n"))
        }
    }
}
