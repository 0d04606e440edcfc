import ClusterModel
import Glibc
import Logging
import PluginInterfaces
import Subprocess
import Synchronization
import SystemPackage
import SystemServices

/// One child process, from start to end.
///
/// swift-subprocess starts and reaps it, in a separate task that is not cancelled with the caller: its teardown only
/// ends the child, but here the whole group must end.
final class ChildRun: Sendable {
    private struct State {
        var group: ProcessGroup?
        var isReaped = false
        /// Why it is being stopped; only the first reason is kept.
        var stopping: CommandEnd?
        var escalation: Task<Void, Never>?
    }

    /// How long to wait for a killed process to disappear, before the caller is told that it did not.
    private static let patienceAfterKill: Duration = .seconds(10)

    private let file: String
    private let command: PluginCommand
    private let environment: [String: String]
    private let workingDirectory: String?
    private let grace: Duration
    private let waitsUntilGone: Bool
    private let logger: Logger?
    private let deliver: @Sendable (StreamKind, ArraySlice<UInt8>) -> Void
    private let state = Mutex(State())
    private let result = OneShot<CommandEnd>()

    init(
        file: String, command: PluginCommand, environment: [String: String], workingDirectory: String?,
        grace: Duration, waitsUntilGone: Bool, logger: Logger?,
        deliver: @escaping @Sendable (StreamKind, ArraySlice<UInt8>) -> Void
    ) {
        self.file = file
        self.command = command
        self.environment = environment
        self.workingDirectory = workingDirectory
        self.grace = grace
        self.waitsUntilGone = waitsUntilGone
        self.logger = logger
        self.deliver = deliver
    }

    /// Starts the child and waits until it ends. Call it once.
    func end() async -> CommandEnd {
        Task { self.result.finish(await self.live()) }
        let deadline = command.deadline.map { limit in
            Task {
                guard (try? await Task.sleep(for: limit)) != nil else { return }
                self.stop(.timedOut)
            }
        }
        defer { deadline?.cancel() }
        return await result.value
    }

    /// Terminates the process group and reports `reason`. No effect if the child has already exited.
    func stop(_ reason: CommandEnd) {
        state.withLock { state in
            guard !state.isReaped, state.stopping == nil else { return }
            state.stopping = reason
            escalateIfStarted(&state)
        }
    }

    private func escalateIfStarted(_ state: inout State) {
        guard let group = state.group, let reason = state.stopping, state.escalation == nil else { return }
        state.escalation = Task { await self.escalate(group, reason) }
    }

    private func live() async -> CommandEnd {
        if let reason = state.withLock({ $0.stopping }) { return reason }
        let input: Int32
        do {
            input = try Pipe.input(command.input)
        } catch {
            return .notStarted("cannot give it its standard input: \(error)")
        }
        let output: Pipe
        let errors: Pipe
        do {
            output = try Pipe()
            do {
                errors = try Pipe()
            } catch {
                output.close()
                throw error
            }
        } catch {
            Pipe.close(input)
            return .notStarted("cannot create a pipe for its output: \(error)")
        }
        guard let loop = OutputLoop.shared else {
            Pipe.close(input)
            output.close()
            errors.close()
            return .notStarted("cannot start a thread to read its output")
        }
        let deliver = deliver
        let tickets = [
            loop.read(output.readEnd) { deliver(.standardOutput, $0) },
            loop.read(errors.readEnd) { deliver(.standardError, $0) },
        ]

        let end = await start(input: input, output: output.writeEnd, errors: errors.writeEnd)

        let escalation = state.withLock { state -> Task<Void, Never>? in
            state.isReaped = true
            return state.escalation
        }
        await escalation?.value
        let reason = state.withLock { $0.stopping }
        for ticket in tickets {
            guard let pipe = await loop.settle(ticket) else { continue }
            if reason == nil { await BackgroundOutput.current.drain(pipe) } else { Pipe.close(pipe) }
        }
        return reason ?? end
    }

    /// Starts the child and returns when it has been reaped.
    private func start(input: Int32, output: Int32, errors: Int32) async -> CommandEnd {
        var options = PlatformOptions()
        options.processGroupID = 0
        var variables: [Environment.Key: String] = [:]
        for (name, value) in environment {
            if let key = Environment.Key(rawValue: name) { variables[key] = value }
        }
        do {
            let result = try await Subprocess.run(
                .path(FilePath(file)),
                arguments: Arguments(executablePathOverride: command.executable, remainingValues: command.arguments),
                environment: .custom(variables),
                workingDirectory: workingDirectory.map { FilePath($0) },
                platformOptions: options,
                input: .fileDescriptor(FileDescriptor(rawValue: input), closeAfterSpawningProcess: true),
                output: .fileDescriptor(FileDescriptor(rawValue: output), closeAfterSpawningProcess: true),
                error: .fileDescriptor(FileDescriptor(rawValue: errors), closeAfterSpawningProcess: true)
            ) { execution in
                OutOfMemoryScore.unprotect(execution.processIdentifier.value)
                let group = ProcessGroup(id: execution.processIdentifier.value)
                self.state.withLock { state in
                    state.group = group
                    self.escalateIfStarted(&state)
                }
            }
            return switch result.terminationStatus {
            case .exited(let code): .exited(code)
            case .signaled(let number): .signalled(number)
            }
        } catch let error as SubprocessError {
            return .notStarted(Self.words(error, file, workingDirectory))
        } catch {
            return .notStarted("\(error)")
        }
    }

    private static func words(_ error: SubprocessError, _ file: String, _ workingDirectory: String?) -> String {
        let cause = error.underlyingError.map { String(cString: strerror($0.rawValue)) } ?? "\(error)"
        return switch error.code {
        case .failedToChangeWorkingDirectory: "cannot enter \(workingDirectory ?? "the working directory"): \(cause)"
        default: "\(file): \(cause)"
        }
    }

    private func escalate(_ group: ProcessGroup, _ reason: CommandEnd) async {
        group.send(SIGTERM)
        // A suspended process handles SIGTERM only after it is continued.
        group.send(SIGCONT)
        if await isGone(group, within: grace) { return }
        group.send(SIGKILL)
        if await isGone(group, within: Self.patienceAfterKill) { return }
        let name = ChildProcess.shortName(command.executable)
        if waitsUntilGone {
            logger?.error("\(name) (process group \(group.id)) is still running after SIGKILL; waiting until it exits")
            while group.hasLiveMembers { try? await Task.sleep(for: .seconds(1)) }
            return
        }
        logger?.error("\(name) (process group \(group.id)) is still running after SIGKILL; no longer waiting for it")
        result.finish(reason)
    }

    /// Waits until the child and its whole group have ended.
    private func isGone(_ group: ProcessGroup, within limit: Duration) async -> Bool {
        let deadline = SystemClock.now() + limit
        var pause: Duration = .milliseconds(2)
        while true {
            if !group.hasLiveMembers { return true }
            if SystemClock.now() >= deadline { return false }
            // This task is never cancelled, so the sleep is not cut short.
            try? await Task.sleep(for: pause)
            pause = min(pause * 2, .milliseconds(100))
        }
    }
}
