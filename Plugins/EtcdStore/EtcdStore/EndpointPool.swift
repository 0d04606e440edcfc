import ClusterModel

/// The known endpoints and the order in which to use them. Pure.
struct EndpointPool: Hashable, Sendable {
    private struct Standing: Hashable, Sendable {
        /// When the last attempt failed or timed out.
        var failedAt: Instant?
        /// Belongs to another store.
        var isStranger = false
        /// Has answered as a member of our store.
        var isIntroduced = false
    }

    /// From the configuration or DNS.
    private(set) var configured: [Endpoint]
    /// From the cluster's own list of members; used first.
    private(set) var discovered: [Endpoint] = []
    private var standings: [Endpoint: Standing] = [:]
    private(set) var current: Endpoint?

    init(_ configured: [Endpoint]) {
        self.configured = configured
    }

    var all: [Endpoint] { discovered + configured.filter { !discovered.contains($0) } }

    /// The endpoints in order: first the one that answered last, then those that have not failed, then those that
    /// failed longest ago, and last those of another store.
    var order: [Endpoint] {
        func rank(_ endpoint: Endpoint) -> (Int, Int64) {
            let standing = standings[endpoint] ?? Standing()
            if standing.isStranger { return (3, standing.failedAt?.nanoseconds ?? 0) }
            if let failedAt = standing.failedAt { return (2, failedAt.nanoseconds) }
            return (endpoint == current ? 0 : 1, 0)
        }
        return all.sorted { rank($0) < rank($1) }
    }

    func isIntroduced(_ endpoint: Endpoint) -> Bool { standings[endpoint]?.isIntroduced ?? false }

    mutating func succeeded(_ endpoint: Endpoint) {
        standings[endpoint, default: Standing()].failedAt = nil
        standings[endpoint]?.isStranger = false
        standings[endpoint]?.isIntroduced = true
        if current != endpoint, current.flatMap({ standings[$0]?.failedAt }) != nil || current == nil {
            current = endpoint
        }
    }

    mutating func failed(_ endpoint: Endpoint, at now: Instant) {
        standings[endpoint, default: Standing()].failedAt = now
    }

    mutating func turnedOutStrange(_ endpoint: Endpoint, at now: Instant) {
        standings[endpoint, default: Standing()].failedAt = now
        standings[endpoint]?.isStranger = true
        standings[endpoint]?.isIntroduced = false
    }

    /// Resets all endpoints, because the store has been replaced.
    mutating func forgetStandings() {
        standings = [:]
        discovered = []
        current = nil
    }

    mutating func configure(_ endpoints: [Endpoint]) {
        guard !endpoints.isEmpty else { return }
        configured = endpoints
        tidy()
    }

    /// Returns whether the list has changed.
    @discardableResult
    mutating func discover(_ endpoints: [Endpoint]) -> Bool {
        guard !endpoints.isEmpty, endpoints != discovered else { return false }
        discovered = endpoints
        tidy()
        return true
    }

    private mutating func tidy() {
        let known = Set(all)
        standings = standings.filter { known.contains($0.key) }
        if let current, !known.contains(current) { self.current = nil }
    }
}
