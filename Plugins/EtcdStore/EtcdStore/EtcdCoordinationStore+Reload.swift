import ClusterModel
import ConfigurationTree
import PluginInterfaces
import SystemServices

extension EtcdCoordinationStore {
    private static let section = "etcd3"
    /// The time limit for testing the new settings.
    private static let trialLimit = Duration.seconds(4)

    /// Applies all settings: servers, DNS, user and password, certificates and keys. Always reads the files again.
    /// Tests the new settings first, and rejects them if they would cost the lease.
    func reconfigure(_ section: ConfigurationNode) async -> StoreReconfiguration {
        let (read, complaints) = EtcdSettings.read(section, path: Self.section)
        guard var wanted = read else { return .refused(complaints) }
        func refused(_ key: String?, _ message: String) -> StoreReconfiguration {
            .refused(complaints + [ConfigurationComplaint(key: key, in: section, path: Self.section, message)])
        }
        let former = cluster.settings
        // Keep what the section does not set.
        wanted.memberInterval = former.memberInterval
        wanted.replacementDelay = former.replacementDelay
        wanted.nameServers = former.nameServers
        let http: GatewayClient
        do {
            http = try await blocking { [wanted] in try GatewayClient(wanted) }
        } catch {
            return .refused(
                complaints + [EtcdSettings.complaint(unreadable: section, path: Self.section, error)])
        }
        if wanted == former, http.encrypts(like: cluster.http) { return .taken(complaints) }

        let trial = EtcdCluster(wanted, keys: cluster.keys, http: http, logger: logger)
        var outcome = await Self.look(through: trial)
        if case .success = outcome { outcome = await Self.tryWriting(through: trial) }
        switch outcome {
        case .success:
            if let ours = cluster.clusterID, let theirs = trial.clusterID, ours != theirs {
                return refused(
                    nil, "these are servers of another store; `matriarch store migrate` moves a cluster to it")
            }
            cluster.adopt(trial)
        case .failure(let error) where error.code == .unreachable || error.code == .timedOut:
            // If neither the old nor the new settings work, the change may be the fix.
            if case .success = await Self.look(through: cluster) {
                return refused(nil, "the old servers respond, but the new ones do not: \(error.message)")
            }
            cluster.adopt(trial)
        case .failure(let error):
            let key = wanted.username != former.username ? "username" : "password"
            return refused(section[key] == nil ? nil : key, error.message)
        }
        watch.restart()
        return .taken(complaints)
    }

    /// Whether the cluster's keys are readable.
    private static func look(through cluster: EtcdCluster) async -> Result<Void, StoreError> {
        let reader = EtcdReader(cluster: cluster, deadline: SystemClock.now() + trialLimit)
        do throws(StoreError) {
            _ = try await reader.read(.keys([EtcdKeys.leader]), .linearizable)
            return .success(())
        } catch {
            return .failure(error)
        }
    }

    /// Whether the cluster's keys are writable too.
    private static func tryWriting(through cluster: EtcdCluster) async -> Result<Void, StoreError> {
        let body = cluster.keys.impossibleWrite(of: EtcdKeys.leader)
        let limit = SystemClock.now() + trialLimit
        let attempt = "write to \(cluster.keys.name)"
        return await cluster.race(attempt, until: limit) { endpoint throws(GatewayFailure) in
            _ = try await cluster.call("/v3/kv/txn", body, at: endpoint, until: limit)
        }
    }
}
