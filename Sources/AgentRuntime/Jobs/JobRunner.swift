import AgentConfiguration
import ChildProcesses
import ClusterModel
import ConfigurationTree
import Glibc
import HighAvailability
import LeaseGuard
import Logging
import PluginInterfaces
import PostgresControl
import SystemServices

/// Performs the machine's jobs on PostgreSQL. Decides nothing: each method does one thing and returns the result.
struct JobRunner: Sendable {
    let setup: AgentSetup
    var inForce: SettingsInForce
    let link: GuardLink
    var catalog: SettingsCatalog?
    /// The value of `synchronous_standby_names` to write; nil: the administrator's own.
    let standbyNames: String?
    var inputs: JobInputs
    let logger: Logger
    /// Asks the machine whether the old data may be removed before the new copy exists. Takes what is missing on the disk, and
    /// whether the data would be removed at once. Returns the reason to keep it; nil if it may go.
    let judgeOldData: @Sendable (String, _ isReady: Bool) async -> String?
    let progress: @Sendable (JSONObject) -> Void
    /// Reports that the primary which this job stops has written its shutdown checkpoint.
    var shutDown: @Sendable (ControlData) -> Void = { _ in }
    /// Reports the WAL senders that this shutdown depends on.
    var shutdownWaits: @Sendable (ShutdownWait) -> Void = { _ in }
    /// Whether the member that is to lead still receives the last WAL of that primary.
    var isSuccessorReceiving: @Sendable () async -> Bool = { false }
    /// How long a primary waits for its standbys and its archiver after its shutdown checkpoint.
    var lingering = Duration.seconds(1)
    /// Waits for the agent's work on the archiver's queue, and if an archiver is about to start, for its own `archive_command`.
    var finishArchiving: @Sendable (_ startsArchiver: Bool) async -> Void = { _ in }
    /// Waits briefly for the pending writes to `state_dir`.
    var awaitRecords: @Sendable () async -> Void = {}
    var surveyed: @Sendable (WALSurvey) -> Void = { _ in }
    var foundStray: @Sendable (Timeline) -> Void = { _ in }
    var explained: @Sendable (ExitCause) -> Void = { _ in }
    /// Whether `before_stop` has run already, or must not delay the stop.
    var skipsHooks = false
    /// Runs `hold_clients` if this work calls for it. Returns why that has failed.
    var holdClients: @Sendable () async -> String? = { nil }
    /// Has the agent's permanent session with its server.
    var monitor: PostgresMonitor?
    /// Judges the parameters that are written into PostgreSQL's files.
    var judge: ParameterJudge?
    /// The settings with which PostgreSQL last ran, and whether this job uses them.
    var lastStart = LastStart()

    var layout: PostgresLayout { inForce.layout }
    var logFile: String { setup.settings.stateDirectory + "/postgres.log" }

    func run(_ job: Job) async -> JobEnd {
        let foundBefore = link.serversFound
        let end = await prepared(for: job).carryOut(job)
        if job.isDataCopy || job == .postBootstrap {
            let hasScript = setup.settings.bootstrap?.postBootstrap != nil
            await blocking { [state] in state.note(end, of: job, hasPostBootstrap: hasScript) }
        }
        switch (job, end) {
        case (_, .done), (_, .made), (_, .damaged): return end
        case (.start, _), (.restart, _), (.promote, _):
            // The start may have succeeded while it was cancelled: do not report the server as stopped before it is. An
            // agent that exits would leave it running.
            if Task.isCancelled { link.stop(.immediate) }
            await link.settle()
        default: break
        }
        // A server that another program has started in the meantime is no failure of the job.
        if job.worksWithoutServer, !Task.isCancelled, !job.stopsItself || link.serversFound != foundBefore,
            await link.isOvertaken()
        {
            return .overtaken
        }
        return end
    }

    /// Throws if a server runs on the data. Each job asks this before it writes there without one.
    func requireNoServer() async throws(PostgresError) {
        let directory = layout.dataDirectory
        try await blocking { () throws(PostgresError) in try Postmaster.requireNone(on: directory) }
    }

