import ClusterModel
import Glibc
public import Logging
public import PluginInterfaces
import Synchronization

/// Runs other programs, each in its own process group and with a deadline. The program ends with the task that runs
/// it.
///
/// For every run:
/// 1. The child can read `PluginCommand.input`, and then the end. It has none of the agent's file descriptors and
///    settings (see `ChildEnvironment`), and default signal handling.
/// 2. When the deadline passes or the calling task is cancelled, the whole group gets SIGTERM, and after a grace
///    period SIGKILL. The call returns when the group has ended, or if a process cannot be killed (because of a dead
///    disk).
/// 3. The child is reaped, and its pipes are closed. Background processes that a script leaves after a normal end keep
///    running, and can write output even after the agent has exited.
///    They have no parent then: an agent that runs as process 1, or as a subreaper, must reap them (`waitid`
///    with WNOWAIT, skipping its own children).
/// 4. If the agent is killed, a program that runs on a leash ends soon with its whole group. Any other one ends by SIGPIPE when
///    it writes output.
public enum ChildProcess {
    /// The time between SIGTERM and SIGKILL.
    public static let defaultGrace: Duration = .seconds(5)

    /// Runs a command until it ends.
    ///
    /// - Parameters:
    ///   - command: Its `environment` is added to the base unchanged; a program name without slash is looked up in the
    ///     resulting PATH.
    ///   - workingDirectory: Nil means the agent's. A relative program path is relative to it.
    ///   - environment: The base; the agent's settings are always removed.
    ///   - onLine: Receives the lines of both streams, one call at a time, and none after the return. Without it,
    ///     lines are logged.
    ///   - logger: For the lines, if there is no `onLine`, and for problems with stopping the program.
    ///   - leash: The program `matriarch-guard`. With it, the whole group ends even if the agent is killed.
    ///   - waitsUntilGone: Do not return while a process of the group survives SIGKILL, however long that takes. For
    ///     callers that have a deadline of their own and must not start the command again meanwhile.
    ///   - firstLines: For callers that keep only the beginning and the end of the output. After so many lines of a stream,
    ///     lines may be left out, but not its last ten.
    public static func run(
        _ command: PluginCommand, workingDirectory: String? = nil,
        environment: [String: String] = ChildEnvironment.inherited(), grace: Duration = defaultGrace,
        leash: String? = nil, waitsUntilGone: Bool = false, firstLines: Int = .max,
        onLine: (@Sendable (StreamKind, String) -> Void)? = nil, logger: Logger? = nil
    ) async -> CommandEnd {
        let name = shortName(command.executable)
        let deliver: @Sendable (StreamKind, String) -> Void =
            onLine ?? { _, line in
                if !line.isEmpty { logger?.info("\(name): \(line)") }
            }
        let splitters = Mutex<[StreamKind: LineSplitter]>([:])
        let end = await run(command, workingDirectory, environment, grace, leash, waitsUntilGone, logger) {
            kind, bytes in
            let lines = splitters.withLock {
                $0[kind, default: LineSplitter(firstLines: firstLines)].lines(adding: bytes)
            }
            for line in lines { deliver(kind, line) }
        }
        for kind in [StreamKind.standardOutput, .standardError] {
            if let line = splitters.withLock({ $0[kind]?.rest() }) { deliver(kind, line) }
        }
        return end
    }

    /// Runs a command until it ends and returns its output: one stream, or both in the order of arrival. Bytes beyond
    /// the limit are dropped.
    public static func runCollecting(
        _ command: PluginCommand, workingDirectory: String? = nil,
        environment: [String: String] = ChildEnvironment.inherited(), grace: Duration = defaultGrace,
        only stream: StreamKind? = nil, limit: Int = 1 << 20, logger: Logger? = nil
    ) async -> (CommandEnd, String) {
        let collected = Mutex<[UInt8]>([])
        let end = await run(command, workingDirectory, environment, grace, nil, false, logger) { kind, bytes in
            if let stream, kind != stream { return }
            collected.withLock { $0.append(contentsOf: bytes.prefix(max(0, limit - $0.count))) }
        }
        return (end, collected.withLock { String(decoding: $0, as: UTF8.self) })
    }

    private static func run(
        _ command: PluginCommand, _ workingDirectory: String?, _ environment: [String: String], _ grace: Duration,
        _ leash: String?, _ waitsUntilGone: Bool, _ logger: Logger?,
        deliver: @escaping @Sendable (StreamKind, ArraySlice<UInt8>) -> Void
    ) async -> CommandEnd {
        var full = ChildEnvironment.forChild(environment)
        for (name, value) in command.environment { full[name] = value }
        let search = ExecutableSearch.find(
            command.executable, workingDirectory: workingDirectory, path: full["PATH"])
        guard case .file(var file) = search else {
            if case .nothing(let why) = search { return .notStarted(why) }
            return .notStarted(command.executable)
        }
        if command.arguments.contains(where: { $0.utf8.contains(0) }) {
            return .notStarted("an argument contains a NUL character")
        }
        var command = command
        if let leash, access(leash, X_OK) == 0 {
            command.arguments = ["--end-with", String(getpid()), file, command.executable] + command.arguments
            file = leash
        }
        let child = ChildRun(
            file: file, command: command, environment: full, workingDirectory: workingDirectory, grace: grace,
            waitsUntilGone: waitsUntilGone, logger: logger, deliver: deliver)
        return await withTaskCancellationHandler {
            await child.end()
        } onCancel: {
            child.stop(.cancelled)
        }
    }

    /// The last component of a path.
    static func shortName(_ executable: String) -> String {
        executable.split(separator: "/").last.map(String.init) ?? executable
    }
}
