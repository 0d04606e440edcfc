package import ClusterModel
package import HighAvailability

/// The HTTP status for load balancers. Pure: no query, no store, no clock.
package enum HealthRules {
    /// The answer to a health check, which is any path that is not another endpoint: 200 or 503.
    ///
    /// A path only needs to contain the word, as with Patroni, so `/my-leader` works too. The order of the words
    /// matters.
    package static func answer(path: String, query: QueryItems, status: AgentStatus, now: Instant) -> Int {
        isHealthy(path: path, query: query, live: LiveStatus(status, now: now)) ? 200 : 503
    }

    static func isHealthy(path: String, query: QueryItems, live: LiveStatus) -> Bool {
        let status = live.status
        let role = live.role
        let isRunning = live.isRunning
        if live.isStalled { return false }
        let hasView = live.view != nil

        var leaderOK = false
        var primaryOK = false
        var standbyLeaderOK = false
        var replicaOK =
            !status.tags.isNoLoadBalance && role == .replica && isRunning && !live.isUnfitForReads
            && !isLagging(query: query, live: live)
        if let wanted = query["replication_state"], !wanted.isEmpty, wanted != live.replicationState?.rawValue {
            replicaOK = false
        }

        if !hasView, status.isPaused {
            leaderOK = role == .primary || role == .standbyLeader
            primaryOK = role == .primary
            standbyLeaderOK = role == .standbyLeader
        } else if live.holdsLease {
            leaderOK = true
            if live.mode.isStandbyCluster {
                replicaOK = false
                standbyLeaderOK = role == .replica || role == .standbyLeader
            } else {
                // Patroni says so in recovery, too. A client that writes there gets an error.
                primaryOK = role == .primary && live.state != .stopping && (live.sample != nil || status.isAccepting)
            }
        }

        let tagsMatch = query.tags.allSatisfy { name, wanted in
            status.tags.values[name].map { text(of: $0) == wanted } ?? false
        }
        func contains(_ word: String) -> Bool { path.utf8.firstRange(of: word.utf8) != nil }

        if contains("standby_leader") || contains("standby-leader") { return standbyLeaderOK }
        // It still serves reads.
        if contains("leader") { return leaderOK && !status.isCutOff }
        if path == "/" || contains("master") || contains("primary") || contains("read-write") {
            return primaryOK && !status.isCutOff
        }
        if contains("replica") { return replicaOK && tagsMatch }
        if contains("read-only"), !contains("sync"), !contains("quorum") {
            return (primaryOK || standbyLeaderOK || replicaOK) && tagsMatch
        }
        if contains("health") { return isRunning && tagsMatch }
        switch path {
        case "/sync", "/synchronous":
            return hasView && live.isSyncStandby && replicaOK && tagsMatch
        case "/quorum":
            return hasView && live.isQuorumStandby && replicaOK && tagsMatch
        case "/async", "/asynchronous":
            return hasView && !live.isSyncStandby && !live.isQuorumStandby && replicaOK && tagsMatch
        case "/read-only-quorum":
            return hasView && (primaryOK || standbyLeaderOK || live.isQuorumStandby && replicaOK) && tagsMatch
        case "/read-only-sync", "/read-only-synchronous":
            return hasView && (primaryOK || standbyLeaderOK || live.isSyncStandby && replicaOK) && tagsMatch
        default:
            return false
        }
    }

    /// Whether the agent itself is alive: its state machine runs when it is due.
    package static func isLive(status: AgentStatus, now: Instant) -> Bool {
        if status.isPaused { return true }
        let live = LiveStatus(status, now: now)
        let patience = live.role == .primary && live.isRunning ? status.ttl : status.ttl + status.ttl
        return status.nextRunBy + patience > now
    }

    /// Whether the member is ready: it is the leader, or it is streaming with little replication lag.
    package static func isReady(query: QueryItems, status: AgentStatus, now: Instant) -> Bool {
        let live = LiveStatus(status, now: now)
        if live.holdsLease { return !live.isStalled }
        guard live.isRunning, !live.isUnfitForReads, live.replicationState == .streaming else { return false }
        // The leader's position is unknown, so the lag is too.
        guard live.view != nil || live.sample?.receiver?.latestEndLSN != nil else { return false }
        let limit = query["lag"].flatMap(ByteSize.parse) ?? status.maximumLagOnFailover
        let own = query["mode"] == "write" ? live.receivedPosition : live.replayedPosition
        return live.knownLeaderPosition.bytes(aheadOf: own) <= limit
    }

    private static func isLagging(query: QueryItems, live: LiveStatus) -> Bool {
        // Ignore an invalid limit.
        guard let limit = query["lag"].flatMap(ByteSize.parse) else { return false }
        return live.knownLeaderPosition.bytes(aheadOf: live.replayedPosition) > limit
    }

    private static func text(of value: JSONValue) -> String {
        if case .string(let text) = value { return text }
        return value.serialized().lowercased()
    }
}

/// Sizes in PostgreSQL's syntax: a number with an optional unit `B`, `kB`, `MB`, `GB` or `TB`.
enum ByteSize {
    static func parse(_ text: String) -> UInt64? {
        let trimmed = text.filter { $0 != " " }
        let digits = trimmed.prefix { $0.isASCII && ($0.isNumber || $0 == ".") }
        guard let number = Double(digits), number.isFinite, number >= 0 else { return nil }
        let factor: Double
        switch trimmed.dropFirst(digits.count) {
        case "", "B": factor = 1
        case "kB", "KB", "k": factor = 1024
        case "MB": factor = 1024 * 1024
        case "GB": factor = 1024 * 1024 * 1024
        case "TB": factor = 1024 * 1024 * 1024 * 1024
        default: return nil
        }
        let bytes = (number * factor).rounded()
        return bytes < 9e18 ? UInt64(bytes) : nil
    }
}
