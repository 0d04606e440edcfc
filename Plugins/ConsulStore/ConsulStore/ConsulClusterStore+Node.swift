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
            "Node": .string(name), "Address": "127.0.0.1", "NodeMeta": .object(["external-node": "true"]),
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
