import ClusterModel

/// When each health check is due. Checks must cost an idle host little, and must not add to an overload.
struct CheckSchedule: Sendable {
    typealias Check = HealthLedger.Check

    var interval = Duration.zero
    /// Whether the last two session checks have shown no work between them.
    var isIdle: Bool { busyRounds == 0 }
    /// How many session checks in a row have not found the server idle.
    private var busyRounds = Self.lasting
    /// Autovacuum and the background writer work now and then, which says nothing about new sessions. Work that lasts for so
    /// many checks counts.
    private static let lasting = 5
    /// A refused login may add lines to the server's log.
    var isLoginRefused = false
    /// From when the pause before each check counts.
    private var pauseFrom: [Check: Instant] = [:]
    /// The checks whose last run was overdue.
    private var slow: Set<Check> = []
    private var last: (use: ServerUse, at: Instant)?
    /// Whether clients may have tried to log in since the last login check.
    private var hasVisitors = false
    /// When a check last made the postmaster work, which is not the work of clients.
    private var knockedAt = Instant.distantPast

    mutating func restart(at now: Instant) {
        pauseFrom = [.login: now]
        slow = []
        last = nil
        busyRounds = Self.lasting
        isLoginRefused = false
    }

    /// Something is amiss, so all checks run at their usual intervals.
    mutating func alert() {
        busyRounds = Self.lasting
    }

    /// In intervals.
    private func pause(before check: Check) -> Int {
        let isUnvisited = busyRounds < Self.lasting && !hasVisitors
        return switch check {
        case .session, .activity: isIdle ? 5 : 1
        case .disk: isIdle || slow.contains(check) ? 5 : 1
        // Each of these costs the server a process.
        case .connection: isUnvisited ? 150 : isIdle || slow.contains(check) ? 5 : 1
        case .login: isUnvisited ? 150 : isLoginRefused ? 30 : 5
        }
    }

    func dueAt(_ check: Check) -> Instant {
        pauseFrom[check].map { $0 + interval * pause(before: check) - interval / 2 } ?? .distantPast
    }

    mutating func begin(_ check: Check, at now: Instant) {
        pauseFrom[check] = now
        if check == .login { hasVisitors = false }
        if check == .connection || check == .login { knockedAt = now }
    }

    mutating func end(_ check: Check, began: Instant, at now: Instant) {
        if check == .connection || check == .login { knockedAt = now }
        guard now - began >= HealthReport.patience, check != .session else {
            slow.remove(check)
            return
        }
        slow.insert(check)
        pauseFrom[check] = now
    }

    mutating func forget(_ check: Check) {
        pauseFrom[check] = nil
    }

    /// Clients have just shown what this check would, so the next round leaves it out.
    mutating func skip(_ check: Check, provenAt instant: Instant) {
        guard pauseFrom[check] != nil else { return }
        pauseFrom[check] = instant + interval
    }

    /// Takes what a session check has seen; nil if it cannot tell that the server is idle.
    mutating func note(_ next: ServerUse?, writes: Bool, at instant: Instant) {
        defer { last = next.map { ($0, instant) } }
        guard let next, let (use, before) = last else { return alert() }
        if next.newestSession > use.newestSession { skip(.connection, provenAt: instant) }
        // The postmaster also wakes up for autovacuum, and once a minute by itself.
        let own = max(next.launcherWakeUps, use.launcherWakeUps) - use.launcherWakeUps &+ 1
        hasVisitors = hasVisitors || next.wakeUps > use.wakeUps &+ own && knockedAt < before
        busyRounds = writes || next.work != use.work ? min(busyRounds + 1, Self.lasting) : 0
        if !next.isPostmasterAsleep, knockedAt < instant { alert() }
    }
}
