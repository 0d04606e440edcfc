import AgentRuntime
import ClusterModel
import Glibc
import HighAvailability
import Logging
import OperatorCLI
import RESTServer
import Synchronization
import SystemServices

/// Replaces this process's program with the installed one, while PostgreSQL keeps running.
///
/// The process ID stays the same, so a service manager or a container notices nothing. The new agent resumes the session
/// with the store and connects to the guard, as it does after a crash. It also inherits the REST API's socket, on which the
/// kernel queues health checks until the new agent can answer them.
final class AgentUpgrade: Sendable {
    /// The environment variable with the descriptor of that socket. Later releases must keep reading it.
    static let socketVariable = "_MATRIARCH_LISTENER"
    /// How long requests on connections that are already accepted have to finish.
    private static let drainTime: Duration = .milliseconds(100)
    /// How long the new agent delays requests while it does not know its role. A load balancer gives up on a delayed check later
    /// than on a failed one.
    private static let longestDelay: Duration = .seconds(15)
    /// The same on a standby, whose answers the leader may need in failsafe mode.
    private static let longestDelayOfStandby: Duration = .seconds(3)

    private let agent: Agent
    private let serviceManager: ServiceManager?
    private let logger: Logger
    private let isRunning = Atomic(false)

    init(agent: Agent, serviceManager: ServiceManager?, logger: Logger) {
        self.agent = agent
        self.serviceManager = serviceManager
        self.logger = logger
    }

    // MARK: - The old agent

    /// `POST /upgrade-agent`. If the request is accepted, the replacement follows the response.
    func begin(_ rest: RESTServer) async -> OperatorAnswer {
        guard let process = await blocking({ RunningAgent(pid: getpid()) }) else {
            return OperatorAnswer(.failed, "the agent cannot find its own program; is /proc mounted?")
        }
        guard process.isOutdated else { return OperatorAnswer(.done, "the agent already runs the installed program") }
        if let why = await agent.obstacleToUpgrade { return OperatorAnswer(.unavailable, why) }
        if isRunning.exchange(true, ordering: .sequentiallyConsistent) {
            return OperatorAnswer(.unavailable, "an upgrade of the agent is in progress")
        }
        if let why = await process.objectionOfInstalledProgram() {
            isRunning.store(false, ordering: .sequentiallyConsistent)
            return OperatorAnswer(.notProcessable, why)
        }
        Task {
            logger.info("replacing this agent with \(process.program); PostgreSQL keeps running")
            let why: String
            if let serviceManager {
                why = await serviceManager.allowingForStart { await replace(process, rest) }
            } else {
                why = await replace(process, rest)
            }
            logger.warning("this agent was not replaced, and keeps running: \(why)")
            isRunning.store(false, ordering: .sequentiallyConsistent)
        }
        return OperatorAnswer(.accepted, "the agent is being replaced with \(process.program)")
    }

    /// Returns only if this agent keeps running, with the reason.
    private func replace(_ process: RunningAgent, _ rest: RESTServer) async -> String {
        await rest.withSocket { socket in
            try? await Task.sleep(for: Self.drainTime)
            return await agent.makeWay { Self.execute(process, passing: socket) }
        } ?? "the REST API is not listening"
    }

    /// Returns only if the program cannot be executed, with the reason.
    private static func execute(_ process: RunningAgent, passing socket: Int32) -> String {
        // Libraries open some descriptors without this flag, such as the connections to the store.
        for descriptor in SystemFiles.processIDs(in: "/proc/self/fd") ?? [] where descriptor > STDERR_FILENO {
            _ = fcntl(descriptor, F_SETFD, descriptor == socket ? 0 : FD_CLOEXEC)
        }
        var environment = process.environment
        environment[socketVariable] = String(socket)
        let arguments = process.arguments.map { strdup($0) } + [nil]
        let variables = environment.map { strdup("\($0.key)=\($0.value)") } + [nil]
        defer { for text in arguments + variables { free(text) } }
        // A blocked signal stays pending until the new agent handles it.
        var blocked = sigset_t()
        var before = sigset_t()
        sigemptyset(&blocked)
        for number in AgentSignals.handled { sigaddset(&blocked, number) }
        pthread_sigmask(SIG_SETMASK, &blocked, &before)
        // The new program sends no keep-alive until it has read its configuration and secrets.
        FirstProcess.expectLife(within: nil)
        execve(process.program, arguments, variables)
        let failure = String(cString: strerror(errno))
        pthread_sigmask(SIG_SETMASK, &before, nil)
        return "cannot execute \(process.program): \(failure)"
    }

    // MARK: - The new agent

    /// Takes over what the previous program of this process has left. Returns the REST API's socket, or nil after an ordinary
    /// start. Call it before any child process is started.
    static func inherit() -> Int32? {
        guard let socket = getenv(socketVariable).flatMap({ Int32(String(cString: $0)) }) else { return nil }
        unsetenv(socketVariable)
        guard socket > STDERR_FILENO, fcntl(socket, F_SETFD, FD_CLOEXEC) == 0 else { return nil }
        // Nothing else waits for the previous program's children, such as a health check.
        while waitpid(-1, nil, WNOHANG) > 0 {}
        return socket
    }

    /// A load balancer would close its sessions if the new agent reported that the member is neither primary nor standby.
    func waitUntilRoleIsKnown() async {
        await waitForRole(within: Self.longestDelayOfStandby)
        if agent.status.sample?.isInRecovery == true { return }
        await waitForRole(within: Self.longestDelay - Self.longestDelayOfStandby)
    }

    private func waitForRole(within limit: Duration) async {
        let changes = agent.statusChanges()
        if agent.status.knowsRole { return }
        _ = await cancelling(after: limit) { [agent] in
            for await _ in changes where agent.status.knowsRole { return }
        }
    }
}
