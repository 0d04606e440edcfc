/// A value of `synchronous_commit`.
public enum SynchronousCommit: String, Hashable, Sendable {
    case off, local, on
    case remoteWrite = "remote_write"
    case remoteApply = "remote_apply"

    /// Accepts every spelling that PostgreSQL does. `pg_subscription` keeps the value as it was typed.
    public init?(setting: String) {
        switch setting.lowercased() {
        case "true", "yes", "1": self = .on
        case "false", "no", "0": self = .off
        case let text: self.init(rawValue: text)
        }
    }

    /// Whether a commit waits for the synchronous standbys, so that a primary that has lost them cannot complete it.
    public var waitsForStandbys: Bool { self != .off && self != .local }
}

/// An enabled subscription of this cluster to a publisher, in any database.
public struct Subscription: Hashable, Sendable {
    /// The name as an SQL identifier, quoted if necessary.
    public var name: String
    /// The database, quoted in the same way.
    public var database: String
    /// It overrides the server's value. The apply worker confirms a change to the publisher once its commit has returned and
    /// is flushed locally, and the publisher never sends a confirmed change again.
    public var synchronousCommit: SynchronousCommit

    public init(name: String, database: String, synchronousCommit: SynchronousCommit) {
        self.name = name
        self.database = database
        self.synchronousCommit = synchronousCommit
    }

    package var json: JSONValue {
        [
            "name": .string(name), "database": .string(database),
            "synchronous_commit": .string(synchronousCommit.rawValue),
        ]
    }

    package init?(json: JSONValue) {
        guard let name = json["name"]?.string, let database = json["database"]?.string,
            let value = json["synchronous_commit"]?.string
        else { return nil }
        self.init(name: name, database: database, synchronousCommit: SynchronousCommit(setting: value) ?? .off)
    }
}

extension PostgresSample {
    /// Why this server, as a primary, completes commits without waiting for a standby; nil if it does not.
    package var localCommits: String? {
        if SynchronousCommit(setting: synchronousCommit)?.waitsForStandbys == false {
            return "the server has synchronous_commit = \(synchronousCommit)"
        }
        return locallyCommittingSubscription
    }

    /// Whether any commits are known not to wait for a standby, if only those of a role or a database.
    package var hasLocalCommits: Bool {
        localCommits != nil || otherSynchronousCommits.contains { !$0.waitsForStandbys }
    }

    /// Like ``localCommits``, for the subscriptions only. Their catalog is replicated, so a standby knows it too.
    package var locallyCommittingSubscription: String? {
        subscriptions.first { !$0.synchronousCommit.waitsForStandbys }.map {
            "the subscription \($0.name) has synchronous_commit = \($0.synchronousCommit.rawValue)"
        }
    }
}
