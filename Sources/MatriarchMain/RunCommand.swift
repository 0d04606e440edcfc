import AgentConfiguration
import AgentRuntime
import ArgumentParser
import ChildProcesses
import ClusterModel
import ClusterReports
import ConfigurationTree
import Glibc
import HighAvailability
import Logging
import OperatorCLI
import PluginInterfaces
import RESTServer
import Synchronization

/// `matriarch run FILE`: the agent itself.
struct RunCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run",
        abstract: "Run the agent beside this host's PostgreSQL server.",
        discussion: """
            FILE is the agent's YAML file, or a directory of them; Patroni's files work too. If there is no file, the \
            configuration comes from PATRONI_* and MATRIARCH_* environment variables.

            SIGHUP reloads the file. SIGTERM and SIGINT switch over to another member, stop PostgreSQL and exit.
            Exit status: 0 after a clean stop, 1 if the agent cannot run with this configuration.
            """)

    @Argument(help: "The configuration file.", completion: .file(extensions: ["yml", "yaml"]))
    var file: String?

    func run() async throws {
        if geteuid() == 0 {
            report("cannot run as root because PostgreSQL refuses to; start the agent as the user that owns data_dir")
            throw ExitCode(1)
        }
        let socket = AgentUpgrade.inherit()
        let registry = Plugins.registry
        let environment = ConfigurationReading.environmentVariables()
        let serviceManager = ServiceManager(environment)
        let began = SystemClock.now()
        // A service manager starts a failed agent again within moments, which is too soon if nothing has changed.
        func pause() {
            if environment["NOTIFY_SOCKET"] != nil, SystemClock.now() - began < .seconds(10) { Glibc.sleep(1) }
        }
        let loaded = ConfigurationReading.checked(file, plugins: registry)
        let complaints = loaded.complaints
        guard let settings = loaded.settings, !complaints.containsError else {
            for complaint in complaints {
                let level: LogSettings.Level = complaint.severity == .error ? .error : .warning
                report("\(complaint.severity.rawValue): \(complaint)", level: level)
            }
            pause()
            throw ExitCode(1)
        }
        // Before `state_dir` is created, which could be inside that data.
        if let objection = OfficialImage.objection(toUsing: settings.postgresql.dataDirectory, environment: environment)
        {
            report("error: \(objection)")
            throw ExitCode(1)
        }
        // The guard inherits the environment as it is now.
        ChildEnvironment.removeSettings(
            loaded.consumedEnvironment.union(["NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID"]))
        // Elsewhere, the scope alone may be the name of another cluster.
        let name = file.flatMap { PackagedUnit.cluster(of: $0) }
        let options = name == nil ? file.map { ["-c", AbsolutePath.of($0)] } ?? [] : []
        let (logger, sink) = AgentLog.start(
            settings.log,
            mention: ClusterMention(name: name ?? settings.scope, remoteOptions: options, localOptions: options))
        FaultReport.install(line: sink.lastLine)
        // Only a new cluster uses `bootstrap.dcs`: the agent reports problems in it when it uses it.
        for complaint in complaints where !complaint.isOfNewCluster { logger.warning("\(complaint)") }
        // The image sets this variable, as Podman does in every container. Behind an init, nothing else shows the container.
        let copies = settings.log.copiesServerLog ?? (FirstProcess.isParent || environment["container"] != nil)
        let relay = copies ? ServerLogRelay(of: settings.stateDirectory + "/postgres.log") : nil
        var setup = AgentSetup(
            settings: settings, registry: registry, configurationPath: file, environment: environment)
        let unit = RunningAgent.unit(of: getpid())
        setup.hasPatronisName = ProgramCall.isNamedPatroni(CommandLine.arguments) || unit?.hasPrefix("patroni") == true
        // An agent that was started by hand, or in a container, may be inside any unit.
        if environment["SYSTEMD_EXEC_PID"] == String(getpid()) || getppid() == 1 && environment["INVOCATION_ID"] != nil
        {
            setup.unit = unit.map { String($0.dropLast(".service".count)) }
        }
        let code = await AgentProcess(
            setup: setup, logger: logger, log: sink, serviceManager: serviceManager, inheritedSocket: socket
        ).run()
        if code != 0 { pause() }
        relay?.close()
        sink.close()
        Glibc.exit(code)
    }
}

/// The agent and everything around it: REST server and signals.
struct AgentProcess {
    let setup: AgentSetup
    let logger: Logger
    let log: LogSink
    let serviceManager: ServiceManager?
    /// The REST API's socket, if this agent has replaced another one in the same process.
    let inheritedSocket: Int32?

