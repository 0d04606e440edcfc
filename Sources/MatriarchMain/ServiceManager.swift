import ClusterModel
import Dispatch
import Glibc
import HighAvailability
import Synchronization
import SystemServices

/// Tells the service manager what the agent does, as `Type=notify` of systemd expects it.
///
/// The messages are sent in order by a thread of their own, because a busy service manager makes the sender wait.
final class ServiceManager: Sendable {
    enum Message {
        case ready
        case reloading
        case stopping
        /// What `systemctl status` shows.
        case status(String)
        /// The agent is alive. The service manager kills it if this message does not arrive within the last `limit`.
        case alive
        case limit(Duration)
    }

    /// How long a message may wait for a service manager that does not read.
    private static let patience = timeval(tv_sec: 5, tv_usec: 0)

    /// The watchdog timeout for a new program, which sends no keep-alive until it has read its configuration and secrets.
    private static let startLimit: Duration = .seconds(30)

    private let address: [UInt8]
    /// Whether the unit has `WatchdogSec`.
    private let isWatching: Bool
    private let queue = DispatchQueue(label: "matriarch.service-manager")
    /// The watchdog timeout that the agent wants, and whether `startLimit` is in force instead.
    private let watchdog = Mutex<(limit: Duration?, isExtended: Bool)>((nil, false))

    /// - Parameter environment: with `NOTIFY_SOCKET`, a path, or `@` and an abstract name. Nil if it is neither.
    init?(_ environment: [String: String]) {
        guard let socket = environment["NOTIFY_SOCKET"] else { return nil }
        isWatching =
            environment["WATCHDOG_USEC"] != nil && environment["WATCHDOG_PID"].map { $0 == String(getpid()) } ?? true
        address = Array(socket.utf8)
        guard [UInt8(ascii: "/"), UInt8(ascii: "@")].contains(address.first), address.count > 1,
            address.count < MemoryLayout.size(ofValue: sockaddr_un().sun_path)
        else { return nil }
    }

    func tell(_ message: Message) {
        let text =
            switch message {
            case .ready: "READY=1"
            // The time is for `Type=notify-reload`.
            case .reloading: "RELOADING=1\nMONOTONIC_USEC=\(Self.microseconds())"
            case .stopping: "STOPPING=1"
            case .status(let text): "STATUS=\(text.printable)"
            case .alive: "WATCHDOG=1"
            case .limit(let limit): "WATCHDOG_USEC=\(limit.milliseconds * 1000)"
            }
        // The next message of this kind replaces a lost one.
        let mayBeLost =
            switch message {
            case .status, .alive: true
            case .ready, .reloading, .stopping, .limit: false
            }
        queue.async { [address] in Self.send(text, to: address, mayBeLost: mayBeLost) }
    }

    /// Passes on each change of the agent's role and state, and a failed reload, until the agent ends.
    func follow(_ changes: AsyncStream<Void>, _ status: () -> AgentStatus) async {
        var last = ""
        for await _ in changes {
            let text = Self.summary(status())
            if text != last { tell(.status(text)) }
            last = text
        }
    }

    /// Returns a function that sends the watchdog keep-alive, and the timeout if it has changed. Nil if the unit has
    /// no `WatchdogSec`.
    func watch() -> (@Sendable (Duration) -> Void)? {
        guard isWatching else { return nil }
        return { [self] limit in
            watchdog.withLock { watchdog in
                if watchdog.limit != limit, !watchdog.isExtended { tell(.limit(limit)) }
                watchdog.limit = limit
            }
            tell(.alive)
        }
    }

    /// Calls `replace` with a timeout in force that lets a new program start, because the service manager keeps the timeout
    /// across `execve`. Restores the agent's own timeout if `replace` returns.
    ///
    /// - Returns: why this agent keeps running.
    func allowingForStart(_ replace: () async -> String) async -> String {
        guard isWatching else { return await replace() }
        watchdog.withLock { $0.isExtended = true }
        defer {
            watchdog.withLock { watchdog in
                watchdog.isExtended = false
                if let limit = watchdog.limit { tell(.limit(limit)) }
            }
        }
        tell(.limit(Self.startLimit))
        let isSent = await blocking(within: .seconds(1)) { [queue] in queue.sync { true } }
        return isSent == true ? await replace() : "systemd does not respond"
    }

    static func summary(_ status: AgentStatus) -> String {
        var parts = [status.role.rawValue, status.state.rawValue]
        if let job = status.job { parts.append(job) }
        if status.isPaused { parts.append("paused") }
        if let failure = status.reloadFailure { parts.append(failure) }
        return parts.joined(separator: ", ")
    }

    private static func send(_ text: String, to name: [UInt8], mayBeLost: Bool) {
        let socket = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard socket >= 0 else { return }
        defer { close(socket) }
        var limit = patience
        setsockopt(socket, SOL_SOCKET, SO_SNDTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { path in
            path.copyBytes(from: name)
            if name.first == UInt8(ascii: "@") { path[0] = 0 }
        }
        // An abstract name ends with the address, not with a zero.
        let length = socklen_t(MemoryLayout<sa_family_t>.size + name.count)
        let flags = Int32(MSG_NOSIGNAL) | (mayBeLost ? Int32(MSG_DONTWAIT) : 0)
        withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                _ = sendto(socket, text, text.utf8.count, flags, $0, length)
            }
        }
    }

    private static func microseconds() -> Int64 {
        var now = timespec()
        clock_gettime(CLOCK_MONOTONIC, &now)
        return Int64(now.tv_sec) * 1_000_000 + Int64(now.tv_nsec) / 1000
    }
}
