import ClusterModel
import Glibc
import TestServers

/// What operators set on the servers of a store, in milliseconds. The first values are those of all other tests.
package struct StoreSettings: Sendable, Hashable {
    /// ZooKeeper's `tickTime`. A session has 2 to 20 ticks, unless its limits are set.
    package var tick = 500
    /// ZooKeeper's `minSessionTimeout` and `maxSessionTimeout`.
    package var shortestSession: Int?
    package var longestSession: Int?
    /// etcd's; a lease has one and a half election timeouts at least.
    package var heartbeat = 50
    package var election = 500
    /// Consul's.
    package var raftMultiplier = 1

    package init() {}
}

extension TestCluster {
    /// Ends each server of the store in turn, and starts it again at once with these settings. The next one follows as
    /// soon as it serves.
    package func restartStore(with settings: StoreSettings, pause: Double = 0) throws {
        for index in storeServers.indices {
            let old = storeServers[index]
            old.process.send(SIGTERM)
            do { try old.process.waitForEnd(within: 10) } catch { old.kill() }
            storeServers[index] = try remade(old, settings)
            let new = storeServers[index]
            try new.start()
            // Consul removes a dead server from Raft. If adding it again fails, the leader retries once a minute.
            try waitUntil("\(new.name) serves again", within: 150) { new.mode != nil }
            pauseFor(pause)
        }
        try waitUntil("the store has a leader", within: 60) {
            storeServers.contains { ["leader", "standalone"].contains($0.mode) }
        }
    }

    /// A server in the same place, with the same data.
    private func remade(_ old: any StoreServer, _ settings: StoreSettings) throws -> any StoreServer {
        let place = ServerPlace(host: old.host, directory: directory, account: environment.account)
        switch old {
        case let old as ZooKeeperServer:
            let peers = storeServers.compactMap { ($0 as? ZooKeeperServer)?.peer }
            let limits = [
                settings.shortestSession.map { "minSessionTimeout=\($0)" },
                settings.longestSession.map { "maxSessionTimeout=\($0)" },
            ]
            var options = old.options
            options.tick = settings.tick
            options.extra = limits.compactMap { $0 }
            return try ZooKeeperServer(old.peer, ensemble: peers.count > 1 ? peers : [], options: options, at: place)
        case let old as EtcdServer:
            var options = old.options
            options.heartbeat = settings.heartbeat
            options.election = settings.election
            return try EtcdServer(
                old.place, cluster: storeServers.compactMap { ($0 as? EtcdServer)?.place }, token: old.token,
                options: options, at: place)
        case let old as ConsulServer:
            let ports = storeServers.compactMap { ($0 as? ConsulServer)?.ports }
            return try ConsulServer(
                number: old.number, ports: old.ports, cluster: ports.count > 1 ? ports : [],
                options: .init(
                    sessionMinimum: "300ms",
                    extra: ["performance": ["raft_multiplier": .integer(Int64(settings.raftMultiplier))]]),
                at: place)
        default: throw SystemFailure("\(old.name) has no settings to change")
        }
    }
}
