import ClusterModel
import Glibc
import PluginInterfaces
import StoreConformance

/// The deadline of a call or a wait that is expected to succeed. It costs time only if the test fails.
let patience = StoreClient.limit

/// How long a change may take to be signalled. A query of Consul ends by itself after 20 s, and the store on etcd compares its watch
/// with the data after 45 s, so neither can explain a signal that arrives within this time.
let signalPatience = Duration.seconds(15)

/// The lifetime of a session that must not end during its test.
let longLease = Duration.seconds(180)

/// How often a test repeats a round that takes long.
let rounds = max(1, getenv("MATRIARCH_ROUNDS").flatMap { Int(String(cString: $0)) } ?? 1)

extension StoreSession {
    /// Renews until the store gives an answer, and returns whether that is a proof.
    func isProvable(holding: Bool) async -> Bool {
        var isProven = false
        _ = await eventually(within: patience) {
            let outcome = await renew(holding: holding, within: patience)
            isProven = outcome.isProven
            return isProven || outcome.isGone
        }
        return isProven
    }
}
