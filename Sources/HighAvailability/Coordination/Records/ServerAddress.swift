import ClusterModel

/// The address at which others reach this member's PostgreSQL.
///
/// PostgreSQL takes another port or other addresses only when it starts. Until then its standbys and clients find it at the
/// old ones, whatever is configured by now.
package struct ServerAddress: Hashable, Sendable {
    /// Where a server listened, and its address for others at that time.
    private struct Known: Hashable {
        var place: ListeningPlace
        var connURL: String
    }

    private var known: Known?
    /// Where the running server listens; nil if it has not told yet.
    private var running: ListeningPlace?
    /// Since when that server runs.
    private var since: Instant?

    package init() {}

    /// The running server says where it listens.
    mutating func listens(at place: ListeningPlace, _ phase: ServerPhase) {
        guard case .up(_, let start) = phase else { return }
        running = place
        since = start
    }

    /// Whether the running server has said that already.
    func knows(_ place: ListeningPlace, _ phase: ServerPhase) -> Bool {
        guard case .up(_, let start) = phase else { return false }
        return running == place && since == start
    }

    /// - Parameter published: the address in this member's key.
    mutating func note(_ phase: ServerPhase, configured identity: MemberIdentity, published: String?) {
        guard case .up(_, let start) = phase, since == start, let running else {
            running = nil
            return
        }
        if running == identity.place {
            known = Known(place: running, connURL: identity.connURL)
        } else if known?.place != running, let published, published != identity.connURL {
            // The agent was restarted with the new settings, and PostgreSQL was not.
            known = Known(place: running, connURL: published)
        }
    }

    /// - Parameter published: the address in this member's key.
    func connURL(of phase: ServerPhase, configured identity: MemberIdentity, published: String?) -> String {
        guard case .up = phase, let configured = identity.place else { return identity.connURL }
        guard let running else { return published ?? identity.connURL }
        if running == configured { return identity.connURL }
        let host = ServiceURL(identity.connURL)?.address.host
        if running.port == configured.port, host.map(running.includes) == true { return identity.connURL }
        if let known, known.place == running { return known.connURL }
        return identity.connURL.replacing(":\(configured.port)/", with: ":\(running.port)/")
    }
}

extension HAMachine {
    /// Whether ``Event/listening(_:)`` would change nothing.
    package func knows(_ place: ListeningPlace) -> Bool { world.serverAddress.knows(place, world.server.phase) }
}

extension World {
    /// Where others reach this member's PostgreSQL.
    var connURL: String {
        serverAddress.connURL(of: server.phase, configured: identity, published: view?.member(me)?.connURL)
    }

    mutating func noteServerAddress() {
        serverAddress.note(
            server.phase, configured: identity, published: view?.member(me)?.connURL)
    }
}
