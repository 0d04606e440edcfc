import AgentConfiguration
import ArgumentParser
import ClusterModel
import ClusterStore
import PluginInterfaces
import PostgresControl
import SystemServices

/// `matriarch upgrade undo`.
struct UpgradeUndoCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "undo",
        abstract: "Roll back the upgrade, and restore the data from before it.",
        discussion: """
            Stop all agents, and run this command on each host, starting with the host of the last leader. On that \
            host it refuses to run if the new cluster's WAL shows that a row has changed since the upgrade. Changes by \
            VACUUM and ANALYZE are ignored.

            After an upgrade with --link, the old data on that host is unusable once the new server has started. In \
            that case, roll back to a replica's old data: run this command on a replica's host first, with \
            --discard-writes.

            Example: sudo -u postgres matriarch upgrade undo /etc/matriarch/pg1.yml
            """)

    @OptionGroup var member: AgentFileArgument

    @Flag(
        name: .customLong("discard-writes"),
        help: "Roll back even if writes are lost, or if this host cannot check for writes.")
    var discardsWrites = false

    @Option(
        help: ArgumentHelp(
            "Seconds to wait for the store, and for the keys of stopped agents to expire.", valueName: "s"))
    var timeout = 30

    @Flag(help: "Do not ask for confirmation.") var force = false

    func run() async throws {
        let terminal = CommandEnvironment.current
        let host = try UpgradeHost(member.path())
        try host.stop()
        // An interrupted upgrade with --link may have left it renamed.
        try UpgradeHost.restoreControlFile(of: host.data.path)
        var snapshot = try await StoreOptions.with(host.file) { try await StoreOptions.read($0, within: timeout) }
        var view = ClusterCodec.view(of: snapshot)
        guard let registered = view.systemIdentifier else {
            throw CommandFailure("the store does not know the cluster '\(host.settings.scope)'")
        }
        // The store may name the old cluster already: undone on another host, or an upgrade that was interrupted.
        let record = UpgradeRecord(in: snapshot).flatMap { $0.identifier == registered ? $0 : nil }
        let wanted = record?.oldIdentifier ?? registered
        let control = try await host.control()
        let hasOldData = control?.data.systemIdentifier == wanted
        let old = hasOldData ? nil : try host.movedData(of: wanted)
        if record == nil, hasOldData {
            return terminal.writeLine("there is no upgrade to undo: \(host.data.path) has the cluster's data")
        }
        guard record != nil || old != nil else {
            throw CommandFailure("there is no upgrade to undo: no data of this cluster is beside \(host.data.path)")
        }

        var isLost = old == nil
        if let old, let record, !Files.exists(old.path + "/global/pg_control") {
            // Both share their files. They are lost once the new server has started.
            let new = try control?.data ?? host.movedData(of: record.identifier)?.control
            isLost = new.map { $0.state != .shutDown || $0.checkpoint != record.checkpoint } ?? true
        }
        if let record {
            snapshot = try await host.keysOfStoppedCluster(within: timeout)
            view = ClusterCodec.view(of: snapshot)
            if isLost, !hasOldData {
                throw CommandFailure(
                    "\(host.settings.name) has no old data that can be used"
                        + (old == nil
                            ? "" : ", because the upgrade linked its files and the new server has changed them")
                        + ": first run this command with --discard-writes on the host of a replica")
            }
            if !discardsWrites, let reason = try await Self.writes(record, control, host, view, hasOldData) {
                throw CommandFailure("\(reason); to roll back anyway, add --discard-writes")
            }
            if !force { try Prompt.confirm("Take the cluster back to PostgreSQL \(record.from)?") }
            ignoreSignals()
            let transaction = record.undo(snapshot, id: ClusterStore.nextTransaction())
            try await StoreOptions.with(host.file) { opened in
                try await opened.commit(transaction, within: timeout) {
                    ClusterCodec.view(of: $0).systemIdentifier == record.oldIdentifier
                }
            }
        }
        let version = record?.from ?? old?.version ?? 0
        if !hasOldData { try await Self.exchange(host, isLost ? nil : old?.path) }
        terminal.writeLine(
            isLost && !hasOldData
                ? "\(host.data.path) is free: the agent will copy another member's old data"
                : "\(host.data.path) has the data of PostgreSQL \(version) again")
        terminal.writeLine(
            "Next: set bin_dir in \(host.file) to PostgreSQL \(version), and start the agent where you ran this first")
    }

    /// Why going back may lose writes; nil if it does not.
    private static func writes(
        _ record: UpgradeRecord, _ control: (data: ControlData, geometry: ControlFile.Geometry, end: LSN)?,
        _ host: UpgradeHost, _ view: ClusterView, _ hasOldData: Bool
    ) async throws -> String? {
        // The upgrade was interrupted before any new server could start.
        if hasOldData, record.member == host.settings.name { return nil }
        var lack: String? = "there is none"
        if let control {
            lack = UpgradeRecord.lack(of: control.data, end: control.end, member: host.settings.name, in: view)
        }
        if let lack {
            return
                "this member's data cannot show whether the cluster has taken writes (\(lack)): run this command first on "
                + "the host of the last leader"
        }
        guard let control else { return nil }
        let programs = try host.programs()
        guard programs.version == record.to else {
            return "bin_dir in \(host.file) must be PostgreSQL \(record.to) until the cluster is back, to read its WAL"
        }
        do {
            // Not transaction IDs, because autovacuum uses them too, within a minute of the first start.
            let history = try TimelineAncestry.read(dataDirectory: host.data.path, of: control.data)
            let count = try await WALSearch.withOwnWAL(host.layout, history, through: control.end, run: runReading) {
                try await CommittedTransactions.count(in: record.checkpoint..<max(record.checkpoint, control.end), $0)
            }
            return count > 0
                ? "the upgraded cluster has taken writes (transactions: \(count)), which would be lost" : nil
        } catch {
            return "cannot tell whether the upgraded cluster has taken writes: \(error)"
        }
    }

    /// Moves the new data aside, and the old data back.
    private static func exchange(_ host: UpgradeHost, _ old: String?) async throws {
        ignoreSignals()
        let data = host.data
        let kept: OldData? = try await blocking { () throws(PostgresError) in
            guard case .initialized(let version) = try data.state() else { return nil }
            let label = "undone-upgrade-\(version)"
            var links: [DataDirectory.OutsideLink] = []
            if let old { links = try DataDirectory(old).outsideLinks() }
            let ending = old.map { String($0.dropFirst(data.path.count)) } ?? ""
            // On the leader's host both versions share the tablespaces' directories, which then stay where they are.
            if links.isEmpty || links.contains(where: { $0.target.hasSuffix(ending) }) {
                return try data.moveAside(label)
            }
            let place = data.asidePath(label, seconds: SystemClock.wallTime().seconds)
            try Files.move(data.path, to: place)
            return OldData(path: place, outside: try UpgradeHost.tablespaces(of: place, version: version))
        }
        if let old {
            try await blocking { () throws(PostgresError) in try data.putBack(old) }
            try UpgradeHost.restoreControlFile(of: data.path)
        }
        guard let kept else { return }
        CommandEnvironment.current.writeLine(
            "the upgraded data is now in \(kept.path). When you no longer need it: \(kept.removal)")
    }
}
