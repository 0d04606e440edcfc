package import LocalCluster

/// Starts the servers of a ZooKeeper ensemble: three voting ones by default, and observers.
package final class ZooKeeperEnsemble: Sendable {
    package let servers: [ZooKeeperServer]

    package init(
        _ count: Int = 3, observers: Int = 0, options: ZooKeeperServer.Options = ZooKeeperServer.Options(),
        hosts: [Host] = [], at place: ServerPlace = ServerPlace(), realm: KerberosRealm? = nil
    ) throws {
        let peers = try (0..<(count + observers)).map { index in
            try ZooKeeperServer.Peer(
                number: index + 1, host: index < hosts.count ? hosts[index] : place.host, isObserver: index >= count)
        }
        servers = try peers.map { peer in
            var own = place
            own.host = peer.host
            var options = options
            if let realm { options.login = realm.zooKeeperLogin(on: peer.host) }
            return try ZooKeeperServer(peer, ensemble: peers.count > 1 ? peers : [], options: options, at: own)
        }
    }

    /// An ensemble of three, started and serving.
    ///
    /// - Parameter syncLimit: a server that is held up for so many ticks leaves the quorum, and disconnects its clients. A busy
    ///   machine can hold one up for a second, so only tests that freeze the leader use a low value.
    package static func started(
        tick: Int = 200, syncLimit: Int = 50, extra: [String] = [], observers: Int = 0,
        encryption: ZooKeeperServer.Encryption? = nil, properties: [String] = []
    ) async throws -> ZooKeeperEnsemble {
        let ensemble = try ZooKeeperEnsemble(
            observers: observers,
            options: .init(
                tick: tick, syncLimit: syncLimit, extra: extra, encryption: encryption, properties: properties))
        for server in ensemble.servers { try server.start() }
        for server in ensemble.servers { try await server.waitUntilServing() }
        return ensemble
    }

    package var addresses: [String] { servers.map(\.address) }
    package var secureAddresses: [String] { servers.map(\.secureAddress) }

    package func leader() throws -> ZooKeeperServer {
        guard let leader = servers.first(where: { $0.mode == "leader" }) else { throw SystemFailure("no leader") }
        return leader
    }

    package func followers() -> [ZooKeeperServer] { servers.filter { $0.mode == "follower" } }

    package func stop() {
        for server in servers { server.stop() }
    }
}

extension ZooKeeperServer {
    /// A server that is alone, started and serving.
    package static func standalone(
        tick: Int = 100, extra: [String] = [], encryption: Encryption? = nil
    ) async throws -> ZooKeeperServer {
        let server = try ZooKeeperServer(
            try Peer(), options: Options(tick: tick, extra: extra, encryption: encryption))
        try server.start()
        try await server.waitUntilServing()
        return server
    }
}

extension ZooKeeperServer {
    package var secureAddress: String { "\(host.address):\(peer.securePort)" }

    /// Runs commands of `zkCli.sh` in one session, and returns their output.
    @discardableResult
    package func administer(_ commands: String...) throws -> String {
        let java = [programPath("java"), "-XX:TieredStopAtLevel=1", "-cp", Self.classPath]
        return try CommandResult.run(
            java + ["org.apache.zookeeper.ZooKeeperMain", "-server", address], directory: directory, within: 120,
            input: (commands + ["quit"]).map { $0 + "\n" }.joined()
        ).output
    }

    /// Adds a new server to an ensemble with `reconfig`, then removes the first of these servers and stops it.
    /// Returns the servers that the ensemble has then.
    package static func replacingFirst(of servers: [ZooKeeperServer], at place: ServerPlace = ServerPlace()) throws
        -> [ZooKeeperServer]
    {
        let old = servers[0]
        let peer = try Peer(number: old.peer.number + servers.count)
        let new = try ZooKeeperServer(peer, ensemble: servers.map(\.peer) + [peer], options: old.options, at: place)
        try new.start()
        try waitUntil("\(new.name) serves", within: 120) { new.mode != nil }
        try waitUntil("\(new.name) has joined", within: 120) {
            try new.administer("reconfig -add " + peer.line(withClientPort: true)).contains(
                "Committed new configuration")
        }
        try waitUntil("\(old.name) has left", within: 120) {
            try new.administer("reconfig -remove \(old.peer.number)").contains("Committed new configuration")
        }
        old.kill()
        return servers.dropFirst() + [new]
    }

    /// The last transaction's number.
    package var zxid: UInt64? { statistic("Zxid: 0x").flatMap { UInt64($0, radix: 16) } }

    /// How many packets it received from its clients so far.
    package var received: Int? { statistic("Received: ").flatMap { Int($0) } }
}
