// The preconcurrency import is for `environ`: the agent never changes its own environment after the start.
@preconcurrency import Glibc
import Synchronization

/// The environment of child processes: the agent's, without the agent's own settings.
public enum ChildEnvironment {
    private static let ownPrefixes = ["PATRONI_", "MATRIARCH_", "KUBERNETES_"]
    /// Variables from the service manager for the agent only: a child that used them could report in the agent's name.
    private static let ownNames: Set<String> = [
        "NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID", "LISTEN_FDS", "LISTEN_PID", "LISTEN_FDNAMES",
    ]

    /// The environment without the agent's settings, which contain passwords, and without invalid entries.
    public static func sanitized(_ environment: [String: String]) -> [String: String] {
        environment.filter { name, value in
            !ownNames.contains(name) && !ownPrefixes.contains { name.hasPrefix($0) } && isPortable(name, value)
        }
    }

    /// This process's environment, without the agent's settings.
    public static func inherited() -> [String: String] {
        forChild(ofThisProcess())
    }

    /// The variables that have one of the agent's prefixes, but are known to be the site's own, such as `PATRONI_VIP`.
    private static let siteNames = Mutex<Set<String>>([])

    /// Removes the settings from this process's environment. From then on, children get the other variables with their prefixes.
    package static func removeSettings(_ names: some Sequence<String>) {
        for name in names { unsetenv(name) }
        siteNames.withLock { $0 = Set(ofThisProcess().keys.filter(isOfSite)) }
    }

    /// For a variable that is no setting. It may be a misspelled one, or one of another release of Patroni.
    static func isOfSite(_ name: String) -> Bool {
        ["PATRONI_", "KUBERNETES_"].contains(where: name.hasPrefix)
            && !["PASSWORD", "PASSWD", "_TOKEN", "_AUTH_DATA"].contains(where: name.uppercased().hasSuffix)
    }

    static func forChild(_ environment: [String: String]) -> [String: String] {
        var result = sanitized(environment)
        for name in siteNames.withLock({ $0 }) { result[name] = environment[name] }
        return result
    }

    /// A name that starts with a digit is rejected when a child is started, and would prevent all children.
    private static func isPortable(_ name: String, _ value: String) -> Bool {
        guard let first = name.utf8.first, !(48...57).contains(first) else { return false }
        return !name.utf8.contains(0) && !name.utf8.contains(UInt8(ascii: "=")) && !value.utf8.contains(0)
    }

    private static func ofThisProcess() -> [String: String] {
        var result: [String: String] = [:]
        var entry = environ
        while let text = entry.pointee {
            let pair = String(cString: text)
            if let equals = pair.firstIndex(of: "=") {
                // If a name occurs twice, the first one counts, as for getenv.
                let name = String(pair[..<equals])
                if result[name] == nil { result[name] = String(pair[pair.index(after: equals)...]) }
            }
            entry += 1
        }
        return result
    }
}
