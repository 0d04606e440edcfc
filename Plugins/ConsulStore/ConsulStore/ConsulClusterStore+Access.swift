import ClusterModel
import PluginInterfaces
import Synchronization
import SystemServices

/// What `doctor` reports about access to the cluster's keys.
extension ConsulClusterStore {
    /// A request without a token covers every cause: ACLs that are off, the default policy `allow`, and a policy of the
    /// anonymous token or of the Consul agent's default token.
    func accessFinding(until deadline: Instant) async -> StoreFinding {
        var anonymous = settings.withLock { $0 }
        anonymous.token = nil
        anonymous.endpoints = [client.endpoint]
        return await AnonymousWrite.finding(
            keys: "the keys below \(place.root)",
            remedy:
                "enable Consul's ACLs with default_policy deny, and grant no write access to requests without a token",
            hasCertificate: client.endpoint.isEncrypted && anonymous.encryption.certificatePath != nil
        ) { showsCertificate in
            var settings = anonymous
            if !showsCertificate {
                settings.encryption.certificatePath = nil
                settings.encryption.keyPath = nil
            }
            return await write(with: settings, until: deadline)
        }
    }

    private func write(with settings: ConsulSettings, until deadline: Instant) async -> AnonymousWrite {
        guard let client = try? await blocking({ try ConsulClient(settings) }) else {
            return .unknown("the files of consul.cacert, cert and key cannot be read")
        }
        let call = ConsulCall.put(
            "/v1/txn", body: TransactionPlan(impossibleWriteOf: place.path("config")).body,
            for: "test a write without a token")
        let result = await client.call(call, within: deadline - SystemClock.now())
        await client.close()
        switch result {
        case .failure(let failure):
            let error = failure.error
            return error.code == .unreachable ? .disconnected(error.message) : .unknown(error.message)
        case .success(let answer) where answer.status == 409:
            guard case .failed(let problems)? = ConsulReply.transaction(answer.body, isConflict: true) else {
                return .unknown(answer.text)
            }
            return problems.contains(where: \.isPermission) ? .denied : .permitted
        case .success(let answer): return [401, 403].contains(answer.status) ? .denied : .unknown(answer.text)
        }
    }
}

extension TransactionPlan {
    /// Never succeeds, because no key has this index. Without write permission it is rejected earlier.
    init(impossibleWriteOf path: String) {
        self.init([Operation(verb: "cas", path: path, value: [], index: 1)])
    }
}
