import ClusterModel

/// For how long this member's PostgreSQL has been unable to serve clients, and why.
struct Stall: Hashable, Sendable {
    var reason: String
    var since: Instant
    /// Up to the latest report, because nothing is known of the time after it.
    var lasted: Duration
    /// Whether only the operator's own check fails.
    var isOwnCheck = false
    var isOfTablespace = false
    /// For a tablespace: for how long a session has been waiting.
    var awaited = Duration.zero
    var isOfLogins = false
    /// For logins: whether no other member has passed one meanwhile. The cause may then be a setting that all members share, and
    /// that concerns only the agent's own role.
    var isUnconfirmed = false

    /// A shorter one is neither logged, nor counted, nor reported to other members.
    static let least: Duration = .seconds(1)

    /// Whether the server has not been a working one for this long, so that its clients lose nothing if it is killed.
    func stopsServer(for limit: Duration) -> Bool {
        lasted >= limit && !isOwnCheck && !isUnconfirmed && (!isOfTablespace || awaited >= max(limit, Self.least))
    }
}

/// What the checks of this member's PostgreSQL have found.
package struct ServerHealth: Hashable, Sendable {
    private(set) var report = HealthReport()
    private var reportedAt: Instant = .distantPast
    /// Nothing before this counts, because the agent was not watching.
    private var watchedSince: Instant = .distantPast
    /// When the first of the own check's failures in a row began.
    private var failingSince: Instant = .distantPast
    /// When its latest run began.
    private var ownCheckedAt: Instant = .distantPast
    private(set) var status = HealthStatus()
    /// When each other member was last known to be stalled.
    private var othersStalledAt: [String: Instant] = [:]
    /// When a stalled leader last asked the other members for their positions.
    private(set) var askedAt: Instant = .distantPast

    /// Whether this member has stepped down during the current stall. Such a stall is not recorded as a short, harmless one.
    private(set) var hasGivenWay = false

    /// Whether the log shows the current stall.
    private(set) var isLogged = false
    private var endedAt: Instant = .distantPast

    /// A short stall that follows another within this time is not logged.
    private static let flapping: Duration = .seconds(60)
    /// After a longer gap between two reports, the agent itself was held up, as when its whole host is suspended.
    private static let longestGap: Duration = .seconds(2)

    package init() {}

    // MARK: - Checks

    mutating func take(_ next: HealthReport, at now: Instant) {
        if report.findings.isEmpty || now - reportedAt > Self.longestGap { watchedSince = now - Stall.least }
        report = next
        reportedAt = now
    }

    /// Returns whether the result differs from the one before. A first run that passes is no news.
    mutating func takeOwnCheck(failure: String?, beganAt: Instant) -> Bool {
        let before = status.ownCheck ?? HealthStatus.OwnCheck()
        ownCheckedAt = beganAt
        if before.failures == 0 { failingSince = beganAt }
        status.ownCheck = HealthStatus.OwnCheck(failures: failure == nil ? 0 : before.failures + 1, failure: failure)
        return (failure == nil) != (before.failure == nil)
    }

    mutating func forgetOwnCheck() {
        status.ownCheck = nil
    }

    /// The longest stall that the built-in checks show. One of the whole server comes first.
    ///
    /// - Parameters:
    ///   - serverSince: since when the running server has served clients; nil if only the disks count.
    ///   - isStopping: whether the agent stops it, so that it rightly refuses them.
    ///   - othersLogIn: whether another member has passed a login since they began to fail here.
    func stall(serverSince: Instant?, isStopping: Bool, othersLogIn: Bool) -> Stall? {
        let stalls = report.findings.compactMap { finding -> Stall? in
            guard let from = finding.trouble.isOfDisk ? .distantPast : serverSince,
                !isStopping || !finding.trouble.isRefusal
            else { return nil }
            let since = max(finding.since, finding.progressedAt, watchedSince, from)
            guard reportedAt - since >= Stall.least else { return nil }
            let isOfLogins = if case .loginFails = finding.trouble { true } else { false }
            return Stall(
                reason: finding.trouble.text, since: since, lasted: reportedAt - since,
                isOfTablespace: finding.isOfTablespace,
                awaited: finding.awaitedSince.map { reportedAt - max($0, since) } ?? .zero, isOfLogins: isOfLogins,
                isUnconfirmed: isOfLogins && !othersLogIn)
        }
        func rank(_ stall: Stall) -> Int { stall.isUnconfirmed ? 2 : stall.isOfTablespace ? 1 : 0 }
        return stalls.min { (rank($0), $0.since) < (rank($1), $1.since) }
    }

    /// The stall that the own check shows after so many failures in a row. Nothing before `from` counts.
    func ownStall(after failures: Int, from: Instant, at now: Instant) -> Stall? {
        guard let check = status.ownCheck, let failure = check.failure, check.failures >= failures, ownCheckedAt >= from
        else { return nil }
        let since = max(failingSince, from)
        return Stall(reason: "health_check fails: \(failure)", since: since, lasted: now - since, isOwnCheck: true)
    }

    // MARK: - What is reported

    /// Returns the stall that was reported until now.
    mutating func show(_ stall: HealthStatus.Stall?, at wall: WallTime) -> HealthStatus.Stall? {
        let before = status.stall
        status.stall = stall
        if let before, stall != nil { status.stall?.since = before.since }
        if before == nil, stall != nil { status.stallCount += 1 }
        defer { if stall == nil { hasGivenWay = false } }
        if let before, stall == nil, !before.isExceeded, !hasGivenWay {
            if status.shortStalls.count >= 1000 { status.shortStalls.removeFirst() }
            status.shortStalls.append(HealthStatus.ShortStall(at: before.since, lasted: before.lasted))
        }
        while let oldest = status.shortStalls.first, wall - oldest.at > .seconds(7 * 86_400) {
            status.shortStalls.removeFirst()
        }
        return before
    }

    /// Returns whether to log the stall, or its end, now. An overloaded host has one short stall after another.
    mutating func log(_ stall: Stall?, limit: Duration, at now: Instant) -> Bool {
        guard let stall else {
            if status.stall != nil { endedAt = now }
            return exchange(&isLogged, with: false)
        }
        guard !isLogged else { return false }
        isLogged = stall.since > endedAt + Self.flapping || stall.lasted >= limit / 2
        return isLogged
    }

    mutating func gaveWay() {
        hasGivenWay = true
    }

    // MARK: - Other members

    mutating func noteStalled(_ name: String, at now: Instant) {
        othersStalledAt = othersStalledAt.filter { now - $0.value < .seconds(60) }
        othersStalledAt[name] = now
    }

    func wasStalled(_ name: String, since: Instant) -> Bool { othersStalledAt[name].map { $0 > since } ?? false }

    mutating func asked(at now: Instant) {
        askedAt = now
    }
}