    func carryOut(_ job: Job) async -> JobEnd {
        do throws(PostgresError) {
            if job.worksWithoutServer, !job.stopsItself {
                await finishArchiving(false)
                try await requireNoServer()
            }
            if job.worksWithoutServer, !job.installsRestore {
                try await blocking { [layout] () throws(PostgresError) in
                    try RestorePlace(dataDirectory: layout.dataDirectory).requireNoInstallation()
                }
            }
            switch job {
            case .bootstrap: return try await bootstrap()
            case .postBootstrap: return try await postBootstrap()
            case .discardBootstrap: return try await discardBootstrap()
            case .clone(let source, let removesOld): return try await clone(source, removesOld: removesOld)
            case .start(let role): return try await start(role)
            case .stop(let mode): return try await stop(mode)
            case .demote: return try await demote()
            case .prePromote(let fence): return await prePromote(fence)
            case .promote(let fence, let from, let to): return try await promote(fence, from, to)
            case .rewind(let source): return try await rewind(source)
            case .checkRestore(let id): return try await checkRestore(id: id)
            case .installRestore(let id, let timeline): return try await installRestore(id: id, timeline: timeline)
            case .follow(let upstream): return try await follow(upstream)
            case .restart(let role): return try await restart(role)
            case .reload(let role), .nameStandbys(let role), .switchArchive(let role): return try await reload(role)
            }
        } catch {
            return Task.isCancelled ? .cancelled : .failed(error.description)
        }
    }

    // MARK: - For all jobs

    /// Runs the programs that read WAL.
    var runReading: WALSearch.Run {
        { [logger, inForce] command, onLine in
            await ChildProcess.run(
                command, environment: inForce.childEnvironment, onLine: { _, line in onLine(line) }, logger: logger)
        }
    }

    func postmaster(_ mode: GuardMode, _ term: Fence? = nil) -> Postmaster {
        Postmaster(
            layout: layout,
            control: GuardedPostmaster(
                link: link, mode: mode, term: term, dataDirectory: layout.dataDirectory,
                environment: ChildEnvironment.sanitized(inForce.childEnvironment)),
            logger: logger)
    }

    var files: PostgresConfigurationFiles {
        var files = PostgresConfigurationFiles(layout: layout, catalog: catalog)
        let isExplicit = inForce.effective.dynamic.managesStandbySlots == true
        files.standbySlots = inputs.standbySlots.map { StandbySlotsValue($0, overridesSite: isExplicit) }
        return files
    }

    var processes: MethodProcesses { MethodProcesses(mark: state.path) }

    func writePassfile() async throws(PostgresError) {
        let layout = self.layout
        _ = try await blocking { () throws(PostgresError) in try Passfile.write(layout) }
    }

    func tell(_ outcome: PostgresConfigurationFiles.Outcome) {
        for warning in outcome.warnings { logger.warning("\(warning)") }
    }

    func runHook(
        _ name: String, _ tail: LineTail? = nil, _ make: () throws(ShellWordsError) -> PluginCommand
    ) async -> CommandEnd {
        do throws(ShellWordsError) {
            let command = try make()
            let end = await ChildProcess.run(
                command, environment: inForce.childEnvironment,
                onLine: { _, line in
                    tail?.add(line)
                    logger.info("\(name): \(line)")
                }, logger: logger)
            if !end.isSuccess { logger.warning("\(name) \(end.explanation)") }
            return end
        } catch {
            logger.error("postgresql.\(name): \(error)")
            return .notStarted("\(error)")
        }
    }

    /// - Parameter reporter: what the plugin reports to; nil: a new one.
    func context(
        _ directory: String, upstream: Upstream?, passwordFile: String?, reporter: ProgressReporter? = nil
    ) -> JobContext {
        let layout = self.layout
        let logger = self.logger
        let environment = inForce.childEnvironment
        let leash = link.executable
        let reporter = reporter ?? ProgressReporter(logger: logger, progress)
        let mark = processes.mark
        var context = JobContext(
            scope: setup.settings.scope, memberName: setup.settings.name, dataDirectory: directory,
            binary: { layout.program($0) }, upstream: upstream, superuser: layout.superuser.user,
            superuserPasswordFile: passwordFile,
            run: { command, onLine in
                var marked = command
                marked.environment[MethodProcesses.variable] = mark
                return await ChildProcess.run(
                    marked, environment: environment, leash: leash,
                    onLine: { _, line in
                        if let onLine { onLine(line) } else { logger.info("\(command.executable): \(line)") }
                    }, logger: logger)
            },
            progress: { reporter.take($0) }, logger: logger)
        context.systemIdentifier = inputs.systemIdentifier
        context.foreignTimeline = inputs.foreignTimeline
        return context
    }
}

extension Job {
    /// Whether the job writes into the data directory while no server may run there.
    fileprivate var worksWithoutServer: Bool {
        switch self {
        case .start, .restart, .clone, .rewind, .bootstrap, .discardBootstrap, .installRestore: true
        case .stop, .demote, .prePromote, .promote, .postBootstrap, .follow, .reload, .nameStandbys, .switchArchive,
            .checkRestore:
            false
        }
    }

    fileprivate var installsRestore: Bool {
        if case .installRestore = self { true } else { false }
    }

    /// Whether it stops the server first.
    fileprivate var stopsItself: Bool {
        switch self {
        case .restart, .discardBootstrap: true
        default: false
        }
    }
}
