import ClusterModel
import PluginInterfaces
import SystemServices

/// What `doctor` reports about access to the cluster's keys.
extension EtcdCoordinationStore {
    /// Asks each server, because each decides for itself whether it requires client certificates.
    func accessFinding(at endpoints: [Endpoint], until deadline: Instant) async -> StoreFinding? {
        var finding: StoreFinding?
        for endpoint in endpoints where finding?.grade != .warning {
            finding = await AnonymousWrite.finding(
                keys: "the keys below \(cluster.keys.name)", remedy: "enable authentication in etcd",
                hasCertificate: endpoint.isSecure && cluster.settings.certificatePath != nil
            ) { await writeAnonymously(at: endpoint, showsCertificate: $0, until: deadline) }
        }
        return finding
    }

    private func writeAnonymously(
        at endpoint: Endpoint, showsCertificate: Bool, until deadline: Instant
    ) async -> AnonymousWrite {
        var settings = cluster.settings
        if !showsCertificate {
            settings.certificatePath = nil
            settings.keyPath = nil
        }
        guard let http = try? await blocking({ [settings] in try GatewayClient(settings) }) else {
            return .unknown("the files of etcd3.cacert, cert and key cannot be read")
        }
        do throws(GatewayFailure) {
            let write = cluster.keys.impossibleWrite(of: "config")
            _ = try await http.post("/v3/kv/txn", write, at: endpoint, token: nil, until: deadline)
            return .permitted
        } catch {
            switch error.refusal?.kind {
            case .tokenRefused?, .notAuthorized?, .certificateNamed?: return .denied
            case nil where !error.isTimeout: return .disconnected(error.message)
            default: return .unknown(error.message)
            }
        }
    }
}

extension EtcdKeys {
    /// A transaction whose condition is never true. It tests the permission to write a key, because etcd checks the
    /// permissions for all parts of a transaction first.
    func impossibleWrite(of key: StoreKey) -> JSONValue {
        let key = JSONValue.string(encoded(key))
        return [
            "compare": [["key": key, "target": "CREATE", "result": "LESS", "create_revision": "0"]],
            "success": [["request_put": ["key": key, "value": ""]]],
        ]
    }
}
