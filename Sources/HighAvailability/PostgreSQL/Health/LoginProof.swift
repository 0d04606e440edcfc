import ClusterModel

/// Whether this member's PostgreSQL starts sessions while that of another member does not. Only then would a failover help.
struct LoginProof: Hashable, Sendable {
    private(set) var inFlight: EffectID?
    private(set) var nextAt = Instant.distantPast
    /// The result of the latest login.
    private(set) var hasPassed = false

    mutating func begin(_ id: EffectID, nextAt: Instant) {
        inFlight = id
        self.nextAt = nextAt
    }

    mutating func end(_ id: EffectID, hasPassed: Bool) {
        guard inFlight == id else { return }
        inFlight = nil
        self.hasPassed = hasPassed
    }
}

extension HAMachine {
    /// Logs in again and again while another member reports that its logins fail. A setting may reach this member later.
    mutating func keepLoginProof() -> Instant? {
        guard world.shouldServe, world.reachablePeer(where: \.failsLogins) else {
            world.loginProof = LoginProof()
            return nil
        }
        if world.loginProof.inFlight == nil, world.now >= world.loginProof.nextAt {
            let id = newID()
            world.loginProof.begin(id, nextAt: world.now + world.checkInterval)
            emit(.checkLogin(id))
        }
        return world.loginProof.nextAt
    }
}

extension World {
    /// Whether another member has passed a login since this one reported that its own fail.
    var doOthersLogIn: Bool { reachablePeer(where: \.hasPassedLogin) }

    fileprivate func reachablePeer(where isSo: (PeerStatus) -> Bool) -> Bool {
        peers.all.contains { isSo($0) && !peers.isUnreachable($0.name) }
    }
}
