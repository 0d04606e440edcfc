import Synchronization

/// How to connect to a server.
package struct ServerEndpoint: Hashable, Sendable {
    /// A name, an address or a socket directory; nil means libpq's default socket directory.
    package var host: String?
    package var port: Int
    /// If `host` is a list, separated by commas: the port of each host.
    package var ports: String?
    /// For a configured socket: where the server listens for TCP, in case the socket cannot be used.
    package var fallbackHost: String?
    /// Another name of the local server for TCP. `pg_hba.conf`, a certificate or Kerberos may accept only one of the two.
    var alias: String?

    /// The endpoints whose last successful connection used the alias. PostgreSQL logs every refused login, so a process does
    /// not try the other name first again.
    private static let reachedByAlias = Mutex<Set<ServerEndpoint>>([])

    package init(host: String?, port: Int, fallbackHost: String? = nil) {
        self.host = host
        self.port = port
        self.fallbackHost = fallbackHost
    }

    /// The same server over TCP, in case its socket cannot be used.
    package var fallback: ServerEndpoint? { fallbackHost.map { ServerEndpoint(host: $0, port: port) } }

    package var isSocket: Bool { host?.hasPrefix("/") ?? true }

    /// The same endpoint, with the TCP name that worked last in the first place.
    var preferred: ServerEndpoint {
        guard alias != nil, Self.reachedByAlias.withLock({ $0.contains(self) }) else { return self }
        var swapped = self
        if isSocket {
            swapped.fallbackHost = alias
            swapped.alias = fallbackHost
        } else {
            swapped.host = alias
            swapped.alias = host
        }
        return swapped
    }

    /// All ways to connect, in the order in which they are tried.
    var routes: [ServerEndpoint] {
        var first = preferred
        let others = [first.fallbackHost, first.alias].compactMap(\.self)
        first.fallbackHost = nil
        first.alias = nil
        return [first] + others.map { ServerEndpoint(host: $0, port: port) }
    }

    /// Remembers by which of its ``routes`` a connection has succeeded.
    func noteReached(by route: ServerEndpoint) {
        guard let alias, !route.isSocket else { return }
        Self.reachedByAlias.withLock { all in
            if route.host == alias { all.insert(self) } else { all.remove(self) }
        }
    }
}
