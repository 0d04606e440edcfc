public import ClusterModel

/// What an agent reports about the stalls of its PostgreSQL, and about the operator's own check.
public struct HealthStatus: Hashable, Sendable {
    public struct Stall: Hashable, Sendable {
        public var reason: String
        public var since: WallTime
        public var lasted: Duration
        /// Whether it has lasted for `primary_stall_timeout`.
        public var isExceeded: Bool
        /// Whether only the operator's own check fails, so that clients may still be served.
        public var isOwnCheck: Bool
        /// Whether only a tablespace is stalled, so that other sessions go on.
        public var isOfTablespace = false
        /// Whether the server cannot start sessions.
        public var isOfLogins = false
        /// Whether no other member has passed a login meanwhile. Such a stall is only reported, and never counts as exceeded.
        public var isUnconfirmed = false
        /// Why this leader does not give way although the limit is exceeded.
        public var stays: String?

        public init(reason: String, since: WallTime, lasted: Duration, isExceeded: Bool, isOwnCheck: Bool = false) {
            self.reason = reason
            self.since = since
            self.lasted = lasted
            self.isExceeded = isExceeded
            self.isOwnCheck = isOwnCheck
        }

        /// Whether the whole server has been unable to serve clients for the limit. Otherwise it is better than none.
        public var isDisabling: Bool { isExceeded && !isOwnCheck && !isOfTablespace }
    }

    public struct ShortStall: Hashable, Sendable {
        public var at: WallTime
        public var lasted: Duration

        public init(at: WallTime, lasted: Duration) {
            self.at = at
            self.lasted = lasted
        }
    }

    public struct OwnCheck: Hashable, Sendable {
        /// How many runs in a row have failed.
        public var failures: Int
        /// Why the last run failed; nil if it passed.
        public var failure: String?

        public init(failures: Int = 0, failure: String? = nil) {
            self.failures = failures
            self.failure = failure
        }
    }

    /// The present stall, once it has lasted for a second.
    public var stall: Stall?
    /// The stalls of the last seven days that ended before the limit, oldest first.
    public var shortStalls: [ShortStall] = []
    /// All stalls since the agent started.
    public var stallCount: UInt64 = 0
    /// Nil until the check has a result for the running server.
    public var ownCheck: OwnCheck?

    /// The present stall, unless it is only reported.
    var confirmedStall: Stall? { stall?.isUnconfirmed == true ? nil : stall }

    public init() {}
}
