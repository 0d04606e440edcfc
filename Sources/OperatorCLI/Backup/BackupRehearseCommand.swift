import ArgumentParser
import ClusterModel
import ClusterReports
import Glibc
import HighAvailability
import PluginInterfaces
import PostgresControl

/// `matriarch backup rehearse`.
struct BackupRehearseCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rehearse", _superCommandName: "matriarch backup",
        abstract: "Recover a backup without affecting the cluster, to test it or to get back lost data.",
        discussion: """
            Restores a backup into a separate directory, replays the WAL from the archive up to the target or to its end, \
            reports how long that takes, and removes the directory. With --keep-running, the recovered server stays \
            available for psql and pg_dump. The cluster is not affected, except that the primary first archives its \
            current WAL if there is a target. Run it as PostgreSQL's user, on a host with \
            enough disk space.

            Examples:
              sudo -u postgres matriarch backup rehearse -c /etc/matriarch/pg2.yml --sql 'select count(*) from orders'
              sudo -u postgres matriarch backup rehearse -c /etc/matriarch/pg2.yml --to '15 minutes ago' --keep-running
            """)

    @OptionGroup var file: AgentFileOptions

    @Argument(help: ArgumentHelp("The backup. Default: the newest before the target.", valueName: "backup"))
    var name: String?

    @OptionGroup(title: "Recovery target") var recovery: RecoveryTargetOptions

    @Option(
        name: .customLong("in"),
        help: ArgumentHelp(
            "A new or empty directory for the data. Default: DATA_DIR.rehearsal.", valueName: "directory"))
    var directory: String?

    @Option(
        help: ArgumentHelp("Run this in the recovered database postgres, and print the answer.", valueName: "statement")
    )
    var sql: [String] = []

    @Option(help: ArgumentHelp("The database for --sql.", valueName: "name")) var database = "postgres"

    @Flag(name: .customLong("keep-running"), help: "Leave the recovered server running, and print how to connect.")
    var keepsRunning = false

    @Flag(name: .customLong("stop"), help: "Stop a server that was left running, and remove its data.")
    var stops = false

    /// Marks a directory as a rehearsal's. Nothing else may be removed.
    private static let mark = "/.matriarch-rehearsal"
    /// Marks a rehearsal that the operator may be using.
    private static let keptMark = "/.keep-running"

    func run() async throws {
        let terminal = CommandEnvironment.current
        let host = try RecoveryHost(try file.path())
        let work = directory ?? DataDirectory(host.layout.dataDirectory).path + ".rehearsal"
        guard work.hasPrefix("/") else { throw CommandFailure("--in: expected an absolute path", status: 2) }
        let server = PrivateServer(host: host, place: TrialPlace(rehearsal: work))
        if stops {
            guard Files.exists(work + Self.mark) else { throw CommandFailure("there is no rehearsal in \(work)") }
            try await Self.remove(server)
            return terminal.writeLine("stopped the rehearsal, and removed \(work)")
        }
        // Also if its server has stopped: the copy may have rows that no backup has any more.
        if Files.exists(work + Self.keptMark) {
            throw CommandFailure(
                "an earlier rehearsal has been kept in \(work): specify another directory with --in, or run "
                    + stopCommand(host))
        }
        let source = try RecoverySource(host.file, method: recovery.method)
        let target = try recovery.target()
        if let target { terminal.writeLine("recovering to \(target.words)") }
        if Files.exists(work + Self.mark) {
            let lock = try Self.lock(work)
            defer { close(lock) }
            try await Self.remove(server)
        }
        guard (try Files.list(work) ?? []).isEmpty else {
            throw CommandFailure("\(work) is not empty: specify another directory with --in")
        }
        try await interruptible {
            var timeline = recovery.timeline
            if timeline == nil {
                let control = try await host.liveControl()
                let newest = try? await host.highestTimeline(from: control?.timeline ?? Timeline(1))
                timeline = await BackupSite.clusterTimeline(host.file, control, below: newest)
            }
            if target != nil, recovery.timeline == nil, let leader = await report(host)?.leader, leader.role == .leader
            {
                try await CurrentWAL.archive(on: leader, layout: host.layout)
            }
            let plan = try await source.plan(target, timeline: timeline, backup: name)
            try Files.makeParents(of: work)
            if !Files.exists(work) { try Files.makeDirectory(work, mode: 0o700) }
            let lock = try Self.lock(work)
            defer { close(lock) }
            guard !Files.exists(work + Self.mark) else { throw Self.busy(work) }
            do {
                try Files.replace(work + Self.mark, with: [], mode: 0o600)
                try await source.protecting(plan) { try await rehearse(plan, source, server) }
            } catch {
                if !Files.exists(work + Self.keptMark) { try? await Self.remove(server) }
                throw error
            }
            if !keepsRunning { try await Self.remove(server) }
        }
    }

    /// Keeps other rehearsals out of the directory, such as a scheduled one, until the result is closed.
    private static func lock(_ work: String) throws -> Int32 {
        let descriptor = open(work, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw CommandFailure("cannot open \(work): \(String(cString: strerror(errno)))") }
        // A file system without locks does not prevent a rehearsal.
        if flock(descriptor, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK { return descriptor }
        close(descriptor)
        throw busy(work)
    }

    private static func busy(_ work: String) -> CommandFailure {
        CommandFailure(
            "another rehearsal is in progress in \(work): wait for it, or specify another directory with --in")
    }

    /// Not in the caller's task, which may be cancelled.
    private static func remove(_ server: PrivateServer) async throws {
        try await server.stop(.immediate)
        _ = try await Task { try await runProgram("rm", ["-rf", "--", server.place.directory]) }.value
    }

    private func rehearse(_ plan: RecoveryPlan, _ source: RecoverySource, _ server: PrivateServer) async throws {
        let terminal = CommandEnvironment.current
        let work = server.place.directory
        // The cluster's own data may be on the same disk.
        if let need = plan.neededBytes, let free = DiskSpace.free(work), free < need {
            throw CommandFailure(
                "the disk of \(work) has \(FreeSpace.size(free)) left, and a rehearsal needs \(FreeSpace.size(need)): specify another directory with --in"
            )
        }
        if plan.target != nil { (plan.lines + plan.warnings).forEach(terminal.writeLine) }
        let start = SystemClock.now()
        let restoreCommand = try await source.restore(plan, to: server.place)
        let restored = SystemClock.now()
        let began = plan.end == nil ? terminal.now() : nil
        let published = plan.target == nil && recovery.timeline == nil ? await publishedEnd(source.host) : nil
        terminal.writeLine("replaying the WAL of the archive")
        var configuration = try await PrivateConfiguration(.rehearsal, source.host, data: server.place.data)
        configuration.restoreCommand = server.place.screening(restoreCommand, stop: plan.stop)
        configuration.target = plan.stop
        configuration.timeline = plan.timeline
        let point = try await server.run(configuration, until: plan.end)
        let copying = restored - start
        let replaying = SystemClock.now() - restored
        terminal.writeLine("recovered up to \(point.words)")
        // Before the statements: one that fails is no reason to repeat a long recovery.
        if keepsRunning { try keep(server) }
        if let why = try await ArchiveEnd.shortfall(
            server.layout, restoreCommand: restoreCommand, began: began, published: published, run: runReading)
        {
            throw CommandFailure(why)
        }
        for loss in try await server.losses() { terminal.complain("warning: " + loss.text) }
        for statement in sql { try await server.query(statement, database: database) }
        let backup = plan.backup.map { " \($0.name)" } ?? ""
        let amount = plan.backup.map { "\(FreeSpace.size(point.position.bytes(aheadOf: $0.start))) of" } ?? "the"
        terminal.writeLine(
            "a new cluster would be ready in about \(RecoveryPlan.words(copying + replaying)): "
                + "\(RecoveryPlan.words(copying)) to restore the backup\(backup), "
                + "\(RecoveryPlan.words(replaying)) to replay \(amount) WAL, up to \(point.position)")
    }

    /// Nil if the cluster is not running.
    private func report(_ host: RecoveryHost) async -> ClusterReport? {
        try? await ClusterAccess.with(ConnectionOptions.parse(["-c", host.file])) { access in
            try await access.api.withStatuses(access.report(), path: "/patroni?details=true")
        }
    }

    /// How far the leader has archived the WAL; nil if the cluster is not running, or does not tell.
    private func publishedEnd(_ host: RecoveryHost) async -> (systemIdentifier: String, end: LSN)? {
        guard let leader = await report(host)?.leader?.status, let identifier = leader.systemIdentifier,
            let end = leader.details?.archiveEnd
        else {
            CommandEnvironment.current.writeLine(
                "no leader reports how far it has archived, so WAL that is missing at the very end is not detected")
            return nil
        }
        return (identifier, end)
    }

    private func keep(_ server: PrivateServer) throws {
        try Files.replace(server.place.directory + Self.keptMark, with: [], mode: 0o600)
        CommandEnvironment.current.writeLine(
            """
            the recovered server keeps running. As the same user, you can:
              connect:             \(try server.commandLine("psql", database: database))
              dump a table:        \(try server.commandLine("pg_dump", database: database)) -t TABLE
              stop and remove it:  \(stopCommand(server.host))
            """)
    }

    private func stopCommand(_ host: RecoveryHost) -> String {
        let words =
            ["matriarch", "backup", "rehearse", "-c", host.file, "--stop"] + (directory.map { ["--in", $0] } ?? [])
        return words.map(PrivateServer.shellWord).joined(separator: " ")
    }
}
