import ClusterModel
import Logging
import PluginInterfaces

extension ConsulClusterStore {
    /// Registers the node to which this member's sessions belong. Returns its name; nil if sessions belong to the node
    /// of the Consul agent.
    ///
    /// A session ends with its node. Consul removes a server's node ten seconds after the server has died, and an
    /// agent's when it leaves, and the leader would lose its lease. No Consul agent belongs to this node, so it stays.
    func registerNode(until deadline: Instant) async throws(StoreError) -> String? {
        // Checks are those of the agent's node.
        guard checks.isEmpty else { return nil }
        let purpose = "register the member's node"
        let name = "matriarch-" + ServiceRecord.name(scope: "\(scope)-\(memberName)")
        var body: JSONObject = [
            "Node": .string(name), "Address": "127.0.0.1",
            "NodeMeta": .object(["external-node": "true", "matriarch-cluster": .string(clusterLabel)]),
        ]
        // Consul takes it from here alone, not from the query.
        if let datacenter = client.datacenter { body["Datacenter"] = .string(datacenter) }
        let call = ConsulCall.put(
            "/v1/catalog/register", body: JSONValue.object(body).serialized(), for: purpose)
        let answer = try await client.answer(to: call, within: deadline - SystemClock.now())
        if answer.status == 200 { return name }
        // The agent's node is unknown in another datacenter.
        guard answer.status == 403, client.datacenter == nil else {
            throw refusals.error(answer, purpose, at: client.endpoint)
        }
        warnOfRights(to: name)
        return nil
    }

    func warnOfRights(to node: String) {
        logger.warning(
            """
            consul.token does not allow node "\(node)" { policy = "write" } and session "\(node)" { policy = "write" }: \
            the lease is lost if the Consul agent leaves the cluster, or if it is a server and dies
            """)
    }
}

extension ConsulClusterStore: StoreWithRegistrations {
    /// Marks the members' nodes. Their names are ambiguous, because a scope may contain a hyphen. Consul allows 512 bytes.
    fileprivate var clusterLabel: String { String(place.root.unicodeScalars.suffix(128)) }

    func removeRegistrations(within limit: Duration) async throws(StoreError) -> [String] {
        let deadline = SystemClock.now() + limit
        let purpose = "remove the members' nodes"
        func send(_ call: ConsulCall) async throws(StoreError) -> JSONValue? {
            let answer = try await client.answer(to: call, within: deadline - SystemClock.now())
            guard answer.status == 200 else { throw refusals.error(answer, purpose, at: client.endpoint) }
            return try? JSONValue.parse(answer.body)
        }
        let nodes = try await send(
            .get("/v1/catalog/nodes", [("node-meta", "matriarch-cluster:" + clusterLabel)], for: purpose))
        var removed: [String] = []
        for name in nodes?.array?.compactMap({ $0["Node"]?.string }) ?? [] {
            // A session ends with its node, and a cluster in another namespace may use the same one.
            let sessions = try await send(
                .get("/v1/session/node/" + ConsulCall.encoded(key: name), [("consistent", nil)], for: purpose))
            guard sessions?.array?.isEmpty == true else { continue }
            var body: JSONObject = ["Node": .string(name)]
            body["Datacenter"] = client.datacenter.map(JSONValue.string)
            _ = try await send(.put("/v1/catalog/deregister", body: JSONValue.object(body).serialized(), for: purpose))
            removed.append("the node \(name)")
        }
        return removed
    }
}
