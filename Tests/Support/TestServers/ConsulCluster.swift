package import ClusterModel
package import LocalCluster

/// Three Consul servers with one leader.
package final class ConsulCluster: Sendable {
    package let servers: [ConsulServer]

    private init(_ servers: [ConsulServer]) { self.servers = servers }

    package static func started() async throws -> ConsulCluster {
        let cluster = ConsulCluster(try ConsulServer.cluster(3))
        for server in cluster.servers { try server.start() }
        for server in cluster.servers { try await server.waitUntilServing(within: .seconds(60)) }
        return cluster
    }

    /// The server that the others take for the leader.
    package func leader() throws -> ConsulServer {
        for server in servers {
            if let address = server.leader, let found = servers.first(where: { $0.serverAddress == address }) {
                return found
            }
        }
        throw SystemFailure("no leader")
    }

    package func followers() throws -> [ConsulServer] {
        let leader = try leader()
        return servers.filter { $0 !== leader }
    }

    package func stop() {
        for server in servers { server.stop() }
    }
}

extension ConsulServer {
    /// A server that is alone and started. Unless it is encrypted, it also serves.
    package static func standalone(
        sessionMinimum: String = "500ms", isEncrypted: Bool = false, extra: JSONObject = [:]
    ) async throws -> ConsulServer {
        let options = Options(sessionMinimum: sessionMinimum, isEncrypted: isEncrypted, extra: extra)
        let server = try ConsulServer(ports: try Ports(), options: options)
        try server.start()
        if !isEncrypted { try await server.waitUntilServing() }
        return server
    }
}
