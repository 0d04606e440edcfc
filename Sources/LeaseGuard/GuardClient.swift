import CLeaseGuard
package import ClusterModel
import SystemServices

/// The agent's connection to its guard.
///
/// A guard serves one agent at a time. A new connection replaces the old one, and the guard ignores what the old agent
/// still writes. The deadlines are computed elsewhere; the guard gets Q, K and E'.
///
/// ```swift
/// let client = try await GuardClient.connect(stateDirectory: "/var/lib/matriarch/main")
/// client.arm(deadline)
/// let pid = try await client.start(start)
/// for await report in client.reports { ... }
/// ```
package final class GuardClient: Sendable {
    let connection: GuardConnection

    private init(_ connection: GuardConnection) {
        self.connection = connection
    }

    deinit {
        connection.close("closed by the agent")
    }

    /// The path of the running program.
    package static let ownExecutable = SystemFiles.linkTarget("/proc/self/exe") ?? ""

    /// The default path of the guard: `matriarch-guard` beside the running program.
    package static var defaultExecutable: String {
        let path = ownExecutable
        guard let slash = path.lastIndex(of: "/") else { return "matriarch-guard" }
        return path[...slash] + "matriarch-guard"
    }

    /// Connects to the guard of a state directory. Starts one if none answers and `launch` is true.
    ///
    /// The guard is a daemon and outlives this process.
    /// - Parameter longestTerm: the guard refuses deadlines granted for longer than this.
    /// - Throws: `.unreachable` if there is no guard and `launch` is false, `.launchFailed` with the program's message,
    ///   `.timedOut`, `.incompatible`.
    package static func connect(
        stateDirectory: String, executable: String = GuardClient.defaultExecutable, launch: Bool = true,
        longestTerm: Duration = .seconds(300), within: Duration = .seconds(5)
    ) async throws(GuardError) -> GuardClient {
        let launcher = GuardLauncher(
            stateDirectory: stateDirectory, executable: executable, launch: launch, longestTerm: longestTerm,
            until: BootClock.now + within)
        return try await blocking { launcher.connect().map { GuardClient(GuardConnection($0)) } }.get()
    }

    /// The guard's reports, for one reader. The first is `.status`, the last `.disconnected`.
    package var reports: AsyncStream<GuardReport> { connection.reports }

    /// The status that came with the latest answer or report.
    package var latestStatus: GuardStatus { connection.status }

    /// Whether the connection is open. It also is if the guard is stopped: watch `rounds`.
    package var isAlive: Bool { connection.isOpen }

    /// How often the guard has read the page. It does so at least every T/8 or 4 s while a deadline is armed, and each
    /// second otherwise. If the number stays the same for longer, the guard is stopped (``StallWatch``), and the agent
    /// stops PostgreSQL itself.
    package var rounds: UInt64 { connection.page.rounds }

    /// When the guard last read the page; nil if that cannot be read right now.
    package var lastRound: Instant? {
        connection.page.published.map { Instant(nanoseconds: $0.looked_at) }
    }

    /// Closes the connection. The guard goes on enforcing the last deadlines. During a bootstrap it stops PostgreSQL.
    package func close() {
        connection.close("closed by the agent")
    }

    // MARK: The page

    /// Sets a deadline, later than the one before. Can be called from any thread and does not wait.
    ///
    /// The guard answers the first deadline of a term with the report `.armed`, and one that it does not accept with
    /// `.refused`. `succeeds` says that this term continues the one that PostgreSQL runs under, under another number.
    /// `shortens` says that the deadline may be earlier than before in the same term; the guard answers with `.armed`
    /// again.
    /// - Returns: false, without effect, if the deadline is earlier than before, its term is older, over or frozen, its
    ///   instants are out of order, or the connection is closed.
    @discardableResult
    package func arm(_ deadline: GuardDeadline, succeeds: Bool = false, shortens: Bool = false) -> Bool {
        connection.page.arm(deadline, succeeds: succeeds, shortens: shortens)
    }

    /// Whether the guard takes no deadline of this term any more.
    package func hasEnded(_ term: Fence) -> Bool { connection.page.hasEnded(term.raw) }

    /// Freezes the term's deadlines. The guard answers with `.status` and `isFrozen`.
    package func freeze() {
        connection.page.freeze()
    }

    /// Ends the term for good. If PostgreSQL runs under it, the guard stops it at once.
    package func endTerm() {
        connection.page.endTerm()
    }
}
