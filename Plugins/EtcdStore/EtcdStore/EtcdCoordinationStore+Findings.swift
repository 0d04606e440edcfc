import ClusterModel
import PluginInterfaces

extension EtcdCoordinationStore {
    func findings(within limit: Duration) async -> [StoreFinding] {
        let deadline = SystemClock.now() + limit
        await cluster.lookForMembers(olderThan: .zero, until: deadline)
        let endpoints: [Endpoint]
        do throws(StoreError) {
            endpoints = try await cluster.known(until: deadline)
        } catch {
            return [StoreFinding(.error, error.message)]
        }
        var found: [StoreFinding] = []
        var silent: [String] = []
        var responding: [Endpoint] = []
        for endpoint in endpoints {
            let share = min(deadline, SystemClock.now() + .seconds(2))
            do throws(GatewayFailure) {
                let answer = try await cluster.http.get("/version", at: endpoint, until: share)
                found.append(Self.judge(answer["etcdserver"]?.string, at: endpoint))
                responding.append(endpoint)
            } catch {
                silent.append(error.message)
            }
        }
        found += silent.map {
            StoreFinding(
                endpoints.count == silent.count ? .error : .warning, $0,
                remedy: "start that server, or remove it from the etcd cluster")
        }
        if endpoints.count < 3 {
            found.append(
                StoreFinding(
                    .warning,
                    endpoints.count == 1
                        ? "there is one etcd server: if it fails, no member can be the leader"
                        : "there are two etcd servers: if one fails, no member can be the leader",
                    remedy: "run three servers, or five"))
        }
        // Unreachable servers may have used up the time.
        let end = max(deadline, SystemClock.now() + .seconds(2))
        if let access = await accessFinding(at: responding, until: end) { found.append(access) }
        if !responding.isEmpty, let refusal = await writeRefusal(until: end) { found.append(refusal) }
        return found
    }

    /// etcd checks the permission and the space even for a write whose condition is false.
    private func writeRefusal(until deadline: Instant) async -> StoreFinding? {
        let write = cluster.keys.impossibleWrite(of: "config")
        guard
            case .failure(let failure) = await cluster.sequence(
                "/v3/kv/txn", write, until: deadline, isRepeatable: true)
        else { return nil }
        let error = failure.error("write to \(cluster.keys.name)config")
        return error.isRefusal ? StoreFinding(.error, error.message) : nil
    }

    static func judge(_ version: String?, at endpoint: Endpoint) -> StoreFinding {
        guard let version, let release = EtcdRelease(version) else {
            return StoreFinding(.warning, "\(endpoint) does not report its version")
        }
        guard let warning = release.warning else { return StoreFinding(.fine, "etcd \(release) at \(endpoint)") }
        let parts = warning.split(separator: "; ", maxSplits: 1)
        return StoreFinding(
            release < EtcdRelease.oldest ? .error : .warning, "\(endpoint): \(parts[0])",
            remedy: parts.count > 1 ? String(parts[1]) : "upgrade etcd")
    }
}
