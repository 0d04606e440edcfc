import ChildProcesses
import ClusterReports
import Glibc
import PluginInterfaces
import SystemServices

/// An agent's process on this host, as `/proc` describes it.
package struct RunningAgent: Sendable {
    let pid: Int32
    /// The command line, beginning with the program.
    package let arguments: [String]
    /// The same as arguments of `run`.
    private let runArguments: [String]
    /// The environment with which the process was started.
    package let environment: [String: String]
    let workingDirectory: String
    /// The path by which the agent was started. It may be a symbolic link that now leads to another release.
    package let program: String
    /// Whether the file at that path is no longer the one that the process runs.
    package let isOutdated: Bool

    /// Nil if the process is not an agent, or belongs to another user. Blocks.
    package init?(pid: Int32) {
        let arguments = Self.words("cmdline", of: pid)
        guard let runArguments = ProgramCall(arguments).agentArguments,
            let directory = SystemFiles.linkTarget("/proc/\(pid)/cwd"),
            let executable = SystemFiles.linkTarget("/proc/\(pid)/exe")
        else { return nil }
        let environment = Self.environment(of: pid)
        let name = arguments[0]
        let places =
            name.contains("/") ? [name] : (environment["PATH"] ?? "").split(separator: ":").map { "\($0)/\(name)" }
        self.pid = pid
        self.arguments = arguments
        self.runArguments = runArguments
        self.environment = environment
        workingDirectory = directory
        program =
            places.map { $0.hasPrefix("/") ? $0 : "\(directory)/\($0)" }.first { access($0, X_OK) == 0 }
            ?? executable.replacing(" (deleted)", with: "")
        isOutdated = FileIdentity.process(pid, runsOtherThan: program)
    }

    /// The agent that uses a state directory; nil if none is running. Blocks.
    init?(stateDirectory: String) {
        let path = stateDirectory + "/agent.lock"
        // The file outlives the agent, and its number may have been given to another process.
        guard let pid = Self.pid(in: path), let lock = FileIdentity(path),
            SystemFiles.names(in: "/proc/\(pid)/fd")?.contains(where: { FileIdentity("/proc/\(pid)/fd/\($0)") == lock })
                == true
        else { return nil }
        self.init(pid: pid)
    }

    /// The entries of a file in a process's directory in `/proc`. Blocks.
    static func words(_ name: String, of pid: Int32, limit: Int = 16 << 20) -> [String] {
        (SystemFiles.read("/proc/\(pid)/\(name)", limit: limit) ?? []).split(separator: 0).map {
            String(decoding: $0, as: UTF8.self)
        }
    }

    /// The environment with which a process was started. Blocks.
    static func environment(of pid: Int32) -> [String: String] {
        let pairs = words("environ", of: pid).compactMap { entry in
            entry.firstIndex(of: "=").map { (String(entry[..<$0]), String(entry[$0...].dropFirst())) }
        }
        return Dictionary(pairs) { first, _ in first }
    }

    /// The systemd service to which a process belongs. Blocks.
    package static func unit(of pid: Int32) -> String? {
        let groups = String(decoding: SystemFiles.read("/proc/\(pid)/cgroup") ?? [], as: UTF8.self)
        return groups.split { $0 == "\n" || $0 == "/" }.last { $0.hasSuffix(".service") }.map(String.init)
    }

    /// The process ID in a lock file. Blocks.
    static func pid(in path: String) -> Int32? {
        SystemFiles.read(path, limit: 16).flatMap { Int32(String(decoding: $0, as: UTF8.self).trimmed) }
    }

    /// Has the installed program check whether it can take over, with this agent's file and environment. Returns why it
    /// cannot; nil if it can.
    package func objectionOfInstalledProgram() async -> String? {
        // Child processes do not normally get the agent's settings.
        let settings = environment.filter { $0.key.hasPrefix("PATRONI_") || $0.key.hasPrefix("MATRIARCH_") }
        let command = PluginCommand(
            program, ["upgrade", "check-agent"] + runArguments, environment: settings, deadline: .seconds(25))
        let (end, output) = await ChildProcess.runCollecting(
            command, workingDirectory: workingDirectory, environment: environment, limit: 4096)
        if end.isSuccess { return nil }
        return "\(program) cannot take over (it \(end.explanation)):\n\(output.trimmed)"
    }
}
