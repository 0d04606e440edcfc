/// Why this member's data must be copied again.
enum CopyReason: Hashable, Sendable {
    /// An operator asked for it. `fromLeader`: with pg_basebackup from the leader, whatever else is configured.
    case requested(fromLeader: Bool)
    /// The running standby cannot go on from where it is. `isBehind`: its data has nothing that others lack.
    case stranded(String, isBehind: Bool)
    /// PostgreSQL exits each time it is started as a standby.
    case exits(String)
    /// The data has diverged, and pg_rewind does not repair it.
    case notRewound(String)
    /// See ``ForkRules``.
    case forked

    var text: String {
        switch self {
        case .requested: "an operator requested it"
        case .forked: "its WAL differs from the leader's on the same timeline"
        case .stranded(let why, _), .exits(let why), .notRewound(let why): why
        }
    }

    var isRequested: Bool { if case .requested = self { true } else { false } }

    /// Whether a running server is stopped for it.
    var stopsServer: Bool {
        switch self {
        case .requested, .stranded, .forked: true
        case .exits, .notRewound: false
        }
    }

    /// Whether the data that is replaced has nothing that the new copy will not have.
    var isOldDataUseless: Bool {
        switch self {
        case .requested: true
        case .stranded(_, let isBehind): isBehind
        case .exits, .notRewound, .forked: false
        }
    }

    /// Whether the data is old or fails to start, and nothing else is wrong with it. Without a leader it may be the best that
    /// is left.
    var isLastResort: Bool {
        switch self {
        case .exits: true
        case .stranded(_, let isBehind): isBehind
        case .requested, .notRewound, .forked: false
        }
    }
}
