import ClusterModel

/// A PostgreSQL that the agent has not started, but an operator or a script, for example with `pg_ctl restart`.
public struct FoundServer: Hashable, Sendable {
    public var pid: Int32
    /// Whether it runs as a standby: there is a `standby.signal`.
    public var isStandby: Bool
    /// Whether it was started just now, and accepts no connections yet.
    public var isStarting: Bool

    public init(pid: Int32, isStandby: Bool, isStarting: Bool) {
        self.pid = pid
        self.isStandby = isStandby
        self.isStarting = isStarting
    }
}

extension ServerFacts {
    /// Whether a server runs, whoever started it.
    var isRunning: Bool {
        switch self {
        case .running, .found: true
        case .down: false
        }
    }
}

extension World {
    /// Whether the leader key may be released. It must stay while a PostgreSQL on this host can accept writes for the cluster,
    /// even one that the agent did not start.
    var mayReleaseKey: Bool { server.phase != .unknown && (!server.mayAcknowledge || isPaused && hasForeignData) }

    /// Whether the data belongs to another cluster than the store's.
    var hasForeignData: Bool {
        guard let theirs = view?.systemIdentifier, let ours = systemIdentifier else { return false }
        return ours != theirs
    }
}

extension Lease {
    /// Whether this member has the leader key, or may get it in a moment. A key that is being released counts as gone.
    var isOurs: Bool {
        switch phase {
        case .none, .releasing: false
        case .acquiring, .unresolved, .proving, .held, .ending: true
        }
    }
}
