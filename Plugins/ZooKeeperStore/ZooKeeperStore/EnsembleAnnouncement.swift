#if ZooKeeper
    import ClusterModel

    /// The servers that an ensemble lists in `/zookeeper/config`, which `reconfig` changes.
    struct EnsembleAnnouncement: Hashable, Sendable {
        static let path = "/zookeeper/config"
        private static let mostServers = 32
        private static let mostBytes = 16384

        /// A line such as `server.1=zk1:2888:3888:participant;0.0.0.0:2181`.
        private struct Server: Hashable, Sendable {
            /// Where the other servers reach it.
            var host: String
            /// Nil if only the server's own file has the port for clients.
            var client: ServerAddress?

            init?(_ specification: Substring) {
                let parts = specification.split(separator: ";", omittingEmptySubsequences: false)
                guard let peer = parts.first else { return nil }
                let name = peer.hasPrefix("[") ? peer.prefix { $0 != "]" } + "]" : peer.prefix { $0 != ":" }
                guard let address = ZooKeeperSettings.server(String(name)) else { return nil }
                host = address.host
                guard parts.count > 1, !parts[1].isEmpty else { return }
                client = ZooKeeperSettings.server(parts[1].contains(":") ? String(parts[1]) : "0.0.0.0:" + parts[1])
            }
        }

        private let servers: [Server]
        /// The transaction that has made this configuration.
        let version: UInt64
        private let value: [UInt8]

        /// Nil for an ensemble without `reconfig`, which has the version 0, and for anything unreadable.
        init?(_ value: [UInt8]) {
            guard value.count <= Self.mostBytes else { return nil }
            var servers: [Server] = []
            var version: UInt64 = 0
            for line in String(decoding: value, as: UTF8.self).split(whereSeparator: \.isNewline) {
                let parts = line.split(separator: "=", maxSplits: 1)
                guard parts.count == 2 else { continue }
                if parts[0] == "version" { version = UInt64(parts[1], radix: 16) ?? 0 }
                if parts[0].hasPrefix("server."), let server = Server(parts[1]) { servers.append(server) }
            }
            guard version > 0, !servers.isEmpty else { return nil }
            self.servers = servers
            self.version = version
            self.value = value
        }

        /// Where a client reaches these servers, given how it reaches the configured ones.
        ///
        /// The announced port is the plain one, so TLS uses the ports of `hosts`. A loopback address would lead to whatever runs on
        /// this host.
        func addresses(like hosts: [ServerAddress], isEncrypted: Bool) -> [ServerAddress] {
            let usualPorts = Set(hosts.map(\.port)).sorted()
            let isLocal = hosts.allSatisfy(\.isLoopback)
            func isUsable(_ address: ServerAddress) -> Bool { !address.isWildcard && (isLocal || !address.isLoopback) }
            var found: [ServerAddress] = []
            for server in servers {
                let host = server.client.flatMap { isUsable($0) ? $0.host : nil } ?? server.host
                let ports = isEncrypted ? usualPorts : server.client.map { [$0.port] } ?? usualPorts
                found += ports.map { ServerAddress(host: host, port: $0) }.filter {
                    isUsable($0) && !found.contains($0)
                }
            }
            return Array(found.prefix(Self.mostServers))
        }

        // MARK: On disk

        /// With the configured servers through which it was learned.
        func saved(for hosts: [ServerAddress]) -> [UInt8] { Self.heading(hosts) + value }

        /// Nil if it was saved for other hosts.
        init?(saved: [UInt8], for hosts: [ServerAddress]) {
            let heading = Self.heading(hosts)
            guard saved.starts(with: heading) else { return nil }
            self.init(Array(saved.dropFirst(heading.count)))
        }

        private static func heading(_ hosts: [ServerAddress]) -> [UInt8] {
            Array("zookeeper.hosts=\(hosts.map(\.description).sorted().joined(separator: ","))\n".utf8)
        }
    }

    extension ServerAddress {
        /// Java writes IPv6 addresses in full.
        fileprivate var isWildcard: Bool { host.allSatisfy { "0.:".contains($0) } }
        fileprivate var isLoopback: Bool {
            host.hasPrefix("127.") || ["localhost", "::1", "0:0:0:0:0:0:0:1"].contains(host)
        }
    }
#endif
