import CLeaseGuard
package import ClusterModel

/// How the guard is to start PostgreSQL.
package struct PostmasterStart: Hashable, Sendable {
    /// The `postgres` program, as an absolute path.
    package var executable: String
    /// Its arguments, without the program's own name.
    package var arguments: [String]
    /// Its whole environment. The server's user can read it in `/proc/PID/environ`.
    package var environment: [String: String]
    /// Its working directory at the start; nil: the guard's. PostgreSQL then changes to its data directory.
    package var workingDirectory: String?
    /// The file for its output, created with mode 0600; nil: the guard's own output.
    package var logFile: String?
    /// The data directory, as an absolute path; the same as in the arguments.
    package var dataDirectory: String
    /// `.bootstrap`, `.replica` or `.paused`; or `.primary` or `.failsafe` if `term` is armed.
    package var mode: GuardMode
    /// The term that it runs under; needed if the mode is enforced.
    package var term: Fence?

    package init(
        executable: String, arguments: [String], environment: [String: String] = PostmasterStart.inheritedEnvironment(),
        workingDirectory: String? = nil, logFile: String? = nil, dataDirectory: String, mode: GuardMode,
        term: Fence? = nil
    ) {
        self.executable = executable
        self.arguments = arguments
        self.environment = environment
        self.workingDirectory = workingDirectory
        self.logFile = logFile
        self.dataDirectory = dataDirectory
        self.mode = mode
        self.term = term
    }

    /// This process's environment without the agent's settings, which include passwords.
    package static func inheritedEnvironment() -> [String: String] {
        var values: [String: String] = [:]
        guard var at = mg_environment() else { return values }
        while let entry = at.pointee {
            let text = String(cString: entry)
            if let equals = text.firstIndex(of: "=") {
                let name = String(text[..<equals])
                if !Self.withheld.contains(where: { name.hasPrefix($0) }) {
                    values[name] = String(text[text.index(after: equals)...])
                }
            }
            at += 1
        }
        return values
    }

    private static let withheld = ["PATRONI_", "MATRIARCH_", "KUBERNETES_", "PGPASSWORD"]

    /// The NUL-terminated strings that the guard reads; nil if one holds a NUL itself.
    func blob() -> [UInt8]? {
        let variables = environment.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }
        let strings =
            [executable, workingDirectory ?? "", logFile ?? "", dataDirectory, executable] + arguments + variables
        var bytes: [UInt8] = []
        for string in strings {
            if string.utf8.contains(0) { return nil }
            bytes.append(contentsOf: string.utf8)
            bytes.append(0)
        }
        return bytes
    }
}

/// The signals that the guard sends to the postmaster.
package enum PostmasterSignal: Sendable, Hashable, CaseIterable {
    /// SIGINT: end all sessions, then a shutdown checkpoint.
    case fastShutdown
    /// SIGTERM: wait for all sessions to end.
    case smartShutdown
    /// SIGQUIT: no checkpoint; crash recovery at the next start.
    case immediateShutdown
    /// SIGHUP: reread the configuration.
    case reload
    /// SIGUSR1, for PostgreSQL's file-based requests. Refused while a promote file exists.
    case user1
    /// SIGKILL. The guard ends the remaining backends.
    case kill
}
