import ClusterModel
import PluginInterfaces

/// Finds endpoints in DNS and in the cluster's list of members.
struct EndpointDiscovery: Sendable {
    let settings: EtcdSettings
    let http: GatewayClient

    /// The SRV services, in Patroni's order. The last two are the ports between members; the members there are
    /// asked for their client addresses.
    static let services: [(name: String, isSecure: Bool, isForMembers: Bool)] = [
        ("_etcd-client-ssl", true, false), ("_etcd-client", false, false), ("_etcd-ssl", true, false),
        ("_etcd", false, false), ("_etcd-server-ssl", true, true), ("_etcd-server", false, true),
    ]

    /// The endpoints of the first service that exists.
    func resolve(_ domain: ServiceDomain, until deadline: Instant) async throws(StoreError) -> [Endpoint] {
        let resolver = DNSResolver(servers: settings.nameServers)
        for service in Self.services {
            let name = service.name + (domain.suffix.map { "-" + $0 } ?? "") + "._tcp." + domain.name
            // If no DNS server answers, the other names would fail too.
            let records = try await resolver.services(name, until: deadline)
            // Check the host, because it becomes part of a URL.
            let places = records.compactMap {
                Endpoint("\($0.target):\($0.port)", secureByDefault: service.isSecure)
            }
            let found = service.isForMembers ? await clientEndpoints(of: places, until: deadline) : places
            if !found.isEmpty { return found }
        }
        throw StoreError(
            .unreachable,
            "DNS lists no etcd servers for \(domain.name): add SRV records such as "
                + "_etcd-client._tcp.\(domain.name); see etcd3.srv and etcd3.srv_suffix")
    }

    /// Asks members on their peer ports.
    private func clientEndpoints(of members: [Endpoint], until deadline: Instant) async -> [Endpoint] {
        for member in members {
            let limit = min(deadline, SystemClock.now() + .seconds(2))
            guard let list = try? await http.get("/members", at: member, until: limit) else { continue }
            let found = Self.endpoints(list.array ?? [], requiringTLS: member.isSecure).found
            if !found.isEmpty { return found }
        }
        return []
    }

    /// The client addresses in a list of members, and those that were skipped because they do not use TLS.
    static func clientEndpoints(
        _ body: JSONObject, requiringTLS: Bool
    ) -> (found: [Endpoint], refused: [Endpoint]) {
        endpoints(body["members"]?.array ?? [], requiringTLS: requiringTLS)
    }

    private static func endpoints(
        _ members: [JSONValue], requiringTLS: Bool
    ) -> (found: [Endpoint], refused: [Endpoint]) {
        var found: [Endpoint] = []
        var refused: [Endpoint] = []
        // A learner does not serve clients.
        for member in members where member["isLearner"]?.bool != true {
            for text in (member["clientURLs"]?.array ?? []).compactMap(\.string) {
                // Skip `unix:` addresses, and wildcard addresses, which cannot be connected to.
                guard let endpoint = Endpoint(text, secureByDefault: false), endpoint.host != "0.0.0.0",
                    endpoint.host != "::"
                else { continue }
                if requiringTLS, !endpoint.isSecure {
                    refused.append(endpoint)
                } else if !found.contains(endpoint) {
                    found.append(endpoint)
                }
            }
        }
        return (found, refused)
    }
}
