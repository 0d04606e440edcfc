import Synchronization

/// What of the configuration is not in effect on this member, for `GET /patroni` and `matriarch list`.
///
/// Each source replaces its own remarks, so a remark disappears as soon as it is no longer true.
final class ConfigurationRemarks: Sendable {
    enum Source: Int, CaseIterable, Sendable {
        /// The last reload of this member's own file has failed.
        case reload
        /// The cluster's dynamic configuration.
        case dynamic
        /// PostgreSQL's parameters.
        case parameters
        /// `ALTER SYSTEM` overrides some of them.
        case overrides
        /// The agent overrides some of them.
        case forced
        /// PostgreSQL did not start with the newest parameters.
        case start
        /// This member's own file has changes that need a restart of the agent.
        case file
        /// `pg_hba.conf` has a mistake.
        case access
        /// `pg_hba.conf` does not let the agent log in.
        case lockout
        /// PostgreSQL refuses a login.
        case logins
        /// The monitoring query fails.
        case samples
        /// A certificate ends soon.
        case certificates
        /// The source of a secret cannot be read, or its new value is rejected.
        case secrets
    }

    private let texts = Mutex<[Source: [String]]>([:])

    /// - Parameter texts: each names the setting and the reason; an empty list if everything is in effect.
    func set(_ texts: [String], of source: Source) {
        self.texts.withLock { $0[source] = texts }
    }

    func first(of source: Source) -> String? { texts.withLock { $0[source]?.first } }

    var all: [String] {
        texts.withLock { texts in Source.allCases.flatMap { texts[$0] ?? [] } }
    }
}
