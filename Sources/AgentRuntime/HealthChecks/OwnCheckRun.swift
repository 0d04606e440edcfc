import ChildProcesses
import ClusterModel
import Glibc
import Logging
import PluginInterfaces
import Synchronization
import SystemServices

/// One run of a health check, with the processes that it starts.
final class OwnCheckRun: Sendable {
    /// How the check returned.
    struct End: Sendable {
        /// One short, printable line; nil if the check passed.
        var failure: String?
    }

    private struct State {
        var task: Task<Void, Never>?
        var end: End?
    }

    /// Set for each command and inherited by all that it starts.
    private static let mark = "MATRIARCH_HEALTH_CHECK"
    /// In bytes.
    private static let longestFailure = 200
    private static let longestLine = 500

    let beganAt: Instant
    private let environment: [String: String]
    private let logger: Logger
    private let tail = LineTail()
    private let state = Mutex(State())

    init(at now: Instant, environment: [String: String], logger: Logger) {
        self.beganAt = now
        self.environment = environment
        self.logger = logger
    }

    /// Nil until the check has returned.
    var end: End? { state.withLock { $0.end } }

    /// The last lines that its commands have printed, for the log; nil if there are none.
    var output: String? {
        let lines = tail.all
        return lines.isEmpty ? nil : lines.joined(separator: " | ").printable
    }

    /// Starts the check in a task that nobody waits for, because it may never end. Call it once.
    func start(
        _ check: any HealthCheck, _ context: HealthCheckContext, on executor: (any TaskExecutor)?,
        whenEnded: @escaping @Sendable () -> Void
    ) {
        let task = Task.detached {
            let end = await withTaskExecutorPreference(executor) { await OwnCheckRun.perform(check, context) }
            self.state.withLock { $0.end = end }
            whenEnded()
        }
        state.withLock { $0.task = task }
    }

    func cancel() {
        let task = state.withLock { $0.task }
        task?.cancel()
    }

    /// Runs a command for the check. If it has to be ended, this returns only when all its processes have exited, so
    /// that the next run cannot add to them.
    func execute(_ command: PluginCommand, _ onLine: (@Sendable (String) -> Void)?) async -> CommandEnd {
        let value = String(UInt64.random(in: .min ... .max), radix: 36)
        var marked = command
        marked.environment[Self.mark] = value
        let end = await ChildProcess.run(
            marked, environment: environment, grace: .seconds(1), waitsUntilGone: true,
            firstLines: onLine == nil ? 0 : .max,
            onLine: { _, line in
                if let onLine { onLine(line) } else { self.keep(line) }
            }, logger: logger)
        switch end {
        case .exited: break
        case .notStarted(let reason): keep(reason)
        case .signalled, .timedOut, .cancelled: await blocking { self.endProcesses(marked: value) }
        }
        return end
    }

    private func keep(_ line: String) {
        tail.add(String(decoding: line.utf8.prefix(Self.longestLine), as: UTF8.self))
    }

    /// Ends the processes that have left the command's process group. Blocks until they have exited.
    private func endProcesses(marked value: String) {
        guard let survivor = MarkedProcesses.end(Self.mark, [value]).left.first else { return }
        logger.error("process \(survivor) of the health check is still running after SIGKILL; waiting until it exits")
        while !MarkedProcesses.find(Self.mark, [value]).isEmpty { Glibc.sleep(2) }
    }

    private static func perform(_ check: any HealthCheck, _ context: HealthCheckContext) async -> End {
        do throws(PluginFailure) {
            try await check.check(context)
            return End(failure: nil)
        } catch {
            return End(failure: shortened(error.description))
        }
    }

    /// A plugin's text as the REST API may show it. It is never cut inside a UTF-8 or escape sequence.
    static func shortened(_ text: String) -> String {
        var result = ""
        for scalar in text.unicodeScalars {
            let piece = String(scalar).printable
            if result.utf8.count + piece.utf8.count > longestFailure { break }
            result += piece
        }
        return result.allSatisfy(\.isWhitespace) ? "failed" : result
    }
}
