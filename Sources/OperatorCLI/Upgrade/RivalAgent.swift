import AgentConfiguration
import ConfigurationTree
import Dispatch
import Glibc
import Synchronization
import SystemServices

/// Another agent on this host, Matriarch or Patroni, that manages the same data directory.
///
/// Patroni takes no lock, and the data directory cannot carry one, because it may be missing and is sometimes replaced. So this
/// reads the configurations that the other processes were started with.
package struct RivalAgent: Sendable {
    let pid: Int32
    let isPatroni: Bool

    /// Why an agent must not start on this data directory; nil if it may. Blocks.
    ///
    /// The caller must hold the lock of its `state_dir`, so that at most one of two agents that start together goes on.
    package static func objection(toUsing data: String) -> String? {
        let found = Mutex<String?>(nil)
        let done = DispatchSemaphore(value: 0)
        startBlocking {
            let text = find(using: data)?.objection(data)
            found.withLock { $0 = text }
            done.signal()
        }
        // Another cluster's disk may hang.
        _ = done.wait(timeout: .now() + .seconds(2))
        return found.withLock { $0 }
    }

    private func objection(_ data: String) -> String {
        let unit = RunningAgent.unit(of: pid)
        return
            "\(isPatroni ? "Patroni" : "another agent") (process \(pid)\(unit.map { ", unit \($0)" } ?? "")) already "
            + "manages data_dir \(data); nothing was touched. Stop it first, and enable only one of the two services"
    }

    private static func find(using data: String) -> RivalAgent? {
        for pid in SystemFiles.processIDs() ?? [] where pid != getpid() && pid != getppid() {
            let line = RunningAgent.words("cmdline", of: pid, limit: 8192)
            let patroni = patroniArguments(in: line)
            guard let arguments = ProgramCall(patroni.map { ["patroni"] + $0 } ?? line).agentArguments,
                // An agent without its lock is about to look for this one, or has been refused.
                patroni != nil || holdsLock(pid),
                let theirs = dataDirectory(of: pid, file: arguments.first { $0 != "--" }),
                let place = Place(theirs), place == Place(AbsolutePath.of(data))
            else { continue }
            return RivalAgent(pid: pid, isPatroni: patroni != nil)
        }
        return nil
    }

    /// The arguments of a Python interpreter that runs Patroni; nil for any other command line.
    static func patroniArguments(in line: [String]) -> [String]? {
        let rest = line.dropFirst().drop { $0.hasPrefix("-") }
        guard line.first?.split(separator: "/").last?.contains("python") == true,
            let script = rest.first?.split(separator: "/").last, ["patroni", "patroni.py"].contains(script)
        else { return nil }
        return Array(rest.dropFirst())
    }

    private static func holdsLock(_ pid: Int32) -> Bool {
        (SystemFiles.names(in: "/proc/\(pid)/fd") ?? []).contains {
            SystemFiles.linkTarget("/proc/\(pid)/fd/\($0)")?.hasSuffix("/agent.lock") == true
        }
    }

    /// The `data_dir` of a process's configuration, by a path that is also valid if the process is in a container.
    private static func dataDirectory(of pid: Int32, file: String?) -> String? {
        func seen(_ path: String) -> String { "/proc/\(pid)/" + (path.hasPrefix("/") ? "root" : "cwd/") + path }
        // Names such as /dev/stdin would lead to this process's own files.
        if let file, ["/dev/std", "/dev/fd/", "/proc/"].contains(where: file.hasPrefix) { return nil }
        var facts = stat()
        if let file, stat(seen(file), &facts) == 0, ![S_IFREG, S_IFDIR].contains(facts.st_mode & S_IFMT) { return nil }
        let loaded = ConfigurationLoader.tree(
            path: file.map(seen), environment: RunningAgent.environment(of: pid), knownStores: [])
        return loaded.tree?["postgresql"]?["data_dir"]?.text.map(seen)
    }

    /// Identifies a directory that may not exist yet: the nearest one that does, and the names below it.
    private struct Place: Equatable {
        let existing: FileIdentity
        let missing: [Substring]

        init?(_ path: String) {
            let names = path.split(separator: "/")
            for count in names.indices.reversed() {
                guard let identity = FileIdentity("/" + names[...count].joined(separator: "/")) else { continue }
                existing = identity
                missing = Array(names[(count + 1)...])
                return
            }
            return nil
        }
    }
}
