package import Glibc
import SystemServices

/// The process ID in the first line of a file, if such a process exists and is not a zombie.
package func livingPid(inFile path: String) -> pid_t? {
    guard let line = readText(path)?.split(separator: "\n").first, let pid = pid_t(line.filter(\.isNumber)), pid > 1
    else { return nil }
    return isAlive(pid) ? pid : nil
}

package func isAlive(_ pid: pid_t) -> Bool { ProcessFacts.read(pid)?.isDead == false }

/// The children of a process (of its threads).
package func children(of pid: pid_t) -> [pid_t] { ProcessFacts.children(of: pid) }

/// All that descends from a process, itself not.
package func descendants(of pid: pid_t) -> [pid_t] {
    var result: [pid_t] = []
    var open = [pid]
    while let next = open.popLast(), result.count < 10_000 {
        let found = children(of: next)
        result += found
        open += found
    }
    return result
}

/// Where a symbolic link points; nil when it is none.
package func linkTarget(_ path: String) -> String? { SystemFiles.linkTarget(path) }

/// Describes a process in a few words.
package func describeProcess(_ pid: pid_t) -> String {
    let words = (readText("/proc/\(pid)/cmdline") ?? "").map { $0 == "\0" ? " " : $0 }
    return "\(pid) \(String(words.prefix(120)))"
}

/// Whether every thread of a process was stopped by a signal; true if there is no such process.
package func isStopped(_ pid: pid_t) -> Bool { ProcessFacts.threads(of: pid).allSatisfy { $0.state == "T" } }

/// Processes whose working directory or arguments are in a directory, as far as this user may see.
package func localProcesses(in directory: String) -> [pid_t] {
    var result: [pid_t] = []
    for pid in SystemFiles.processIDs() ?? [] where pid != getpid() && isAlive(pid) {
        let works = linkTarget("/proc/\(pid)/cwd")?.hasPrefix(directory) ?? false
        if works || (readText("/proc/\(pid)/cmdline") ?? "").contains(directory + "/") { result.append(pid) }
    }
    return result
}