    func run() async -> Int32 {
        logger.info(
            "matriarch \(matriarchVersion): member \(setup.settings.name) of \(setup.settings.scope), process \(getpid())"
        )
        let agent: Agent
        do {
            agent = try Agent(setup: setup, logger: logger) {
                // After an upgrade in place, this process already manages the data.
                inheritedSocket == nil ? RivalAgent.objection(toUsing: setup.settings.postgresql.dataDirectory) : nil
            }
        } catch {
            logger.critical("\(error)")
            return 1
        }
        let server = Mutex<RESTServer?>(nil)
        let upgrade = AgentUpgrade(agent: agent, serviceManager: serviceManager, logger: logger)
        let api = AgentAPI(
            agent: agent, page: AgentPage(agent: agent, mention: log.mention), serviceManager: serviceManager
        ) {
            guard let server = server.withLock({ $0 }) else {
                return OperatorAnswer(.unavailable, "the agent is starting")
            }
            return await upgrade.begin(server)
        } onReload: { [log] in
            log.apply(await agent.currentSettings.log)
            guard let server = server.withLock({ $0 }) else { return nil }
            let refused = await server.apply(RESTSettings(await agent.currentSettings.restAPI))
            if let refused { return refused }
            return await server.reloadCertificates()
        }
        let rest = RESTServer(
            settings: RESTSettings(setup.settings.restAPI), control: api, logger: logger,
            // Not later: PostgreSQL may recover for hours.
            onListening: { [serviceManager] _ in serviceManager?.tell(.ready) })
        server.withLock { $0 = rest }

        let signals = AgentSignals.shared
        for number in [SIGTERM, SIGINT] {
            signals.on(number) { [serviceManager] in
                agent.stop()
                serviceManager?.tell(.stopping)
            }
        }
        signals.on(SIGHUP) { Task { _ = await api.reload() } }
        // Patroni ignores these signals, and operators' scripts send them; they must not kill the agent.
        signal(SIGPIPE, SIG_IGN)

        let failure = Mutex<String?>(nil)
        let serving = Task { [inheritedSocket] in
            if let inheritedSocket {
                rest.inherit(socket: inheritedSocket)
                await upgrade.waitUntilRoleIsKnown()
            }
            do {
                try await rest.run()
            } catch {
                if Task.isCancelled { return }
                failure.withLock { $0 = "\(error)" }
                logger.critical("\(error)")
                agent.fail("\(error)")
            }
        }
        let reporting = Task { [serviceManager] in
            await serviceManager?.follow(agent.statusChanges()) { agent.status }
        }
        let watching = Task { await showLife(of: agent) }
        let renewing = Task { await api.followRenewals() }
        let reading = Task { await agent.followSecrets(others: api.onReload) }
        let (code, _) = await agent.run()
        renewing.cancel()
        reading.cancel()
        reporting.cancel()
        watching.cancel()
        // The server runs until the process ends. Shutting it down crashes its library if a connection is accepted
        // at that moment ("Deinited NIOAsyncWriter without calling finish()"), and the exit status would report a
        // crash.
        _ = serving
        signals.cancel()
        return failure.withLock { $0 } == nil ? code : 1
    }

    private func showLife(of agent: Agent) async {
        let watchdog = serviceManager?.watch()
        // PATRONI_CONFIGURATION turns the other variables off, but the image's health check still reads this file.
        let path = setup.settings.livenessFile ?? setup.environment["MATRIARCH_LIVENESS_FILE"]
        let file = (path == "" ? nil : path).map { LivenessFile(path: $0, logger: logger) }
        guard watchdog != nil || file != nil || FirstProcess.isParent else { return }
        await agent.showLife { limit in
            watchdog?(limit)
            file?.extend(by: limit)
            // PostgreSQL stops with the container, and during a pause no agent would start it again.
            FirstProcess.expectLife(within: agent.status.isPaused ? nil : limit)
        }
    }
}

/// Prints a message while the log is not open.
func report(_ text: String, level: LogSettings.Level = .error) {
    let line = SystemJournal.forStandardError(text + "\n", level: level)
    _ = line.withCString { write(2, $0, strlen($0)) }
}

/// The plugins of this executable. Set once, before anything runs.
enum Plugins {
    private static let held = Mutex(PluginRegistry())

    static var registry: PluginRegistry {
        get { held.withLock { $0 } }
        set { held.withLock { $0 = newValue } }
    }
}
