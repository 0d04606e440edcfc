import ClusterModel
import ConfigurationTree
import Logging
import PluginInterfaces
import Synchronization

extension EtcdCluster {
    // MARK: Finding members

    /// The endpoints in order; queries DNS if none is known yet.
    func known(until deadline: Instant) async throws(StoreError) -> [Endpoint] {
        if isClosed { throw StoreError(.closed, "the etcd store was closed") }
        let order = order
        if !order.isEmpty { return order }
        let settings = settings
        guard let domain = settings.domain else { return [] }
        let found = try await EndpointDiscovery(settings: settings, http: http).resolve(domain, until: deadline)
        state.withLock { $0.pool.configure(found) }
        return self.order
    }

    /// Queries the cluster's members and DNS again, unless the last query was recent.
    func lookForMembers(olderThan age: Duration, until deadline: Instant) async {
        let now = SystemClock.now()
        let isDue = state.withLock { state in
            if let lookedAt = state.lookedAt, now - lookedAt < age { return false }
            state.lookedAt = now
            return true
        }
        guard isDue else { return }
        let (settings, http) = state.withLock { ($0.settings, $0.http) }
        let discovery = EndpointDiscovery(settings: settings, http: http)
        if let domain = settings.domain, let found = try? await discovery.resolve(domain, until: deadline) {
            state.withLock { $0.pool.configure(found) }
        }
        guard !settings.usesProxies else { return }
        let isTLSNeeded = settings.requiresTLS || order.contains { $0.isSecure }
        let answer = await race("list the members of etcd", until: deadline) {
            [self] endpoint throws(GatewayFailure) in
            let before = before
            let answer = try await call("/v3/cluster/member/list", [:], at: endpoint, until: deadline)
            // Ignore the list of another cluster.
            guard clusterID == nil || clusterID == answer.header.cluster, before.era == era else {
                throw Self.unfit("\(endpoint) belongs to another cluster")
            }
            return answer.body
        }
        guard case .success(let body) = answer else { return }
        let (found, refused) = EndpointDiscovery.clientEndpoints(body, requiringTLS: isTLSNeeded)
        for endpoint in refused {
            logger.debug("not using the etcd member at \(endpoint) because it does not support TLS")
        }
        let isNew = state.withLock { $0.pool.discover(found) }
        if isNew { logger.info("etcd members: \(found.map(\.description).joined(separator: ", "))") }
    }
}
