import AgentConfiguration
package import ArgumentParser
import ClusterModel
import ClusterStore
import Glibc
import HighAvailability
import PluginInterfaces
import PostgresControl
import SystemServices

/// `matriarch upgrade`: a new agent for one member, or a new major version of PostgreSQL for the whole cluster.
package struct UpgradeCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "upgrade",
        abstract: "Upgrade this host's agent, or the cluster to a new major version of PostgreSQL.",
        discussion: """
            `matriarch upgrade agent` replaces the agent while PostgreSQL keeps running.

            The other commands use pg_upgrade. Run them as PostgreSQL's user, at these times and on these hosts:

              matriarch upgrade rehearse FILE --to DIR    at any time: tries the upgrade on a copy
              matriarch upgrade run FILE --to DIR         all agents stopped, the leader's last; on the last leader's host
              matriarch upgrade replica FILE              afterwards, on each other host
              matriarch upgrade undo FILE                 all agents stopped; on each host, the leader's first
            """,
        subcommands: [
            UpgradeRehearseCommand.self, UpgradeRunCommand.self, UpgradeReplicaCommand.self, UpgradeUndoCommand.self,
            UpgradeAgentCommand.self, UpgradeCheckAgentCommand.self, UpgradeCheckStateCommand.self,
        ])

    package init() {}
}

/// The options of the commands that run pg_upgrade.
struct PgUpgradeOptions: ParsableArguments {
    @OptionGroup var member: AgentFileArgument

    @Option(help: ArgumentHelp("The directory with the new version's programs.", valueName: "directory"))
    var to: String

    @Flag(exclusivity: .exclusive) var transfer = MajorUpgrade.Transfer.copy

    @Option(help: ArgumentHelp("How many databases and tablespaces to process at once.", valueName: "number"))
    var jobs = 1

    func validate() throws {
        if !(1...1000).contains(jobs) { throw ValidationError("--jobs: 1 to 1000") }
    }

    /// The programs of both versions.
    func programs(_ host: UpgradeHost) throws -> (
        old: (directory: String, version: Int), new: (directory: String, version: Int)
    ) {
        let old = try host.programs()
        let new = try UpgradeHost.programs(in: DataDirectory(to).path)
        guard case .initialized(let version) = try host.data.state() else {
            throw CommandFailure("\(host.data.path) has no data of a cluster")
        }
        guard version == old.version else {
            if Files.exists(host.data.path + "." + UpgradeHost.label(old.version)) {
                throw CommandFailure(
                    "\(host.data.path) has data of PostgreSQL \(version) already. If `upgrade run` was interrupted, run "
                        + "`matriarch upgrade undo \(host.file)` first")
            }
            throw CommandFailure(
                "\(host.data.path) has data of PostgreSQL \(version), but bin_dir in \(host.file) is PostgreSQL \(old.version): "
                    + "change bin_dir only after the upgrade")
        }
        guard new.version > old.version, DeploymentCheck.supportedVersions.contains(new.version) else {
            throw CommandFailure(
                "\(to) is PostgreSQL \(new.version): an upgrade from \(old.version) needs a newer one, up to "
                    + "\(DeploymentCheck.supportedVersions.upperBound)")
        }
        return (old, new)
    }
}

/// `matriarch upgrade run`.
struct UpgradeRunCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run",
        abstract: "Upgrade the data of the last leader, while all agents are stopped.",
        discussion: """
            Stop the agents of all replicas, then the leader's agent, and run this command on the leader's host. It \
            refuses to run if an agent is still running or if this member's data is not the newest. The old data is \
            kept next to the new data. If a step fails, all changes are rolled back.

            Example: sudo -u postgres matriarch upgrade run /etc/matriarch/pg1.yml --to /usr/lib/postgresql/17/bin
            """)

    @OptionGroup var options: PgUpgradeOptions

    @Option(
        help: ArgumentHelp(
            "Seconds to wait for the store, and for the keys of stopped agents to expire.", valueName: "s"))
    var timeout = 30

    @Flag(help: "Do not ask for confirmation.") var force = false

    func run() async throws {
        let terminal = CommandEnvironment.current
        let host = try UpgradeHost(options.member.path())
        try host.stop()
        // An interrupted upgrade with --link may have left it renamed.
        try UpgradeHost.restoreControlFile(of: host.data.path)
        let (old, new) = try options.programs(host)
        let upgrade = MajorUpgrade(
            old: old, new: new, oldData: host.data.path, work: host.work, host: host,
            transfer: options.transfer, jobs: options.jobs, isRehearsal: false)
        if Files.exists(host.work) { await upgrade.remove() }

        let snapshot = try await host.keysOfStoppedCluster(within: timeout)
        let view = ClusterCodec.view(of: snapshot)
        if let why = ClusterOperation.majorUpgrade.obstacle(among: view.operations) {
            throw CommandFailure("\(why): start the agents, and let that end first")
        }
        guard let control = try await host.control() else {
            throw CommandFailure("\(host.data.path) has no control file")
        }
        if let lack = UpgradeRecord.lack(of: control.data, end: control.end, member: host.settings.name, in: view) {
            throw CommandFailure("the data of \(host.settings.name) is not the cluster's newest: \(lack)")
        }
        try MajorUpgrade.requirePlaces(host, from: old.version, to: new.version)
        let aside = host.data.path + "." + UpgradeHost.label(old.version)
        try await host.requireSpace(options.transfer, isRehearsal: false)
        // The next step starts a server, after which the old cluster too would begin with a recovery.
        let question = "Upgrade the cluster '\(host.settings.scope)' from PostgreSQL \(old.version) to \(new.version)"
        let asksFirst = !force && upgrade.hasUnloggedTables
        if asksFirst {
            terminal.writeLine(UpgradeEffects.unloggedTables)
            try Prompt.confirm("\(question), and give up those rows now?")
        }
        let facts = try await upgrade.describe()
        let effects = UpgradeEffects(facts["effects"])
        effects.show(upgrade)
        if asksFirst {
            // A script that gives only one answer has agreed already.
            let answer = terminal.ask("Continue? [y/N]: ") ?? (isatty(STDIN_FILENO) == 1 ? "n" : "y")
            guard Prompt.isYes(answer) else {
                throw CommandFailure("the cluster was not upgraded, but its unlogged tables will be empty")
            }
        } else if !force {
            try Prompt.confirm(question + "?")
        }

        let start = SystemClock.now()
        let extensions: String?
        var isSwapped = false
        do {
            try Files.makeDirectory(host.work, mode: 0o700)
            // The rest takes moments, and is not interrupted.
            extensions = try await interruptible {
                let extensions = try await upgrade.make(facts, slots: effects.slots)
                try await upgrade.carryOver()
                return extensions
            }
            guard let data = try await ControlFile.load(dataDirectory: upgrade.newData)?.data else {
                throw CommandFailure("\(upgrade.newData) has no control file")
            }
            let record = UpgradeRecord(
                from: old.version, to: new.version, member: host.settings.name, identifier: data.systemIdentifier,
                checkpoint: data.checkpoint, before: UpgradeRecord.saved(snapshot))
            try Files.move(host.data.path, to: aside)
            isSwapped = true
            try Files.move(upgrade.newData, to: host.data.path)
            try await StoreOptions.with(host.file) { opened in
                try await opened.commit(
                    record.upgrade(snapshot, id: ClusterStore.nextTransaction()), within: timeout
                ) { $0[ClusterKey.upgrade]?.value == record.storedValue }
            }
        } catch {
            if isSwapped {
                if Files.exists(host.data.path) { try Files.move(host.data.path, to: upgrade.newData) }
                try Files.move(aside, to: host.data.path)
            }
            await upgrade.remove()
            if error is UnknownKeys { throw CommandFailure("\(error)") }
            throw CommandFailure("\(error)\nnothing was changed: the cluster is still PostgreSQL \(old.version)")
        }
        try await runProgram("/bin/rm", ["-rf", "--", host.work])
        let wal = Files.linkTarget(aside + "/pg_wal").map { [$0] } ?? []
        let kept = OldData(path: aside, outside: wal + (try UpgradeHost.tablespaces(of: aside, version: old.version)))
        terminal.writeLine(
            """
            the data is now PostgreSQL \(new.version), after \((SystemClock.now() - start).components.seconds) s. Next:
            1. in every member's file, set bin_dir to \(new.directory)
            2. start the agent of \(host.settings.name)
            3. on each other host, run `matriarch upgrade replica FILE` and start the agent
            4. run \(new.directory)/vacuumdb --all --analyze-in-stages: until then, queries may be slow
            """)
        if let extensions { terminal.writeLine("5. run in psql:\n\(extensions)") }
        // The output of pg_upgrade has pushed it off the screen.
        effects.show(upgrade)
        terminal.writeLine(
            """

            To go back before clients write: stop all agents and run `matriarch upgrade undo FILE` on each host, here first.
            The old data is in \(aside). When you no longer need it: \(kept.removal)
            """)
    }
}

/// `matriarch upgrade replica`.
struct UpgradeReplicaCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "replica",
        abstract: "Move a replica's old data aside, so that its agent copies the upgraded cluster.",
        discussion: """
            Run it with the agent stopped, after `matriarch upgrade run` on the leader's host, and after you have set \
            bin_dir to the new version.

            Example: sudo -u postgres matriarch upgrade replica /etc/matriarch/pg2.yml
            """)

    @OptionGroup var member: AgentFileArgument

    @Option(help: ArgumentHelp("Timeout for the store, in seconds.", valueName: "s")) var timeout = 10

    func run() async throws {
        let terminal = CommandEnvironment.current
        let host = try UpgradeHost(member.path())
        try host.stop()
        let snapshot = try await StoreOptions.with(host.file) { try await StoreOptions.read($0, within: timeout) }
        guard let record = UpgradeRecord(in: snapshot),
            ClusterCodec.view(of: snapshot).systemIdentifier == record.identifier
        else {
            throw CommandFailure(
                "the cluster has not been upgraded: first run `matriarch upgrade run` on the leader's host")
        }
        let programs = try host.programs()
        guard programs.version == record.to else {
            throw CommandFailure(
                "bin_dir in \(host.file) is PostgreSQL \(programs.version), but the cluster is PostgreSQL \(record.to): change it"
            )
        }
        guard let identifier = try await host.control()?.data.systemIdentifier, identifier != record.identifier else {
            terminal.writeLine("there is no old data in \(host.data.path): start the agent")
            return
        }
        guard identifier == record.oldIdentifier else {
            throw CommandFailure("\(host.data.path) belongs to another cluster (system identifier \(identifier))")
        }
        let data = host.data
        let old = try await blocking { () throws(PostgresError) in
            try data.moveAside(UpgradeHost.label(record.from))
        }
        terminal.writeLine(
            """
            the old data is now in \(old.path). Start the agent: it copies the upgraded cluster.
            When you no longer need the old data: \(old.removal)
            """)
    }
}
